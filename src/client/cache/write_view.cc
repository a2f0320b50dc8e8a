#include "client/cache/write_view.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "striping/layout.h"

namespace trainfs::client {

bool WriteView::hasBufferedWrites() const {
  const MutexLock lock(inode_.mutex);
  return !inode_.held.empty();
}

bool WriteView::takeRoom(FileRange range, QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  return rooms.take(inode_.taken, QuotaRooms::ownersOf(inode_.attributes),
                    inode_.allocation.neededBy(range, inode_.present().sizeBytes));
}

bool WriteView::mayGrowFile(uint64_t endBytes) const {
  const MutexLock lock(inode_.mutex);
  return !inode_.isCached() || endBytes > inode_.present().sizeBytes;
}

bool WriteView::beginOnMdt(const WriteOp& op) {
  const MutexLock lock(inode_.mutex);
  inode_.allocation.noteSeek(op.offsetBytes, inode_.present().sizeBytes);
  return op.killPrivileges && (inode_.attributes.mode & (S_ISUID | S_ISGID)) != 0;
}

uint64_t WriteView::storedBytesOnMdt(FileRange range) const {
  const MutexLock lock(inode_.mutex);
  const uint64_t size = inode_.present().sizeBytes;
  range.lengthBytes = std::min(range.lengthBytes, size - std::min(size, range.offsetBytes));
  if (inode_.layout) return striping::bytesOnMdt(*inode_.layout, range);
  return 0;
}

void WriteView::noteFailed(FileRange range) {
  const MutexLock lock(inode_.mutex);
  inode_.unsynced.noteFailure(range.endBytes() > inode_.present().sizeBytes);
}

LayoutGuard::Ticket WriteView::pause(std::function<void()> drained) {
  const MutexLock lock(inode_.mutex);
  // Otherwise the reply to a create may be on its way, and this inode may be dropped before that.
  if (inode_.isWrittenHere()) return inode_.layoutGuard.pause(std::move(drained));
  return nullptr;
}

WriteBasis WriteView::beginWrite(bool usesReserve, LayoutGuard::Ticket& ticket) {
  const MutexLock lock(inode_.mutex);
  ticket = inode_.layoutGuard.admit();
  return {.layout = inode_.layout,
          .settings = inode_.attributes.settings,
          .flags = inode_.attributes.flags,
          .mayExtend =
              !usesReserve && inode_.layoutGuard.extendAfter <= std::chrono::steady_clock::now(),
          .cutUnknown = inode_.cutUnknown};
}

UnsyncedObjects WriteView::takeUnsynced(std::shared_ptr<const Layout>& layout) {
  const MutexLock lock(inode_.mutex);
  layout = inode_.layout;
  return inode_.unsynced.take(inode_.id, layout.get());
}

bool WriteView::isNewAndEmpty() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.hasWriters() && inode_.present().sizeBytes == 0 && inode_.layout &&
         inode_.layout->generation <= 1;
}

}  // namespace trainfs::client
