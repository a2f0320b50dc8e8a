#include "client/file/io/file_changes.h"

#include <algorithm>
#include <utility>

#include "base/status_of.h"
#include "client/cache/read_view.h"
#include "client/cache/resize_view.h"
#include "client/dirops/async_dirops.h"
#include "striping/layout.h"

namespace trainfs::client {
namespace {

// Each holds a request slot for as long as an OST hangs.
constexpr uint32_t kCutsMax = 128;

// Sets Inode::truncating until the answer. The caller has exclusive access.
Answer<Inodes::Taken> whileTruncating(const InodePtr& inode, Answer<Inodes::Taken> answer) {
  ResizeView(*inode).beginTruncation();
  return [inode, answer = std::move(answer)](Result<Inodes::Taken> taken) {
    ResizeView(*inode).endTruncation(taken.ok());
    answer(taken);
  };
}

}  // namespace

// The reply to a change lacks the size if another client has set attributes since one of this
// client's writes was sent.
Answer<Inodes::Taken> FileChanges::withSize(const InodePtr& inode, Answer<Inodes::Taken> answer) {
  return [=, this](Result<Inodes::Taken> taken) {
    if (!taken || taken->current || taken->estimated) return answer(taken);
    attributes_.getOrEstimate(
        inode, [=](Result<Inodes::Taken> newest) { answer(newest ? newest : taken); });
  };
}

void FileChanges::setAttributes(InodePtr inode, Identity identity, SetAttrOp op,
                                Answer<Inodes::Taken> answer, std::function<bool()> isUnwanted) {
  answer = withSize(inode, std::move(answer));
  if ((op.mask & (kSetSizeOrMtime | kSetFlags)) == 0)
    return setAttributesNow(inode, identity, op, std::move(answer));
  answer = layouts_.orAgain(inode, answer,
                            [=, this] { setAttributes(inode, identity, op, answer, isUnwanted); });
  if (auto* dirops = io_.mds.asyncDirops()) dirops->hurry(inode->id);
  spawn(serveSetAttributes(std::move(inode), std::move(identity), op, std::move(answer),
                           std::move(isUnwanted)));
}

// No write may cross a new size or new flags, and no report may be in flight.
Task<> FileChanges::serveSetAttributes(InodePtr inode, Identity identity, SetAttrOp op,
                                       Answer<Inodes::Taken> answer,
                                       std::function<bool()> isUnwanted) {
  const Access access = co_await exclusively(inode);
  if (op.mask & kSetSize) {
    if (const auto taken = co_await attributes_.get(inode); !taken) co_return answer(taken.error());
  }
  const Access syncing = co_await inode->syncs->exclusive();
  co_await io_.writeBack.flush(inode);
  if (isUnwanted && isUnwanted()) co_return answer(Errno(EINTR));
  answer(co_await apply(inode, identity, op));
}

void FileChanges::setAttributesNow(const InodePtr& inode, const Identity& identity, SetAttrOp op,
                                   Answer<Inodes::Taken> answer) {
  if ((op.mask & (kSetSize | kGrowSize)) && op.sizeBytes != 0 && seemsReleased(*inode))
    return answer(Errno(kFileIsReleased));
  if (op.mask & (kSetSize | kGrowSize)) cutIfNeeded(*inode, op);
  const bool cuts = (op.mask & kCutObjects) != 0;
  if (cuts && (op.mask & kSetSize) && (cuts_ >= kCutsMax || io_.needsDownOst(*inode)))
    return answer(Errno(EHOSTDOWN));
  cuts_ += cuts;
  if (op.mask & (kSetSize | kGrowSize)) answer = whileTruncating(inode, std::move(answer));
  io_.mds.execute(
      identity, op,
      [=, this, askedAt = io_.inodes.now(), answer = std::move(answer)](Result<Outcome> outcome) {
        cuts_ -= cuts;
        if (outcome.errnoOrZero() == kObjectsAreShared || outcome.errnoOrZero() == kFileIsReleased)
          return answer(outcome.error());
        if (!outcome) ResizeView(*inode).noteFailed(op);
        if (!outcome) return answer(outcome.error());
        if (!outcome->node) return answer(Errno(ESTALE));
        if (op.mask & (kSetSizeOrMtime | kGrowSize)) {
          // The MDS's values count from here on. Only the new objects remain to be reported.
          ResizeView(*inode).noteSet(op, outcome->node->attributes.settings,
                                     io_.inodes.lossLedger());
        }
        if (op.mask & kSetSize) ResizeView(*inode).returnGrant(op.sizeBytes, reports_.rooms());
        if (op.mask & (kSetAtime | kSetAtimeNow)) ReadView(*inode).forgetAccessTime();
        answer(io_.inodes.takeChange(*inode, *outcome->node, askedAt));
      });
}

// Objects that reach beyond the new size are truncated first. Growing truncates nothing, unless a
// failed write may have left bytes beyond the present end.
void FileChanges::cutIfNeeded(Inode& inode, SetAttrOp& op) {
  ResizeView(inode).planCut(op, io_.coherence);
}

void FileChanges::punch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer) {
  answer = layouts_.orAgain(inode, answer, [=, this] { punch(inode, range, extend, answer); });
  spawn(servePunch(std::move(inode), range, extend, std::move(answer)));
}

