// How the open handles of this client use an inode.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

class HandleView {
 public:
  explicit HandleView(Inode& inode) : inode_(inode) {}

  bool hasHandles() const;
  bool hasSeveralHandles() const;
  bool hasWriters() const;
  bool isMappable() const;
  bool mayHaveDirtyPages() const;
  bool mayHaveQueuedReport() const;
  void addUse(bool mappable, bool executing);
  void dropUse(bool mappable, bool executing);
  // The open handles may have read data that has failed its check; see EarlyReads.
  void failAll();

 private:
  Inode& inode_;
};

}  // namespace trainfs::client
