// What a mount has transferred to and from each OST since its last report. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

#include "activity/usage.h"
#include "trainfs/base/timer.h"

namespace trainfs::client {

class OstUsage {
 public:
  using ByOst = std::map<uint32_t, activity::Usage>;

  void addRequest(uint32_t ost, bool isWrite, uint64_t bytes, const TimeParts& parts) {
    using namespace activity;
    const auto us = [](std::chrono::nanoseconds time) -> uint64_t {
      return std::max<int64_t>(time.count() + 500, 0) / 1000;
    };
    const uint64_t took = us(parts.queue + parts.wire + parts.server + parts.disk);
    update(ost, [&](Usage& usage) {
      ++usage[isWrite ? kWrites : kReads];
      usage[isWrite ? kWriteBytes : kReadBytes] += bytes;
      usage[isWrite ? kWriteTime : kReadTime] += took;
      usage.addLatency(took);
      ++usage[kOstRequests];
      usage[kOstBytes] += bytes;
      usage[kQueueTime] += us(parts.queue);
      usage[kWireTime] += us(parts.wire);
      usage[kServerTime] += us(parts.server);
      usage[kDiskTime] += us(parts.disk);
    });
  }

  // A short-circuit read is no request, and has no latency.
  void addLocalRead(uint32_t ost, uint64_t bytes) {
    update(ost, [bytes](activity::Usage& usage) { usage[activity::kReadBytes] += bytes; });
  }

  ByOst take() {
    ByOst all;
    for (Shard& shard : shards_) {
      std::unique_lock lock(shard.mutex);
      const ByOst taken = std::exchange(shard.osts, {});
      lock.unlock();
      for (const auto& [ost, usage] : taken) all[ost] += usage;
    }
    return all;
  }

 private:
  struct alignas(64) Shard {
    std::mutex mutex;
    ByOst osts;
  };

  // Each thread stays with one shard.
  Shard& ownShard() {
    thread_local const size_t number = threads_++;
    return shards_[number % shards_.size()];
  }

  template <typename Change>
  void update(uint32_t ost, const Change& change) {
    Shard& shard = ownShard();
    const std::lock_guard lock(shard.mutex);
    change(shard.osts[ost]);
  }

  std::atomic<size_t> threads_ = 0;
  std::array<Shard, 8> shards_;
};

}  // namespace trainfs::client
