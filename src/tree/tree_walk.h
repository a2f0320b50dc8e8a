// A walk through directories that needs memory for the way down only, and few descriptors, however
// large the directories and however deep the tree: no directory is read whole. Symbolic links are
// not followed. One thread owns the walk.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

#include "admin/output/progress.h"
#include "base/worker_pool.h"

namespace trainfs::tfs {

struct Visit {
  const std::string& path;  // as it is printed: the start and what is below
  std::string name;         // its last component
  int directory;            // descriptor that `name` is relative to
  unsigned char type;       // DT_*, never DT_UNKNOWN
  unsigned depth;           // 0: the start

  const char* relative() const;   // for calls that take `directory`
  std::string reachable() const;  // for calls that take no directory, however long `path` is
};

struct WalkOptions {
  // With 0, the caller's thread walks in order and shows a count of the files. Otherwise the
  // callbacks run on this many threads, in no particular order.
  unsigned threads = 0;
  bool sharesFiles = false;   // the threads share out the files of a directory, too
  bool followsStart = false;  // if that is a symbolic link
};

class TreeWalk {
 public:
  // `visit` is called for every file, directories before what is in them; true: go into it.
  // `complain` is told of what cannot be read.
  TreeWalk(std::function<bool(const Visit&)> visit,
           std::function<void(const std::string& path, int error)> complain,
           WalkOptions options = {})
      : visit_(std::move(visit)), complain_(std::move(complain)), options_(options) {}
  ~TreeWalk() { cancel(); }
  TreeWalk(const TreeWalk&) = delete;
  TreeWalk& operator=(const TreeWalk&) = delete;

  // With threads it returns at once, and the caller waits for pool().
  void run(const std::string& start);

  // Thread-safe. A visitor may post tasks of its own.
  WorkerPool& pool() { return pool_; }
  void cancel() { cancelled_ = true; }
  bool isCancelled() const { return cancelled_; }

 private:
  struct Level;
  void walkFrom(const std::string& start);
  void descend(std::string path, int directory, const std::string& name, unsigned depth);
  bool share(const Level& level, const Visit& visit);

  std::function<bool(const Visit&)> visit_;
  std::function<void(const std::string&, int)> complain_;
  const WalkOptions options_;
  Progress progress_;
  std::atomic<bool> cancelled_{false};
  WorkerPool pool_{options_.threads};  // last, because its threads use the rest
};

}  // namespace trainfs::tfs
