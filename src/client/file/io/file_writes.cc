#include "client/file/io/file_writes.h"

#include <linux/fs.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <system_error>

#include "client/base/realtime.h"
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

// Every modification must change the mtime, because disk caches rely on that. noteWritten() would
// ignore the time of a clock that is behind.
Time modificationTime(const Attributes& recorded) {
  const Time now = realtime();
  if (now > recorded.mtime || recorded.mtime > recorded.ctime) return now;
  if (recorded.mtime.nanoseconds == 999'999'999) return {recorded.mtime.seconds + 1, 0};
  return {recorded.mtime.seconds, recorded.mtime.nanoseconds + 1};
}

std::vector<ChainId> chainsKeepingReserve(const std::vector<WritePiece>& pieces) {
  std::vector<ChainId> chains;
  for (const auto& piece : pieces)
    if (piece.keepReserve && std::ranges::count(chains, piece.extent.chain) == 0)
      chains.push_back(piece.extent.chain);
  return chains;
}

}  // namespace

void FileWrites::write(InodePtr inode, uint64_t offset, std::span<const std::byte> data,
                       Writer writer, Answer<size_t> answer, TransferPtr transfer) {
  bool grows;
  {
    const MutexLock lock(inode->mutex);
    // Without the delegation the size can be too large: another client may have truncated the file.
    grows = !inode->isCached() || offset + data.size() > inode->present().sizeBytes;
  }
  answer = [=, this, onStored = std::exchange(writer.onStored, nullptr),
            answer = std::move(answer)](Result<size_t> written) {
    if (onStored) onStored(written);
    reports_.tellOthers(inode, written, written && grows ? offset + *written : 0, answer);
  };
  auto write = [=, this, answer = std::move(answer)](Pass pass) mutable {
    writeNow(inode, offset, data, writer, {std::move(pass), {}}, std::move(answer), transfer);
  };
  inode->access->shared(std::move(write), transfer.get());
}

// The append lock comes first, so that waiting for it does not block this client's other I/O.
void FileWrites::append(InodePtr inode, std::span<const std::byte> data, Writer writer,
                        Answer<Appended> answer, TransferPtr transfer) {
  answer = [=, this, onStored = std::exchange(writer.onStored, nullptr),
            answer = std::move(answer)](Result<Appended> appended) {
    const auto written = appended ? Result<size_t>(appended->bytes) : appended.error();
    if (onStored) onStored(written);
    reports_.tellOthers(inode, written, appended ? appended->offsetBytes + appended->bytes : 0,
                        [=](Result<size_t> told) { answer(told ? appended : told.error()); });
  };
  appendTurns_.take(
      inode->id, [=, this, answer = std::move(answer)](Result<AppendTurns::TurnPtr> turn) mutable {
        if (!turn) return answer(turn.error());
        auto append = [=, this, turn = *turn, answer = std::move(answer)](Pass pass) mutable {
          attributes_.get(inode, [=, this, hold = Hold{std::move(pass), std::move(turn)},
                                  answer = std::move(answer)](Result<Inodes::Taken> taken) mutable {
            if (!taken) return answer(taken.error());
            uint64_t end;
            {
              const MutexLock lock(inode->mutex);
              end = inode->present().sizeBytes;
            }
            auto appended = [end, answer = std::move(answer)](Result<size_t> bytes) {
              if (!bytes) return answer(bytes.error());
              answer(Appended{end, *bytes});
            };
            writeNow(inode, end, data, writer, std::move(hold), std::move(appended), transfer);
          });
        };
        inode->access->exclusive(std::move(append), transfer.get());
      });
}

void FileWrites::withdraw(const InodePtr& inode, Transfer& transfer) {
  const bool hadNotBegun = transfer.withdraw();
  restores_.dropUnwanted(inode->id);
  if (hadNotBegun) return inode->access->withdraw(&transfer);
  inode->access->exclusive([](Pass) {});
  io_.data.withdraw();
}

