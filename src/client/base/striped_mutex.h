// Locks for state that every read or open uses, so that the threads of a large node do not meet on
// one cache line. Thread-safe.
#pragma once

#include <mutex>
#include <shared_mutex>

#include "trainfs/base/stripes.h"

namespace trainfs::client {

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
