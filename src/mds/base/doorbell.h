// Wakes an event loop with one system call. epoll reports ready descriptors in the order in which
// they became ready, so a ring is seen after the input that all connections had before it. Made and
// destroyed on that loop.
#pragma once

#include <kj/async-unix.h>
#include <kj/async.h>
#include <kj/debug.h>
#include <kj/io.h>
#include <sys/eventfd.h>

namespace trainfs::mds {

class Doorbell {
 public:
  explicit Doorbell(kj::UnixEventPort& port)
      : event_(makeEvent()), observer_(port, event_, kj::UnixEventPort::FdObserver::OBSERVE_READ) {}

  // One call at a time. Resolves at the next ring, and possibly for an earlier one.
  kj::Promise<void> wait() { return observer_.whenBecomesReadable(); }
  // Any thread. The counter is never read: each write is an edge for epoll.
  void ring() { KJ_SYSCALL(eventfd_write(event_, 1)); }  // NOLINT(bugprone-*): the macro has an if

 private:
  static kj::AutoCloseFd makeEvent() {
    int fd = -1;
    KJ_SYSCALL(fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    return kj::AutoCloseFd(fd);
  }

  kj::AutoCloseFd event_;
  kj::UnixEventPort::FdObserver observer_;
};

}  // namespace trainfs::mds
