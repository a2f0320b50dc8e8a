// Runs functions after a delay, on a thread of its own that starts with the first one. They must
// not block. Thread-safe. Callers bound the number of alarms by the requests that they have in
// flight.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <thread>

namespace trainfs::client {

class Alarms {
 public:
  using Clock = std::chrono::steady_clock;

  Alarms() = default;
  ~Alarms() { stop(); }
  Alarms(const Alarms&) = delete;
  Alarms& operator=(const Alarms&) = delete;

  void after(Clock::duration delay, std::function<void()> function);
  // Pending and later functions are destroyed without running.
  void stop();

 private:
  void run();

  std::mutex mutex_;
  std::condition_variable changed_;
  std::multimap<Clock::time_point, std::function<void()>> due_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace trainfs::client
