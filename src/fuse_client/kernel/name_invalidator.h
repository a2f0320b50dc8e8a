// Makes the kernel forget single names. That waits until no operation of this client is under way
// in their directory, and such an operation may wait for the very recall that is being answered: so
// it is waited for on threads of their own. One does it all, unless it gets stuck; then the next
// one goes on with other directories.
#pragma once

#include <chrono>
#include <condition_variable>
#include <list>
#include <mutex>
#include <thread>
#include <vector>

#include "client/cache/inodes.h"

struct fuse_session;

namespace trainfs::client {

class NameInvalidator {
 public:
  static constexpr size_t kThreadsMax = 256;  // as many changes are under way at the MDS

  explicit NameInvalidator(Inodes& inodes) : inodes_(inodes) {}
  ~NameInvalidator();

  // False: in some directories that takes too long, and their names are not forgotten yet. One call
  // at a time.
  bool forget(fuse_session* session, std::vector<StaleName> names);
  // No call into the kernel is under way any more.
  void settle();

 private:
  using Clock = std::chrono::steady_clock;
  struct Worker {
    bool busy = false;
    bool givenUp = false;  // it is to do no more than what it is stuck with
    InodeId directory;     // while busy
    Clock::time_point begunAt;
    std::thread thread;
  };
  Worker& begin();
  void run(Worker& worker);
  void forget(fuse_session* session, const StaleName& name);
  bool isStuck(const Worker& worker) const;

  Inodes& inodes_;
  std::mutex mutex_;
  std::condition_variable changed_;
  fuse_session* session_ = nullptr;
  std::vector<StaleName> names_;  // the last one first
  std::list<Worker> workers_;
  bool stopping_ = false;
};

}  // namespace trainfs::client
