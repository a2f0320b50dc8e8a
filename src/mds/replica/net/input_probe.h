// Tells when an event loop has caught up with its input. epoll reports ready descriptors in the
// order in which they became ready, so the event of the probe comes after those of all connections
// that had input before. Owned by that event loop.
#pragma once

#include <kj/async-unix.h>
#include <kj/async.h>
#include <kj/debug.h>
#include <kj/io.h>
#include <sys/eventfd.h>

namespace trainfs::mds {

class InputProbe {
 public:
  explicit InputProbe(kj::UnixEventPort& port)
      : event_(makeEvent()), observer_(port, event_, kj::UnixEventPort::FdObserver::OBSERVE_READ) {}

  // One call at a time. The counter is never read: each write is an edge for epoll.
  kj::Promise<void> poll() {
    auto readable = observer_.whenBecomesReadable();
    KJ_SYSCALL(eventfd_write(event_, 1));
    return readable;
  }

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
