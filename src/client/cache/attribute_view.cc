#include "client/cache/attribute_view.h"

namespace trainfs::client {

Attributes AttributeView::lastKnown() const {
  const MutexLock lock(inode_.mutex);
  return inode_.attributes;
}

std::optional<Attributes> AttributeView::ifKnown() const {
  const MutexLock lock(inode_.mutex);
  return inode_.known ? std::optional(inode_.attributes) : std::nullopt;
}

std::optional<Attributes> AttributeView::ifCached() const {
  const MutexLock lock(inode_.mutex);
  return inode_.isCached() ? std::optional(inode_.attributes) : std::nullopt;
}

AttributeSnapshot AttributeView::snapshot() const {
  const MutexLock lock(inode_.mutex);
  return {.attributes = inode_.attributes,
          .parent = inode_.parent,
          .lease = inode_.lease,
          .isCached = inode_.isCached(),
          .hasHandles = inode_.open.hasHandles()};
}

Attributes AttributeView::present() const {
  const MutexLock lock(inode_.mutex);
  return inode_.present();
}

InodeId AttributeView::parentOrSelf() const {
  const MutexLock lock(inode_.mutex);
  return inode_.parent == kNoInode ? inode_.id : inode_.parent;
}

bool AttributeView::hasValidSize(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  return inode_.hasValidSize() && coherence.mayCache();
}

bool AttributeView::isLent(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  return inode_.isLent() && coherence.mayCache();
}

bool AttributeView::isUnchangedSince(Instant changedAt) const {
  const MutexLock lock(inode_.mutex);
  // Measuring the allocated size changes the attributes without an invalidation.
  return inode_.kept && inode_.changedAt == changedAt && !inode_.isUnmeasured();
}

uint64_t AttributeView::unseenSize() const {
  const MutexLock lock(inode_.mutex);
  const uint64_t sizeBytes = inode_.present().sizeBytes;
  return sizeBytes > inode_.shownSizeBytes ? sizeBytes : 0;
}

void AttributeView::inheritFlags(uint32_t flags) {
  const MutexLock lock(inode_.mutex);
  inode_.attributes.flags |= flags;
}

bool AttributeView::isCachedSince(Instant askedAt, const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  return coherence.mayCache() && inode_.isCached() && inode_.changedAt <= askedAt;
}

void AttributeView::noteCloned(uint64_t settings) {
  const MutexLock lock(inode_.mutex);
  inode_.unreported.noteSet(/*size=*/true, settings);
  inode_.allocation.noteHole();
}

bool AttributeView::copyTo(Node& node) const {
  const MutexLock lock(inode_.mutex);
  node = {.attributes = inode_.attributes, .layout = inode_.layout, .lease = inode_.lease};
  return inode_.isCached();
}

}  // namespace trainfs::client
