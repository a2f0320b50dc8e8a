#include "client/cache/read_view.h"

#include <sys/stat.h>

#include "client/cache/data_validity.h"
#include "striping/layout.h"

namespace trainfs::client {
namespace {

// Data that is only on the MDT comes with the lookup.
bool isSmallWithObjects(const InodeState& inode, uint64_t bytesMax) REQUIRES(inode.mutex) {
  return inode.attributes.sizeBytes <= bytesMax && inode.layout &&
         striping::anyExists(*inode.layout);
}

}  // namespace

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
  return inode_.wantsPages;
}

InodeId ReadView::markWantsPages() {
  const MutexLock lock(inode_.mutex);
  inode_.wantsPages = true;
  return inode_.parent;
}

InodeId ReadView::parentIfDataIsOnMdt() const {
  const MutexLock lock(inode_.mutex);
  if (!inode_.data && inode_.layout && !inode_.isReleased() &&
      striping::bytesOnMdt(*inode_.layout, {0, 1}) != 0)
    return inode_.parent;
  return kNoInode;
}

std::optional<StampBasis> ReadView::stampBasis(const Coherence& coherence,
                                               const DataTags& tags) const {
  const MutexLock lock(inode_.mutex);
  const bool hasStamp = inode_.isLent() && !inode_.isWrittenHere() && inode_.layout;
  if (!hasStamp || !cacheableVersion(inode_, coherence)) return std::nullopt;
  return StampBasis{
      .attributes = inode_.attributes,
      .layoutGeneration = inode_.layout->generation,
      .bytesOnMdt = striping::bytesOnMdt(*inode_.layout, {0, inode_.attributes.sizeBytes}),
      .tag = tags.ofFile(inode_.id, *inode_.layout),
      .changedAt = inode_.changedAt};
}

bool ReadView::needsAttributesForStamp() const {
  const MutexLock lock(inode_.mutex);
  return !inode_.known && !inode_.open.hasWriters();
}

WhollyRead ReadView::countSmallRead(size_t bytes, uint64_t fileBytesMax) {
  const MutexLock lock(inode_.mutex);
  if (!isSmallWithObjects(inode_, fileBytesMax)) return {};
  inode_.readBytes += bytes;
  if (inode_.readBytes < inode_.attributes.sizeBytes) return {};
  inode_.readBytes = 0;
  return {inode_.parent, inode_.attributes.sizeBytes};
}

std::optional<uint64_t> ReadView::sizeIfSmall(uint64_t bytesMax) const {
  const MutexLock lock(inode_.mutex);
  if (!isSmallWithObjects(inode_, bytesMax)) return std::nullopt;
  return inode_.attributes.sizeBytes;
}

std::optional<StreamingBasis> ReadView::streamingBasis() const {
  const MutexLock lock(inode_.mutex);
  if (inode_.wantsPages || !inode_.layout) return std::nullopt;
  return StreamingBasis{.sizeBytes = inode_.present().sizeBytes,
                        .handles = inode_.open.handles(),
                        .layout = inode_.layout,
                        .parent = inode_.parent};
}

}  // namespace trainfs::client
