// Runs tasks on several threads, shows their progress, and reports their failures.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>

namespace trainfs::tfs::pack {

inline constexpr unsigned kThreadsDefault = 8;

// Returns what is wrong, or an empty string.
std::string parseThreads(const std::string& text, unsigned& threads);

class Workers {
 public:
  Workers(const char* command, unsigned threads, bool quiet)
      : command_(command), threads_(threads), quiet_(quiet) {}

  // Calls task(0) to task(count - 1). It reports a task that throws, and goes on with the others.
  // `totalBytes` is what the tasks pass to advance() together; 0 shows the count of tasks instead.
  void run(const char* activity, size_t count, uint64_t totalBytes,
           const std::function<void(size_t)>& task);

  // Thread-safe.
  void advance(uint64_t bytes) { doneBytes_ += bytes; }
  void fail(int code, const std::string& message);

  int code() const { return code_; }  // of the first failure, or 0
  uint64_t failures() const { return failures_; }

 private:
  const char* const command_;
  const unsigned threads_;
  const bool quiet_;
  std::mutex terminal_;
  std::atomic<uint64_t> doneBytes_{0}, failures_{0};
  std::atomic<int> code_{0};
};

}  // namespace trainfs::tfs::pack