void FileWrites::writeNow(const InodePtr& inode, uint64_t offset, std::span<const std::byte> data,
                          Writer writer, Hold hold, Answer<size_t> answer,
                          const TransferPtr& transfer) {
  std::shared_ptr<const Layout> layout;
  uint64_t settings;
  uint32_t flags;
  bool cutUnknown, mayExtend;
  auto whenEvicted = layouts_.evicted(inode->id.birthMdt());
  LayoutGuard::Ticket ticket;
  {
    const MutexLock lock(inode->mutex);
    ticket = inode->layoutGuard.admit();
    mayExtend =
        !hold.usesReserve && inode->layoutGuard.extendAfter <= std::chrono::steady_clock::now();
    flags = inode->attributes.flags;
    layout = inode->layout;
    settings = inode->attributes.settings;
    cutUnknown = inode->cutUnknown;
  }
  if (flags & FS_IMMUTABLE_FL) return answer(Errno(protectionError(flags)));
  // Returns the continuation of a step that must come first. It takes `hold` and `answer`.
  auto thenAgain = [&] {
    return [=, this, answer = std::move(answer), hold = std::move(hold)](Status ready) mutable {
      if (!ready) return answer(ready.error());
      writeNow(inode, offset, data, writer, std::move(hold), std::move(answer), transfer);
    };
  };
  if (cutUnknown) return whenCutIsKnown(inode, thenAgain());
  if (!ticket) return layouts_.confirmLayout(inode, thenAgain());
  if (!layout) return answer(Errno(EIO));
  if (layout->released) {
    ticket = nullptr;  // a pause must not wait for the bucket
    return data.empty() ? answer(size_t{0}) : restore(inode, transfer, thenAgain());
  }
  if (size_t onMdt = striping::bytesOnMdt(*layout, {offset, data.size()}); onMdt != 0)
    return startOnMdt(inode, offset, data, onMdt, writer, std::move(hold), std::move(answer),
                      transfer);
  if (layout->isShared() && !data.empty()) {
    ticket = nullptr;  // a clone's pause must not wait for the copy
    return layouts_.unshare(inode, thenAgain());
  }
  auto plan = striping::split(inode->id, *layout, {offset, data.size()});
  if (plan.firstUninstantiated) {
    auto placed = [this, inode, again = thenAgain()](Result<Node> node) mutable {
      if (!node) return again(node.error());
      io_.inodes.takeLayout(*inode, *node);
      again(Done{});
    };
    return io_.mds.instantiate(inode->id, *plan.firstUninstantiated, std::move(placed));
  }
  if (plan.extents.empty()) return answer(data.empty() ? Result<size_t>(size_t{0}) : Errno(EFBIG));
  if (!writer.ignoresQuotas && !reports_.takeRoom(*inode, {offset, data.size()})) {
    if (hold.askedForRoom) return answer(Errno(EDQUOT));
    hold.askedForRoom = true;
    return reports_.reportForRoom(inode, thenAgain());
  }
  if (!hold.begun && !beginTransfer(transfer)) return answer(Errno(EINTR));
  auto& last = plan.extents.back();
  SentWrite sent{.offset = offset,
                 .end = last.fileOffsetBytes + last.lengthBytes,
                 .settings = settings,
                 .data = data,
                 .writer = writer,
                 .evicted = std::move(whenEvicted)};
  sent.pieces.reserve(plan.extents.size());
  for (auto& extent : plan.extents)
    sent.pieces.push_back(
        {extent, data.subspan(extent.fileOffsetBytes - offset, extent.lengthBytes)});
  const auto extensible = mayExtend ? striping::extensibleComponent(*layout) : std::nullopt;
  for (auto& piece : sent.pieces) piece.keepReserve = piece.extent.object.component == extensible;
  if (writer.mayBeHeldBack) sent.session = io_.writeBack.session(inode->id.birthMdt());
  hold.ticket = std::move(ticket);
  holdOrSend(inode, std::move(sent), std::move(hold), std::move(answer), transfer);
}

