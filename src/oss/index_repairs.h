// Rebuilds the indexes that were found damaged, while the server serves its other targets.
// Belongs to the main thread, and outlasts a reopening of the targets.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <map>
#include <string>

#include "oss/store/index/index_rebuild.h"
#include "oss/store/ost.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

class IndexRepairs {
 public:
  // Closes the index.
  void start(Ost& ost, TargetLock lock) {
    const std::string damage = ost.index->damage();
    const uint64_t mapBytes = ost.index->mapBytes();
    ost.index = nullptr;
    const auto rebuild = [damage, mapBytes, directory = ost.directory](TargetLock /*held*/) {
      try {
        rebuildIndex(directory + "/index", damage, mapBytes);
      } catch (const std::runtime_error& error) {
        spdlog::error("{}", error.what());
      }
    };
    running_[ost.directory] = std::async(std::launch::async, rebuild, std::move(lock));
  }

  // Takes the results of the rebuilds that end by then. Call it before the targets are opened.
  void collect(std::chrono::steady_clock::time_point deadline) {
    for (auto at = running_.begin(); at != running_.end();) {
      if (at->second.wait_until(deadline) != std::future_status::ready) {
        ++at;
        continue;
      }
      at->second.get();
      BackOff& backOff = backOffs_[at->first];
      backOff.until = std::chrono::steady_clock::now() + backOff.next;
      backOff.next = std::min<std::chrono::minutes>(2 * backOff.next, std::chrono::days(1));
      at = running_.erase(at);
    }
  }

  // By the directory of the target.
  bool isRunning(const std::string& directory) const { return running_.contains(directory); }
  // Each rebuild restarts the other targets, so a disk that keeps failing waits ever longer.
  std::chrono::steady_clock::time_point nextAllowed(const std::string& directory) {
    return backOffs_[directory].until;
  }

  kj::Promise<void> untilOneEnds(kj::Timer& timer) const {
    if (running_.empty()) return kj::NEVER_DONE;
    const auto hasEnded = [](const auto& rebuild) {
      return rebuild.second.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    };
    if (std::ranges::any_of(running_, hasEnded)) return kj::READY_NOW;
    return timer.afterDelay(1 * kj::SECONDS).then([this, &timer] { return untilOneEnds(timer); });
  }

 private:
  struct BackOff {
    std::chrono::steady_clock::time_point until;
    std::chrono::minutes next{1};
  };

  std::map<std::string, std::future<void>> running_;
  std::map<std::string, BackOff> backOffs_;
};

}  // namespace trainfs::oss
