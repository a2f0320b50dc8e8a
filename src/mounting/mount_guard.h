// Keeps writes off the local disk while a mount point has no mount; see docs/operators/booting.md.
//
// The guard is the directory's immutable flag, which also stops root and survives a reboot. The
// flag does not protect existing subdirectories, and some file systems lack it. In these cases an
// empty read-only tmpfs, the cover, is mounted on the directory.
#pragma once

#include <string>

#include "trainfs/base/descriptor.h"

namespace trainfs::mounting {

// Destroying it leaves the mount point guarded.
class MountGuard {
 public:
  // Guards the directory, whose path is canonical. Returns what is wrong, or an empty string.
  std::string raise(const std::string& mountPoint);
  // Removes the flag if raise() has set it. It also works below a mount.
  void clearFlag();

  bool hasSetFlag() const { return static_cast<bool>(flagged_); }
  bool hasCover() const { return hasCover_; }

 private:
  Descriptor flagged_;
  bool hasCover_ = false;
};

// The type of the topmost mount at this path; empty if it is not a mount point.
std::string mountTypeAt(const std::string& mountPoint);
std::string mountSourceAt(const std::string& mountPoint);
bool isCovered(const std::string& mountPoint);
// Does nothing if the topmost mount is not a cover.
void removeCover(const std::string& mountPoint);
// False if the directory is empty or cannot be read.
bool hasEntries(const std::string& directory);

}  // namespace trainfs::mounting
