// The inodes that this client knows: those that the kernel has looked up, that are open, or that
// have something to be reported. Any thread.
//
// Which of two answers about an inode is the newer one? Every change that this client makes, or
// learns of in the answer to a change, is stamped from one clock; a question notes the clock when
// it is asked, and an answer that a change has overtaken is not taken over.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "client/base/grant_table.h"
#include "client/base/mount_key.h"
#include "client/base/striped_mutex.h"
#include "client/cache/compact_inode.h"
#include "client/cache/delegations.h"
#include "client/cache/entry_names.h"
#include "client/cache/entry_table.h"
#include "client/cache/forgotten.h"
#include "client/cache/inode.h"
#include "client/cache/shared_values.h"
#include "client/mds/mds_client.h"
#include "trainfs/types.h"

namespace trainfs::client {

class Inodes {
 public:
  explicit Inodes(RecordFile* records = nullptr) : records_(records) {}

  // Beyond this number, unused inodes shrink to a CompactInode, or to their numbers if the entry
  // table does not name them. The kernel keeps what it has cached.
  static constexpr size_t kInodesMax = 512 * 1024;
  // The directory that is mounted; before the kernel asks for anything. The kernel calls it 1.
  void setRoot(InodeId root) { root_ = root; }
  InodeId root() const { return root_; }
  InodeId ofNode(uint64_t node) const { return node == kRootNode ? root_ : InodeId{node}; }
  uint64_t nodeOf(InodeId inode) const {
    return inode == root_ && !hasHiddenRoot_ ? kRootNode : inode.value;
  }
  // The kernel knows the directory under its own number. Node 1 is only there to look it up in.
  void hideRoot() { hasHiddenRoot_ = true; }

  RecordFile* records() const { return records_; }  // may be null
  const MountKey& key() const { return key_; }
  // Returns whether the restrictions have changed.
  bool setKey(auth::PeerKey key) { return key_.set(std::move(key)); }
  const std::shared_ptr<GrantTable>& grants() const { return grants_; }
  // For a new session or key: pins the grants of that MDT's open files, and fetches missing ones.
  void renewGrants(uint16_t mdt);

  Instant now() const { return clock_.load(std::memory_order_acquire); }
  Instant tick() { return clock_.fetch_add(1, std::memory_order_acq_rel) + 1; }

  InodePtr find(InodeId id);    // null: not known
  InodePtr obtain(InodeId id);  // makes it if need be; the same one as long as anybody holds it
  InodeId parentOf(InodeId id);  // where it was seen last, or kNoInode
  // Like find(), but also restores a CompactInode. Pin the result or call dropIfUnused().
  InodePtr findCached(InodeId id);
  void dropIfUnused(InodeId id);
  // Lets go of inodes that only an operation under way had kept. Now and then.
  void dropIdle();
  void dropData();  // that nobody has read yet: see Node
  const Forgotten& forgotten() const { return forgotten_; }
  LossLedger& lossLedger() { return lossLedger_; }
  EntryTable& entries() { return entries_; }
  SharedValues& sharedValues() { return sharedValues_; }
  // EntryTable::put() and endChange(), which also keep the inode's state cached for the entry.
  // Of `target`, only the flags count.
  void putEntry(EntryName entry, Inode& inode, EntryTable::Target target, Instant askedAt);
  void endEntryChange(EntryName entry, std::optional<InodeId> result, Instant askedAt);

