#include "fuse_client/mount/own_mount.h"

#include <fcntl.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "trainfs/base/descriptor.h"

namespace trainfs::client {
namespace {

Descriptor pinMountAt(const std::string& path) {
  return Descriptor(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
}

// Returns 0 on failure.
dev_t deviceNumberOf(const Descriptor& place) {
  struct statx status{};
  if (::statx(*place, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &status) != 0) return 0;
  return makedev(status.stx_dev_major, status.stx_dev_minor);
}

}  // namespace

OwnMount::OwnMount(std::string path, int fuseDevice)
    : path_(std::move(path)), fuseDevice_(fuseDevice), device_(deviceNumberOf(pinMountAt(path_))) {}

bool OwnMount::isConnected() const {
  pollfd connection{.fd = fuseDevice_, .events = 0, .revents = 0};
  return ::poll(&connection, 1, 0) <= 0;
}

void OwnMount::detach() const {
  const auto place = pinMountAt(path_);
  if (!isConnected()) return;
  if (device_ == 0 || deviceNumberOf(place) != device_)
    spdlog::warn("not unmounting {}: it no longer leads to this client's mount", path_);
  else if (umount2(fmt::format("/proc/self/fd/{}", *place).c_str(), MNT_DETACH) != 0)
    spdlog::warn("cannot unmount {}: {}", path_, std::strerror(errno));
}

// The descriptor's number stays in use, because other threads may still write replies to it.
void OwnMount::disconnect() const {
  const Descriptor sink(::open("/dev/null", O_RDWR | O_CLOEXEC));
  if (dup3(*sink, fuseDevice_, O_CLOEXEC) < 0)
    spdlog::warn("calls on {} will wait until this client exits: {}", path_, std::strerror(errno));
}

}  // namespace trainfs::client
