// Identifies this client's mount by its device number. Its path does not: another file system can
// be mounted there after a lazy unmount, or on top of it. Thread-safe.
#pragma once

#include <sys/types.h>

#include <string>
#include <utility>

namespace trainfs::client {

class OwnMount {
 public:
  OwnMount() = default;
  // Call this right after mounting. It sends no FUSE request.
  OwnMount(std::string path, int fuseDevice);
  // For a mount that an earlier process has made.
  OwnMount(std::string path, int fuseDevice, dev_t device)
      : path_(std::move(path)), fuseDevice_(fuseDevice), device_(device) {}

  // Once the connection has ended, the kernel may have given the device number to another mount.
  bool isConnected() const;
  // Unmounts lazily if the path still leads to this mount, and otherwise does nothing. Can block
  // while the kernel writes back dirty pages.
  void detach() const;
  // Ends the FUSE connection, so that waiting calls fail, and unmounts nothing.
  void disconnect() const;

 private:
  std::string path_;
  int fuseDevice_ = -1;
  dev_t device_ = 0;
};

}  // namespace trainfs::client
