#include "manager/core/stop_signal.h"

#include <kj/debug.h>
#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <cerrno>
#include <climits>

namespace trainfs::manager {

StopSignal::StopSignal() : descriptor_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (!descriptor_) KJ_FAIL_SYSCALL("eventfd", errno);
}

void StopSignal::raise() {
  if (!raised_.exchange(true)) eventfd_write(*descriptor_, 1);
}

bool StopSignal::sleep(Milliseconds duration) const {
  pollfd watched{.fd = *descriptor_, .events = POLLIN};
  poll(&watched, 1, static_cast<int>(std::clamp<int64_t>(duration.count(), 0, INT_MAX)));
  return !raised_;
}

}  // namespace trainfs::manager
