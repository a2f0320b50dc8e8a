// What a serving MDS counts. Written by its event loop, its log's writer and its reader threads;
// read by any thread.
#pragma once

#include <array>
#include <chrono>
#include <string>

#include "trainfs/base/counters.h"
#include "trainfs/base/timer.h"

namespace trainfs::mds {

// Requests of sessions.
enum class Call : uint8_t {
  kExecute,
  kLookup,
  kGetattr,
  kReaddir,
  kOpen,
  kRelease,
  kInstantiate,
  kReadlink,
  kGetxattr,
  kListxattr,
  kStatfs,
  kRenew,
  kLock,  // without those that had to wait
  kUnlock,
  kTestLock,
  kRead,  // data that is on the MDT
};
inline constexpr const char* kCallNames[] = {
    "execute",  "lookup",    "getattr", "readdir", "open", "release", "instantiate", "readlink",
    "getxattr", "listxattr", "statfs",  "renew",   "lock", "unlock",  "testLock",    "read"};

// What many commands share: an entry of the log, and its transaction.
struct StorageTimers {
  Timer log;    // until it is on stable storage
  Timer store;  // until it is applied
};

// Reads of the store that have left the event loop; see readers/readers.h.
struct ReaderStatistics {
  Counter inMemory, onDisk;  // finished in each lane
  Counter repeated;          // by the loop, because the store had changed meanwhile
  Gauge waitingForDisk;
  Gauge loopMajorFaults;  // once a second
};

// Of the chain table. Each chain is in one of the first five states.
template <typename Number>
struct ChainNumbers {
  Number redundant{}, degraded{}, rebuilding{}, readOnly{}, unavailable{};
  Number moves{};
  Number objectsDone{}, objectsTotal{};  // of the resyncs that are running
};
using ChainCounts = ChainNumbers<uint64_t>;

// Of the queue of tasks for bucket agents.
template <typename Number>
struct BucketNumbers {
  Number queued{}, running{}, blockedFiles{}, longestWaitSeconds{}, agents{};
};
using BucketCounts = BucketNumbers<uint64_t>;
struct BucketStatistics : BucketNumbers<Gauge> {
  Counter restoredFiles, restoredBytes, releasedFiles, exportedFiles;
  Counter prefetches, retries, failures;
  void set(const BucketCounts& counts);
};

// Of the trash of this MDT.
template <typename Number>
struct TrashGauges {
  Number entries{}, dataBytes{}, metadataBytes{}, oldestSeconds{};
};
struct TrashStatistics : TrashGauges<Gauge> {
  Counter expired, purgedEarly;  // entries
  void set(const TrashGauges<uint64_t>& gauges);
};

struct Statistics {
  static constexpr size_t kChangesMax = 32;  // kinds of rpc::Operation

  std::chrono::system_clock::time_point since = std::chrono::system_clock::now();
  std::array<Timer, std::size(kCallNames)> calls;
  std::array<Timer, kChangesMax> changes;  // executes, by kind
  StorageTimers storage;
  ReaderStatistics readers;
  BucketStatistics buckets;
  TrashStatistics trash;

  // Once a second.
  Gauge sessions, connections, executing, osts, ostsServing, locks, lockWaits;
  Gauge connectionsLimit;
  Gauge leadingTerm, appliedIndex;  // the term is 0 on a follower
  Gauge retainedLogBytes;
  Gauge queuedMessages;  // received, and waiting for their turn
  Counter connectionsRefused;
  Gauge handshakesPending, connectionsWithoutKey;
  Counter handshakes, handshakesRefused, handshakesDropped;
  Counter accessDenied;  // requests that a key, or its absence, does not allow

  // Delegations and recalls.
  Counter recalls;      // items
  Counter recallCalls;  // RPCs that carried them
  Counter contentions;  // times that a directory became contended
  Counter unloggedFailures;
  Gauge delegations, contendedDirectories, stalledMilliseconds;

  // Only the leader of MDT0 counts these.
  ChainNumbers<Gauge> chains;
  Counter chainTransitions;
  void setChains(const ChainCounts& counts);

  // For tfs. Call it on the event loop, whose CPU time it reports.
  std::string text() const;
};

// Of a kind of rpc::Operation; null: there is none of that number.
const char* changeName(size_t kind);

// Counts a call from here to the end of the scope.
class Timed {
 public:
  Timed(Statistics& statistics, Call call) : timer_(statistics.calls[static_cast<size_t>(call)]) {}
  ~Timed() { timer_.add(took(), failed_, parts_); }
  Timed(const Timed&) = delete;

  void answered(int error, const TimeParts& parts = {}) {
    failed_ = error != 0;
    parts_ = parts;
  }
  // So far.
  std::chrono::nanoseconds took() const { return std::chrono::steady_clock::now() - begun_; }

 private:
  Timer& timer_;
  bool failed_ = false;
  TimeParts parts_;
  const std::chrono::steady_clock::time_point begun_ = std::chrono::steady_clock::now();
};

}  // namespace trainfs::mds
