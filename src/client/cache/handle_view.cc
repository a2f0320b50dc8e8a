#include "client/cache/handle_view.h"

namespace trainfs::client {

bool HandleView::hasHandles() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.hasHandles();
}

bool HandleView::hasSeveralHandles() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.handles() > 1;
}

bool HandleView::hasWriters() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.hasWriters();
}

bool HandleView::isMappable() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.isMappable();
}

bool HandleView::mayHaveDirtyPages() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.hasWriters() && inode_.open.isMappable();
}

void HandleView::addUse(bool mappable, bool executing) {
  const MutexLock lock(inode_.mutex);
  inode_.open.addUse(mappable, executing);
}

void HandleView::dropUse(bool mappable, bool executing) {
  const MutexLock lock(inode_.mutex);
  inode_.open.dropUse(mappable, executing);
}

void HandleView::failAll() {
  const MutexLock lock(inode_.mutex);
  inode_.failedCheck = {inode_.records, {inode_.id, kNoInode}};
  ++inode_.failedChecks;
}

HandleStart HandleView::beginHandle() {
  const MutexLock lock(inode_.mutex);
  HandleStart start{.mark = inode_.losses.newMark(),
                    .losses = inode_.losses.count(),
                    .failedChecks = inode_.failedChecks,
                    .flags = inode_.attributes.flags};
  if (inode_.open.handles() == 1) inode_.failedCheck = {};
  return start;
}

HandleRecordBasis HandleView::recordBasis(const Losses::Mark& mark) const {
  const MutexLock lock(inode_.mutex);
  return {
      .lossMark = *mark, .settings = inode_.attributes.settings, .flags = inode_.attributes.flags};
}

}  // namespace trainfs::client
