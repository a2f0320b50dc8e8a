// Keeps operations and idle sessions apart. A session becomes idle only while no operation runs,
// and an operation that starts later waits until it is known what the caches are worth.
// Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <vector>

#include "client/base/boot_clock.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class IdleGate {
 public:
  // Held for the whole of an operation.
  class Use {
   public:
    explicit Use(IdleGate& gate) : gate_(gate), mustWait_(!gate.enter()) {}
    ~Use() { gate_.leave(); }
    Use(const Use&) = delete;
    Use& operator=(const Use&) = delete;

    // True: wake the sessions, and go on from whenOpen().
    bool mustWait() const { return mustWait_; }

   private:
    IdleGate& gate_;
    const bool mustWait_;
  };

  // `next` runs at once, or on the thread that opens the gate.
  void whenOpen(std::function<void()> next) EXCLUDES(mutex_);

  // False: an operation runs, or has run within `unusedFor`.
  bool close(uint16_t mdt, BootClock::duration unusedFor) EXCLUDES(mutex_);
  // The gate is open when no MDT keeps it closed.
  void open(uint16_t mdt) EXCLUDES(mutex_);
  // For a client that has stopped, so that its operations fail instead of waiting.
  void openAll() EXCLUDES(mutex_);

 private:
  bool enter() EXCLUDES(mutex_);
  void leave() EXCLUDES(mutex_);
  void releaseWaiters() EXCLUDES(mutex_);

  Mutex mutex_;
  uint32_t uses_ GUARDED_BY(mutex_) = 0;
  BootClock::time_point lastUse_ GUARDED_BY(mutex_);
  std::set<uint16_t> closedBy_ GUARDED_BY(mutex_);
  std::vector<std::function<void()>> waiters_ GUARDED_BY(mutex_);  // at most one for each Use
};

}  // namespace trainfs::client
