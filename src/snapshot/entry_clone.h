// Clones single entries other than directories. The functions throw Failure, and return false if
// the source has been removed or replaced.
#pragma once

#include <array>
#include <map>
#include <string>

#include "snapshot/entries.h"
#include "trainfs/base/mutex.h"

namespace trainfs::tfs {

[[noreturn]] void failToClone(const std::string& path, int code);
bool isOnSameMdt(ino_t one, ino_t other);

// `status` is that of the source. A regular file must get its name on the MDT of its source
// (EXDEV). Any other kind needs a directory that only the caller can enter.
bool copyEntry(const Folder& from, const std::string& name, const struct stat& status,
               const Folder& to, const std::string& newName, bool seal);

// Ends the rights that restricted keys have got at the OSSs to write files of that inode's MDT,
// which may be shared now.
void revokeWriteGrants(const Folder& any, uint16_t mdt);

// A clone has to be created on the MDT of its source, and a file with several names only once. Such
// files are cloned into scratch directories in `top`, and linked from there. Thread-safe.
class LinkedClones {
 public:
  explicit LinkedClones(const Folder& top, const std::string& prefix = ".links-")
      : top_(top), prefix_(temporaryName(prefix) + "-") {}

  bool link(const Folder& from, const std::string& name, const struct stat& status,
            const Folder& to, const std::string& newName);
  // Null: link() has not needed one on the MDT of that inode.
  const Folder* findScratch(ino_t near);
  bool isScratch(const std::string& name) const { return name.starts_with(prefix_); }
  // Removes the scratch directories.
  void finish();

 private:
  const Folder& scratchFor(ino_t inode);

  const Folder& top_;
  const std::string prefix_;
  Mutex mutex_;
  std::map<uint16_t, Folder> scratches_ GUARDED_BY(mutex_);
  std::array<Mutex, 64> byInode_;
};

}  // namespace trainfs::tfs
