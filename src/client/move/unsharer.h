// Gives files that are about to be changed objects of their own, by moving them. It starts its
// threads when they are needed. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <vector>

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
    Clock::time_point begun, due;
    std::chrono::milliseconds delay{10};
  };

  void add(InodeId file, Answer<Done> answer);
  void work();
  int attempt(const Task& task);  // an errno; EAGAIN: again later

  Client& client_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::atomic<bool> stopping_ = false;
  // One entry for each file with a change that waits, so the requests in flight limit them.
  std::unordered_map<InodeId, std::vector<Answer<Done>>> waiting_;
  std::deque<Task> tasks_;
  std::vector<std::thread> threads_;
};

}  // namespace trainfs::client
