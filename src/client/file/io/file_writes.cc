#include "client/file/io/file_writes.h"

#include <linux/fs.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <system_error>

#include "client/cache/attribute_view.h"
#include "client/cache/buffer_view.h"
#include "client/cache/layout_view.h"
#include "client/cache/resize_view.h"
#include "client/cache/write_view.h"
#include "client/dirops/async_dirops.h"
#include "client/file/layout_calls.h"
#include "striping/layout.h"

namespace trainfs::client {
namespace {

// A buffered write cannot be repeated on another OST, so it ignores the OST's reserve. Without
// space grants, one that reaches a multiple of this offset is not buffered, to notice a full OST.
constexpr uint64_t kReserveProbeBytes = 16 * kMiB;

// After an extension has failed, writes use the reserve of their OST for this long.
constexpr std::chrono::milliseconds kExtendRetryDelay{250};

// Quotas apply to the file's owner. Of the writer, the MDS needs to know only whether it is root.
constexpr uint32_t kNotRoot = 1;

std::vector<ChainId> chainsKeepingReserve(const std::vector<WritePiece>& pieces) {
  std::vector<ChainId> chains;
  for (const auto& piece : pieces)
    if (piece.keepReserve && std::ranges::count(chains, piece.extent.chain) == 0)
      chains.push_back(piece.extent.chain);
  return chains;
}

uint64_t appendOffsetOf(Inode& inode) {
  return AttributeView(inode).present().sizeBytes;
}

}  // namespace

// What lasts through all attempts of one call.
struct FileWrites::Write {
  InodePtr inode;
  uint64_t offset;
  std::span<const std::byte> data;  // what is left to write
  Writer writer;
  TransferPtr transfer;
  Misplaced turnLost = {};  // null: it is no append
  size_t doneBytes = 0;
  size_t privilegedBytes = 0;  // stored, but done only after finishAfterReport()
  QuotaRooms::Claim quota = {};
  bool hasBegun = false;
  bool usesReserve = false;  // it has asked for an extension of the layout already
  bool isBuffered = false;

  FileRange range() const { return {offset, data.size()}; }
  bool hasLostTurn() const { return turnLost && *turnLost; }
  bool isUnwanted() const { return mayHaveChanged(unwantedOf(transfer)); }
  // False: it was withdrawn, and `data` is gone.
  bool begin() {
    hasBegun = hasBegun || beginTransfer(transfer);
    return hasBegun;
  }
  void advance(size_t bytes) {
    offset += bytes;
    data = data.subspan(bytes);
    doneBytes += bytes;
  }
  // After a part has been written, the caller sees a short write, and no error.
  Result<size_t> resultOf(Status status) const {
    if (status) return doneBytes;
    if (doneBytes == 0) return status.error();
    spdlog::info("inode {:#x}: a write has ended after its part on the MDT: {}", inode->id.value,
                 std::generic_category().message(status.error().code()));
    return doneBytes;
  }
};

// What plan() has derived from one state of the inode.
struct FileWrites::Attempt {
  Misplaced evicted;
  uint64_t settings = 0;  // Attributes::settings
  size_t bytesOnMdt = 0;
  uint8_t componentToInstantiate = 0;
  std::vector<WritePiece> pieces;
  FileRange range = {};                   // of the pieces
  std::shared_ptr<WriteSession> session;  // null: the write is never buffered