void FileWrites::restore(const InodePtr& inode, const TransferPtr& transfer, Answer<Done> next) {
  const auto isUnwanted = [unwanted = unwantedOf(transfer)] { return mayHaveChanged(unwanted); };
  restores_.wait(inode, isUnwanted, std::move(next));
}

void FileWrites::holdOrSend(const InodePtr& inode, SentWrite sent, Hold hold, Answer<size_t> answer,
                            const TransferPtr& transfer) {
  using enum WriteBack::Outcome;
  const bool misplaced = (hold.turn && *hold.turn->lost()) || *sent.evicted;
  const auto outcome = sent.session && !misplaced ? holdBack(inode, sent) : kRefused;
  if (outcome == kHeld) {
    answer(size_t{sent.end - sent.offset});  // the caller need not wait for checksums and sockets
    return io_.writeBack.sendReady(inode);
  }
  auto next = [=, this, sent = std::move(sent), hold = std::move(hold),
               answer = std::move(answer)]() mutable {
    if (outcome == kRefused)
      return writeThrough(inode, std::move(sent), std::move(hold), std::move(answer), transfer);
    if (mayHaveChanged(unwantedOf(transfer))) return answer(Errno(EINTR));
    holdOrSend(inode, std::move(sent), std::move(hold), std::move(answer), transfer);
  };
  if (outcome == kWait) return io_.writeBack.afterOldest(inode, makeWaiter(std::move(next)));
  io_.writeBack.flush(inode, std::move(next));
}

void FileWrites::startOnMdt(const InodePtr& inode, uint64_t offset, std::span<const std::byte> data,
                            size_t onMdt, const Writer& writer, Hold&& hold,
                            Answer<size_t>&& answer, const TransferPtr& transfer) {
  if (!hold.begun && !beginTransfer(transfer)) return answer(Errno(EINTR));
  hold.begun = true;
  WriteOp op{.inode = inode->id,
             .offsetBytes = offset,
             .data = {reinterpret_cast<const char*>(data.data()), onMdt},
             .killPrivileges = writer.killPrivileges,
             .atEnd = hold.turn != nullptr};
  if (mayHaveChanged(unwantedOf(transfer))) return answer(Errno(EINTR));
  auto written = [=, this, answer = std::move(answer),
                  hold = std::move(hold)](Status status) mutable {
    if (status.errnoOrZero() == kFileIsReleased) {
      hold.ticket = nullptr;
      return restore(inode, transfer, [=, this, hold = std::move(hold)](Status restored) {
        if (!restored) return answer(restored.error());
        writeNow(inode, offset, data, writer, hold, answer, transfer);
      });
    }
    if (!status) return answer(status.error());
    if (onMdt == data.size()) return answer(onMdt);
    auto ended = [id = inode->id, onMdt, answer](Result<size_t> rest) {
      // The caller sees a short write, and no error.
      if (!rest)
        spdlog::info("inode {:#x}: a write has ended after its part on the MDT: {}", id.value,
                     std::generic_category().message(rest.error().code()));
      answer(onMdt + (rest ? *rest : 0));
    };
    writeNow(inode, offset + onMdt, data.subspan(onMdt), writer, std::move(hold), std::move(ended),
             transfer);
  };
  writeOnMdt(inode, std::move(op), writer, std::move(written));
}

void FileWrites::writeOnMdt(const InodePtr& inode, WriteOp op, Writer writer, Answer<Done> answer) {
  bool privileged;
  {
    const MutexLock lock(inode->mutex);
    inode->allocation.noteSeek(op.offsetBytes, inode->present().sizeBytes);
    privileged = op.killPrivileges && (inode->attributes.mode & (S_ISUID | S_ISGID)) != 0;
  }
  auto written = [=, this, askedAt = io_.inodes.now(),
                  answer = std::move(answer)](Result<Outcome> outcome) {
    if (!outcome) return answer(outcome.error());
    if (outcome->node) io_.inodes.takeChange(*inode, *outcome->node, askedAt);
    if (!privileged) return answer(Done{});
    forgetMode_(inode->id, [answer] { answer(Done{}); });
  };
  Identity who{.uid = writer.ignoresQuotas ? 0 : kNotRoot};
  io_.mds.execute(std::move(who), std::move(op), std::move(written));
}

