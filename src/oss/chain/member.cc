#include "oss/chain/member.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/status_of.h"
#include "oss/disk/set_aside.h"
#include "striping/rebuild_space.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kSettlingMax = 128, kResyncingMax = 48, kCopyBuffersMax = 24;
constexpr uint32_t kResyncingPerTargetMax = 16, kCopyBuffersPerTargetMax = 8;
// Objects settle in groups, whose marks should share a commit.
constexpr std::chrono::milliseconds kSettleCommitWait{20};
// A peer that refuses connections for this long is reported.
constexpr std::chrono::seconds kUnreachableAfter{3};
// So is one that keeps answering EAGAIN, which a hung disk causes.
constexpr std::chrono::seconds kRefusingAfter{120};
// A slower copy is abandoned, long before the sender would report this member.
constexpr std::chrono::seconds kCloneCopyMax{45};
constexpr std::chrono::milliseconds kRoomMaxAge{50};
// The head holds the object's lock meanwhile, and a purge may have to destroy that object.
constexpr std::chrono::seconds kResyncAwaitsTrashMax{5};
// What a request without data counts for the rebuild rate.
constexpr uint64_t kResyncRequestBytes = 4 * kKiB;

// For changes that drop checksums before they drop the data. If such a change stopped halfway, the
// store would make new checksums, also of corrupt blocks. The next epoch waits for it anyway.
Admission untilFinished() {
  static const std::atomic<bool> kEnded{false};
  return Admission(kEnded);
}

uint8_t presenceFlags(bool exists, bool lost = false) {
  return (exists ? kPeerExists : 0) | (lost ? kPeerLost : 0);
}

ObjectStore::Writing writingOf(const PeerRequest& write) {
  using enum ObjectStore::Writing;
  return (write.flags & kPeerBehind) != 0 ? kBehind : kStreamed;
}

// A member that only catches up gets what the jobs have written, so it may use their reserve. So
// may a rebuild without which the jobs cannot write to the chain at all.
bool isRebuildWrite(const ChainEpoch& epoch, const PeerRequest& request) {
  return request.op == PeerOp::kWrite && (request.flags & kPeerResyncs) != 0 &&
         epoch.row.find(epoch.path[epoch.position])->isNew && epoch.row.isWritable();
}

}  // namespace

void appendObjectWords(std::vector<uint64_t>& words, const ObjectId& object) {
  words.resize(words.size() + 2);
  std::memcpy(&words[words.size() - 2], encodeObjectId(object).data(), kObjectIdBytes);
}

ObjectId objectOfWords(const uint64_t* words) {
  std::array<uint8_t, kObjectIdBytes> id{};
  std::memcpy(id.data(), words, id.size());
  return decodeObjectId(id.data());
}

ChainMarks::Page pageOfReply(const PeerReply& reply) {
  ChainMarks::Page page;
  for (size_t i = 0; i + 1 < reply.words.size(); i += 2)
    page.objects.push_back(objectOfWords(&reply.words[i]));
  if (reply.exists() && !page.objects.empty()) {
    page.last = page.objects.back();
    page.objects.pop_back();
  }
  return page;
}

