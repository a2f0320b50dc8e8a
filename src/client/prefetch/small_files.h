// Decides which of the files that a prefetcher names can be fetched whole, and passes those to
// ReadAhead. It has no state and sends no MDS request. Thread-safe; no call waits.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "client/cache/inodes.h"
#include "client/prefetch/read_ahead.h"

namespace trainfs::client {

class SmallFiles {
 public:
  SmallFiles(Inodes& inodes, Coherence& coherence, ReadAhead& readAhead)
      : inodes_(inodes), coherence_(coherence), readAhead_(readAhead) {}

  // The file's size, or 0 if prefetch() would skip it whatever memory is free.
  uint64_t bytesToPrefetch(InodeId file);
  // Requests the files as one batch. `inFlight` is released when all of them have arrived or
  // failed.
  void prefetch(std::span<const InodeId> files, const std::shared_ptr<void>& inFlight = nullptr);
  bool isUnread(InodeId file) { return readAhead_.hasWhole(file); }  // after a prefetch

 private:
  uint64_t bytesOf(Inode& inode) const;

  Inodes& inodes_;
  Coherence& coherence_;
  ReadAhead& readAhead_;
};

}  // namespace trainfs::client
