// Decides what a client may cache and what must be recalled from whom before a mutation, so that no
// cache is older than a completed mutation. No network, no clock, no store. Owned by the MDS event
// loop. docs/design/caching.md explains the design.
//
// A recalled item moves from the DelegationIndex to the RecallLedger at once, and leaves the ledger
// with the client's answer. Later mutations of the item find nobody in the index and only wait.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <unordered_map>
#include <vector>

#include "mds/coordination/leases/contention.h"
#include "mds/coordination/leases/delegation_index.h"
#include "mds/coordination/leases/recall_ledger.h"
#include "trainfs/protocol/recall.h"
#include "trainfs/protocol/reclaim.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// What a change makes out of date.
struct Outdated {
  struct Changed {
    InodeId inode;
    std::vector<InodeId> directories;  // that name it; itself, if none does
    bool data = false;  // size, layout or contents, too; or which directories name it
    bool goes = false;  // a name of it does, and it may be the last
    friend bool operator==(const Changed&, const Changed&) = default;
  };
  struct Name {
    InodeId directory;
    std::string text = {};  // empty: any of it
    bool whole = false;     // and all that is kept by its delegation
    friend bool operator==(const Name&, const Name&) = default;
  };
  std::vector<Name> names;  // that come or go, or whose files change their owner
  std::vector<Changed> inodes;
  friend bool operator==(const Outdated&, const Outdated&) = default;
};

class LeaseTable {
 public:
  // After this many recalls of presumed items, with no use of the directory in between, a session
  // loses all its names there, or the whole delegation.
  static constexpr uint32_t kRecallsInRowMax = 32;
  // A delegation that covers much file data lasts for one recall of an inode per kBytesPerRecall,
  // but the holders of a directory share kSparingRecallsMax of those.
  static constexpr uint64_t kBytesPerRecall = 64 * kKiB;
  static constexpr uint64_t kSparingRecallsMax = 16384;
  // The file data that a reclaimed delegation is taken to cover.
  static constexpr uint64_t kReclaimedBytes = kRecallsInRowMax * kBytesPerRecall;

  // This part of the table is only for sessions with no more delegations than the average one.
  static constexpr size_t kReserveShare = 16;

  // `sizeMax`: see size(). At the limit no further directory is delegated.
  explicit LeaseTable(size_t sizeMax = SIZE_MAX, size_t trackedMax = DelegationIndex::kTrackedMax)
      : sizeMax_(sizeMax), index_(trackedMax) {}

  // ---- grants ----

  // Whether the session may cache what it is told now. Call them in the turn of the event loop that
  // reads the store. They refuse what another session is changing. They also refuse what is being
  // recalled from this session, because its answer would seem to cover the new grant too.
  bool keepName(SessionId session, InodeId directory, const std::string& name, bool exists = true);
  bool keepNames(SessionId session, InodeId directory);
  // `listed`: the client did not ask for this inode, but for a page of the directory.
  bool keepInode(SessionId session, InodeId directory, InodeId inode, bool listed = false);
  // The session was granted a subdirectory, so shed() spares this directory if it can.
  void noteSubdirectory(SessionId session, InodeId directory);
  // The session was granted a file, and can read and cache its data without a further request.
  void noteFile(SessionId session, InodeId directory, uint64_t sizeBytes);
  // An estimate of the file data that the other sessions would lose with their delegations.
  uint64_t bytesCachedByOthers(SessionId session, InodeId directory);
  // The holder of the directory has created the file and caches it already, so this cannot refuse.
  void grantCreated(SessionId session, InodeId directory, const std::string& name, InodeId inode);
  // Likewise for the names in a directory that it has created.
  void grantEmpty(SessionId session, InodeId directory);
  // Whether it may cache pages of a file that others write. The writers announce each write.
  bool fill(SessionId session, InodeId file);

  // ---- mutations ----

  struct Mutation {
    SessionId by;
    Outdated outdated = {};
    bool admitted = false;  // it waits for nothing and goes into the log
  };
  // Other sessions are granted nothing that a mutation outdates. An empty `outdated` ends that,
  // when the store has the change.
  void declare(Mutation& mutation, Outdated outdated);
  void admit(Mutation& mutation, bool admitted);
  // Queues the recalls that the mutation needs. Returns one that another session has yet to answer.
  // Call it again after that one, until it returns nothing.
  std::optional<Recall> revoke(const Mutation& mutation);
  // A directory whose names the mutation changes is being recalled from the mutating session. The
  // mutation has to wait for the answer: it could move a cached inode out of that delegation.
  bool isLosingDirectory(const Mutation& mutation) const;
  // Before the command that creates the inode is logged.
  void noteNew(SessionId by, InodeId directory, InodeId inode) {
    index_.noteNew(by, directory, inode);
  }

  // Queues recalls of the pages that other sessions have filled.
  void revokePages(SessionId by, InodeId file);
  // A recall that covers pages of the file and that another session has yet to answer.
  std::optional<Recall> pendingPages(SessionId by, InodeId file) const;

  // ---- sessions and directories ----

  // The session may cache anything, until `everything` has been recalled from it.
  void mayKeepEverything(SessionId session);
  // The same for a session of an earlier leader, which can avoid that recall with reclaim().
  void awaitReclaim(SessionId session);
  // Before the session is granted anything by this leader. False: it has to forget everything.
  bool reclaim(SessionId session, const Reclaim& reclaim);
  void drop(SessionId session);  // it has ended
  // It was removed. Inode numbers are not reused.
  void forgetDirectory(InodeId directory) { index_.eraseDirectory(directory); }
  // Recalls up to `most` little-used delegations from the session, to free memory.
  void shed(SessionId session, size_t most);
  // Ends a period of Contention.
  void endPeriod();

  // Delegations plus delegated directories: each takes about the same memory.
  size_t size() const { return index_.delegations() + index_.directories(); }
  size_t delegations(SessionId session) const { return index_.delegations(session); }
  const DelegationIndex& index() const { return index_; }
  const Contention& contention() const { return nameContention_; }
  RecallLedger& ledger() { return ledger_; }

 private:
  enum class Mark : uint8_t {
    kName,      // an empty one: all names
    kSomeName,  // of the directory
    kWhole,
    kInode,
    kAdmitted,  // a mutation of names in the directory
  };
  using MarkKey = std::tuple<Mark, InodeId, std::string>;

  void mark(const MarkKey& key, SessionId by, bool set);
  void markAll(const Mutation& mutation, bool set);
  bool markedByOthers(SessionId session, const MarkKey& key) const;
  bool isAdmittedIn(SessionId session, InodeId directory) const;
  // Null: nothing of the directory can be granted to the session now.
  DelegationIndex::Delegation* delegate(SessionId session, InodeId directory);
  void revokeEverything(SessionId by);
  void revokeName(SessionId by, const Outdated::Name& name);
  void revokeInode(SessionId by, const Outdated::Changed& changed);
  void revokeDirectory(SessionId session, InodeId directory);
  std::optional<Recall> pending(const Mutation& mutation) const;

  const size_t sizeMax_;
  DelegationIndex index_;
  RecallLedger ledger_;
  // Contended entries suspend the delegation. Contended inodes only make it track what it grants.
  Contention nameContention_, inodeContention_;
  std::map<MarkKey, std::map<SessionId, uint32_t>> marks_;  // counts mutations
  std::set<SessionId> keepingEverything_;                   // and not in the ledger yet
  std::set<SessionId> reclaiming_;
  std::unordered_map<InodeId, std::set<SessionId>> fillers_;
};

}  // namespace trainfs::mds
