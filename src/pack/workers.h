// Runs the tasks of a job on several threads, shows their progress, and reports their failures.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

#include "base/worker_pool.h"
#include "trainfs/base/mutex.h"
#include "tree/failure.h"

namespace trainfs::tfs::pack {

class Workers {
 public:
  Workers(Warn warn, unsigned threads, bool quiet)
      : warn_(std::move(warn)), threads_(threads), quiet_(quiet) {}

  // Calls task(0) to task(count - 1). It reports a task that throws, and goes on with the others.
  // `totalBytes` is what the tasks pass to advance() together; 0 shows the count of tasks instead.
  void run(const char* activity, size_t count, uint64_t totalBytes,
           const std::function<void(size_t)>& task);
  // Shows `progress` until the tasks of the pool have ended.
  void watch(WorkerPool& pool, const std::function<std::string()>& progress);
  void warn(const std::string& message) const { warn_(message); }  // only while no task runs

  // Thread-safe.
  void advance(uint64_t bytes) { doneBytes_ += bytes; }
  void fail(int code, const std::string& message);
  void attempt(const std::function<void()>& step);  // reports what it throws

  unsigned threads() const { return threads_; }
  int code() const { return code_; }  // of the first failure, or 0
  uint64_t failures() const { return failures_; }

 private:
  const Warn warn_;
  const unsigned threads_;
  const bool quiet_;
  Mutex terminal_;
  std::atomic<uint64_t> doneBytes_{0}, failures_{0};
  std::atomic<int> code_{0};
};

}  // namespace trainfs::tfs::pack