  // Takes an answer over; `askedAt`: the clock when the question was asked. Returns what to tell
  // the kernel, and whether that may be cached (it is the newest there is, and no write of this
  // client waits to be told under an older count of settings).
  struct Taken {
    Attributes attributes;
    bool current = false;
    Instant changedAt = 0;  // of the inode
    bool estimated = false;  // see Node::estimated; never current
  };
  Taken take(Inode& inode, const Node& node, Instant askedAt);
  // All that is lent of a page, before the kernel asks for it: most of what it costs to meet an
  // inode is over then. The entries go into the table. Inodes that the kernel was not told of
  // shrink when the result is released.
  std::shared_ptr<void> takeAhead(InodeId directory, const DirPage& page, Instant askedAt);
  // After takeAhead(): if the page is the whole directory, other names are known to be absent.
  void takeWhole(InodeId directory, const DirPage& page, Instant askedAt);
  // The answer to a change that this client made. Not kept if it was recalled since `askedAt`: the
  // two may be met in another order than they were sent in.
  Taken takeChange(Inode& inode, const Node& node, Instant askedAt);
  // This client has queued a change of the file's names. It changes only these fields, because
  // replies to reports can arrive at any time.
  struct Renamed {
    InodeId directory;  // whose delegation covers the file now
    uint32_t links = 1;
    Time time = {};
  };
  Taken takeRename(Inode& inode, const Renamed& renamed, Instant askedAt);
  // This client has changed names in the directories, or tried to, and was answered what `told`
  // says of them.
  void takeDirectories(const std::vector<InodeId>& directories, const std::vector<Node>& told,
                       Instant askedAt);
  // Chains of another component: taken over whatever else has changed, since chains are only ever
  // added.
  void takeLayout(Inode& inode, const Node& node);
  // The reply to a request that was sent at that count of LayoutGuard::doubts().
  static void confirmLayout(Inode& inode, const Node& node, uint64_t doubts);
  // Others may have it by now, or nobody: nothing of it is relied on.
  void forgetRemoved(InodeId id) {
    if (id != kNoInode) forgetTold(id, true);
  }
  // Something in it changed that no answer described: ask before relying on it.
  void forgetState(InodeId id);
  // The same for its data. The upper cache drops its pages soon.
  void forgetData(InodeId id) {
    forgetState(id);
    unkept_(id);
  }
  void forgetAll();
  // The files of which some cache may have data from these chains (ChainId::value).
  std::vector<InodeId> filesOn(const std::unordered_set<uint32_t>& chains);
  // What the MDS has recalled is not relied on any more. Returns what the kernel has to forget,
  // too.
  struct Stale {
    std::vector<InodeId> attributes;  // these only
    std::vector<InodeId> data;        // these and attributes
    std::vector<StaleName> names;
    bool allNames = false;
    // Keep these until the upper cache has dropped `data`. The MDS repeats a recall on a new
    // connection, and the reply to that must cover the same inodes.
    std::vector<Delegations::Recalled> directories;
  };
  Stale recall(const std::vector<Recall>& recalls);
  // An answer has left an inode without a delegation: the kernel must forget it.
  void onUnkept(std::function<void(InodeId)> call) { unkept_ = std::move(call); }
  // A name was replaced; if it belonged to one of several of an inode, that one's count of links is
  // not known any more.
  void forgetHardLinked();
  void setParent(Inode& inode, InodeId parent);
  bool isOpen(InodeId id);
  // Nobody else is changing the file's data, nor will before this client has forgotten it.
  bool isKept(InodeId id);
  // What an answer of then said of it, or of a directory's names, is still so.
  static bool isUnchangedSince(Inode& inode, Instant askedAt);
  static bool isUnreported(Inode& inode);
  static bool isUnlinked(Inode& inode);

  void addLookup(const InodePtr& inode);
  uint64_t lookupsOf(InodeId id);
  bool isLookedUp(InodeId id) { return lookupsOf(id) != 0; }
  void forget(InodeId id, uint64_t lookups);
  // True if an earlier process has counted all its lookups. The kernel may not have them then.
  bool hasOnlyInheritedLookups(InodeId id);
  // For a planned handover, once no reply of the MDS can arrive any more.
  void recordLeases();
  // Call first, in a process that takes over. Returns the inodes that no delegation covers, or
  // nothing without `withLeases`.
  std::vector<InodeId> inheritLookups(bool withLeases);

  void addHandle(const InodePtr& inode, bool writing);
  OpenState::Left dropHandle(const InodePtr& inode, bool writing);

  // What is open, or closed with the last report still on its way, to be told to the MDS: marked as
  // told. All of one MDT, which replaces what its MDS knew; or what of these is open.
  std::vector<OpenFile> openFiles(uint16_t mdt);
  std::vector<OpenFile> openAmong(const std::vector<InodeId>& ids);
  // For unlink: everything open here; nullopt when that is more than `most`.
  std::optional<std::vector<InodeId>> openInodes(size_t most);
  std::vector<InodePtr> all();
  std::vector<InodeId> everyId();  // also resting ones that the kernel remembers
  struct Figures {
    size_t known = 0, open = 0, unreported = 0;
  };
  Figures figures();

