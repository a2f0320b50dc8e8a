// How FileIo follows a layout that changes while the file is in use (docs/design/relocation.md).
#include <algorithm>
#include <chrono>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "client/file/file_io.h"
#include "client/file/layout_calls.h"

namespace trainfs::client {
namespace {

// After an extension has failed, writes use the reserve of their OST for this long.
constexpr std::chrono::milliseconds kExtendRetryDelay{250};

std::vector<ChainId> chainsKeepingReserve(const std::vector<WritePiece>& pieces) {
  std::vector<ChainId> chains;
  for (const auto& piece : pieces)
    if (piece.keepReserve && std::ranges::count(chains, piece.extent.chain) == 0)
      chains.push_back(piece.extent.chain);
  return chains;
}

}  // namespace

void FileIo::pauseWrites(const InodePtr& inode, bool sync, std::function<void(bool)> done) {
  auto report = [this, inode, done](Status synced) {
    if (!synced || !inodes_.isUnreported(*inode)) return done(synced.ok());
    reportUrgently(inode, [done](Status reported) { done(reported.ok()); });
  };
  auto drained = [this, inode, sync, report] {
    writeBack_.flush(inode, [this, inode, sync, report] {
      if (!sync) return report(Done{});
      // A later fsync could not tell that the old objects had lost a write before they were copied.
      syncObjects(inode, [report](Status synced, const Pass&) { report(synced); });
    });
  };
  LayoutGuard::Ticket former;
  {
    const std::lock_guard lock(inode->mutex);
    // Otherwise the reply to a create may be on its way, and this inode may be dropped before that.
    if (inode->writers != 0 || inode->toldWriting || inode->unreported.any())
      former = inode->layoutGuard.pause(std::move(drained));
  }
  if (!former) done(false);
}

void FileIo::confirmLayout(const InodePtr& inode, Answer<Done> next) {
  std::unique_lock lock(inode->mutex);
  const uint64_t doubts = inode->layoutGuard.doubts();
  lock.unlock();
  currentLayout(mds_, inode->id, [inode, doubts, next = std::move(next)](Result<Node> node) {
    // An MDS that does not know the call cannot change layouts either.
    if (!node && node.error() != Errno(EOPNOTSUPP))
      return next(isGone(node.error().code()) ? Errno(EIO) : node.error());
    Inodes::confirmLayout(*inode, node ? *node : Node{}, doubts);
    next(Done{});
  });
}

// The order matters: a change that sees the new flag also sees the doubt.
void FileIo::doubtLayouts(uint16_t mdt) {
  for (const auto& inode : inodes_.all()) {
    if (inode->id.birthMdt() != mdt) continue;
    const std::lock_guard lock(inode->mutex);
    inode->layoutGuard.doubt();
  }
  const std::lock_guard lock(evictedMutex_);
  if (auto former = evicted_.extract(mdt)) *former.mapped() = true;
}

Misplaced FileIo::evicted(uint16_t mdt) {
  const std::lock_guard lock(evictedMutex_);
  auto& flag = evicted_[mdt];
  if (!flag) flag = std::make_shared<std::atomic<bool>>(false);
  return flag;
}

void FileIo::checkMoved(const InodePtr& inode, std::shared_ptr<const Layout> layout, bool hasFailed,
                        Answer<bool> next) {
  auto hasMoved = [inode, layout = std::move(layout)] {
    const std::lock_guard lock(inode->mutex);
    return inode->layout && inode->layout->generation > layout->generation;
  };
  attributesOrEstimate(inode, [=, this, next = std::move(next)](const auto& taken) {
    if (!taken) return next(taken.error());
    if (const bool moved = hasMoved(); moved || !hasFailed) return next(moved);
    // The move of a shared file does not recall it from its writers, or from the mover.
    confirmLayout(inode, [=](Status confirmed) {
      if (!confirmed) return next(confirmed.error());
      next(hasMoved());
    });
  });
}

void FileIo::unshare(const InodePtr& inode, Answer<Done> answer) {
  if (!unsharer_) return answer(Errno(EOPNOTSUPP));
  unsharer_(inode->id, [this, inode, answer = std::move(answer)](Status unshared) {
    if (!unshared) return answer(unshared);
    confirmLayout(inode, answer);
  });
}

bool FileIo::retryWrite(const InodePtr& inode, const SentWrite& sent, Errno error, Hold hold,
                        const Answer<size_t>& answer, const TransferPtr& transfer) {
  const auto full = chainsKeepingReserve(sent.pieces);
  const bool isFull = error == Errno(ENOSPC) && !full.empty();
  // An append may have lost its place in the file together with the session.
  const bool wasEvicted = error == Errno(EIO) && *sent.evicted && !data_.isRemoved(inode->id) &&
                          !(hold.turn && *hold.turn->lost());
  if (!isFull && !wasEvicted) return false;
  hold.ticket = nullptr;  // the caller's copy goes when it returns
  hold.begun = true;
  hold.usesReserve = hold.usesReserve || isFull;
  Writer writer = sent.writer;
  writer.ignoresQuotas = true;  // it has been charged
  writer.mayBeHeldBack = false;
  auto again = [=, this, offset = sent.offset, data = sent.data] {
    writeNow(inode, offset, data, writer, hold, answer, transfer);
  };
  if (wasEvicted) {
    again();
    return true;
  }
  const auto piece = std::ranges::find(sent.pieces, true, &WritePiece::keepReserve);
  extendLayout(mds_, piece->extent.object, sent.end, full, [inode, again](Status extended) {
    {
      const std::lock_guard lock(inode->mutex);
      if (extended)
        inode->layoutGuard.doubt();
      else
        inode->layoutGuard.extendAfter = std::chrono::steady_clock::now() + kExtendRetryDelay;
    }
    again();
  });
  return true;
}

}  // namespace trainfs::client
