// Which way the kernel reads an open file: through this client, or by itself from the file of an
// object (fuse_passthrough.h). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "client/oss/data_client.h"
#include "trainfs/types.h"

namespace trainfs::client {

// The object that has all of the file, however long that grows. None: there may be several.
std::optional<ObjectRef> onlyObject(InodeId inode, const Layout& layout);

// FUSE wants one way for all handles of an inode. While the kernel reads one by itself, each other
// one has to name the same file, and none may begin to while another fills the page cache, or an
// open fails with EIO. So the first one decides, until the last one is closed.
class Passage {
 public:
  // Before the kernel gets a handle. `begin`, if it is the first one: the kernel's number of the
  // file that it reads by itself, or 0. Returns what the handle has to name.
  template <typename Begin>
  int32_t enter(Begin begin) {
    if (handles_++ == 0) file_ = begin();
    return file_;
  }
  // It was closed, or not given. Returns the number that nobody names any more, or 0.
  int32_t leave() { return --handles_ == 0 ? std::exchange(file_, 0) : 0; }
  bool isIdle() const { return handles_ == 0; }

 private:
  uint32_t handles_ = 0;
  int32_t file_ = 0;
};

}  // namespace trainfs::client
