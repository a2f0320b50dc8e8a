// Restores the state of a file that an earlier client process was writing.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

class RecoveryView : InodeView {
 public:
  explicit RecoveryView(Inode& inode) : InodeView(inode) {}

  // The next report makes the MDS get the size from the OSTs.
  void forgetSize();
  void noteModified();
  void noteBufferLost();
  // Sets `ticket`, which must be null.
  void inheritWriter(LayoutGuard::Ticket& ticket);
  void adoptAllocation();
  void inheritLoss(const LossRecord& record);
  void inheritUnsynced(const UnsyncedRecord& record);
};

}  // namespace trainfs::client
