#include "client/cache/attribute_view.h"

#include <sys/stat.h>

#include "striping/size_rule.h"

namespace trainfs::client {
namespace {

InodeId coveringDirectoryOf(const InodeState& inode) REQUIRES(inode.mutex) {
  return S_ISDIR(inode.attributes.mode) ? inode.id : inode.lease;
}

}  // namespace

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

CachedAttributes AttributeView::tryCache(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  if (!inode_.hasValidSize() || !coherence.mayCache()) return {.isOvertaken = inode_.overtaken()};
  return {.taken = Inodes::Taken{inode_.present(), true, inode_.changedAt}};
}

InodeId AttributeView::coveringDirectory() const {
  const MutexLock lock(inode_.mutex);
  return coveringDirectoryOf(inode_);
}

std::optional<LocalChangeBasis> AttributeView::localChangeBasis(InodeId directory) const {
  const MutexLock lock(inode_.mutex);
  if (!inode_.hasValidSize() || coveringDirectoryOf(inode_) != directory) return std::nullopt;
  return LocalChangeBasis{inode_.attributes, inode_.layout, inode_.lease, inode_.present().ctime};
}

std::optional<Inodes::Taken> AttributeView::serveLookup(InodeId directory, bool mustHoldOpen) {
  const MutexLock lock(inode_.mutex);
  if (!inode_.hasValidSize() || (mustHoldOpen && !S_ISDIR(inode_.attributes.mode)))
    return std::nullopt;
  inode_.recent = true;
  inode_.parent = directory;
  return Inodes::Taken{inode_.present(), true, inode_.changedAt};
}

void AttributeView::adjustMutationReply(Inodes::Taken& taken) const {
  const MutexLock lock(inode_.mutex);
  taken.current &= inode_.lookups == 0;
  if (S_ISREG(taken.attributes.mode) && !taken.estimated)
    striping::takeLaterSize(taken.attributes, inode_.present());
}

}  // namespace trainfs::client
