// Visits the regular files below some paths on several threads, in no particular order. It stays on
// one mount. It follows symbolic links to files, but not to directories, except in the given paths.
// Its memory does not grow with the size of a directory.
#pragma once

#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace trainfs::tfs {

class ParallelWalk {
 public:
  // Both are called on any of the threads.
  using Visitor = std::function<void(const std::string& path, const struct stat& status)>;
  using Complaint = std::function<void(const std::string& path, int error)>;

  ParallelWalk(dev_t device, Visitor visit, Complaint complain)
      : device_(device), visit_(std::move(visit)), complain_(std::move(complain)) {}
  ~ParallelWalk();
  ParallelWalk(const ParallelWalk&) = delete;
  ParallelWalk& operator=(const ParallelWalk&) = delete;

  void start(const std::vector<std::string>& paths, unsigned threads);
  // Lets a visitor share its work. The next idle thread runs the task.
  void post(std::function<void()> task);
  void cancel() { cancelled_ = true; }
  bool isCancelled() const { return cancelled_; }
  // True once all work has ended.
  bool waitFor(std::chrono::milliseconds timeout);

 private:
  static constexpr size_t kTasksMax = 4096;
  // A thread lists a subdirectory itself if the queue is full, and keeps its parents open.
  static constexpr unsigned kNestingMax = 8;

  void serve();
  void look(const std::string& path, bool given, unsigned nesting);
  void list(const std::string& path, unsigned nesting);
  bool hasRoom();

  const dev_t device_;
  const Visitor visit_;
  const Complaint complain_;
  std::atomic<bool> cancelled_{false};
  std::mutex mutex_;
  std::condition_variable work_, ended_;
  std::vector<std::function<void()>> tasks_;  // the newest runs first
  size_t unfinished_ = 0;
  std::vector<std::thread> threads_;
};

}  // namespace trainfs::tfs
