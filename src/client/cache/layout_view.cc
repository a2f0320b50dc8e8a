#include "client/cache/layout_view.h"

#include "striping/layout.h"

namespace trainfs::client {

std::shared_ptr<const Layout> LayoutView::current() const {
  const MutexLock lock(inode_.mutex);
  return inode_.layout;
}

bool LayoutView::isNewerThan(const Layout& layout) const {
  const MutexLock lock(inode_.mutex);
  return inode_.layout && inode_.layout->generation > layout.generation;
}

uint64_t LayoutView::doubts() const {
  const MutexLock lock(inode_.mutex);
  return inode_.layoutGuard.doubts();
}

void LayoutView::doubt() {
  const MutexLock lock(inode_.mutex);
  inode_.layoutGuard.doubt();
}

bool LayoutView::isReleased() const {
  const MutexLock lock(inode_.mutex);
  return inode_.isReleased();
}

bool LayoutView::mayBeReleased(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  return !coherence.mayCache() || !inode_.isCached() || !inode_.layout || inode_.isReleased();
}

InodeId LayoutView::committedFill() const {
  const MutexLock lock(inode_.mutex);
  return inode_.layout ? inode_.layout->source : kNoInode;
}

void LayoutView::noteArrived(const ArrivedPtr& arrived) {
  const MutexLock lock(inode_.mutex);
  inode_.arrived = arrived;
}

void LayoutView::forgetArrived() {
  const MutexLock lock(inode_.mutex);
  inode_.arrived = nullptr;
}

void LayoutView::deferExtension(std::chrono::nanoseconds delay) {
  const MutexLock lock(inode_.mutex);
  inode_.layoutGuard.extendAfter = std::chrono::steady_clock::now() + delay;
}

uint64_t LayoutView::stripeWidthAt(uint64_t offsetBytes) const {
  const MutexLock lock(inode_.mutex);
  if (auto index =
          inode_.layout ? striping::componentAt(*inode_.layout, offsetBytes) : std::nullopt) {
    const auto& component = inode_.layout->components[*index];
    // Each OST of a group gets as many requests at once as that of an ordinary stripe.
    if (inode_.layout->isEncoded())
      return component.chains.size() * inode_.layout->code.data * striping::kDefaultStripeBytes;
    if (component.chains.size() > 1) return component.chains.size() * component.stripeBytes;
  }
  return 0;
}

std::vector<ObjectRef> LayoutView::objects(bool onlyExisting) const {
  const MutexLock lock(inode_.mutex);
  return inode_.objects(onlyExisting);
}

EarlyReadPlan LayoutView::planEarlyRead(FileRange range, uint64_t verifiedFirstBytesMax) {
  const MutexLock lock(inode_.mutex);
  const uint64_t sizeBytes = inode_.present().sizeBytes;
  // A writer could store unverified bytes, through a mapping or a partly written page.
  if (!inode_.isReleased() || inode_.open.hasWriters() || sizeBytes <= verifiedFirstBytesMax ||
      range.endBytes() >= sizeBytes)
    return {};
  // The file has been released again since, possibly with other data.
  if (inode_.arrived && inode_.arrived->layout->generation <= inode_.layout->generation)
    inode_.arrived = nullptr;
  const auto missing = inode_.arrived ? inode_.arrived->firstMissing(range) : range.offsetBytes;
  return {missing ? nullptr : inode_.arrived, missing};
}

}  // namespace trainfs::client
