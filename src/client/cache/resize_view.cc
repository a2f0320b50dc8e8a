#include "client/cache/resize_view.h"

#include <algorithm>

#include "client/cache/layout_view.h"
#include "striping/layout.h"

namespace trainfs::client {

void ResizeView::beginTruncation() {
  const MutexLock lock(inode_.mutex);
  inode_.truncating = true;
}

void ResizeView::endTruncation(bool succeeded) {
  const MutexLock lock(inode_.mutex);
  inode_.truncating = false;
  if (!succeeded) inode_.known = false;  // a part of it may have happened
}

bool ResizeView::isSharedUpTo(uint64_t sizeBytes) const {
  const MutexLock lock(inode_.mutex);
  return inode_.layout && inode_.layout->isShared() && sizeBytes <= inode_.present().sizeBytes;
}

bool ResizeView::hasUnsettledTruncation() const {
  const MutexLock lock(inode_.mutex);
  return inode_.cutUnknown;
}

void ResizeView::noteFailed(const SetAttrOp& op) {
  const MutexLock lock(inode_.mutex);
  inode_.cutUnknown |= (op.mask & kCutObjects) != 0;
}

void ResizeView::noteSettled() {
  const MutexLock lock(inode_.mutex);
  inode_.cutUnknown = false;
}

void ResizeView::noteSet(const SetAttrOp& op, uint64_t settings, LossLedger& ledger) {
  const MutexLock lock(inode_.mutex);
  if (op.mask & kSetSizeOrMtime)
    inode_.unreported.noteSet(op.mask & kSetSize, settings);
  else  // growth is not counted, so a higher count is another client's
    inode_.unreported.mtime = {};
  if (op.mask & (kSetSize | kGrowSize)) inode_.unsynced.noteResized();
  if ((op.mask & kSetSize) && op.sizeBytes == 0 && !ledger.isEmpty()) ledger.noteEmptied(inode_.id);
}

// No report would return it: the truncation has replaced the unreported writes.
void ResizeView::returnGrant(uint64_t sizeBytes, QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  QuotaRooms::Taken freed = inode_.taken;
  inode_.taken.bytes = std::min(freed.bytes, roundUpToAllocation(sizeBytes));
  freed.bytes -= inode_.taken.bytes;
  rooms.drop(freed);
}

void ResizeView::planCut(SetAttrOp& op, const Coherence& coherence) {
  const MutexLock lock(inode_.mutex);
  uint64_t present = inode_.present().sizeBytes;
  inode_.allocation.noteSeek(op.sizeBytes, present);
  if (!inode_.layout || (op.sizeBytes >= present && !inode_.unsynced.hasStrayBytes())) return;
  if ((op.mask & kGrowSize) && op.sizeBytes < present) return;  // another client has extended it
  op.keepBytes = std::min(op.sizeBytes, present);
  bool alone = coherence.mayCache() && inode_.isLent() && !inode_.unsynced.hasStrayBytes();
  auto objects = striping::objectsOf(inode_.id, *inode_.layout, alone);
  auto reachesBeyond = [&](const striping::PlacedObject& placed) {
    auto size = [&](uint64_t fileBytes) {
      return striping::objectSize(*inode_.layout, placed.object.component, placed.object.stripe,
                                  fileBytes);
    };
    return !alone || size(op.keepBytes) < size(present);
  };
  // A released file may have been restored since.
  if (inode_.isReleased() || std::ranges::any_of(objects, reachesBeyond)) op.mask |= kCutObjects;
}

bool ResizeView::beginExtension(uint64_t sizeBytes) {
  const MutexLock lock(inode_.mutex);
  if (sizeBytes <= inode_.present().sizeBytes) return false;
  inode_.allocation.noteHole();
  return true;
}

Result<PunchPlan> ResizeView::planPunch(FileRange range, LayoutGuard::Ticket& ticket) {
  const MutexLock lock(inode_.mutex);
  ticket = inode_.layoutGuard.admit();
  const uint64_t size = inode_.present().sizeBytes;
  inode_.allocation.noteHole();
  if (!inode_.layout) return Errno(EIO);
  if (inode_.isReleased()) return Errno(kFileIsReleased);
  PunchPlan plan;
  if (range.offsetBytes >= size) return plan;
  range.lengthBytes = std::min(range.lengthBytes, roundUpToAllocation(size) - range.offsetBytes);
  plan.extents = striping::objectRanges(inode_.id, *inode_.layout, range, true);
  plan.isShared = inode_.layout->isShared() && !plan.extents.empty();
  return plan;
}

void ResizeView::notePunched(const std::vector<ObjectExtent>& extents,
                             const Result<Verifiers>& verifiers) {
  const MutexLock lock(inode_.mutex);
  if (!verifiers) return inode_.unsynced.noteFailure();
  for (size_t i = 0; i < extents.size(); ++i)
    inode_.noteUnsynced({extents[i].object, extents[i].chain}, (*verifiers)[i]);
}

void ResizeView::noteSetLocally(const SetAttrOp& op, uint64_t settings) {
  const MutexLock lock(inode_.mutex);
  if ((op.mask & kSetSizeOrMtime) != 0) inode_.unreported.noteSet(/*size=*/false, settings);
  if ((op.mask & (kSetAtime | kSetAtimeNow)) != 0) inode_.lastRead.at.reset();
}

}  // namespace trainfs::client
