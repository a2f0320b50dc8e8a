// Reconciliation: making one other member's replica equal to the head's while the object is in use.
// Each step holds the order lock on its blocks, and the member gets all live changes, so what has
// been made equal stays equal.
#include <algorithm>
#include <cerrno>
#include <memory>
#include <utility>

#include "oss/chain/head.h"
#include "striping/rebuild_space.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint64_t kCopyBlocks = kResyncWriteBytesMax / kBlockBytes;

uint64_t sumAt(const PeerReply& checksums, size_t block) {
  return block < checksums.words.size() ? checksums.words[block] : zeroBlockSum();
}

// The runs of up to kCopyBlocks blocks in which `theirs` differs. Zeros and data are separate runs.
std::vector<BlockRange> differingRuns(const PeerReply& own, const PeerReply& theirs,
                                      uint64_t first) {
  std::vector<BlockRange> runs;
  for (size_t i = 0; i < own.words.size(); ++i) {
    if (own.words[i] == sumAt(theirs, i)) continue;
    const bool continues = !runs.empty() && runs.back().end == first + i &&
                           runs.back().end - runs.back().first < kCopyBlocks &&
                           (own.words[i] == zeroBlockSum()) == (own.words[i - 1] == zeroBlockSum());
    if (!continues) runs.push_back({first + i, first + i});
    ++runs.back().end;
  }
  return runs;
}

Status outcomeOf(const PeerReply& reply, bool& targetIsBroken) {
  targetIsBroken = reply.error == EIO;
  return reply.error == 0 ? Status(Done{}) : Status(Errno(reply.error));
}

}  // namespace

Task<PeerReply> Head::send(Copy& copy, PeerRequest request) {
  request.object = copy.object;
  request.flags |= copy.flags | kPeerReconciles;
  auto reply = co_await ask(copy.position, request);
  if ((copy.flags & kPeerResyncs) == 0 || reply.error != 0) co_return reply;
  copy.sentBytes += request.data.size();
  epoch_->bytesSent += request.data.size();
  epoch_->lastProgress = std::chrono::steady_clock::now();
  member_.board.statistics.resyncSentBytes += request.data.size();
  copy.pause = std::max(reply.pause, member_.board.pace(request.data.size()));
  co_return reply;
}

Task<PeerReply> Head::ownChecksums(const Copy& copy, uint64_t first, uint64_t count) {
  return ask(0, {.op = PeerOp::kChecksums,
                 .flags = kPeerReconciles,
                 .object = copy.object,
                 .offsetBytes = first,
                 .lengthBytes = count});
}

Task<Status> Head::activate() {
  for (Backoff backoff(member_.reactor); !epoch_->row.allServe() && !epoch_->activated;) {
    if (epoch_->ended) co_return Errno(ESTALE);
    requestActivation();
    co_await backoff.wait();
  }
  co_return Done{};
}

// A syncing member whose replica is unusable gets a whole new copy. It lacks synced data meanwhile,
// so MDT0 must first record that it is not complete.
Task<Status> Head::reconcile(Copy& copy) {
  bool targetIsBroken = false;
  const Status status = co_await reconcileOnce(copy, targetIsBroken);
  if (!targetIsBroken || !copy.mayReplace) co_return status;
  if (auto active = co_await activate(); !active) co_return active;
  {
    const auto order = co_await lock(copy.object, Mode::kSync, {});
    const PeerRequest destroy{.op = PeerOp::kDestroy};
    if (const int error = (co_await send(copy, destroy)).error) co_return Errno(error);
  }
  co_return co_await reconcileOnce(copy, targetIsBroken);
}

Task<Status> Head::reconcileOnce(Copy& copy, bool& targetIsBroken) {
  for (uint64_t first = 0; first != ObjectStore::kNoBlock;) {
    const auto next = co_await reconcileWindow(copy, first, targetIsBroken);
    if (!next) co_return next.error();
    first = *next;
    co_await sleepIn(member_.reactor, *epoch_, std::exchange(copy.pause, {}));
  }
  co_return co_await finish(copy, targetIsBroken);
}

