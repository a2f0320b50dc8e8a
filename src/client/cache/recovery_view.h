// Restores the state of a file that an earlier client process was writing.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

class RecoveryView {
 public:
  explicit RecoveryView(Inode& inode) : inode_(inode) {}

  // The next report makes the MDS get the size from the OSTs.
  void forgetSize();
  void noteModified();
  void noteBufferLost();
  // Sets `ticket`, which must be null.
  void inheritWriter(LayoutGuard::Ticket& ticket);
  void adoptAllocation();

 private:
  Inode& inode_;
};

}  // namespace trainfs::client
