// Looks for work for a moment before a thread sleeps: to be woken takes longer than many a request.
// Only while work comes in quick succession, and whoever else can run goes first. Looking in vain
// takes a thirtieth of the time at most, so it stops where work is rare or processors are busy. One
// thread at a time.
#pragma once

#include <sched.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace trainfs {

inline constexpr uint32_t kSpinMicroseconds = 200, kSpinMicrosecondsMax = 1000;  // of options

template <typename Clock = std::chrono::steady_clock>
class Spinner {
 public:
  explicit Spinner(uint32_t microseconds) : most_(microseconds) {}  // each time; 0: never

  // Of a request's data. Beside much of it a wake-up is little, and the processors are needed.
  void moved(size_t bytes) {
    if (bytes > kSmallBytesMax) restUntil_ = std::max(restUntil_, Clock::now() + 2 * kRestOwedMax);
  }

  // The thread has nothing to do now. True: until() is worth it.
  bool begins() {
    auto before = std::exchange(begun_, Clock::now());
    return most_.count() != 0 && begun_ - before < kSuccession &&
           restUntil_ < begun_ + kRestOwedMax;
  }

  // Calls `found` until it says true. False: the time is over.
  template <typename Found>
  bool until(Found found) {
    while (!found()) {
      sched_yield();
      auto now = Clock::now();
      if (now - begun_ < most_) continue;
      auto rest = std::min<typename Clock::duration>((now - begun_) * kShare, kRestMax);
      restUntil_ = std::max(restUntil_, now) + rest;
      return false;
    }
    return true;
  }

 private:
  static constexpr size_t kSmallBytesMax = 64 * 1024;
  static constexpr int kShare = 30;
  static constexpr std::chrono::milliseconds kSuccession{1};
  static constexpr std::chrono::milliseconds kRestOwedMax{10};  // a single miss stops nothing
  static constexpr std::chrono::seconds kRestMax{1};            // after the process stood still

  const std::chrono::microseconds most_;
  typename Clock::time_point begun_, restUntil_;
};

}  // namespace trainfs
