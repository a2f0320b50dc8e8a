// What the client library records for its successor. A release must read the records of all earlier
// ones: see docs/formats/client-records.md before you change one.
#pragma once

#include <cstdint>

#include "client/records/record_file.h"
#include "trainfs/protocol/file_lock.h"
#include "trainfs/types.h"

namespace trainfs::client {

// The session with one MDT.
struct MdsSessionRecord {
  static constexpr RecordKind kKind = RecordKind::kSession;
  SessionId id;
  uint32_t epoch = 0, reserved = 0;
  uint64_t keyId = 0;
  int64_t trustedUntilNanoseconds = 0;  // by BootClock
};
static_assert(sizeof(MdsSessionRecord) == 32);

// A request slot whose mutation has no reply yet.
struct BusySlotRecord {
  static constexpr RecordKind kKind = RecordKind::kBusySlot;
  SessionId session;
  uint64_t slot = 0;
  InodeId truncated;  // the MDS completes a truncation in its slot, also without the client
};
static_assert(sizeof(BusySlotRecord) == 24);

// An inode that the kernel may have cached. A count can be too high, but never too low.
struct LookupRecord {
  static constexpr RecordKind kKind = RecordKind::kLookup;
  InodeId inode;
  uint64_t lookups = 0;
  uint64_t inherited = 0;  // of those, how many an earlier process has counted
  // See Inode. Both are valid only after a planned handover, and only directories have a parent.
  InodeId lease, parent;
};
static_assert(sizeof(LookupRecord) == 40);

// A change of a file that the servers do not know in full.
struct ChangeRecord {
  static constexpr RecordKind kKind = RecordKind::kChange;
  enum class Stage : uint8_t {
    kUnreported = 1,  // the OSTs have it, but the MDS has an older size or mtime
    kInFlight = 2,    // it is not acknowledged, and may still reach an OST
    kBuffered = 3,    // it is acknowledged, and no OST may have it
    kClosing = 4,     // the MDS may not know yet that the last writer has closed the file
  };
  InodeId inode;
  Stage stage = Stage::kUnreported;
  // With kBuffered: the first chunk of its write buffer, or 0. Older programs leave any value here.
  uint32_t buffer = 0;
};
static_assert(sizeof(ChangeRecord) == 16);

// The start of a write buffer. It counts only while a ChangeRecord names the buffer.
struct WriteBufferHead {
  static constexpr uint32_t kTag = 1;
  static constexpr uint32_t kVersionOfRotation = 5;
  uint32_t kind = 0, tag = kTag;  // see RecordFile::addExtent()
  uint32_t generation = 0;        // of the records, when the buffer was filled or last inherited
  uint32_t isGranted = 0;
  SessionId session;
  uint64_t number = 0;  // orders the writes
  InodeId inode;
  uint32_t layoutGeneration = 0, component = 0, stripe = 0;
  ChainId chain;
  uint64_t windowBytes = 0;               // the offset in the object of the buffer's MiB
  uint32_t beginBytes = 0, endBytes = 0;  // the part of that MiB that has data
  uint64_t rotationBytes = 0;             // where the MiB starts in the buffer; it wraps around
};
static_assert(sizeof(WriteBufferHead) == 80);

// See Unsynced.
struct UnsyncedRecord {
  static constexpr RecordKind kKind = RecordKind::kUnsynced;
  InodeId inode;
  uint32_t generation = 0, component = 0, stripe = 0;
  ChainId chain;
  uint64_t verifier = 0;
};
static_assert(sizeof(UnsyncedRecord) == 32);

// See Losses.
struct LossRecord {
  static constexpr RecordKind kKind = RecordKind::kLoss;
  InodeId inode;
  uint64_t count = 0;
  int32_t error = 0;
  uint32_t told = 0;
};
static_assert(sizeof(LossRecord) == 24);

// See EarlyReads.
struct EarlyReadRecord {
  static constexpr RecordKind kKind = RecordKind::kEarlyRead;
  static constexpr uint32_t kFirstVersion = 4;
  InodeId inode;
  InodeId fill;  // that unchecked bytes were read from; none: a check has failed
};
static_assert(sizeof(EarlyReadRecord) == 16);

// One fact about the locks of one owner on one file. `name` is the owner's number at the MDS.
struct LockRecord {
  static constexpr RecordKind kKind = RecordKind::kLock;
  enum class Fact : uint8_t {
    kOwner = 1,   // the MDS may have locks of it; `first` is its number in the kernel
    kRange = 2,   // it holds `first` to `last` with `mode`, for `process`
    kHandle = 3,  // it has locked through the handle `first`
    kLost = 4,    // see HeldLocks::lost
  };
  InodeId inode;
  uint64_t name = 0;
  uint64_t first = 0, last = 0;
  uint32_t process = 0;
  Fact fact = Fact::kOwner;
  LockKind kind = LockKind::kRecord;
  LockMode mode = LockMode::kShared;
};
static_assert(sizeof(LockRecord) == 40);

// A wait for a lock, which the MDS continues when the connection is lost.
struct LockWaitRecord {
  static constexpr RecordKind kKind = RecordKind::kLockWait;
  InodeId inode;
  uint64_t name = 0;
  uint64_t first = 0, last = 0;
  uint64_t wait = 0;
  uint32_t process = 0;
  LockKind kind = LockKind::kRecord;
  LockMode mode = LockMode::kShared;
};
static_assert(sizeof(LockWaitRecord) == 48);

}  // namespace trainfs::client