// The MDT stores a hole as zeros.
void FileWrites::zeroOnMdt(const InodePtr& inode, FileRange range, Answer<Done> answer) {
  uint64_t bytes = 0;
  {
    const MutexLock lock(inode->mutex);
    uint64_t size = inode->present().sizeBytes;
    range.lengthBytes = std::min(range.lengthBytes, size - std::min(size, range.offsetBytes));
    if (inode->layout) bytes = striping::bytesOnMdt(*inode->layout, range);
  }
  if (bytes == 0) return answer(Done{});
  WriteOp zeros{
      .inode = inode->id, .offsetBytes = range.offsetBytes, .data = std::string(bytes, '\0')};
  writeOnMdt(inode, std::move(zeros), {.ignoresQuotas = true}, std::move(answer));
}

void FileWrites::writeThrough(const InodePtr& inode, SentWrite sent, Hold hold,
                              Answer<size_t> answer, const TransferPtr& transfer) {
  auto pieces = sent.pieces;
  auto misplaced = hold.turn && *hold.turn->lost() ? hold.turn->lost() : sent.evicted;
  std::shared_ptr<WriteSession::Renewal> renewal;
  if (sent.session && sent.writer.holding == WriteBack::Mode::kBehind) {
    io_.writeBack.prepare(inode->id.birthMdt());
    renewal = sent.session->beginRenewal(pieces);
  }
  auto done = [=, this, sent = std::move(sent), answer = std::move(answer),
               hold = std::move(hold)](Result<Verifiers> verifiers) {
    if (renewal) sent.session->endRenewal(*renewal);
    if (!verifiers) {
      MutexLock lock(inode->mutex);
      inode->unsynced.noteFailure(sent.end > inode->present().sizeBytes);
      lock.unlock();
      if (retryWrite(inode, sent, verifiers.error(), hold, answer, transfer)) return;
      noteMaybeModified(inode);
      return answer(verifiers.error());
    }
    bool privileged = wrote(inode, sent, *verifiers);
    if (!privileged) return answer(size_t{sent.end - sent.offset});
    reports_.report(inode, [this, inode, answer, bytes = sent.end - sent.offset](Status reported) {
      if (!reported) return answer(reported.error());
      // A write makes the kernel ask for new times and size, but not for a new mode.
      forgetMode_(inode->id, [answer, bytes] { answer(size_t{bytes}); });
    });
  };
  io_.data.write(std::move(pieces), std::move(done), unwantedOf(transfer), std::move(misplaced));
}

bool FileWrites::retryWrite(const InodePtr& inode, const SentWrite& sent, Errno error, Hold hold,
                            const Answer<size_t>& answer, const TransferPtr& transfer) {
  const auto full = chainsKeepingReserve(sent.pieces);
  const bool isFull = error == Errno(ENOSPC) && !full.empty();
  // An append may have lost its place in the file together with the session.
  const bool wasEvicted = error == Errno(EIO) && *sent.evicted && !io_.data.isRemoved(inode->id) &&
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
  extendLayout(io_.mds, piece->extent.object, sent.end, full, [=, this](Status extended) {
    // The layouts that are reserved for new files may name the full OSTs.
    if (auto* dirops = io_.mds.asyncDirops(); dirops != nullptr && extended) dirops->suspend({});
    {
      const MutexLock lock(inode->mutex);
      if (extended)
        inode->layoutGuard.doubt();
      else
        inode->layoutGuard.extendAfter = std::chrono::steady_clock::now() + kExtendRetryDelay;
    }
    again();
  });
  return true;
}