  PlannedWrite planned() const { return {pieces, range, settings}; }
};

enum class FileWrites::Step : uint8_t {
  kNone,  // the write is empty
  kSettleTruncation,
  kConfirmLayout,
  kRestore,
  kWriteMdtPart,
  kUnshare,
  kInstantiate,
  kRequestQuota,
  kSend,
};

void FileWrites::write(InodePtr inode, uint64_t offset, std::span<const std::byte> data,
                       Writer writer, Answer<size_t> answer, TransferPtr transfer) {
  spawn(serveWrite({std::move(inode), offset, data, std::move(writer), std::move(transfer)},
                   std::move(answer)));
}

void FileWrites::append(InodePtr inode, std::span<const std::byte> data, Writer writer,
                        Answer<Appended> answer, TransferPtr transfer) {
  spawn(serveAppend({std::move(inode), 0, data, std::move(writer), std::move(transfer)},
                    std::move(answer)));
}

void FileWrites::withdraw(const InodePtr& inode, Transfer& transfer) {
  const bool hadNotBegun = transfer.withdraw();
  restores_.dropUnwanted(inode->id);
  if (hadNotBegun) return inode->access->withdraw(&transfer);
  inode->access->exclusive([](Pass) {});
  io_.data.withdraw();
}

Task<> FileWrites::serveWrite(Write write, Answer<size_t> answer) {
  const bool grows = WriteView(*write.inode).mayGrowFile(write.range().endBytes());
  const Access access = co_await write.inode->access->shared(write.transfer.get());
  if (!access) co_return answer(Errno(EINTR));
  Ticket ticket;
  const Status status = co_await writeNow(write, ticket);
  finish(write, status, grows, std::move(answer));
}

// The append lock comes first, so that waiting for it does not block this client's other I/O. It
// also ends first, so that the next append queues for access instead of running nested in this one.
Task<> FileWrites::serveAppend(Write write, Answer<Appended> answer) {
  const auto fail = [&](Errno error) {
    finish(write, error, false, [answer](Result<size_t> told) { answer(told.error()); });
  };
  Access access;
  const auto turn = co_await awaitCallback<Result<AppendTurns::TurnPtr>>(
      [this, id = write.inode->id](auto done) { appendTurns_.take(id, std::move(done)); });
  if (!turn) co_return fail(turn.error());
  write.turnLost = (*turn)->lost();
  access = co_await write.inode->access->exclusive(write.transfer.get());
  if (!access) co_return answer(Errno(EINTR));
  if (!attributes_.areValid(*write.inode)) {
    const auto taken = co_await attributes_.get(write.inode);
    if (!taken) co_return fail(taken.error());
  }
  const uint64_t end = appendOffsetOf(*write.inode);
  write.offset = end;
  Ticket ticket;
  const Status status = co_await writeNow(write, ticket);
  finish(write, status, /*grows=*/true, [end, answer = std::move(answer)](Result<size_t> told) {
    answer(told ? Result<Appended>({end, *told}) : told.error());
  });
}

// Each wait before the data is sent can outdate the plan, so the loop then begins again.
Task<Status> FileWrites::writeNow(Write& write, Ticket& ticket) {
  const InodePtr& inode = write.inode;
  for (;;) {
    Attempt attempt;
    const auto step = plan(write, attempt, ticket);
    if (!step) co_return step.error();
    if (*step == Step::kNone) co_return Done{};
    if (*step != Step::kSend) {
      const Status ready = co_await prepare(*step, write, attempt, std::exchange(ticket, nullptr));
      if (!ready || (*step == Step::kWriteMdtPart && write.data.empty())) co_return ready;
      continue;
    }

    auto outcome = holdBack(write, attempt);
    while (outcome == WriteBack::Outcome::kWait) {
      co_await untilReleased([&](const Waiter& next) { io_.writeBack.afterOldest(inode, next); });
      if (write.isUnwanted()) co_return Errno(EINTR);
      outcome = holdBack(write, attempt);
    }
    write.isBuffered = outcome == WriteBack::Outcome::kHeld;

    if (!write.isBuffered) {
      const auto verifiers = co_await writeThrough(write, attempt);
      if (!verifiers) {
        if (co_await prepareRetry(write, attempt, verifiers.error(), ticket)) continue;
        noteMaybeModified(inode);
        co_return verifiers.error();
      }
      if (wrote(write, attempt, *verifiers)) {
        write.privilegedBytes = attempt.range.lengthBytes;
        co_return Done{};
      }
    }
    write.advance(attempt.range.lengthBytes);
    co_return Done{};
  }
}

// This only starts what has to follow, because the guards must end before any wait for the MDS or
// for other clients. The caller of a buffered write need not wait for checksums and sockets.
void FileWrites::finish(Write& write, Status status, bool grows, Answer<size_t> answer) {
  if (write.privilegedBytes != 0)
    return spawn(finishAfterReport(std::move(write), grows, std::move(answer)));
  const auto written = write.resultOf(status);
  if (write.writer.onStored) write.writer.onStored(written);
  reports_.tellOthers(write.inode, written, written && grows ? write.offset : 0, std::move(answer));
  if (write.isBuffered) io_.writeBack.sendReady(write.inode);
}

// The report clears the set-user-ID and set-group-ID bits. Without it, the write does not count.
Task<> FileWrites::finishAfterReport(Write write, bool grows, Answer<size_t> answer) {
  write.transfer = nullptr;
  const Status reported = co_await reports_.report(write.inode);
  const size_t bytes = std::exchange(write.privilegedBytes, 0);
  if (reported) {
    co_await invalidateMode(write.inode->id);
    write.advance(bytes);
  }
  finish(write, reported, grows, std::move(answer));
}

Result<FileWrites::Step> FileWrites::plan(Write& write, Attempt& attempt, Ticket& ticket) {
  Inode& inode = *write.inode;
  attempt.evicted = layouts_.evicted(inode.id.birthMdt());
  auto basis = WriteView(inode).beginWrite(write.usesReserve, ticket);
  const auto layout = std::move(basis.layout);
  attempt.settings = basis.settings;

  if (basis.flags & FS_IMMUTABLE_FL) return Errno(protectionError(basis.flags));
  if (basis.cutUnknown) return Step::kSettleTruncation;
  if (!ticket) return Step::kConfirmLayout;
  if (!layout) return Errno(EIO);
  if (layout->released) return write.data.empty() ? Step::kNone : Step::kRestore;
  attempt.bytesOnMdt = striping::bytesOnMdt(*layout, write.range());
  if (attempt.bytesOnMdt != 0) return Step::kWriteMdtPart;
  if (layout->isShared() && !write.data.empty()) return Step::kUnshare;
  const auto split = striping::split(inode.id, *layout, write.range());
  if (split.firstUninstantiated) {
    attempt.componentToInstantiate = *split.firstUninstantiated;
    return Step::kInstantiate;
  }
  if (split.extents.empty()) return write.data.empty() ? Result<Step>(Step::kNone) : Errno(EFBIG);
  if (!write.writer.ignoresQuotas) {
    const auto verdict = reports_.takeRoom(inode, write.range(), write.quota);
    if (verdict == QuotaRooms::Verdict::kExceeded) return Errno(EDQUOT);
    if (verdict == QuotaRooms::Verdict::kAskMds) return Step::kRequestQuota;
  }
  if (!write.begin()) return Errno(EINTR);

  const auto& last = split.extents.back();
  attempt.range = {write.offset, last.fileOffsetBytes + last.lengthBytes - write.offset};
  const auto extensible = basis.mayExtend ? striping::extensibleComponent(*layout) : std::nullopt;
  attempt.pieces.reserve(split.extents.size());
  for (const auto& extent : split.extents)
    attempt.pieces.push_back(
        {.extent = extent,
         .data = write.data.subspan(extent.fileOffsetBytes - write.offset, extent.lengthBytes),
         .keepReserve = extent.object.component == extensible});
  attempt.pieces.front().isDurable = write.writer.syncFollows && attempt.pieces.size() == 1 &&
                                     attempt.range.lengthBytes <= kDurablePieceBytesMax &&
                                     io_.data.featureLevel() >= kLevelSmallFiles;
  if (write.writer.mayBeHeldBack) attempt.session = io_.writeBack.session(inode.id.birthMdt());
  return Step::kSend;
}

Task<Status> FileWrites::prepare(Step step, Write& write, const Attempt& attempt, Ticket ticket) {
  const InodePtr& inode = write.inode;
  if (step == Step::kWriteMdtPart)
    co_return co_await writeMdtPart(write, attempt.bytesOnMdt, std::move(ticket));
  if (step == Step::kInstantiate) co_return co_await instantiate(inode, attempt, std::move(ticket));
  ticket = nullptr;  // a pause must not wait for the MDS, the bucket or a copy
  if (step == Step::kSettleTruncation) co_return co_await settleTruncation(inode);
  if (step == Step::kConfirmLayout) co_return co_await layouts_.confirmLayout(inode);
  if (step == Step::kRestore) co_return co_await restore(write);
  if (step == Step::kUnshare) co_return co_await layouts_.unshare(inode);
  if (write.isUnwanted()) co_return Errno(EINTR);
  const auto pause = write.quota.pause();
  if (pause.count() == 0) co_return co_await reports_.reportForRoom(inode);
  co_return co_await awaitCallback<Status>([&](Answer<Done> done) {
    io_.alarms.after(pause, [this, inode, done] { reports_.reportForRoom(inode, done); });
  });
}

Task<Status> FileWrites::restore(const Write& write) {
  co_return co_await awaitCallback<Status>(
      [this, inode = write.inode, unwanted = unwantedOf(write.transfer)](auto done) {
        restores_.wait(inode, [unwanted] { return mayHaveChanged(unwanted); }, std::move(done));
      });
}

Task<Status> FileWrites::instantiate(const InodePtr& inode, const Attempt& attempt, Ticket ticket) {
  const auto node = co_await awaitCallback<Result<Node>>([&](auto done) {
    const Ticket untilQueued = std::move(ticket);
    io_.mds.instantiate(inode->id, attempt.componentToInstantiate, std::move(done));
  });
  if (!node) co_return node.error();
  io_.inodes.takeLayout(*inode, *node);
  co_return Done{};
}

// If the file turns out to be released, this restores it, and the write has not advanced.
Task<Status> FileWrites::writeMdtPart(Write& write, size_t bytes, Ticket ticket) {
  if (!write.begin()) co_return Errno(EINTR);
  WriteOp op{.inode = write.inode->id,
             .offsetBytes = write.offset,
             .data = {reinterpret_cast<const char*>(write.data.data()), bytes},
             .killPrivileges = write.writer.killPrivileges,
             .atEnd = write.turnLost != nullptr};
  if (write.isUnwanted()) co_return Errno(EINTR);  // the data may have changed during the copy
  const Status written = co_await writeOnMdt(write.inode, std::move(op), write.writer.ignoresQuotas,
                                             std::move(ticket));
  if (written.errnoOrZero() == kFileIsReleased) co_return co_await restore(write);
  if (written) write.advance(bytes);
  co_return written;
}

Task<Status> FileWrites::writeOnMdt(const InodePtr& inode, WriteOp op, bool ignoresQuotas,
                                    Ticket ticket) {
  const bool privileged = WriteView(*inode).beginOnMdt(op);
  const auto askedAt = io_.inodes.now();
  const auto outcome = co_await awaitInsideCallback<Result<Outcome>>([&](auto done) {
    const Ticket untilQueued = std::move(ticket);
    io_.mds.execute({.uid = ignoresQuotas ? 0 : kNotRoot}, std::move(op), std::move(done));
  });
  if (!outcome) co_return outcome.error();
  if (outcome->node) io_.inodes.takeChange(*inode, *outcome->node, askedAt);
  if (privileged) co_await invalidateMode(inode->id);
  co_return Done{};
}

// The MDT stores a hole as zeros.
Task<Status> FileWrites::zeroOnMdt(const InodePtr& inode, FileRange range) {
  const uint64_t bytes = WriteView(*inode).storedBytesOnMdt(range);
  if (bytes == 0) co_return Done{};
  WriteOp zeros{
      .inode = inode->id, .offsetBytes = range.offsetBytes, .data = std::string(bytes, '\0')};
  co_return co_await writeOnMdt(inode, std::move(zeros), /*ignoresQuotas=*/true, nullptr);
}

Task<Result<Verifiers>> FileWrites::writeThrough(const Write& write, const Attempt& attempt) {
  Inode& inode = *write.inode;
  co_await io_.writeBack.flush(write.inode);
  auto pieces = attempt.pieces;
  auto misplaced = write.hasLostTurn() ? write.turnLost : attempt.evicted;
  std::shared_ptr<WriteSession::Renewal> renewal;
  if (attempt.session && write.writer.holding == WriteBack::Mode::kBehind) {
    io_.writeBack.prepare(inode.id.birthMdt());
    renewal = attempt.session->beginRenewal(pieces);
  }
  auto verifiers = co_await awaitCallback<Result<Verifiers>>([&](auto done) {
    io_.data.write(std::move(pieces), std::move(done), unwantedOf(write.transfer),
                   std::move(misplaced));
  });
  if (renewal) attempt.session->endRenewal(*renewal);
  if (!verifiers) WriteView(inode).noteFailed(attempt.range);
  co_return verifiers;
}

Task<bool> FileWrites::prepareRetry(Write& write, const Attempt& attempt, Errno error,
                                    Ticket& ticket) {
  Inode& inode = *write.inode;
  const auto full = chainsKeepingReserve(attempt.pieces);
  const bool isFull = error == Errno(ENOSPC) && !full.empty();
  // An append may have lost its place in the file together with the session.
  const bool wasEvicted = error == Errno(EIO) && *attempt.evicted &&
                          !io_.data.isRemoved(inode.id) && !write.hasLostTurn();
  if (!isFull && !wasEvicted) co_return false;
  ticket = nullptr;
  write.writer.ignoresQuotas = true;  // it has been charged
  write.writer.mayBeHeldBack = false;
  if (wasEvicted) co_return true;

  write.usesReserve = true;
  const auto piece = std::ranges::find(attempt.pieces, true, &WritePiece::keepReserve);
  const Status extended = co_await awaitCallback<Status>([&](auto done) {
    extendLayout(io_.mds, piece->extent.object, attempt.range.endBytes(), full, std::move(done));
  });
  // The layouts that are reserved for new files may name the full OSTs.
  if (auto* dirops = io_.mds.asyncDirops(); dirops != nullptr && extended) dirops->suspend({});
  if (extended)
    LayoutView(inode).doubt();
  else
    LayoutView(inode).deferExtension(kExtendRetryDelay);
  co_return true;
}

// A truncation that was cancelled or whose session has ended may still happen, and would remove
// later writes. So wait until it has reached the MDS or never will. The MDS then replies to a
// getattr when it is over. The caller has access to the inode, so no other truncation begins.
Task<Status> FileWrites::settleTruncation(const InodePtr& inode) {
  const InodeId id = inode->id;
  const Status settled = co_await awaitCallback<Status>(
      [this, id](auto done) { io_.mds.settled(id, std::move(done)); });
  if (!settled) co_return settled;
  const auto node = co_await awaitCallback<Result<Node>>(
      [this, id](auto done) { io_.mds.getattr(id, std::move(done)); });
  if (!node) co_return node.error();
  ResizeView(*inode).noteSettled();
  co_return Done{};
}

// Without a space grant, the first write to an object is not buffered, to notice a full OST.
WriteBack::Outcome FileWrites::holdBack(const Write& write, const Attempt& attempt) {
  using enum WriteBack::Outcome;
  if (!attempt.session || write.hasLostTurn() || *attempt.evicted) return kRefused;
  const InodePtr& inode = write.inode;
  const WriteBack::Mode mode = write.writer.holding;
  if (mode == WriteBack::Mode::kGather &&
      (attempt.range.lengthBytes > WriteBack::kWriteBytesMax ||
       write.offset / kReserveProbeBytes != attempt.range.endBytes() / kReserveProbeBytes))
    return kRefused;
  const auto received = write.transfer ? WriteBuffers::behind(write.transfer->buffer()) : nullptr;
  const auto held = BufferView(*inode).hold(
      attempt.planned(), /*mayCreateObjects=*/mode == WriteBack::Mode::kBehind, io_.coherence,
      [&](HeldWrites& writes, const Layout& layout) {
        return io_.writeBack.hold(inode, writes, layout, attempt.pieces, mode, attempt.session,
                                  received);
      });
  if (held.isFirstChange) io_.inodes.noteUnreported(inode);
  return held.outcome;
}

bool FileWrites::wrote(const Write& write, const Attempt& attempt, const Verifiers& verifiers) {
  const auto stored =
      WriteView(*write.inode).noteStored(attempt.planned(), verifiers, write.writer.killPrivileges);
  if (stored.isFirstChange) io_.inodes.noteUnreported(write.inode);
  return stored.clearsPrivileges;
}

// A part of a failed change may have happened. A removed file has no mtime left to report.
void FileWrites::noteMaybeModified(const InodePtr& inode) {
  if (!io_.data.isRemoved(inode->id)) noteModified(inode);
}

void FileWrites::noteModified(const InodePtr& inode) {
  WriteView(*inode).noteModified();
  io_.inodes.noteUnreported(inode);
}

}  // namespace trainfs::client
