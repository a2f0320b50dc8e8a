// The state of the library that belongs to the whole process: forks, sockets, and the failure after
// an internal error. Thread-safe. docs/design/library.md.
#pragma once

#include <atomic>
#include <csetjmp>
#include <cstdint>
#include <memory>
#include <mutex>

#include "trainfs/result.h"

namespace trainfs::library {

// Differs between a process and its child.
uint64_t processNumber();

// A fork() waits up to two seconds for these, so that the child inherits no held lock of OpenSSL or
// of the resolver.
class ForkDelay {
 public:
  ForkDelay();
  ~ForkDelay();
  ForkDelay(const ForkDelay&) = delete;
  ForkDelay& operator=(const ForkDelay&) = delete;
};

// The child of a fork() closes the socket, and so does not keep its parent's connections open.
void noteSocket(int descriptor);

// After an internal error, every call fails with this one.
inline constexpr int kBrokenError = ENOTRECOVERABLE;
bool isBroken();
// In place of abort(). It shuts all sockets down, so the servers evict the sessions. A call from
// the host then returns kBrokenError; any other thread sleeps for ever.
[[noreturn]] void breakLibrary(const char* reason);
// Called by threads that wait. It does not return if the library is broken.
void leaveIfBroken();

// Where breakLibrary() continues on this thread. Null: the host has not called the library.
std::jmp_buf*& escapePoint();

// Runs one call from the host. Neither an exception nor breakLibrary() gets past it. What the call
// holds at that moment is leaked, because its destructors cannot be trusted.
template <typename Function>
int64_t guarded(const Function& function) {
  if (isBroken()) return -kBrokenError;
  std::jmp_buf point;
  std::jmp_buf* const outer = escapePoint();
  if (setjmp(point) != 0) {
    escapePoint() = outer;
    return -kBrokenError;
  }
  escapePoint() = &point;
  int64_t result = 0;
  try {
    result = function();
  } catch (const std::bad_alloc&) {
    result = -ENOMEM;
  } catch (...) {
    breakLibrary("unexpected exception");
  }
  escapePoint() = outer;
  return result;
}

// A value that each process makes for itself. A child leaks what it inherits: the threads that
// belong to it are gone, and its locks may be held.
template <typename T>
class PerProcess {
 public:
  using Pointer = std::shared_ptr<T>;

  PerProcess() = default;
  ~PerProcess() {
    if (slot_.load()->process == processNumber()) delete slot_.load();
  }
  PerProcess(const PerProcess&) = delete;
  PerProcess& operator=(const PerProcess&) = delete;

  // Calls `make`, which returns Result<Pointer>, unless this process has a value.
  template <typename Make>
  Result<Pointer> get(const Make& make) {
    Slot& slot = current();
    const std::lock_guard lock(slot.mutex);
    if (slot.value) return slot.value;
    Result<Pointer> made = make();
    if (made) slot.value = *made;
    return made;
  }

  // Null if this process has none.
  Pointer peek() {
    Slot& slot = current();
    const std::lock_guard lock(slot.mutex);
    return slot.value;
  }

 private:
  struct Slot {
    const uint64_t process = processNumber();
    std::mutex mutex;
    Pointer value;
  };

  Slot& current() {
    Slot* slot = slot_.load();
    if (slot->process == processNumber()) return *slot;
    auto fresh = std::make_unique<Slot>();
    return slot_.compare_exchange_strong(slot, fresh.get()) ? *fresh.release() : *slot;
  }

  std::atomic<Slot*> slot_{new Slot};
};

}  // namespace trainfs::library