Task<> FileChanges::servePunch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer) {
  const Access access = co_await exclusively(inode);
  if (const auto taken = co_await attributes_.get(inode); !taken) co_return answer(taken.error());
  Status status = Done{};
  if (extend) status = co_await extendNow(inode, range.endBytes());
  while (status && ResizeView(*inode).hasUnsettledTruncation())
    status = co_await writes_.settleTruncation(inode);
  if (status) status = co_await writes_.zeroOnMdt(inode, range);
  if (status) status = co_await punchObjects(inode, range);
  if (status) status = co_await reports_.tellPages(inode);
  answer(status);
}

Task<Status> FileChanges::punchObjects(const InodePtr& inode, FileRange range) {
  co_await io_.writeBack.flush(inode);
  for (;;) {
    const auto evicted = layouts_.evicted(inode->id.birthMdt());
    LayoutGuard::Ticket ticket;
    const auto plan = ResizeView(*inode).planPunch(range, ticket);
    if (!plan) co_return plan.error();
    if (!ticket) {
      if (const Status known = co_await layouts_.confirmLayout(inode); !known) co_return known;
      continue;
    }
    if (plan->isShared) {
      ticket = nullptr;  // a clone's pause must not wait for the copy
      if (const Status copied = co_await layouts_.unshare(inode); !copied) co_return copied;
      continue;
    }

    Result<Verifiers> verifiers = Verifiers{};
    if (!plan->extents.empty()) {
      verifiers = co_await awaitCallback<Result<Verifiers>>(
          [&](auto done) { io_.data.punchUnless(evicted, plan->extents, std::move(done)); });
    }
    ResizeView(*inode).notePunched(plan->extents, verifiers);
    if (verifiers) {
      writes_.noteModified(inode);
      co_return Done{};
    }
    if (*evicted && !io_.data.isRemoved(inode->id)) continue;
    writes_.noteMaybeModified(inode);
    co_return verifiers.error();
  }
}

void FileChanges::extend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer) {
  answer = layouts_.orAgain(inode, answer, [=, this] { extend(inode, sizeBytes, answer); });
  spawn(serveExtend(std::move(inode), sizeBytes, std::move(answer)));
}

Task<> FileChanges::serveExtend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer) {
  const Access access = co_await inode->access->exclusive();
  if (const auto taken = co_await attributes_.get(inode); !taken) co_return answer(taken.error());
  if (seemsReleased(*inode)) co_return answer(Errno(kFileIsReleased));
  // The report of a new mtime counts as a write, and would make a bucket's clean file dirty.
  if (ResizeView(*inode).isSharedUpTo(sizeBytes)) co_return answer(Done{});
  const Status status = co_await extendNow(inode, sizeBytes);
  if (status) writes_.noteModified(inode);  // as local file systems do, also if it was long enough
  answer(status);
}

// No object records the new size, so the MDS must know it before the caller does. It needs
// exclusive access.
Task<Status> FileChanges::extendNow(const InodePtr& inode, uint64_t sizeBytes) {
  if (!ResizeView(*inode).beginExtension(sizeBytes)) co_return Done{};
  const Access syncing = co_await inode->syncs->exclusive();
  co_await io_.writeBack.flush(inode);
  const SetAttrOp op{.inode = inode->id, .mask = kGrowSize, .sizeBytes = sizeBytes};
  const auto set = co_await apply(inode, {}, op);
  co_return statusOf(set);
}

}  // namespace trainfs::client
