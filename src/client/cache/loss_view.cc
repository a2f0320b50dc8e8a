#include "client/cache/loss_view.h"

#include <sys/stat.h>

#include <algorithm>

namespace trainfs::client {

void LossView::add(Errno error) {
  const MutexLock lock(inode_.mutex);
  inode_.losses.add(error);
}

void LossView::addForHandles() {
  const MutexLock lock(inode_.mutex);
  inode_.losses.addForHandles();
}

Losses::Mark LossView::newMark() const {
  const MutexLock lock(inode_.mutex);
  return inode_.losses.newMark();
}

void LossView::inheritMark(Losses::Mark& mark, uint64_t earlier) {
  const MutexLock lock(inode_.mutex);
  mark = inode_.losses.inheritMark(earlier);
}

uint64_t LossView::valueOf(const Losses::Mark& mark) const {
  const MutexLock lock(inode_.mutex);
  return *mark;
}

Status LossView::since(const Losses::Mark& mark, const uint64_t& ignored) const {
  const MutexLock lock(inode_.mutex);
  return inode_.losses.since(std::max(*mark, ignored));
}

Status LossView::take(const Losses::Mark& mark) {
  const MutexLock lock(inode_.mutex);
  return inode_.losses.take(mark);
}

void LossView::noteTold(uint64_t* told) {
  const MutexLock lock(inode_.mutex);
  if (told != nullptr) *told = inode_.losses.count();
  inode_.losses.noteTold();
}

InodeId LossView::scopeOfLostNames(LossLedger& ledger, InodeId root) const {
  const MutexLock lock(inode_.mutex);
  const bool hasOneName = S_ISDIR(inode_.attributes.mode) || inode_.attributes.links == 1;
  const InodeId directory = hasOneName ? inode_.parent : kNoInode;
  if (!ledger.hasEntriesIn(directory)) return kNoInode;
  return directory == kNoInode ? root : directory;
}

}  // namespace trainfs::client