// A truncation that was cancelled or whose session has ended may still happen, and would remove
// later writes. So wait until it has reached the MDS or never will. The MDS then replies to a
// getattr when it is over. The caller has access to the inode, so no other truncation begins.
void FileWrites::whenCutIsKnown(const InodePtr& inode, Answer<Done> next) {
  io_.mds.settled(inode->id, [=, this, next = std::move(next)](Status settled) {
    if (!settled) return next(settled);
    io_.mds.getattr(inode->id, [inode, next](Result<Node> node) {
      if (!node) return next(node.error());
      {
        const MutexLock lock(inode->mutex);
        inode->cutUnknown = false;
      }
      next(Done{});
    });
  });
}

// Without a space grant, the first write to an object is not buffered, to notice a full OST.
// It all happens under one lock, so that a recall finds the file unreported.
WriteBack::Outcome FileWrites::holdBack(const InodePtr& inode, const SentWrite& write) {
  using enum WriteBack::Outcome;
  const WriteBack::Mode mode = write.writer.holding;
  if (mode == WriteBack::Mode::kGather &&
      (write.end - write.offset > WriteBack::kWriteBytesMax ||
       write.offset / kReserveProbeBytes != write.end / kReserveProbeBytes))
    return kRefused;
  bool first;
  {
    const MutexLock lock(inode->mutex);
    auto mayWait = [&](auto& piece) {
      inode->mutex.assertHeld();
      auto& object = piece.extent.object;
      return inode->isInLayout(object) &&
             (mode == WriteBack::Mode::kBehind || striping::exists(*inode->layout, object));
    };
    bool alone = inode->isLent() && inode->open.since(OpenState::Event::kWrite) == 0 &&
                 io_.coherence.mayCache();
    bool plain = !(inode->attributes.mode & (S_ISUID | S_ISGID)) && !inode->losses.untold();
    if (!alone || !plain || !std::ranges::all_of(write.pieces, mayWait)) return kRefused;
    const auto outcome = io_.writeBack.hold(inode, write.pieces, mode, write.session);
    if (outcome != kHeld) return outcome;
    first = noteWrite(*inode, write);
  }
  if (first) io_.inodes.noteUnreported(inode);
  return kHeld;
}

bool FileWrites::noteWrite(Inode& inode, const SentWrite& write) {
  bool first = !inode.unreported.any();
  inode.allocation.noteWrite({write.offset, write.end - write.offset}, inode.present().sizeBytes);
  inode.unreported.add(write.settings, write.end, modificationTime(inode.attributes));
  inode.recordUnreported();
  return first;
}

bool FileWrites::wrote(const InodePtr& inode, const SentWrite& sent, const Verifiers& verifiers) {
  bool first, privileged;
  {
    const MutexLock lock(inode->mutex);
    auto& unreported = inode->unreported;
    first = noteWrite(*inode, sent);
    privileged = sent.writer.killPrivileges && (inode->attributes.mode & (S_ISUID | S_ISGID)) != 0;
    unreported.killPrivileges |= privileged;
    for (size_t i = 0; i < sent.pieces.size(); ++i) {
      auto& object = sent.pieces[i].extent.object;
      inode->noteUnsynced({object, sent.pieces[i].extent.chain}, verifiers[i]);
      inode->noteExisting(object);
    }
  }
  if (first) io_.inodes.noteUnreported(inode);
  return privileged;
}

// A part of a failed change may have happened. A removed file has no mtime left to report.
void FileWrites::noteMaybeModified(const InodePtr& inode) {
  if (!io_.data.isRemoved(inode->id)) noteModified(inode);
}

void FileWrites::noteModified(const InodePtr& inode) {
  {
    const MutexLock lock(inode->mutex);
    inode->unreported.add(inode->attributes.settings, 0, modificationTime(inode->attributes));
    inode->recordUnreported();
  }
  io_.inodes.noteUnreported(inode);
}

}  // namespace trainfs::client
