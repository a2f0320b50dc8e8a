#include "client/file/io/file_layouts.h"

#include "client/cache/layout_view.h"
#include "client/file/layout_calls.h"

namespace trainfs::client {

void FileLayouts::confirmLayout(const InodePtr& inode, Answer<Done> next) {
  const uint64_t doubts = LayoutView(*inode).doubts();
  currentLayout(io_.mds, inode->id, [inode, doubts, next = std::move(next)](Result<Node> node) {
    // An MDS that does not know the call cannot change layouts either.
    if (!node && node.error() != Errno(EOPNOTSUPP))
      return next(isGone(node.error().code()) ? Errno(EIO) : node.error());
    Inodes::confirmLayout(*inode, node ? *node : Node{}, doubts);
    next(Done{});
  });
}

// The order matters: a change that sees the new flag also sees the doubt.
void FileLayouts::doubtLayouts(uint16_t mdt) {
  for (const auto& inode : io_.inodes.all()) {
    if (inode->id.birthMdt() != mdt) continue;
    LayoutView(*inode).doubt();
  }
  io_.writeBack.lose(mdt);
}

Task<Result<bool>> FileLayouts::checkMoved(const InodePtr& inode, const Layout& layout,
                                           bool hasFailed) {
  const auto hasMoved = [&] { return LayoutView(*inode).isNewerThan(layout); };
  const auto taken = co_await awaitCallback<Result<Inodes::Taken>>(
      [this, inode](auto done) { attributes_.getOrEstimate(inode, std::move(done)); });
  if (!taken) co_return taken.error();
  if (const bool moved = hasMoved(); moved || !hasFailed) co_return moved;
  // The move of a shared file does not recall it from its writers, or from the mover.
  if (const Status confirmed = co_await confirmLayout(inode); !confirmed)
    co_return confirmed.error();
  co_return hasMoved();
}

void FileLayouts::unshare(const InodePtr& inode, Answer<Done> answer) {
  if (!unsharer_) return answer(Errno(EOPNOTSUPP));
  unsharer_(inode->id, [this, inode, answer = std::move(answer)](Status unshared) {
    if (!unshared) return answer(unshared);
    confirmLayout(inode, answer);
  });
}

void FileLayouts::prepareRetry(const InodePtr& inode, int error, Answer<Done> next) {
  if (error == kObjectsAreShared) return unshare(inode, std::move(next));
  io_.recalls.afterAll([next = std::move(next)] { next(Done{}); });
}

}  // namespace trainfs::client
