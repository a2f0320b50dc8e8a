// One inode as this client knows it: what the MDS said last, who has it open, and what was written
// here and is not yet reported. Thread-safe. One mutex guards all parts, because present() and
// Inodes::rest() span them. It is held for moments only.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "client/base/arrived_data.h"
#include "client/base/ordered_access.h"
#include "client/cache/forgotten.h"
#include "client/cache/held_write.h"
#include "client/cache/layout_guard.h"
#include "client/cache/losses.h"
#include "client/cache/open_state.h"
#include "client/cache/pending_writes.h"
#include "client/cache/quota_rooms.h"
#include "client/cache/write_state.h"
#include "client/mds/mds_client.h"
#include "client/oss/data_client.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::client {

// Written here and not yet known to the MDS.
struct Unreported {
  uint64_t endBytes = 0;  // highest end of a write
  Time mtime;             // {0,0}: the MDS has the right one
  std::vector<std::pair<uint8_t, uint32_t>> exists;
  bool killPrivileges = false;
  uint64_t changes =
      0;  // grows with every change; a report covers those up to the number it was made at
  uint64_t reported = 0;
  // Attributes::settings as it was known here when what made endBytes and mtime was sent: the
  // newest. A change that was sent under an older count says nothing any more of how long the file
  // is, and makes the MDS ask the objects.
  uint64_t settings = 0;
  uint64_t overtakenUpTo = 0;  // the last such change

  bool any() const { return changes != reported; }
  bool overtaken() const { return overtakenUpTo > reported; }
  void add(uint64_t sentUnder, uint64_t end, Time now);  // end 0: no data was written
  void noteReported(uint64_t upTo);
  // This client has set the size, or the mtime only; that made the count `now`.
  void noteSet(bool size, uint64_t now);
};

// What the OSTs say that a file takes. 0: not known.
struct Measured {
  uint64_t usedBytes = 0;
  uint64_t changes = 0;    // Unreported::changes before they were asked
  uint64_t takenUpTo = 0;  // QuotaRooms::Taken::totalBytes at that time
  uint64_t settings = 0;   // Attributes::settings at that time
};

// By this client, see AccessTimes.
struct LastRead {
  std::optional<Time> at;
  uint64_t settings = 0;  // Attributes::settings then: who has set times since meant what he said
  bool untold = false;    // to the MDS
};

// Differs after any change or recall of a file's data. Only versions of one Inode object compare.
struct DataVersion {
  Instant changedAt = 0;
  uint64_t changes = 0, settings = 0, sizeBytes = 0;
  bool operator==(const DataVersion&) const = default;
};

struct RetainedData;

// How the file is being read. Prefetching and streaming go by this; correctness does not.
struct ReadHints {
  std::shared_ptr<RetainedData> retained;  // in the memory cache; under ReadAhead's shard mutex
  // Of a large file: what was read past the page cache and into it, and when, by LargeReads.
  std::atomic<uint64_t> streamedBytes{0}, filledBytes{0}, readAt{0};
  std::atomic<uint64_t> readMarks{0};  // see marksIn()
  std::atomic<bool> wasReread{false}, hasSeveralReaders{false};
  std::atomic<bool> isReadOnce{false};  // so far; the memory cache keeps its data only briefly
  std::atomic<uint32_t> readsAtHand{0};  // the last ones in a row, for which no OSS was needed
  // Of a directory: no other client had a delegation of it when it was last listed.
  std::atomic<bool> isSoleClient{false};
};

// A write to the OSTs, as it was planned.
struct PlannedWrite {
  std::span<const WritePiece> pieces;
  FileRange range;
  uint64_t settings = 0;  // Attributes::settings
};

// The members of an Inode. Only Inodes and the views can get at the mutex and what it guards.
struct InodeState {
  explicit InodeState(InodeId inode, RecordFile* file = nullptr, LossLedger* ledger = nullptr)
      : id(inode), records(file), losses(file, inode, ledger) {}
  const InodeId id;
  RecordFile* const records;  // null: no other process will take over
  // Reads, writes, reports: shared. Appends, truncation, opening for writing and the last report:
  // exclusive.
  const std::shared_ptr<OrderedAccess> access = OrderedAccess::create();
  const std::shared_ptr<OrderedAccess> syncs = OrderedAccess::create();  // one fsync after another
  PendingWrites writes;

  ReadHints hints;
  std::atomic<uint64_t> shownSizeBytes{UINT64_MAX};  // that the upper cache was last given
  // See EarlyReads. A handle fails once the count differs from that at its open.
  std::atomic<uint32_t> failedChecks{0};
  std::atomic<bool> hasUncheckedReads{false};

  Mutex mutex;         // guards all that follows
  bool known = false;  // attributes and layout are the MDS's last word
  bool kept = false;   // and are true until it recalls them
  // The entry table names it, so its state outlives its use.
  bool inTable GUARDED_BY(mutex) = false;
  // Something was told of it since Inodes looked for unused ones.
  bool recent GUARDED_BY(mutex) = false;
  uint32_t readBytes GUARDED_BY(mutex) = 0;  // of a small file, see OpenAhead
  // The directory by whose delegation this client, and the kernel, may keep the file's data until
  // it is recalled. None: others may be writing it.
  InodeId lease;
  Attributes attributes;
  std::shared_ptr<const Layout> layout;
  LayoutGuard layoutGuard GUARDED_BY(mutex);
  ArrivedPtr arrived GUARDED_BY(mutex);
  Recorded<EarlyReadRecord> failedCheck GUARDED_BY(mutex);  // while such handles may be open
  std::shared_ptr<const std::string> data;  // all of it, if it came with its name: see Node
  Instant changedAt = 0;  // when the MDS last answered a change of it, or it was forgotten
  Instant recalledAt GUARDED_BY(mutex) = 0;
  Instant renamedAt GUARDED_BY(mutex) = 0;  // see Inodes::takeRename()
  Instant resizedAt GUARDED_BY(mutex) = 0;  // when a reply last had another size
  InodeId parent;  // where it was seen last; for ".." of directories
  std::shared_ptr<const std::string> linkTarget GUARDED_BY(mutex);
  // Null: not fetched. Any change of the inode may change them.
  struct Acls {
    std::shared_ptr<const std::string> access, inherited;
  };
  Acls acls GUARDED_BY(mutex);
  Instant aclsAt GUARDED_BY(mutex) = 0;  // `changedAt` when they were fetched

