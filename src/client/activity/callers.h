// The threads that use a mount, and the job of each. Thread-safe.
//
// Looking a job up can block on the caller itself, so a few threads of this class do it. They
// repeat it at growing intervals, since a process can execute another program.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/worker_pool.h"
#include "client/activity/caller.h"

namespace trainfs::client {

class Callers {
 public:
  // Further threads count as one unknown thread of their user.
  static constexpr size_t kCallersMax = 16384;
  using LookUp = std::function<std::optional<activity::JobKey>(
      int thread, uint32_t uid, const std::vector<std::string>& variables)>;

  explicit Callers(LookUp lookUp);
  ~Callers() { pool_.abandon(); }

  void setVariables(std::vector<std::string> variables);

  // The first call with `needsJob` for a thread waits up to 5 ms for a current lookup. The thread
  // might otherwise end before its job is known.
  CallerPtr find(int thread, uint32_t uid, bool needsJob);

  // Passes on what each thread has done, and drops the threads that are idle.
  void collect(const std::function<void(activity::JobUse)>& use);

 private:
  static constexpr size_t kShards = 16;
  struct Lookups;
  struct Shard {
    std::mutex mutex;
    std::unordered_map<uint64_t, CallerPtr> callers;
  };

  CallerPtr obtain(int thread, uint32_t uid);
  void lookUp(const CallerPtr& caller, bool waits);
  static void serve(Lookups& lookups, Caller& caller);

  // Its threads share it, because one of them may never return.
  const std::shared_ptr<Lookups> lookups_;
  const uint64_t id_;
  std::array<Shard, kShards> shards_;
  WorkerPool pool_;  // its queue has each caller at most once
};

}  // namespace trainfs::client
