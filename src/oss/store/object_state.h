// What a data worker holds in memory for one object. The ObjectCache owns it. Only the worker's
// reactor uses it, so it has no mutex.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>

#include "oss/loop/reactor.h"
#include "oss/store/block_sums.h"
#include "oss/store/range_lock.h"
#include "oss/store/sync_round.h"
#include "trainfs/types.h"

namespace trainfs::oss {

struct AppendGroup;

struct ObjectState {
  ObjectState(Reactor& reactor, ObjectId id)
      : id(id), locks(reactor), loading(reactor, 1), flushing(reactor, 1) {}
  const ObjectId id;
  enum class Presence : uint8_t { kUnknown, kMissing, kHere } presence = Presence::kUnknown;
  bool dirty = false;          // the sums at rest are durably in doubt
  bool failed = false;         // dirty, and its disk may have lost writes: neither changed nor
                               // synced any more
  bool hasRecord = false;      // in the index
  bool recovered = false;      // dirty since an earlier server
  BlockSet marked;             // in the index, as changed
  uint32_t marks = 0;          // commits that have added to it
  uint64_t atRestBlocks = 0;   // there, with sums
  bool hasOpenFailed = false;  // in the last attempt to load it; a missing file does not count
  bool changedHere = false;    // since its last flush, by this process
  bool entryUnsynced = false;  // the file's name may not survive a power cut yet
  bool cleaning = false;       // by the background cleaner
  bool pipelined = false;      // its writer does not wait for each write
  uint32_t writes = 0;         // in flight
  int fd = -1;
  uint64_t sizeBytes = 0;
  // The size of the file, if it contradicts the record. Either may be wrong, so neither changes
  // until the conflict ends. Only verified reads within both succeed.
  std::optional<uint64_t> conflictingBytes;
  uint64_t version = 0;
  BlockSums sums;
  RangeLocks locks;
  Permits loading;   // who loads, opens, marks or truncates it
  Permits flushing;  // or closing for good: the kernel tells only one of what it could not write
  bool flushingBehind = false;
  uint64_t streamedBytes = 0;  // since the last flush began
  std::shared_ptr<SyncRound> nextSync;
  std::shared_ptr<AppendGroup> nextAppends;  // waits for its lock, so more appends can join
  uint32_t pins = 0;
  size_t chunksCounted = 0;
  std::chrono::steady_clock::time_point changed;
  uint32_t cleaningFailures = 0;                  // in a row
  std::chrono::steady_clock::time_point retryAt;  // then
  std::list<ObjectState*>* queue = nullptr;       // of DirtyObjects, when it is in one
  std::list<ObjectState*>::iterator inStates, inOpenFiles, inQueue;  // the last two when fd/queue
  bool missing() const { return presence != Presence::kHere; }
};

}  // namespace trainfs::oss
