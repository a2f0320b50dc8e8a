// How the open handles of this client use an inode.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

// The state of an inode when a handle was opened.
struct HandleStart {
  Losses::Mark mark;
  uint64_t losses = 0;
  uint32_t failedChecks = 0, flags = 0;
};

// The part of a handle's restart record that the inode's mutex guards.
struct HandleRecordBasis {
  uint64_t lossMark = 0, settings = 0;
  uint32_t flags = 0;
};

class HandleView : InodeView {
 public:
  explicit HandleView(Inode& inode) : InodeView(inode) {}

  bool hasHandles() const;
  bool hasSeveralHandles() const;
  bool hasWriters() const;
  bool isMappable() const;
  bool mayHaveDirtyPages() const;
  void addUse(bool mappable, bool executing);
  void dropUse(bool mappable, bool executing);
  // The open handles may have read data that has failed its check; see EarlyReads.
  void failAll();
  // For a handle that is already counted. If it is the only one, the record of failAll() ends.
  HandleStart beginHandle();
  HandleRecordBasis recordBasis(const Losses::Mark& mark) const;
};

}  // namespace trainfs::client
