// One inode as this client knows it: what the MDS said last, who has it open, and what was written
// here and is not yet reported. Any thread; its state is under its mutex, which is held for moments
// only.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/base/ordered_access.h"
#include "client/cache/forgotten.h"
#include "client/cache/held_write.h"
#include "client/cache/layout_guard.h"
#include "client/cache/losses.h"
#include "client/cache/pending_writes.h"
#include "client/cache/quota_rooms.h"
#include "client/mds/mds_client.h"
#include "client/oss/data_client.h"
#include "trainfs/types.h"

namespace trainfs::client {

using Instant = uint64_t;  // of the clock of changes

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
  uint64_t changes = 0;  // Unreported::changes before they were asked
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

struct Inode {
  explicit Inode(InodeId inode, RecordFile* file = nullptr)
      : id(inode), records(file), losses(file, inode) {}
  const InodeId id;
  RecordFile* const records;  // null: no other process will take over
  // Reads, writes, reports: shared. Appends, truncation, opening for writing and the last report:
  // exclusive.
  const std::shared_ptr<OrderedAccess> access = OrderedAccess::create();
  const std::shared_ptr<OrderedAccess> syncs = OrderedAccess::create();  // one fsync after another
  PendingWrites writes;

  std::mutex mutex;
  bool known = false;  // attributes and layout are the MDS's last word
  bool kept = false;   // and are true until it recalls them
  // The directory by whose delegation this client, and the kernel, may keep the file's data until
  // it is recalled. None: others may be writing it.
  InodeId lease;
  Attributes attributes;
  std::shared_ptr<const Layout> layout;
  LayoutGuard layoutGuard;
  std::shared_ptr<const std::string> data;  // all of it, if it came with its name: see Node
  Instant changedAt = 0;  // when the MDS last answered a change of it, or it was forgotten
  Instant recalledAt = 0;
  InodeId parent;  // where it was seen last; for ".." of directories
  bool inTable = false;  // the entry table names it, so its state outlives its use
  std::shared_ptr<const std::string> linkTarget;
  // Null: not fetched. Any change of the inode may change them.
  struct Acls {
    std::shared_ptr<const std::string> access, inherited;
  };
  Acls acls;
  Instant aclsAt = 0;  // `changedAt` when they were fetched

  uint64_t lookups = 0;  // of the kernel
  Recorded<LookupRecord> lookupRecord;
  bool recent = false;   // something was told of it since Inodes looked for unused ones
  uint32_t handles = 0, writers = 0;
  uint32_t mappable = 0, executors = 0;  // handles that can read, and those of running programs
  std::shared_ptr<void> grantPin;        // see Inodes::pinGrant
  bool toldOpen = false, toldWriting = false;  // the MDS was told, or may have been
  bool releasing = false;                      // and is being told that it is not open any more
  bool marked = false;  // the MDS has said that it knows of the writing, and has not been told
                        // since that it is over
  bool orphan = false;  // unlinked, maybe, and kept for this client until its last handle goes
  bool createdLocally = false;  // and not released; the MDS may learn of it after a resumption

  // Others keep pages of it, and are to forget them after each write: when the MDS said so last. 0:
  // nobody does.
  Instant tellsWritesSince = 0;
  // The same for others that have it open, and must learn when it grows.
  Instant tellsGrowthSince = 0;
  bool watched = false;  // that was so at some time since it was opened

  QuotaRooms::Taken taken;
  LastRead lastRead;
  uint32_t readBytes = 0;   // of a small file, see OpenAhead
  bool wantsPages = false;  // it, or the files in it: see Streaming
  std::atomic<uint64_t> streamedBytes{0};
  std::shared_ptr<RetainedData> retained;  // in the memory cache; under the mutex of ReadAhead
  std::atomic<uint32_t> readsAtHand{0};  // the last ones in a row, for which no OSS was needed
  std::atomic<uint64_t> shownSizeBytes{UINT64_MAX};  // that the upper cache was last given
  Unreported unreported;
  Recorded<ChangeRecord> unreportedRecord;
  std::list<HeldWrite> held;  // all of them are unreported: a report waits for what it tells of
  bool reporting = false;     // the reporter's last report is in line or under way
  UnsyncedObjects unsynced;   // changed since the last fsync
  bool pastUnknown = true;    // there may be more: a write failed, or the inode was met only now
  uint32_t failedChanges = 0;
  uint32_t fencedChanges = 0;  // of those, how many a fence at the OSTs has followed
  bool grownInOrder = true;    // every byte was appended: allocated bytes follow from the size
  uint64_t allocatedHere = 0;  // at most, by this client's writes
  uint64_t measured = 0;    // the last of the changes after which the MDS was told allocated bytes
  bool strayBytes = false;  // a write failed that may have left bytes beyond the size
  bool truncating = false;  // other clients may see the new size before this one has the reply
  bool cutUnknown = false;  // a truncation failed that may still be done
  Losses losses;            // an error at the next fsync or close

  // No other client writes it, or will before this one has been asked. mutex held.
  bool isLent() const { return lease != kNoInode; }
  bool hasValidAcls() const { return known && kept && aclsAt == changedAt; }  // mutex held
  // As the MDS is told of it; nothing: it is not open. mutex held.
  std::optional<OpenFile> asOpen() const;
  // What a write there allocates at most: overwriting takes nothing where no hole can be. mutex
  // held.
  uint64_t allocatedBy(FileRange range) const;
  // It was changed where holes are or may come to be: only the OSTs know what it takes. mutex held.
  bool isUnmeasured() const;
  // An OST has answered a change of the object with that verifier. mutex held.
  void noteUnsynced(const ObjectRef& object, uint64_t verifier);
  // Call it when Unreported::any() may have changed. mutex held.
  void recordUnreported();
  // It may have happened in part. mutex held.
  void noteFailedChange() { pastUnknown = true, ++failedChanges; }
  // What was written here and the MDS does not know. mutex held.
  ReportOp report() const;
  // Is to be remembered when the inode is forgotten. mutex held.
  Forgotten::Past takePast();
  // Attributes with what was written here on top. mutex held.
  Attributes present() const { return withUnreported(attributes); }
  Attributes withUnreported(Attributes attributes) const;
  DataVersion dataVersion() const {  // mutex held
    return {changedAt, unreported.changes + failedChanges, attributes.settings, present().sizeBytes};
  }
  // Others have set the size since some of what was written here was sent: until that is reported,
  // nobody but the objects knows the size. mutex held.
  bool overtaken() const;
  // present() needs no request while the lease lasts. mutex held.
  bool hasValidSize() const { return known && kept && !truncating && !overtaken(); }
};
using InodePtr = std::shared_ptr<Inode>;

}  // namespace trainfs::client
