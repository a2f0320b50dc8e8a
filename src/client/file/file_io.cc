#include "client/file/file_io.h"

#include <linux/fs.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <system_error>
#include <thread>

#include "client/base/realtime.h"
#include "client/file/read_batch.h"
#include "striping/layout.h"

namespace trainfs::client {

using striping::exists;

namespace {

// A buffered write cannot be repeated on another OST, so it does not look at the OST's reserve. One
// that reaches a multiple of this offset is not buffered, and so a growing file notices a full OST.
constexpr uint64_t kReserveProbeBytes = 16 * kMiB;

// False: nobody waits for it any more.
bool begin(const TransferPtr& transfer) {
  return transfer == nullptr || transfer->begin();
}

Unwanted unwantedOf(const TransferPtr& transfer) {
  return transfer == nullptr ? nullptr : transfer->unwanted();
}

// Every modification must change the mtime, because disk caches rely on that. noteWritten() would
// ignore the time of a clock that is behind.
Time modificationTime(const Attributes& recorded) {
  const Time now = realtime();
  if (now > recorded.mtime || recorded.mtime > recorded.ctime) return now;
  if (recorded.mtime.nanoseconds == 999'999'999) return {recorded.mtime.seconds + 1, 0};
  return {recorded.mtime.seconds, recorded.mtime.nanoseconds + 1};
}

// The file may have got another layout since a write was planned.
bool isOf(const Layout* layout, const ObjectId& object) {
  return layout != nullptr && object.component < layout->components.size() &&
         object.generation == layout->generation;
}

}  // namespace

bool FileIo::needsDownOst(Inode& inode) const {
  std::unique_lock lock(inode.mutex);
  const auto layout = inode.layout;
  lock.unlock();
  auto isDown = [&](ChainId chain) { return data_.isDown(inode.id.birthMdt(), chain); };
  return layout && std::ranges::any_of(layout->components, [&](const Component& component) {
           return std::ranges::any_of(component.chains, isDown);
         });
}

void FileIo::exclusively(const InodePtr& inode, OrderedAccess::Operation operation) {
  inode->writes.afterWriteBacks(PendingWrites::Stage::kStored,
                                [inode, operation = std::move(operation)]() mutable {
                                  inode->access->exclusive(std::move(operation));
                                });
}

// ---- reading ----

void FileIo::read(InodePtr inode, uint64_t offset, std::span<std::byte> into, Answer<size_t> answer,
                  TransferPtr transfer) {
  auto* owner = transfer.get();
  auto read =
      std::make_shared<Read>(Read{inode, offset, into, std::move(answer), std::move(transfer)});
  auto start = [this, read](Pass pass) {
    read->pass = std::move(pass);
    attributes(read->inode, [this, read](Result<Inodes::Taken> taken) {
      if (!taken) return read->answer(taken.error());
      readNow(read);
    });
  };
  inode->access->shared(std::move(start), owner);
}

// The transfer begins after all waits but that for the OSTs, which alone can be broken off.
void FileIo::readNow(const ReadPtr& read) {
  uint64_t size;
  {
    std::lock_guard lock(read->inode->mutex);
    size = read->inode->present().sizeBytes;
    read->layout = read->inode->layout;
  }
  if (!read->layout) return read->answer(Errno(EIO));
  if (read->offset >= size) return read->answer(size_t{0});
  read->into = read->into.first(std::min<uint64_t>(read->into.size(), size - read->offset));
  if (!prefetched_.isEmpty() && readPrefetched(read)) return;
  writeBack_.flush(read->inode, [this, read] {
    size_t onMdt = striping::bytesOnMdt(*read->layout, {read->offset, read->into.size()});
    if (onMdt == 0) return readParts(read, 0, {});
    readOnMdt(read->inode, {read->offset, onMdt}, [=, this](Result<std::string_view> there) {
      if (!there) return read->answer(there.error());
      readParts(read, onMdt, *there);
    });
  });
}

bool FileIo::readPrefetched(const ReadPtr& read) {
  const auto found = prefetched_.read(*read->inode, read->offset, read->into,
                                      {.transfer = read->transfer.get(),
                                       .claim = [&read] { return begin(read->transfer); },
                                       .retry = [this, read] { readNow(read); }});
  if (found == PrefetchedFiles::Found::kYes) read->answer(read->into.size());
  return found != PrefetchedFiles::Found::kNo;
}

void FileIo::readParts(const ReadPtr& read, size_t onMdt, std::string_view there) {
  if (!begin(read->transfer)) return read->answer(Errno(EINTR));
  auto end = std::ranges::copy(std::as_bytes(std::span(there)), read->into.begin()).out;
  std::fill_n(end, onMdt - there.size(), std::byte{0});
  auto pieces =
      planRead(read->inode, *read->layout, read->offset + onMdt, read->into.subspan(onMdt));
  if (pieces.empty()) return read->answer(read->into.size());
  const bool mayBeAbsent = !std::ranges::all_of(pieces, &ReadPiece::mustExist);
  auto done = [this, read, mayBeAbsent, caller = std::this_thread::get_id()](Status status) {
    auto& atHand = read->inode->readsAtHand;
    atHand = std::this_thread::get_id() == caller ? atHand + 1 : 0;
    const auto result = status ? Result<size_t>(read->into.size()) : status.error();
    if (status ? !mayBeAbsent : status.error() != Errno(EIO)) return read->answer(result);
    checkMoved(read->inode, read->layout, !status, [this, read, result](Result<bool> moved) {
      if (!moved) return read->answer(result ? moved.error() : result.error());
      if (!*moved) return read->answer(result);
      if (read->transfer) read->transfer->rewind();
      readNow(read);
    });
  };
  ReadBatch::read(data_, read->inode->id, std::move(pieces), std::move(done),
                  unwantedOf(read->transfer));
}

std::vector<ReadPiece> FileIo::planRead(const InodePtr& inode, const Layout& layout,
                                        uint64_t offset, std::span<std::byte> into) {
  bool alone = layout.isShared() || isAlone(inode);
  auto plan = striping::split(inode->id, layout, {offset, into.size()});
  std::vector<ReadPiece> pieces;
  pieces.reserve(plan.extents.size());
  size_t covered = 0;
  for (auto& extent : plan.extents) {
    auto piece = into.subspan(extent.fileOffsetBytes - offset, extent.lengthBytes);
    covered += piece.size();
    bool there = exists(layout, extent.object);
    if (!there && alone)
      std::memset(piece.data(), 0, piece.size());  // never written by anybody
    else
      pieces.push_back(
          {extent, piece, there,
           static_cast<uint32_t>(layout.components[extent.object.component].chains.size())});
  }
  for (auto& hole : plan.holes) {
    std::memset(into.data() + (hole.offsetBytes - offset), 0, hole.lengthBytes);
    covered += hole.lengthBytes;
  }
  // Sparse beyond the last component's end.
  if (covered < into.size()) std::memset(into.data() + covered, 0, into.size() - covered);
  return pieces;
}

// ---- writing ----

void FileIo::write(InodePtr inode, uint64_t offset, std::span<const std::byte> data, Writer writer,
                   Answer<size_t> answer, TransferPtr transfer) {
  bool grows;
  {
    std::lock_guard lock(inode->mutex);
    // Without the delegation the size can be too large: another client may have truncated the file.
    grows = !inode->known || !inode->kept || offset + data.size() > inode->present().sizeBytes;
  }
  answer = [=, this, onStored = std::exchange(writer.onStored, nullptr),
            answer = std::move(answer)](Result<size_t> written) {
    if (onStored) onStored(written);
    tellOthers(inode, written, written && grows ? offset + *written : 0, answer);
  };
  auto write = [=, this, answer = std::move(answer)](Pass pass) mutable {
    writeNow(inode, offset, data, writer, {std::move(pass), {}}, std::move(answer), transfer);
  };
  inode->access->shared(std::move(write), transfer.get());
}

void FileIo::fill(InodePtr inode, Answer<bool> answer) {
  if (isAlone(inode)) return answer(false);
  auto askedAt = inodes_.now();
  mds_.getattrToFill(inode->id, [=, this, answer = std::move(answer)](Result<Node> node) {
    if (!node) return answer(node.error());
    inodes_.take(*inode, *node, askedAt);
    answer(!node->mayFill && (node->lease == kNoInode || !isAlone(inode)));
  });
}

// The turn first: the wait for another client's should not hold up what this one reads and writes.
void FileIo::append(InodePtr inode, std::span<const std::byte> data, Writer writer,
                    Answer<Appended> answer, TransferPtr transfer) {
  answer = [=, this, onStored = std::exchange(writer.onStored, nullptr),
            answer = std::move(answer)](Result<Appended> appended) {
    const auto written = appended ? Result<size_t>(appended->bytes) : appended.error();
    if (onStored) onStored(written);
    tellOthers(inode, written, appended ? appended->offsetBytes + appended->bytes : 0,
               [=](Result<size_t> told) { answer(told ? appended : told.error()); });
  };
  appendTurns_.take(
      inode->id, [=, this, answer = std::move(answer)](Result<AppendTurns::TurnPtr> turn) mutable {
        if (!turn) return answer(turn.error());
        auto append = [=, this, turn = *turn, answer = std::move(answer)](Pass pass) mutable {
          attributes(inode, [=, this, hold = Hold{std::move(pass), std::move(turn)},
                             answer = std::move(answer)](Result<Inodes::Taken> taken) mutable {
            if (!taken) return answer(taken.error());
            uint64_t end;
            {
              std::lock_guard lock(inode->mutex);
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

void FileIo::withdraw(const InodePtr& inode, Transfer& transfer, Direction direction) {
  if (transfer.withdraw()) return inode->access->withdraw(&transfer);
  if (direction == Direction::kWrite) inode->access->exclusive([](Pass) {});
  data_.withdraw();
}

bool FileIo::takeRoom(Inode& inode, FileRange range) {
  std::lock_guard lock(inode.mutex);
  return rooms_.take(inode.taken, QuotaRooms::ownersOf(inode.attributes), inode.allocatedBy(range));
}

void FileIo::writeNow(const InodePtr& inode, uint64_t offset, std::span<const std::byte> data,
                      Writer writer, Hold hold, Answer<size_t> answer,
                      const TransferPtr& transfer) {
  std::shared_ptr<const Layout> layout;
  uint64_t settings;
  uint32_t flags;
  bool cutUnknown, mayExtend;
  auto whenEvicted = evicted(inode->id.birthMdt());
  LayoutGuard::Ticket ticket;
  {
    std::lock_guard lock(inode->mutex);
    ticket = inode->layoutGuard.admit();
    mayExtend = !hold.usesReserve &&
                inode->layoutGuard.extendAfter <= std::chrono::steady_clock::now();
    flags = inode->attributes.flags;
    layout = inode->layout;
    settings = inode->attributes.settings;
    cutUnknown = inode->cutUnknown;
  }
  if (flags & FS_IMMUTABLE_FL) return answer(Errno(protectionError(flags)));
  if (cutUnknown || !ticket) {
    auto again = [=, this, answer = std::move(answer),
                  hold = std::move(hold)](Status known) mutable {
      if (!known) return answer(known.error());
      writeNow(inode, offset, data, writer, std::move(hold), std::move(answer), transfer);
    };
    return cutUnknown ? whenCutIsKnown(inode, std::move(again))
                      : confirmLayout(inode, std::move(again));
  }
  if (!layout) return answer(Errno(EIO));
  if (size_t onMdt = striping::bytesOnMdt(*layout, {offset, data.size()}); onMdt != 0) {
    if (!hold.begun && !begin(transfer)) return answer(Errno(EINTR));
    hold.begun = true;
    WriteOp op{.inode = inode->id,
               .offsetBytes = offset,
               .data = {reinterpret_cast<const char*>(data.data()), onMdt},
               .killPrivileges = writer.killPrivileges,
               .atEnd = hold.turn != nullptr};
    if (mayHaveChanged(unwantedOf(transfer))) return answer(Errno(EINTR));
    auto written = [=, this, answer = std::move(answer),
                    hold = std::move(hold)](Status status) mutable {
      if (!status) return answer(status.error());
      if (onMdt == data.size()) return answer(onMdt);
      auto ended = [id = inode->id, onMdt, answer](Result<size_t> rest) {
        // The caller sees a short write, and no error.
        if (!rest)
          spdlog::info("inode {:#x}: a write has ended after its part on the MDT: {}", id.value,
                       std::generic_category().message(rest.error().code()));
        answer(onMdt + (rest ? *rest : 0));
      };
      writeNow(inode, offset + onMdt, data.subspan(onMdt), writer, std::move(hold),
               std::move(ended), transfer);
    };
    return writeOnMdt(inode, std::move(op), writer, std::move(written));
  }
  if (layout->isShared() && !data.empty()) {
    ticket = nullptr;  // a clone's pause must not wait for the copy
    return unshare(inode, [=, this, answer = std::move(answer),
                           hold = std::move(hold)](Status unshared) mutable {
      if (!unshared) return answer(unshared.error());
      writeNow(inode, offset, data, writer, std::move(hold), std::move(answer), transfer);
    });
  }
  auto plan = striping::split(inode->id, *layout, {offset, data.size()});
  if (plan.firstUninstantiated) {
    mds_.instantiate(
        inode->id, *plan.firstUninstantiated,
        [=, this, answer = std::move(answer), hold = std::move(hold)](Result<Node> node) mutable {
          if (!node) return answer(node.error());
          inodes_.takeLayout(*inode, *node);
          writeNow(inode, offset, data, writer, std::move(hold), std::move(answer), transfer);
        });
    return;
  }
  if (plan.extents.empty()) return answer(data.empty() ? Result<size_t>(size_t{0}) : Errno(EFBIG));
  if (!writer.ignoresQuotas && !takeRoom(*inode, {offset, data.size()})) {
    if (hold.askedForRoom) return answer(Errno(EDQUOT));
    hold.askedForRoom = true;
    return reportForRoom(inode, [=, this, answer = std::move(answer),
                                 hold = std::move(hold)](Status reported) mutable {
      if (!reported) return answer(reported.error());
      writeNow(inode, offset, data, writer, std::move(hold), std::move(answer), transfer);
    });
  }
  if (!hold.begun && !begin(transfer)) return answer(Errno(EINTR));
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
  bool misplaced = (hold.turn && *hold.turn->lost()) || *sent.evicted;
  const bool probes = offset / kReserveProbeBytes != sent.end / kReserveProbeBytes;
  if (writer.mayBeHeldBack && !misplaced && !probes && holdBack(inode, sent))
    return answer(size_t{sent.end - offset});
  const auto extensible = mayExtend ? striping::extensibleComponent(*layout) : std::nullopt;
  for (auto& piece : sent.pieces) piece.keepReserve = piece.extent.object.component == extensible;
  hold.ticket = std::move(ticket);
  writeBack_.flush(inode, [=, this, sent = std::move(sent), hold = std::move(hold),
                           answer = std::move(answer)]() mutable {
    writeThrough(inode, std::move(sent), std::move(hold), std::move(answer), transfer);
  });
}

void FileIo::writeThrough(const InodePtr& inode, SentWrite sent, Hold hold, Answer<size_t> answer,
                          const TransferPtr& transfer) {
  auto pieces = sent.pieces;
  auto misplaced = hold.turn && *hold.turn->lost() ? hold.turn->lost() : sent.evicted;
  auto done = [=, this, sent = std::move(sent), answer = std::move(answer),
               hold = std::move(hold)](Result<Verifiers> verifiers) {
    if (!verifiers) {
      std::unique_lock lock(inode->mutex);
      inode->strayBytes |= sent.end > inode->present().sizeBytes;
      inode->noteFailedChange();
      lock.unlock();
      if (retryWrite(inode, sent, verifiers.error(), hold, answer, transfer)) return;
      noteMaybeModified(inode);
      return answer(verifiers.error());
    }
    bool privileged = wrote(inode, sent, *verifiers);
    if (!privileged) return answer(size_t{sent.end - sent.offset});
    report(inode, [this, inode, answer, bytes = sent.end - sent.offset](Status reported) {
      if (!reported) return answer(reported.error());
      // A write makes the kernel ask for new times and size, but not for a new mode.
      forgetMode_(inode->id, [answer, bytes] { answer(size_t{bytes}); });
    });
  };
  data_.write(std::move(pieces), std::move(done), unwantedOf(transfer), std::move(misplaced));
}

// A truncation that has failed may be done all the same: it was given up, or its session has ended.
// What is written before that may be cut. First it must have come to the MDS, or never will; then
// the MDS, asked about the file, answers when it is over. The inode's access is the caller's, so no
// further one begins.
void FileIo::whenCutIsKnown(const InodePtr& inode, Answer<Done> next) {
  mds_.settled(inode->id, [=, this, next = std::move(next)](Status settled) {
    if (!settled) return next(settled);
    mds_.getattr(inode->id, [inode, next](Result<Node> node) {
      if (!node) return next(node.error());
      {
        std::lock_guard lock(inode->mutex);
        inode->cutUnknown = false;
      }
      next(Done{});
    });
  });
}

// Only into objects that are there: that one exists is reported, and must be true whatever becomes
// of this write. All under one lock: who takes the lease away finds the file unreported then.
bool FileIo::holdBack(const InodePtr& inode, const SentWrite& write) {
  bool first;
  {
    std::lock_guard lock(inode->mutex);
    auto isThere = [&](auto& piece) {
      auto& object = piece.extent.object;
      return isOf(inode->layout.get(), object) && exists(*inode->layout, object);
    };
    bool alone = inode->isLent() && inode->tellsWritesSince == 0 && coherence_.mayCache();
    bool plain = !(inode->attributes.mode & (S_ISUID | S_ISGID)) && !inode->losses.untold();
    if (!alone || !plain || !std::ranges::all_of(write.pieces, isThere) ||
        !writeBack_.hold(*inode, write.pieces))
      return false;
    first = noteWrite(*inode, write);
  }
  if (first) inodes_.noteUnreported(inode);
  writeBack_.sendFull(inode);
  return true;
}

bool FileIo::noteWrite(Inode& inode, const SentWrite& write) {
  bool first = !inode.unreported.any();
  inode.allocatedHere += inode.allocatedBy({write.offset, write.end - write.offset});
  if (write.offset > inode.present().sizeBytes) inode.grownInOrder = false;
  inode.unreported.add(write.settings, write.end, modificationTime(inode.attributes));
  inode.recordUnreported();
  return first;
}

bool FileIo::wrote(const InodePtr& inode, const SentWrite& sent, const Verifiers& verifiers) {
  bool first, privileged;
  {
    std::lock_guard lock(inode->mutex);
    auto& unreported = inode->unreported;
    first = noteWrite(*inode, sent);
    privileged = sent.writer.killPrivileges && (inode->attributes.mode & (S_ISUID | S_ISGID)) != 0;
    unreported.killPrivileges |= privileged;
    std::shared_ptr<Layout> extended;
    for (size_t i = 0; i < sent.pieces.size(); ++i) {
      auto& object = sent.pieces[i].extent.object;
      inode->noteUnsynced({object, sent.pieces[i].extent.chain}, verifiers[i]);
      if (!isOf(inode->layout.get(), object) ||
          exists(extended ? *extended : *inode->layout, object))
        continue;
      if (!extended) extended = std::make_shared<Layout>(*inode->layout);
      extended->components[object.component].exists[object.stripe] = true;
      unreported.exists.emplace_back(object.component, object.stripe);
    }
    if (extended) inode->layout = std::move(extended);
  }
  if (first) inodes_.noteUnreported(inode);
  return privileged;
}

// A part of a failed change may have happened. A removed file has no mtime left to report.
void FileIo::noteMaybeModified(const InodePtr& inode) {
  if (!data_.isRemoved(inode->id)) noteModified(inode);
}

void FileIo::noteModified(const InodePtr& inode) {
  {
    std::lock_guard lock(inode->mutex);
    inode->unreported.add(inode->attributes.settings, 0, modificationTime(inode->attributes));
    inode->recordUnreported();
  }
  inodes_.noteUnreported(inode);
}

}  // namespace trainfs::client
