// Gives files that are about to be changed objects of their own, by moving them. It starts its
// threads when they are needed. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <unordered_map>
#include <vector>

#include "base/worker_pool.h"
#include "client/client.h"

namespace trainfs::client {

class Unsharer {
 public:
  // It serves the client's FileIo from now on, and must live until Client::stop() has returned.
  explicit Unsharer(Client& client);
  ~Unsharer() { stop(); }
  // Call it before Client::stop().
  void stop();
  Unsharer(const Unsharer&) = delete;
  Unsharer& operator=(const Unsharer&) = delete;

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kThreadsMax = 16;

  struct Task {
    InodeId file;
    Clock::time_point begun;
    std::chrono::milliseconds delay{10};
  };

  void add(InodeId file, Answer<Done> answer);
  void submit(const Task& task);
  void work(Task task);
  void finish(InodeId file, int error);
  int attempt(const Task& task);  // an errno; EAGAIN: again later

  Client& client_;
  Mutex mutex_;
  std::atomic<bool> stopping_ = false;
  // One entry for each file with a change that waits, so the requests in flight limit them.
  std::unordered_map<InodeId, std::vector<Answer<Done>>> waiting_ GUARDED_BY(mutex_);
  WorkerPool pool_{kThreadsMax, "unshare"};
};

}  // namespace trainfs::client