// The head has no data of the object. That must not destroy a copy that has some.
Task<Status> Head::reconcileUnreadable(Copy& copy, const PeerReply& own, const PeerReply& theirs) {
  // Even with EIO: the file may be intact, and only its record corrupt.
  const bool theyHaveData = theirs.exists() && !theirs.lost();
  if (!own.lost() || (theyHaveData && copy.position < epoch_->serving))
    if (co_await member_.giveUp(*epoch_, copy.object, EIO) == ESTALE) co_return Errno(ESTALE);
  // The object is not lost if the whole disk fails: the disk may come back.
  if (!own.lost() && !co_await member_.store.disk().isReadable()) co_return Errno(EAGAIN);
  if (!theyHaveData) {
    if (!member_.store.hasFile(copy.object)) co_return Done{};
    if (co_await member_.store.stat(copy.object)) co_return Done{};
    // With a placeholder the member would serve, and this OST could then delete the only data.
    spdlog::error(
        "{}: chain {}: object {} has a file here, but cannot be loaded; OST {} cannot serve the "
        "chain until the file is removed or this copy is restored",
        member_.name, chainName(epoch_->row.id), objectIdHex(copy.object),
        epoch_->path[copy.position]);
    co_return Errno(EIO);
  }
  spdlog::error(
      "{}: chain {}: object {} is unreadable here, and OST {} has only a copy that may be stale; "
      "that OST cannot serve the chain until the file is removed or this copy is restored",
      member_.name, chainName(epoch_->row.id), objectIdHex(copy.object),
      epoch_->path[copy.position]);
  co_return Errno(EIO);
}

// Returns the first block of the next window that may differ. The first window also cuts off what
// the member has too much of, so it locks the whole object.
Task<Result<uint64_t>> Head::reconcileWindow(Copy& copy, uint64_t first, bool& targetIsBroken) {
  std::optional<Order> order(
      co_await lock(copy.object, Mode::kRead,
                    first == 0 ? BlockRange{} : BlockRange{first, first + kWindowBlocks}));
  const auto own = co_await ownChecksums(copy, first, kWindowBlocks);
  const PeerRequest request{
      .op = PeerOp::kChecksums, .offsetBytes = first, .lengthBytes = kWindowBlocks};
  auto theirs = co_await send(copy, request);
  if (epoch_->ended) co_return Errno(ESTALE);
  if (own.error != 0 || own.lost()) {
    if (auto status = co_await reconcileUnreadable(copy, own, theirs); !status)
      co_return status.error();
    copy.flags |= kPeerLost;
    co_return ObjectStore::kNoBlock;
  }
  if (!own.exists()) {
    // Not left to finish(): a write may create the object before that, on top of their stale data.
    const PeerRequest destroy{.op = PeerOp::kDestroy};
    if (theirs.error != 0 || theirs.exists())
      if (const int error = (co_await send(copy, destroy)).error) co_return Errno(error);
    co_return ObjectStore::kNoBlock;
  }
  if (theirs.lost() && copy.position < epoch_->serving) {
    const PeerRequest discard{.op = PeerOp::kDiscard};
    co_await send(copy, discard);
    co_return Errno(ESTALE);
  }
  if (copy.voteFailed && theirs.exists() && !theirs.lost()) co_return Errno(EAGAIN);
  if (theirs.lost()) theirs.error = EIO;
  if (first == 0 && theirs.error == 0 && theirs.sizeBytes > own.sizeBytes) {
    const PeerRequest cut{.op = PeerOp::kCut, .offsetBytes = own.sizeBytes};
    theirs = co_await send(copy, cut);
    if (theirs.error == 0) theirs = co_await send(copy, request);
  }
  if (auto status = outcomeOf(theirs, targetIsBroken); !status) co_return status.error();
  order.reset();
  for (const BlockRange run : differingRuns(own, theirs, first)) {
    if (auto status = co_await copyBlocks(copy, run, targetIsBroken); !status)
      co_return status.error();
    co_await sleepIn(member_.reactor, *epoch_, std::exchange(copy.pause, {}));
  }
  co_return std::min(own.value, theirs.value);
}

Task<Status> Head::copyBlocks(Copy& copy, BlockRange blocks, bool& targetIsBroken) {
  const auto order = co_await lock(copy.object, Mode::kRead, blocks);
  Permits& ofTarget = member_.shareOf(epoch_->path[copy.position]).copyBuffers;
  co_await ofTarget.acquire();
  co_await member_.copyBuffers.acquire();
  std::vector<std::byte> memory((blocks.end - blocks.first) * kBlockBytes);
  const Status status = co_await copyLocked(copy, blocks, memory, targetIsBroken);
  member_.copyBuffers.release();
  ofTarget.release();
  co_return status;
}

