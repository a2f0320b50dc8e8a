#include "client/cache/read_view.h"

#include <sys/stat.h>

#include "client/cache/data_validity.h"
#include "striping/layout.h"

namespace trainfs::client {

void ReadView::forgetAccessTime() {
  const MutexLock lock(inode_.mutex);
  inode_.lastRead.at.reset();
}

void ReadView::takeAccessTime(AccessedOp& op) {
  const MutexLock lock(inode_.mutex);
  auto& last = inode_.lastRead;
  last.untold = false;
  if (last.at) op.files.push_back({inode_.id, *last.at, last.settings});
}

SizeAndLayout ReadView::sizeAndLayout() const {
  const MutexLock lock(inode_.mutex);
  return {inode_.present().sizeBytes, inode_.layout};
}

std::shared_ptr<const std::string> ReadView::takeLookupData(const Coherence& coherence,
                                                            FileRange range) {
  const MutexLock lock(inode_.mutex);
  auto data = cacheableVersion(inode_, coherence) ? inode_.data : nullptr;
  if (data && range.endBytes() >= data->size()) inode_.data.reset();
  return data;
}

std::optional<DataVersion> ReadView::prefetchableVersion(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  return inode_.isReleased() ? std::nullopt : cacheableVersion(inode_, coherence);
}

uint64_t ReadView::smallFileBytes(uint64_t bytesMax, const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  const auto version = cacheableVersion(inode_, coherence);
  if (!version || version->sizeBytes > bytesMax || inode_.open.hasHandles() ||
      inode_.unreported.any() || !S_ISREG(inode_.attributes.mode) || !inode_.layout ||
      !striping::anyExists(*inode_.layout))
    return 0;
  return version->sizeBytes;
}

bool ReadView::wantsPages() const {
  const MutexLock lock(inode_.mutex);
  return inode_.hints.wantsPages;
}

InodeId ReadView::markWantsPages() {
  const MutexLock lock(inode_.mutex);
  inode_.hints.wantsPages = true;
  return inode_.parent;
}

InodeId ReadView::parentIfDataIsOnMdt() const {
  const MutexLock lock(inode_.mutex);
  if (!inode_.data && inode_.layout && !inode_.isReleased() &&
      striping::bytesOnMdt(*inode_.layout, {0, 1}) != 0)
    return inode_.parent;
  return kNoInode;
}

}  // namespace trainfs::client
