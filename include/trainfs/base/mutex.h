// A mutex whose use clang checks with -Wthread-safety. The standard library's has no annotations.
//
// The analysis looks at one function at a time. A lambda that runs under the lock needs REQUIRES
// after its parameters, or calls assertHeld() first.
#pragma once

#include <mutex>

#define GUARDED_BY(mutex) __attribute__((guarded_by(mutex)))
#define REQUIRES(...) __attribute__((requires_capability(__VA_ARGS__)))
#define EXCLUDES(...) __attribute__((locks_excluded(__VA_ARGS__)))

namespace trainfs {

class __attribute__((capability("mutex"))) Mutex {
 public:
  void lock() __attribute__((acquire_capability())) { mutex_.lock(); }
  void unlock() __attribute__((release_capability())) { mutex_.unlock(); }
  // Tells the analysis that the caller holds the mutex. It checks nothing at run time.
  void assertHeld() const __attribute__((assert_capability())) {}

 private:
  friend class MutexLock;
  std::mutex mutex_;
};

// Holds a Mutex until the end of the scope. A std::condition_variable can wait on it.
class __attribute__((scoped_lockable)) MutexLock : public std::unique_lock<std::mutex> {
 public:
  explicit MutexLock(Mutex& mutex) __attribute__((acquire_capability(mutex)))
      : unique_lock(mutex.mutex_) {}
  ~MutexLock() __attribute__((release_capability())) = default;

  void lock() __attribute__((acquire_capability())) { unique_lock::lock(); }
  void unlock() __attribute__((release_capability())) { unique_lock::unlock(); }
};

}  // namespace trainfs
