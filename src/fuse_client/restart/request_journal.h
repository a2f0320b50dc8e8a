// Keeps every request from /dev/fuse in a record until it has its reply. The kernel forgets a
// request once it was read, and its caller would wait for ever if the client died with it. So the
// kernel writes the start of each request straight into the record. Thread-safe.
#pragma once

#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <unordered_map>
#include <vector>

#include "fuse_client/restart/gate.h"
#include "fuse_client/restart/mount_records.h"
#include "fuse_client/restart/request_class.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class RequestJournal {
 public:
  explicit RequestJournal(MountRecords& records) : records_(records) {}

  // Call it before the first request if replies will not pass through send().
  void disable() { isEnabled_ = false; }

  // Like read(2) and writev(2). Each receiving thread has its own `spare`, empty at first.
  ssize_t receive(int device, std::span<std::byte> buffer, Recorded<RequestRecord>& spare);
  ssize_t send(int device, std::span<const iovec> parts);

  // ---- for a handover ----
  std::set<uint64_t> pending(RequestClass wanted);
  // Returns when no reply is being written. Threads that reply from now on stop for good.
  void closeReplies();

  // ---- for a takeover, in this order ----
  // Has `process` handle the kernel's INIT again, and keeps the reply from the kernel. Throws if it
  // differs from the first one.
  void repeatInit(const std::function<void(std::span<std::byte>)>& process);
  // Adopts the predecessor's requests for which the kernel still waits, and returns their numbers.
  std::set<uint64_t> inherit(int device);
  struct Policy {
    bool kernelResends = false;
    bool repeats = true;  // false: one of them may be what crashes the client
    std::span<const std::byte> restartReply;
  };
  struct Settled {
    std::vector<RequestRecord> toRepeat;  // in the order of their arrival
    size_t resent = 0, failed = 0;
  };
  // Replies to those that cannot be repeated.
  Settled settle(int device, const Policy& policy);
  // True for a request that an earlier process has received too.
  bool isInherited(uint64_t request) const;

 private:
  static constexpr size_t kShards = 16, kShardSparesMax = 16;
  struct Shard {
    Mutex mutex;
    std::unordered_map<uint64_t, Recorded<RequestRecord>> requests GUARDED_BY(mutex);
    // Records are reused, because all requests would otherwise share the mutex of their table.
    std::vector<Recorded<RequestRecord>> spares GUARDED_BY(mutex);
  };

  // The kernel counts in steps of two.
  Shard& shardOf(uint64_t request) { return shards_.at(request / 2 % kShards); }
  // Returns a spare record, or an empty one.
  Recorded<RequestRecord> add(uint64_t request, Recorded<RequestRecord> record);
  void remove(uint64_t request);
  std::vector<RequestRecord> all();
  void fail(int device, const RequestRecord& request);

  MountRecords& records_;
  std::array<Shard, kShards> shards_;
  std::set<uint64_t> inherited_;  // does not change once the mount serves
  Gate replies_;
  std::atomic<uint64_t> initRequest_{0};  // while it has no reply
  bool isEnabled_ = true, repeatsInit_ = false, initMatches_ = false;
};

}  // namespace trainfs::client
