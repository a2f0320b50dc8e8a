#include "client/cache/invariant_view.h"

namespace trainfs::client {
namespace {

bool overtakesBuffer(const HeldWrite& write, const HeldWrite& earlier) {
  return write.state == HeldWrite::State::kSent && overlapInObject(write.extent, earlier.extent);
}

std::string_view brokenByBuffers(const InodeState& inode, bool isRecorded, size_t buffersMax)
    REQUIRES(inode.mutex) {
  if (inode.held.size() > buffersMax) return "a file's buffers are limited";
  for (auto write = inode.held.begin(); write != inode.held.end(); ++write) {
    if (!*write->lost && !inode.unreported.any()) return "every buffered write is unreported";
    if (isRecorded && !write->record) return "every buffered write has a restart record";
    for (auto earlier = inode.held.begin(); earlier != write; ++earlier)
      if (earlier->number >= write->number || overtakesBuffer(*write, *earlier))
        return "overlapping writes keep their order";
  }
  return {};
}

}  // namespace

std::string_view InvariantView::firstBroken(size_t buffersMax) const {
  const MutexLock lock(inode_.mutex);
  const Unreported& unreported = inode_.unreported;
  const bool isRecorded = inode_.records != nullptr && inode_.records->isComplete();
  if (unreported.reported > unreported.changes) return "a report covers only earlier changes";
  if (!unreported.any() && unreported.endBytes != 0) return "a local size is unreported";
  if (isRecorded && unreported.any() != static_cast<bool>(inode_.unreportedRecord))
    return "exactly the unreported files have a restart record";
  if (isRecorded && inode_.lookups != 0 && !inode_.lookupRecord)
    return "every inode of the kernel has a restart record";
  if (inode_.isCached() && !inode_.isLent()) return "cached attributes have a delegation";
  if (inode_.known && inode_.attributes.inode != inode_.id)
    return "attributes belong to their inode";
  if (inode_.open.hasWriters() && !inode_.open.hasHandles()) return "every writer has a handle";
  return brokenByBuffers(inode_, isRecorded, buffersMax);
}

}  // namespace trainfs::client