  uint64_t lookups GUARDED_BY(mutex) = 0;  // of the kernel
  Recorded<LookupRecord> lookupRecord GUARDED_BY(mutex);
  OpenState open GUARDED_BY(mutex);
  LastRead lastRead GUARDED_BY(mutex);

  Unreported unreported;
  Recorded<ChangeRecord> unreportedRecord GUARDED_BY(mutex);
  HeldWrites held;  // all of them are unreported: a report waits for what it tells of
  QuotaRooms::Taken taken GUARDED_BY(mutex);
  Allocation allocation GUARDED_BY(mutex);
  SyncState unsynced GUARDED_BY(mutex);
  Losses losses;            // an error at the next fsync or close
  // The reporter's last report is in line or under way.
  bool reporting GUARDED_BY(mutex) = false;
  // Other clients may see the new size before this one has the reply.
  bool truncating GUARDED_BY(mutex) = false;
  // A truncation failed that may still be done.
  bool cutUnknown GUARDED_BY(mutex) = false;
  bool wantsPages GUARDED_BY(mutex) = false;  // it, or the files in it: see Streaming

  // The attributes and the layout are true until the MDS recalls them.
  bool isCached() const REQUIRES(mutex) { return known && kept; }
  // It has changed in a way that no reply describes.
  void invalidate(Instant now) REQUIRES(mutex) { changedAt = now, known = false; }
  // No other client writes it, or will before this one has been asked.
  bool isLent() const REQUIRES(mutex) { return lease != kNoInode; }
  // Its data is only in a bucket, as far as this client knows.
  bool isReleased() const REQUIRES(mutex) { return layout && layout->released; }
  bool hasValidAcls() const REQUIRES(mutex) { return isCached() && aclsAt == changedAt; }
  // This client writes it, or the MDS has yet to learn that the writing has ended.
  bool isWrittenHere() const REQUIRES(mutex) {
    return open.hasWriters() || open.told() >= OpenState::Told::kWriting || unreported.any();
  }
  // It was changed where holes are or may come to be: only the OSTs know what it takes.
  bool isUnmeasured() const REQUIRES(mutex);
  // An OST has answered a change of the object with that verifier.
  void noteUnsynced(const ObjectRef& object, uint64_t verifier) REQUIRES(mutex) {
    unsynced.noteChange(object, verifier, records, losses);
  }
  // A write to the object has succeeded. If it is new, the layout and the next report get it.
  void noteExisting(const ObjectId& object) REQUIRES(mutex);
  // False also if the file has got another layout since a write to the object was planned.
  bool isInLayout(const ObjectId& object) const REQUIRES(mutex);
  // The objects of the file's layout; with `onlyExisting`, those that are known to exist.
  std::vector<ObjectRef> objects(bool onlyExisting) const REQUIRES(mutex);
  // True: nothing else is unreported.
  bool noteWrite(const PlannedWrite& write) REQUIRES(mutex);
  void noteModified() REQUIRES(mutex);  // no data was written
  // The MDS has sent a quota grant, which accounts for `reported` bytes of `taken`.
  void noteRoom(QuotaRooms& rooms, uint64_t room, uint64_t takenUpTo = 0) REQUIRES(mutex) {
    rooms.told(taken, QuotaRooms::ownersOf(attributes), takenUpTo, room);
  }
  // Call it when Unreported::any() may have changed.
  void recordUnreported() REQUIRES(mutex);
  // What was written here and the MDS does not know.
  ReportOp report() const REQUIRES(mutex);
  // Is to be remembered when the inode is forgotten.
  Forgotten::Past takePast() REQUIRES(mutex);
  // Attributes with what was written here on top.
  Attributes present() const REQUIRES(mutex) { return withUnreported(attributes); }
  Attributes withUnreported(Attributes attributes) const REQUIRES(mutex);
  DataVersion dataVersion() const REQUIRES(mutex) {
    return {changedAt, unreported.changes + unsynced.failures(), attributes.settings,
            present().sizeBytes};
  }
  // Others have set the size since some of what was written here was sent: until that is reported,
  // nobody but the objects knows the size.
  bool overtaken() const REQUIRES(mutex);
  // present() needs no request while the lease lasts.
  bool hasValidSize() const REQUIRES(mutex) { return isCached() && !truncating && !overtaken(); }
};

// Only the members that need no mutex are public.
class Inode : private InodeState {
 public:
  using InodeState::InodeState;

  using InodeState::access;
  using InodeState::failedChecks;
  using InodeState::hasUncheckedReads;
  using InodeState::hints;
  using InodeState::id;
  using InodeState::records;
  using InodeState::shownSizeBytes;
  using InodeState::syncs;
  using InodeState::writes;

 private:
  friend class Inodes;
  friend class InodeView;
};
using InodePtr = std::shared_ptr<Inode>;

// The base of the views, which all belong in this folder. Each has the operations of one concern.
class InodeView {
 protected:
  explicit InodeView(Inode& inode) : inode_(inode) {}

  InodeState& inode_;
};

}  // namespace trainfs::client