Task<Status> Head::copyLocked(Copy& copy, BlockRange blocks, std::span<std::byte> memory,
                              bool& targetIsBroken) {
  if (epoch_->ended) co_return Errno(ESTALE);
  const FileRange range{blocks.first * kBlockBytes, (blocks.end - blocks.first) * kBlockBytes};
  const auto read = [&] {
    return member_.store.read(copy.object, range, memory, ObjectStore::Reading::kVerified);
  };
  auto slice = co_await read();
  if (!slice && range.lengthBytes > kBlockBytes) {
    for (uint64_t block = blocks.first; block < blocks.end; ++block)
      if (auto status = co_await copyLocked(copy, {block, block + 1}, memory, targetIsBroken);
          !status)
        co_return status;
    co_return Done{};
  }
  if (!slice) {
    const auto repaired = co_await member_.repair(*epoch_, copy.object, range);
    if (!repaired && repaired.error() != Errno(EIO)) co_return repaired.error();
    if (repaired) slice = co_await read();
    if (!slice) co_return co_await copyCorruptBlock(copy, blocks.first);
  }
  if (slice->data.empty()) co_return Done{};
  PeerRequest request{
      .op = PeerOp::kPunch, .offsetBytes = range.offsetBytes, .lengthBytes = slice->data.size()};
  if (!std::ranges::all_of(slice->sums, [](uint64_t sum) { return sum == zeroBlockSum(); })) {
    request.op = PeerOp::kWrite;
    request.words = slice->sums;
    request.data = slice->data;
  }
  co_return outcomeOf(co_await send(copy, request), targetIsBroken);
}

// A serving member has a valid version of the block, so it is the better head.
Task<Status> Head::copyCorruptBlock(Copy& copy, uint64_t block) {
  if (copy.position < epoch_->serving)
    co_return Errno(co_await member_.giveUp(*epoch_, copy.object, EIO));
  if (!co_await member_.store.disk().isReadable()) co_return Errno(EAGAIN);
  const auto own = co_await ownChecksums(copy, block, 1);
  if (own.error != 0 || own.words.empty()) co_return Errno(own.error != 0 ? own.error : EIO);
  if (auto active = co_await activate(); !active) co_return active;
  const PeerRequest request{
      .op = PeerOp::kPutCorrupt,
      .offsetBytes = block * kBlockBytes,
      .lengthBytes = std::min(kBlockBytes, own.sizeBytes - (block * kBlockBytes)),
      .words = own.words};
  if (const int error = (co_await send(copy, request)).error) co_return Errno(error);
  co_return Done{};
}

// The member gets a mark even if it was equal: it may be the only one present when another returns.
Task<Status> Head::finish(Copy& copy, bool& targetIsBroken) {
  const auto order = co_await lock(copy.object, Mode::kSync, {});
  const bool wasUnreadable = (copy.flags & kPeerLost) != 0;
  copy.flags &= ~kPeerLost;
  const auto own = co_await member_.store.stat(copy.object);
  const bool lost = !own || own->lost || (wasUnreadable && own->exists && own->sizeBytes > 0);
  // The state has changed since the blocks were compared, other than by a live change.
  if (lost && !wasUnreadable) co_return Errno(EAGAIN);
  // It may have been destroyed and written again since, and the member's new data must stay.
  if (lost && own && !own->lost) {
    const PeerRequest digest{
        .op = PeerOp::kDigest, .flags = kPeerReconciles, .object = copy.object};
    if ((co_await ask(0, digest)).error != EIO) co_return Errno(EAGAIN);
  }
  PeerRequest request{.op = PeerOp::kFinish, .flags = kPeerExists | kPeerLost};
  if (lost) {
    if (auto active = co_await activate(); !active) co_return active;
  } else {
    request.flags = own->exists ? kPeerExists : 0;
    request.offsetBytes = own->sizeBytes;
    request.mtime = own->mtime;
  }
  if (!open_.contains(copy.object)) request.flags |= kPeerSettles;
  co_return outcomeOf(co_await send(copy, request), targetIsBroken);
}

}  // namespace trainfs::oss