Task<> sleepIn(Reactor& reactor, const ChainEpoch& epoch, std::chrono::microseconds time) {
  constexpr std::chrono::microseconds kSlice{100'000};
  for (; time.count() > 0 && !epoch.ended; time -= kSlice)
    co_await sleepFor(reactor, std::min(time, kSlice));
}

Task<> Backoff::wait() {
  co_await sleepFor(reactor_, next_);
  waited_ += next_;
  next_ = std::min(2 * next_, std::chrono::milliseconds(50));
}

Task<> Backoff::waitLonger(const ChainEpoch& epoch) {
  const auto pause = std::min(waited_ / 4, std::chrono::milliseconds(1000));
  if (pause <= next_) co_return co_await wait();
  co_await sleepIn(reactor_, epoch, pause);
  waited_ += pause;
}

Member::Member(MemberContext context)
    : MemberContext(std::move(context)),
      marks(reactor, index),
      queries(reactor, board, links),
      settling(reactor, kSettlingMax),
      resyncing(reactor, kResyncingMax),
      copyBuffers(reactor, kCopyBuffersMax) {
  store.setMustHaveRecord([this](const ObjectId& object) { return marks.isSettled(object); });
}

Member::TargetShare::TargetShare(Reactor& reactor)
    : resyncing(reactor, kResyncingPerTargetMax), copyBuffers(reactor, kCopyBuffersPerTargetMax) {}

Task<> Member::counted(Task<> task) {
  ++tasks_;
  co_await std::move(task);
  --tasks_;
}

uint64_t Member::roomBytes() {
  const auto now = std::chrono::steady_clock::now();
  if (now - roomCheckedAt_ >= kRoomMaxAge || writtenSinceRoom_ >= roomBytes_ / 1024) {
    roomCheckedAt_ = now;
    writtenSinceRoom_ = 0;
    // If the disk has failed, the next write finds that out.
    roomBytes_ = ~uint64_t{0};
    if (const auto found = space()) {
      const uint64_t reserve = replicaReserveBytes(found->totalBytes);
      reserveGapBytes_ = spillReserveBytes(found->totalBytes) - reserve;
      const bool lacksInodes =
          found->files > 0 && found->freeFiles < std::min<uint64_t>(found->files / 200, 4096);
      roomBytes_ = lacksInodes ? 0 : std::max(found->availableBytes, reserve) - reserve;
    }
  }
  return roomBytes_;
}

uint64_t Member::spareBytes() {
  const uint64_t room = roomBytes();
  return room - std::min(room, reserveGapBytes_);
}

// ---- other members ----

void Member::end(ChainEpoch& epoch) {
  if (!epoch.ended.exchange(true)) board.onChange();
}

Task<PeerReply> Member::callOnce(ChainEpoch& epoch, size_t position, PeerRequest& request) {
  request.ost = epoch.path[position];
  request.chain = epoch.row.id;
  request.epoch = epoch.row.epoch;
  request.verifier = epoch.row.verifier;
  const auto address = board.addressOf(request.ost);
  if (!address || address->ports.empty()) co_return PeerReply{.error = EHOSTUNREACH};
  co_return co_await links.call(*address, request, epoch.ended);
}

// A change with an unknown outcome is not sent again: its first copy could arrive after later
// changes. The epoch ends instead, and the next one starts with a reconciliation.
Task<PeerReply> Member::call(ChainEpoch& epoch, size_t position, PeerRequest request) {
  using enum ChainReport::Kind;
  Backoff backoff(reactor);
  std::chrono::milliseconds answeredAt{0};
  while (!epoch.ended) {
    auto reply = co_await callOnce(epoch, position, request);
    if (epoch.ended) break;
    const int error = reply.error;
    if (error == EAGAIN) answeredAt = backoff.waited();
    if (error == ESTALE) {
      end(epoch);
    } else if (error == ECONNRESET && !mayRepeat(request.op)) {
      spdlog::warn("{}: chain {}: lost the connection to OST {} during a change", name,
                   chainName(epoch.row.id), request.ost);
      board.report(epoch, kInterrupted);
    } else if (error != EAGAIN && error != EHOSTUNREACH && error != ECONNRESET &&
               error != ETIMEDOUT) {
      co_return reply;
    } else if (error == ETIMEDOUT || backoff.waited() - answeredAt >= kUnreachableAfter ||
               backoff.waited() >= kRefusingAfter) {
      spdlog::warn("{}: chain {}: OST {} does not respond; reporting it to the MDS", name,
                   chainName(epoch.row.id), request.ost);
      board.report(epoch, kUnreachable, request.ost);
    } else if (request.op == PeerOp::kList) {
      co_await backoff.waitLonger(epoch);
    } else {
      co_await backoff.wait();
    }
  }
  co_return PeerReply{.error = ESTALE};
}

Task<> Member::forward(ChainEpoch& epoch, PeerRequest request, PeerReply& reply, Event& done) {
  --request.hops;
  reply = co_await call(epoch, epoch.position + 1, request);
  done.set();
}

Task<PeerReply> Member::apply(ChainEpoch& epoch, PeerRequest request) {
  request.chain = epoch.row.id;
  if (request.hops == 0) co_return co_await applyHere(epoch, request);
  PeerReply theirs;
  Event forwarded(reactor);
  spawn(forward(epoch, request, theirs, forwarded));
  auto reply = co_await applyHere(epoch, request);
  // The only serving member has failed, and the syncing ones may be ahead of it.
  if (reply.error != 0 && !epoch.ended) board.report(epoch, ChainReport::Kind::kInterrupted);
  co_await forwarded;
  if (reply.error == 0 && theirs.error != 0) {
    if (!epoch.ended) board.report(epoch, ChainReport::Kind::kInterrupted);
    reply.error = ESTALE;
  }
  reply.roomBytes = theirs.roomBytes;
  if (reportsSpareBytes(request.op)) reply.value = theirs.value;
  if (request.op == PeerOp::kProbe) reply.flags |= theirs.flags;
  if (request.op == PeerOp::kClone && reply.value != theirs.value) reply.value = 0;
  co_return reply;
}

// ---- this OST's replica ----

Task<int> Member::giveUp(ChainEpoch& epoch, ObjectId object, int error) {
  if (epoch.ended) co_return ESTALE;
  if (epoch.serves() && epoch.serving == 1) {
    if (!store.hasSizeConflict(object) && !store.lacksRecord(object)) co_return error;
    if (co_await recoverAlone(epoch, object)) board.report(epoch, ChainReport::Kind::kInterrupted);
    co_return epoch.ended ? ESTALE : error;
  }
  spdlog::error("{}: chain {}: object {}: {}; leaving the chain to be resynced", name,
                chainName(epoch.row.id), objectIdHex(object), std::strerror(error));
  if (object != ObjectId{}) {
    // The mark makes the resync look at the object. If the index has failed too, the next request
    // for the object fails again.
    const LocalChange running(epoch);
    if (!epoch.ended) {
      const Status opened = co_await marks.open(epoch.row.id, object);
      if (opened && store.hasSizeConflict(object)) awaitingResync_[object] = epoch.row.epoch;
    }
  }
  board.resign(epoch);
  co_return ESTALE;
}

// No other member can replace this replica, whose record is missing or has a size conflict. True:
// it is usable again. The open mark makes the next epoch vote on it and reconcile it.
Task<bool> Member::recoverAlone(ChainEpoch& epoch, ObjectId object) {
  if (store.lacksRecord(object)) {
    const LocalChange running(epoch);
    if (epoch.ended || !marks.isSettled(object)) co_return false;
    co_return (co_await marks.open(epoch.row.id, object)).ok();
  }
  const PeerRequest request{
      .op = PeerOp::kChecksums, .flags = kPeerReconciles, .object = object, .lengthBytes = 1};
  std::vector<uint64_t> sizesBytes;
  for (size_t position = 1; position < epoch.path.size(); ++position) {
    const auto reply = co_await call(epoch, position, request);
    if (reply.error == 0 && reply.exists() && !reply.lost()) sizesBytes.push_back(reply.sizeBytes);
  }
  const LocalChange running(epoch);
  if (epoch.ended) co_return false;
  if (!co_await store.resolveSizeConflict(object, sizesBytes)) co_return false;
  (void)co_await marks.open(epoch.row.id, object);
  co_return true;
}

Task<> Member::noteServing(ChainEpochPtr epoch) {
  const LocalChange running(*epoch);
  if (!epoch->ended) (void)co_await marks.noteServed(epoch->row.id, epoch->row.verifier);
}

// A resync can do without a cursor, so no member resigns if it cannot store one.
Task<PeerReply> Member::applyCursor(ChainEpoch& epoch, const PeerRequest& request) {
  const auto cursor = cursorOfWords(request.words.first(kCursorWords));
  if (!cursor || epoch.row.allServe()) co_return PeerReply{.error = EIO};
  if (request.op == PeerOp::kHasCursor)
    co_return PeerReply{.flags = presenceFlags(marks.hasCursor(epoch.row, *cursor))};
  const LocalChange running(epoch);
  if (epoch.ended) co_return PeerReply{.error = ESTALE};
  const auto kept = cursorOfWords(request.words.subspan(kCursorWords));
  const Status status = co_await marks.storeCursor(epoch.row, *cursor, kept);
  co_return PeerReply{.error = status ? 0 : EIO};
}

// A resync that fails for lack of space makes this member resign.
Task<> Member::awaitSpaceForResync(const ChainEpoch& epoch, uint64_t bytes) {
  const auto lacksSpace = [&] {
    return spareBytes() <
           board.rebuildingBytes + bytes + kResyncWriteBytesMax + kRebuildMetadataBytes;
  };
  Backoff backoff(reactor);
  while (!epoch.ended && backoff.waited() < kResyncAwaitsTrashMax && lacksSpace() && awaitsTrash())
    co_await backoff.wait();
}

Task<PeerReply> Member::applyHere(ChainEpoch& epoch, const PeerRequest& request) {
  if (concernsCursor(request.op)) co_return co_await applyCursor(epoch, request);
  // The resync compares all its blocks before this member serves. If this fails, so does the
  // request.
  if (!epoch.serves() && request.op != PeerOp::kList &&
      epoch.row.find(epoch.path[epoch.position])->isNew)
    (void)co_await store.acceptUnverified(request.object);
  if (awaitsTrash && request.op == PeerOp::kWrite && (request.flags & kPeerResyncs) != 0)
    co_await awaitSpaceForResync(epoch, request.data.size());
  PeerReply reply;
  Status status = Done{};
  if (mayRepeat(request.op)) {
    status = co_await inspect(epoch, request, reply);
  } else {
    const LocalChange running(epoch);
    if (epoch.ended) co_return PeerReply{.error = ESTALE};
    auto changing = isRebuildWrite(epoch, request) ? writeForRebuild(epoch, request, reply)
                                                   : change(epoch, request, reply);
    status = co_await changing;
  }
  if ((request.flags & kPeerResyncs) != 0) {
    board.statistics.resyncReceivedBytes += request.data.size();
    reply.pause = board.pace(std::max<uint64_t>(request.data.size(), kResyncRequestBytes));
  }
  if (status) co_return reply;
  const int error = status.error().code();
  // The sender deals with these.
  const bool reconciles = (request.flags & kPeerReconciles) != 0;
  if (request.op == PeerOp::kFetch) co_return PeerReply{.error = EIO};
  if (reconciles && error == EIO && (!epoch.serves() || epoch.isHead())) {
    const bool hasData = request.op == PeerOp::kChecksums && store.hasFile(request.object);
    co_return PeerReply{.error = EIO, .flags = presenceFlags(hasData)};
  }
  if (error == EIO && maySkip(epoch, request)) co_return reply;
  const ObjectId object = request.op == PeerOp::kList ? ObjectId{} : request.object;
  co_return PeerReply{.error = co_await giveUp(epoch, object, error)};
}

// A replica with a size conflict stays unusable until a resync replaces all of it. If the syncing
// member resigned at each live change, a busy writer could prevent that resync for ever. Only
// an open mark from an earlier epoch ensures that the resync of this one covers the object.
bool Member::maySkip(const ChainEpoch& epoch, const PeerRequest& request) {
  using enum PeerOp;
  const PeerOp op = request.op;
  if (epoch.serves() || (op != kWrite && op != kPunch && op != kCut && op != kSync)) return false;
  const auto found = awaitingResync_.find(request.object);
  return found != awaitingResync_.end() && found->second < epoch.row.epoch &&
         store.hasSizeConflict(request.object);
}

Task<Status> Member::change(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply) {
  const ObjectId object = request.object;
  if (!epoch.isHead()) noteCompared(epoch.row.id);
  if (request.op == PeerOp::kFinish) co_return co_await finish(epoch, request);
  if (request.op == PeerOp::kDiscard) co_return Errno(EBADMSG);
  if (request.op == PeerOp::kSettle) co_return co_await settle(epoch, object, kSettleCommitWait);
  if ((request.flags & kPeerResyncs) != 0 && request.data.size() > roomBytes())
    co_return Errno(ENOSPC);
  // A member that reports kPeerServedEarlier must have acknowledged nothing under this verifier.
  if (epoch.serves() && !epoch.isServingNoted) {
    if (auto status = co_await marks.noteServed(epoch.row.id, epoch.row.verifier); !status)
      co_return status;
    epoch.isServingNoted = true;
  }
  if (auto status = co_await marks.open(epoch.row.id, object); !status) co_return status;
  if (epoch.ended) co_return Errno(ESTALE);
  const Admission admission(epoch.ended);
  reply.flags = kPeerExists;
  switch (request.op) {
    case PeerOp::kWrite:
      co_return co_await write(request, admission);
    case PeerOp::kPunch: {
      const auto existed =
          co_await store.punch(object, {request.offsetBytes, request.lengthBytes}, untilFinished());
      reply.flags = presenceFlags(existed && *existed);
      co_return statusOf(existed);
    }
    case PeerOp::kCut:
      co_return co_await store.cut(object, request.offsetBytes, untilFinished());
    case PeerOp::kClone:
      co_return co_await clone(epoch, request, reply);
    case PeerOp::kDestroy:
      if ((request.flags & kPeerReconciles) != 0) co_return co_await discard(epoch, object);
      co_return co_await store.destroy(object);
    default:
      co_return co_await putCorrupt(request, admission);
  }
}

Task<Status> Member::write(const PeerRequest& request, Admission admission) {
  writtenSinceRoom_ += request.data.size();
  const Status written = co_await store.write(request.object, request.offsetBytes, request.data,
                                              request.words.data(), admission, writingOf(request));
  if (!written || (request.flags & kPeerSyncs) == 0) co_return written;
  co_return statusOf(co_await store.sync(request.object, ObjectStore::Urgency::kNowOfReplica));
}

// ENOSPC makes the member resign. MDT0 then admits it again with back-off, or chooses another OST.
Task<Status> Member::writeForRebuild(ChainEpoch& epoch, const PeerRequest& request,
                                     PeerReply& reply) {
  // Before the measurement, so that a write is counted twice at worst, and is never missed.
  const uint64_t inFlightBytes = board.rebuildingBytes.fetch_add(request.data.size());
  const auto found = space();
  Status status = Errno(ENOSPC);
  if (!found || hasSpaceForRebuild(found->totalBytes,
                                   std::max(found->availableBytes, inFlightBytes) - inFlightBytes))
    status = co_await change(epoch, request, reply);
  else
    spdlog::warn(
        "{}: chain {}: the rebuild waits for free space, because the last {} MiB are reserved for "
        "jobs; remove files, add an OST, or check the size of its directory set-aside",
        name, chainName(epoch.row.id), spillReserveBytes(found->totalBytes) / kMiB);
  board.rebuildingBytes -= request.data.size();
  co_return status;
}

Task<Status> Member::clone(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply) {
  const auto deadline = std::chrono::steady_clock::now() + kCloneCopyMax;
  const ObjectStore::MayCopy mayCopy = [&](uint64_t bytes) -> Status {
    if (epoch.ended) return Errno(ESTALE);
    if (std::chrono::steady_clock::now() > deadline) return Errno(ETIMEDOUT);
    writtenSinceRoom_ += bytes;
    return bytes <= spareBytes() ? Status(Done{}) : Status(Errno(ENOSPC));
  };
  const auto cloned = co_await store.clone(objectOfWords(request.words.data()), request.object,
                                           request.offsetBytes, mayCopy, untilFinished());
  if (!cloned) co_return cloned.error();
  reply.value = cloned->digest;
  reply.sizeBytes = cloned->nextBytes;
  co_return Done{};
}

// A forced head may lack an object that was never removed. A force changes the chain's verifier and
// makes all other members new. One that has never served may still have the last copy: its source
// was lost during the rebuild.
Task<Status> Member::discard(const ChainEpoch& epoch, ObjectId object) {
  if (epoch.row.find(epoch.path[epoch.position])->isNew &&
      !marks.hasServedUnder(epoch.row.id, epoch.row.verifier))
    if (auto status = co_await setAside(epoch, std::vector(1, object)); !status) co_return status;
  co_return co_await store.discard(object);
}

Task<Status> Member::setAside(const ChainEpoch& epoch, std::vector<ObjectId> objects) {
  std::erase_if(objects, [&](const ObjectId& object) { return !store.hasFile(object); });
  if (objects.empty()) co_return Done{};
  std::vector<std::string> files;
  files.reserve(objects.size());
  for (const ObjectId& object : objects) files.push_back(store.pathOf(object));
  const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
  auto linking = store.disk().call([&] { return oss::setAside(directory, files, now); });
  if (const int error = co_await linking; error != 0) {
    spdlog::error(
        "{}: chain {}: cannot link replicas into {}{}: {}; they stay, and a resync waits, until "
        "you free space there or repair the disk",
        name, chainName(epoch.row.id), directory, kSetAsideDirectory, std::strerror(error));
    co_return Errno(error);
  }
  if (std::exchange(setAsideIn_[epoch.row.id], epoch.row.epoch) != epoch.row.epoch)
    spdlog::warn(
        "{}: chain {}: setting aside object {}, and perhaps others, in {}{} for {} days, because "
        "the members do not have the same data; that is expected if its file was removed or "
        "changed; after `tfs chain force`, or if `tfs fsck` reports the object, save that copy",
        name, chainName(epoch.row.id), objectIdHex(objects.front()), directory, kSetAsideDirectory,
        kSetAsideFor.count());
  co_return Done{};
}

// For data that a resync cannot bring. `tfs health` reports the object without waiting for a scrub.
Task<Status> Member::markUnrecovered(ChainId chain, ObjectId object) {
  const auto isKnown = marks.has(Mark::kDamaged, chain, object);
  if (!isKnown || !*isKnown) board.noteCorrupt(object);
  co_return co_await marks.setDamaged(chain, object, true);
}

// No member has the block's data. This replica must fail reads too instead of returning older data,
// and keeps the checksum so that a member that returns can still repair it.
Task<Status> Member::putCorrupt(const PeerRequest& request, Admission admission) {
  if (auto status = co_await markUnrecovered(request.chain, request.object); !status)
    co_return status;
  const std::vector<std::byte> filler(request.lengthBytes, std::byte{0xdb});
  co_return co_await store.write(request.object, request.offsetBytes, filler, request.words.data(),
                                 admission);
}

Task<Status> Member::finish(ChainEpoch& epoch, const PeerRequest& request) {
  const ObjectId object = request.object;
  const bool exists = (request.flags & kPeerExists) != 0, lost = (request.flags & kPeerLost) != 0;
  const bool settles = (request.flags & kPeerSettles) != 0;
  // An older head takes EIO to mean that this member has no data. The member resigns instead.
  if (lost && store.hasFile(object)) co_return Errno(EEXIST);
  if (lost)
    if (auto status = co_await markUnrecovered(epoch.row.id, object); !status) co_return status;
  awaitingResync_.erase(object);
  const auto now = co_await store.stat(object);
  const bool differs =
      !now || now->exists != exists || now->lost != lost || now->sizeBytes != request.offsetBytes;
  if (differs || !settles)
    if (auto status = co_await marks.open(epoch.row.id, object); !status) co_return status;
  if (epoch.ended) co_return Errno(ESTALE);
  Status status = Done{};
  if (exists && !lost) {
    status = co_await store.resize(object, request.offsetBytes, untilFinished());
    if (status) status = co_await store.setMtime(object, request.mtime);
    if (status) status = statusOf(co_await store.sync(object));
    if (status) status = co_await store.setProven(object);
  } else if (differs || !lost) {
    status = co_await store.discard(object);
    if (status && lost) status = co_await store.markLost(object);
  }
  if (status && settles) status = co_await settle(epoch, object, std::chrono::milliseconds(0));
  co_return status;
}

Task<Status> Member::settle(ChainEpoch& epoch, ObjectId object, std::chrono::milliseconds mayWait) {
  const auto figures = co_await store.stat(object);
  if (!figures) co_return figures.error();
  awaitingResync_.erase(object);
  if (auto status = co_await store.setProven(object); !status) co_return status;
  co_return co_await marks.settle(epoch.row, object, figures->exists, mayWait);
}

Task<Status> Member::sync(ObjectId object, ObjectStore::Urgency urgency, PeerReply& reply) {
  const auto existed = co_await store.sync(object, urgency);
  reply.flags = presenceFlags(existed && *existed);
  if (existed) co_return Done{};
  const auto figures = co_await store.stat(object);
  if (!figures || !figures->lost) co_return existed.error();
  reply.flags = presenceFlags(true, true);
  co_return Done{};
}

Task<Status> Member::inspect(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply) {
  switch (request.op) {
    case PeerOp::kSync:
      co_return co_await sync(request.object, ObjectStore::Urgency::kNowOfReplica, reply);
    case PeerOp::kDigest:
      co_return co_await digest(request.object, reply);
    case PeerOp::kChecksums:
      co_return co_await checksums(request, reply);
    case PeerOp::kFetch:
      co_return co_await fetch(request.object, request.offsetBytes, reply);
    case PeerOp::kList:
      co_return list(epoch, request, reply);
    case PeerOp::kProbe: {
      const FileRange range{request.offsetBytes, request.lengthBytes};
      const bool shares = co_await store.sharesBlocks(request.object, range);
      if (shares) reply.flags = kPeerShares;
      co_return Done{};
    }
    default:
      co_return Done{};
  }
}

Task<Status> Member::checksums(const PeerRequest& request, PeerReply& reply) {
  const BlockRange blocks{request.offsetBytes, request.offsetBytes + request.lengthBytes};
  auto found = co_await store.checksums(request.object, blocks);
  if (!found) co_return found.error();
  reply.flags = presenceFlags(found->exists, found->lost);
  if (marks.hasServed(request.chain, request.verifier)) reply.flags |= kPeerKeptWrites;
  if (marks.hasServedEarlier(request.chain, request.verifier)) reply.flags |= kPeerServedEarlier;
  if (request.lengthBytes == 1) {
    const Unproven unproven = co_await store.unproven(request.object);
    if (!unproven.blocks.overlaps(blocks)) reply.flags |= kPeerProven;
  }
  reply.sizeBytes = found->sizeBytes;
  reply.value = found->nextBlock;
  reply.words = std::move(found->sums);
  co_return Done{};
}

// Blocks of zeros are left out, so holes and written zeros give the same digest.
Task<Status> Member::digest(ObjectId object, PeerReply& reply) {
  if (auto status = co_await sync(object, ObjectStore::Urgency::kBackground, reply); !status)
    co_return status;
  std::vector<uint64_t> words{reply.flags};
  for (uint64_t block = 0; block != ObjectStore::kNoBlock;) {
    const auto found = co_await store.checksums(object, {block, block + kChunkBlocks});
    if (!found) co_return found.error();
    for (size_t i = 0; i < found->sums.size(); ++i)
      if (found->sums[i] != zeroBlockSum()) words.insert(words.end(), {block + i, found->sums[i]});
    if (words.size() > 1) words = {blockSum(words.data(), words.size() * sizeof(uint64_t))};
    reply.sizeBytes = found->sizeBytes;
    block = found->nextBlock;
    // Nothing above waits for the disk, and other requests need the thread.
    if (block != ObjectStore::kNoBlock) co_await reactor.operate(io_uring_prep_nop);
  }
  words.push_back(reply.sizeBytes);
  reply.value = blockSum(words.data(), words.size() * sizeof(uint64_t));
  co_return Done{};
}

Task<Status> Member::fetch(ObjectId object, uint64_t block, PeerReply& reply) {
  reply.data.resize(kBlockBytes);
  const auto slice = co_await store.read(object, {block * kBlockBytes, kBlockBytes}, reply.data,
                                         ObjectStore::Reading::kVerified);
  reply.data.resize(slice ? slice->data.size() : 0);
  co_return statusOf(slice);
}

Status Member::list(ChainEpoch& epoch, const PeerRequest& request, PeerReply& reply) {
  const WorkerShare asker{static_cast<uint32_t>(request.words[1]),
                          static_cast<uint32_t>(request.words[2])};
  const bool releases = (request.flags & kPeerReleases) != 0;
  const Mark mark = releases ? Mark::kDamaged : static_cast<Mark>(request.words[0]);
  const auto page = marks.list(mark, request.chain, request.object, asker,
                               static_cast<uint32_t>(request.offsetBytes));
  if (!page) return page.error();
  for (const auto& object : page->objects) appendObjectWords(reply.words, object);
  if (page->last) appendObjectWords(reply.words, *page->last);
  reply.flags = presenceFlags(page->last.has_value());
  if (!releases) return Done{};
  reply.flags |= kPeerDamaged;
  // The sender may have the blocks that are missing here.
  if (!page->objects.empty()) ++epoch.checksWanted;
  return Done{};
}

// ---- repair ----

// Asks each member once, and then waits for those that did not answer: a valid copy that is
// unreachable for a moment must not cause EIO.
Task<Result<Member::Restored>> Member::restoreFromPeers(ChainEpoch& epoch, ObjectId object,
                                                        uint64_t block) {
  Restored outcome = Restored::kNowhere;
  std::vector<bool> answered(epoch.path.size());
  for (const bool waits : {false, true}) {
    for (size_t position = 0; position < epoch.path.size(); ++position) {
      if (position == epoch.position || answered[position]) continue;
      PeerRequest request{.op = PeerOp::kFetch, .object = object, .offsetBytes = block};
      auto fetching = waits ? call(epoch, position, request) : callOnce(epoch, position, request);
      const auto reply = co_await fetching;
      if (reply.error == ESTALE) co_return Errno(ESTALE);
      answered[position] = reply.error == 0 || reply.error == EIO;
      if (reply.error != 0) continue;
      const auto restored = co_await store.scrubber().restoreBlock(object, block, reply.data);
      if (!restored) co_return restored.error();
      if (*restored) co_return Restored::kHere;
      if (position < epoch.serving) outcome = Restored::kOnlyElsewhere;
    }
  }
  if (outcome == Restored::kOnlyElsewhere) co_return outcome;
  const auto restored = co_await restoreFromFormer(epoch, object, block);
  if (!restored) co_return restored.error();
  co_return *restored ? Restored::kHere : outcome;
}

// It gives up on one that is down. The stored checksum rules out a stale block, unless that is
// zeros: an index that has lost checksums shows zeros too.
Task<Result<bool>> Member::restoreFromFormer(ChainEpoch& epoch, ObjectId object, uint64_t block) {
  const PeerRequest request{
      .op = PeerOp::kFetch, .flags = kPeerOfFormer, .object = object, .offsetBytes = block};
  std::vector<PeerQueries::Call> calls;
  for (const uint32_t ost : epoch.row.former)
    if (epoch.row.find(ost) == nullptr) calls.push_back({.ost = ost, .request = request});
  if (calls.empty()) co_return false;
  const auto replies = co_await queries.askAll(epoch, std::move(calls));
  if (epoch.ended) co_return Errno(ESTALE);
  for (const PeerReply& reply : replies) {
    if (reply.error != 0 || blockSum(reply.data.data(), reply.data.size()) == zeroBlockSum())
      continue;
    const auto restored = co_await store.scrubber().restoreBlock(object, block, reply.data);
    if (!restored || *restored) co_return restored;
  }
  co_return false;
}

Task<PeerReply> Member::fetchAsFormer(PeerRequest request) {
  const auto has = marks.has(Mark::kObject, request.chain, request.object);
  if (!has || !*has) co_return PeerReply{.error = EIO};
  PeerReply reply;
  if (!co_await fetch(request.object, request.offsetBytes, reply)) reply.error = EIO;
  co_return reply;
}

// The mark makes former members keep their copies. If it cannot be stored, the next read tries
// again.
Task<> Member::noteDamaged(ChainEpoch& epoch, ObjectId object) {
  const LocalChange running(epoch);
  if (!epoch.ended) (void)co_await marks.setDamaged(epoch.row.id, object, true);
}

Task<Result<uint64_t>> Member::repair(ChainEpoch& epoch, ObjectId object, FileRange range) {
  const auto whole = co_await store.checksums(object, {0, 0});
  if (!whole) co_return Errno(co_await giveUp(epoch, object, whole.error().code()));
  if (whole->lost) {
    co_await noteDamaged(epoch, object);
    co_return Errno(EIO);
  }
  uint64_t repaired = 0;
  const uint64_t end = blocksOf(std::min(range.endBytes(), whole->sizeBytes));
  for (uint64_t block = range.offsetBytes / kBlockBytes; block < end; ++block) {
    if (block % kChunkBlocks == 0) {  // a sparse object can be far too long to read
      const auto next = co_await store.checksums(object, {block, block});
      if (next) block = next->nextBlock;
      if (block >= end) break;
    }
    if (epoch.ended) co_return Errno(ESTALE);
    PeerReply own;
    if (co_await fetch(object, block, own)) continue;
    const auto restored = co_await restoreFromPeers(epoch, object, block);
    if (!restored && restored.error() == Errno(ESTALE)) co_return restored.error();
    if (!restored) co_return Errno(co_await giveUp(epoch, object, restored.error().code()));
    if (*restored != Restored::kHere) {
      if (co_await fetch(object, block, own)) continue;  // a change has replaced the block
      // A partly written block has no checksum yet, or a change has not arrived here yet.
      if (*restored == Restored::kOnlyElsewhere)
        co_return Errno(co_await giveUp(epoch, object, EIO));
      ++board.statistics.unrepairedBlocks;
      spdlog::error("{}: chain {}: object {}, block {}: no reachable copy matches its checksum",
                    name, chainName(epoch.row.id), objectIdHex(object), block);
      co_await noteDamaged(epoch, object);
      co_return Errno(EIO);
    }
    ++repaired;
    ++board.statistics.repairedBlocks;
    spdlog::warn("{}: chain {}: object {}, block {}: repaired from another copy", name,
                 chainName(epoch.row.id), objectIdHex(object), block);
  }
  co_return repaired;
}

}  // namespace trainfs::oss
