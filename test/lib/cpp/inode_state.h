// Lets a test set and inspect the private state of a client's inode. It takes no lock.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

inline InodeState& innerState(Inode& inode) {
  struct TestView : InodeView {
    explicit TestView(Inode& inode) : InodeView(inode) {}
    using InodeView::inode_;
  };
  return TestView(inode).inode_;
}

}  // namespace trainfs::client
