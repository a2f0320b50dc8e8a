// Checks the rules that hold for an inode whenever its mutex is free; see client/invariants.h.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include <string_view>

#include "client/cache/inode.h"

namespace trainfs::client {

class InvariantView : InodeView {
 public:
  explicit InvariantView(Inode& inode) : InodeView(inode) {}

  // Empty if all hold.
  std::string_view firstBroken(size_t buffersMax) const;
};

}  // namespace trainfs::client
