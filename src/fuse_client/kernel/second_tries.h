// System calls that were answered ESTALE. The kernel tries each once more, with all its names
// looked up anew, and not a third time. So what is found then stays open here for a moment: whoever
// removes the name or puts another file in its place meanwhile, the caller gets what he has found.
// Any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "client/file/io/file_handles.h"

namespace trainfs::client {

class SecondTries {
 public:
  // What comes later than that after the answer, or after so many files, is taken for another
  // system call. Longer than a failover, which the try may have to wait for.
  static constexpr std::chrono::seconds kTime{5};
  static constexpr size_t kKeptMax = 64;
  static constexpr size_t kTriesMax = 1024;  // at one time: more callers get no such help

  explicit SecondTries(FileHandles& handles) : handles_(handles) {}

  void refused(int caller);  // its thread was answered ESTALE
  bool has(int caller);      // what it looks up now is to be kept
  // Keeps what it has found. isGone(): it was too late, and is to look it up again.
  void keep(int caller, const InodePtr& found, Answer<Done> answer);
  // Closes what nobody needs any more. Now and then.
  void dropOld();

 private:
  using Clock = std::chrono::steady_clock;
  struct Try {
    Clock::time_point over;
    std::vector<InodePtr> kept;  // each with a handle
  };

  FileHandles& handles_;
  std::atomic<size_t> count_{0};  // of tries_
  std::mutex mutex_;
  std::unordered_map<int, Try> tries_;
};

}  // namespace trainfs::client
