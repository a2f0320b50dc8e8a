// The directories that callers have named for kTreeStep and kTrashStep. An ioctl cannot pass a
// descriptor, so a caller proves with a secret that it has had the directory open. Thread-safe.
#pragma once

#include <cstdint>
#include <deque>

#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::client {

class DirectoryOffers {
 public:
  // Returns the secret, which is never 0.
  uint64_t add(InodeId directory);
  // The kernel has let the caller change the directory. False: that is not its offer.
  bool allowChanges(uint64_t secret, InodeId directory);
  // kNoInode: there is no such offer.
  InodeId find(uint64_t secret, bool forChanges);
  // The caller has the directory open on a writable mount. False: that is not its offer.
  bool allowTrashChanges(uint64_t secret, InodeId directory);
  bool allowsTrashChanges(uint64_t secret, InodeId directory);

 private:
  static constexpr size_t kOffersMax = 4096;  // the oldest are forgotten, and then made again
  struct Offer {
    uint64_t secret;
    InodeId directory;
    bool allowsChanges = false, allowsTrashChanges = false;
  };
  Mutex mutex_;
  std::deque<Offer> offers_ GUARDED_BY(mutex_);  // the newest first
};

}  // namespace trainfs::client
