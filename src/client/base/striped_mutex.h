// Locks for state that every read or open uses, so that the threads of a large node do not meet on
// one cache line. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <functional>
#include <mutex>
#include <shared_mutex>

#include "trainfs/types.h"

namespace trainfs::client {

// Copies of T, each with its own lock, of which a caller uses one.
template <typename T>
class Stripes {
 public:
  static constexpr size_t kCount = 16;

  T& at(size_t index) { return stripes_[index % kCount].value; }
  T& of(InodeId inode) { return at(std::hash<InodeId>{}(inode) >> kWeakBits); }
  // Threads get consecutive numbers, so those of one pool have different stripes.
  static size_t indexOfThread() {
    static std::atomic<size_t> next{0};
    thread_local const size_t index = next++ % kCount;
    return index;
  }
  template <typename Visit>
  void forEach(const Visit& visit) {
    for (auto& stripe : stripes_) visit(stripe.value);
  }

 private:
  static constexpr int kWeakBits = 32;  // the low bits of a multiplicative hash
  static constexpr size_t kCacheLineBytes = 64;
  struct Padded {
    T value;
    std::array<std::byte, kCacheLineBytes> padding{};
  };
  std::array<Padded, kCount> stripes_;
};

// A reader-writer lock for state that rarely changes. A reader locks its thread's stripe, and a
// writer locks all of them.
class StripedMutex {
 public:
  using SharedLock = std::shared_lock<std::shared_mutex>;

  [[nodiscard]] SharedLock share() {
    return SharedLock(stripes_.at(Stripes<std::shared_mutex>::indexOfThread()));
  }
  void lock() {
    stripes_.forEach([](std::shared_mutex& stripe) { stripe.lock(); });
  }
  void unlock() {
    stripes_.forEach([](std::shared_mutex& stripe) { stripe.unlock(); });
  }
  // Returns when every reader that began before the call has ended. It holds no stripe while it
  // waits for another.
  void awaitReaders() {
    stripes_.forEach([](std::shared_mutex& stripe) { const std::lock_guard lock(stripe); });
  }

 private:
  Stripes<std::shared_mutex> stripes_;
};

}  // namespace trainfs::client
