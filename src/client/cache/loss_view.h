// An inode's lost changes, which fsync and close report; see Losses.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/inode.h"

namespace trainfs::client {

class LossView : InodeView {
 public:
  explicit LossView(Inode& inode) : InodeView(inode) {}

  void add(Errno error);
  void addForHandles();
  Losses::Mark newMark() const;
  void inheritMark(Losses::Mark& mark, uint64_t earlier);
  // The inode's mutex also guards the marks.
  uint64_t valueOf(const Losses::Mark& mark) const;
  // Reads `ignored` under the mutex, because noteTold() may be setting it.
  Status since(const Losses::Mark& mark, const uint64_t& ignored) const;
  Status take(const Losses::Mark& mark);
  // Sets `told`, unless it is null, to the number of losses.
  void noteTold(uint64_t* told);
  // The directory below which a name of the inode may be lost, or kNoInode.
  InodeId scopeOfLostNames(LossLedger& ledger, InodeId root) const;
};

}  // namespace trainfs::client
