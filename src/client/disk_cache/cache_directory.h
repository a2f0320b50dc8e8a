// The directory of a disk cache: its lock, its state file, and the removal of discarded content.
// Every call blocks on the disk. One thread at a time may use it, apart from entries().
#pragma once

#include <dirent.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "client/disk_cache/cache_format.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"

namespace trainfs::client::disk {

struct CacheOptions {
  std::string directory;
  uint64_t capacityBytes = 0;  // 0: four fifths of the disk
  uint64_t fileSystem = 0;     // fileSystemHash()
  // The client of an earlier mount holds the lock for a moment after umount(8) has returned.
  std::chrono::milliseconds lockTimeout{4000};
  // False: a thread that has answered a read must never hang in the disk afterwards.
  bool answersOnDiskThreads = true;
  // The process has taken the mount over. Its predecessor holds the lock until it has exited, which
  // can take seconds and can depend on requests that this process has to serve.
  bool isInherited = false;
  // Other processes may have the same options. A locked directory only suspends the cache.
  bool mayBeLocked = false;
};

struct OpenFailure {
  std::string reason;
  bool isDiskFault = false;
  bool isLocked = false;  // if neither is set, the options are wrong
};

// The names in a directory, without "." and "..".
class Listing {
 public:
  Listing(int parent, const char* name);

  // Negative if it could not be opened.
  int descriptor() const { return stream_ ? dirfd(stream_.get()) : -1; }
  const char* next();  // null at the end

 private:
  std::unique_ptr<DIR, int (*)(DIR*)> stream_{nullptr, closedir};
};

class CacheDirectory {
 public:
  // Locks the directory. Discards its content unless that is of this format and file system.
  static std::variant<CacheDirectory, OpenFailure> open(const CacheOptions& options);

  int entries() const { return *entries_; }
  uint64_t capacityBytes() const { return capacityBytes_; }
  // The state that open() has found or made.
  SavedState takeState() { return std::move(state_); }

  Status save(const SavedState& state);
  // How much the cache may hold without filling the disk. ESTALE: the directory was removed.
  Result<uint64_t> limitBytes(uint64_t usedBytes) const;
  // Returns true if more is left at the deadline.
  bool removeDiscarded(std::chrono::steady_clock::time_point deadline);

 private:
  CacheDirectory() = default;
  Status prepare(const CacheOptions& options);
  std::optional<SavedState> readState() const;
  Status discardEntries(const std::string& directory, const char* reason);

  Descriptor root_, entries_;
  uint64_t capacityBytes_ = 0;
  SavedState state_;
  bool hasDiscarded_ = true;
};

}  // namespace trainfs::client::disk