  // ---- inodes with unreported changes ----
  void noteUnreported(const InodePtr& inode);
  std::vector<InodePtr> unreported();
  void tellWrites(InodeId id);
  void tellGrowth(Inode& inode);

 private:
  static constexpr size_t kShards = 64;
  static constexpr uint64_t kRootNode = 1;  // FUSE_ROOT_ID
  // What is left of an unused inode that the kernel remembers or the entry table names.
  struct Resting {
    uint64_t lookups = 0;
    InodeId lease;
    std::unique_ptr<CompactInode> compact;
    Recorded<LookupRecord> record = {};
  };
  using RestingMap = std::unordered_map<InodeId, Resting>;
  struct Shard {
    std::mutex mutex;
    std::unordered_map<InodeId, InodePtr> inodes;
    RestingMap resting;
    size_t hand = 0;  // the bucket of `inodes` where the next ones to rest are looked for
    // The newest change, and the newest recall, of an inode that is not here any more.
    Instant droppedAt = 0, recalledAt = 0;
    void noteDropped(const Inode& inode) REQUIRES(inode.mutex) {
      droppedAt = std::max(droppedAt, inode.changedAt);
      recalledAt = std::max(recalledAt, inode.recalledAt);
    }
  };
  Shard& shardOf(InodeId id) { return shards_[std::hash<InodeId>{}(id) % kShards]; }
  // These need the shard's mutex.
  InodePtr add(Shard& shard, InodeId id);
  RestingMap::iterator dropCompact(Shard& shard, RestingMap::iterator rest);
  void restSome(Shard& shard);
  bool rest(Shard& shard, const InodePtr& inode);
  void adopt(Inode& inode, const Node& node) REQUIRES(inode.mutex);
  void noteLinks(Inode& inode, uint32_t before) REQUIRES(inode.mutex);
  void keepLaterSize(Inode& inode, const Attributes& before, Instant askedAt) REQUIRES(inode.mutex);
  static Taken adoptEstimate(Inode& inode, const Node& node) REQUIRES(inode.mutex);
  // Keeps the grant from the first handle until the MDS knows of the close.
  void pinGrant(Inode& inode) REQUIRES(inode.mutex);
  InodePtr findToChange(InodeId id);
  void leaveTable(InodeId id);
  void recallNames(InodeId directory, const std::string& name, Stale& stale);
  InodeId parentElsewhere(InodeId id);
  void forgetTold(InodeId id, bool data);
  bool forgetResting(InodeId id, uint64_t lookups);  // false: it is not
  // Open, and kept no more since a change of its own left it to others: the MDS asks for it by its
  // directory, if that is recalled as a whole.
  std::vector<InodeId> openUnnoticed();

  void recordLookups(Recorded<LookupRecord>& record, InodeId id, uint64_t lookups);

  RecordFile* const records_;
  LossLedger lossLedger_{records_};
  InodeId root_ = kRootInode;
  bool hasHiddenRoot_ = false;
  MountKey key_;
  const std::shared_ptr<GrantTable> grants_ = std::make_shared<GrantTable>();
  std::atomic<Instant> clock_{1};
  std::atomic<Instant> directoriesRecalledAt_{0};  // the last one as a whole
  std::array<Shard, kShards> shards_;
  Forgotten forgotten_;
  Delegations delegations_;
  SharedValues sharedValues_;
  EntryTable entries_{[this](InodeId id) { leaveTable(id); }};
  std::function<void(InodeId)> unkept_ = [](InodeId) {};
  std::mutex idleSoonMutex_;
  std::unordered_set<InodeId> idleSoon_;
  struct OpenShard {
    Mutex mutex;  // before an inode's
    std::unordered_map<InodeId, InodePtr> inodes GUARDED_BY(mutex);
  };
  Stripes<OpenShard> open_;
  std::mutex hardLinkedMutex_;
  std::unordered_set<InodeId> hardLinked_;  // with more than one link, among those known
  std::mutex unreportedMutex_;
  std::unordered_map<InodeId, InodePtr> unreported_;
};

}  // namespace trainfs::client
