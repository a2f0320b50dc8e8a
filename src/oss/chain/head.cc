// Peering, and the requests of clients and of the MDS.
#include "oss/chain/head.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// No OST fills faster than this, so a report of its room stays usable for a while.
constexpr uint64_t kFillBytesPerMillisecond = 8 * kMiB;

BlockRange orderedBlocks(const PeerRequest& request) {
  if (request.op != PeerOp::kWrite && request.op != PeerOp::kPunch) return {};
  return {request.offsetBytes / kBlockBytes, blocksOf(request.offsetBytes + request.lengthBytes)};
}

Task<> storeReply(Task<PeerReply> call, PeerReply& reply, size_t& left, Event& done) {
  reply = co_await std::move(call);
  if (--left == 0) done.set();
}

}  // namespace

Head::Head(Member& member, ChainEpochPtr epoch) : member_(member), epoch_(std::move(epoch)) {}

Head::~Head() {
  member_.openObjects -= open_.size();
  member_.board.statistics.openObjects -= static_cast<int64_t>(open_.size());
}

void Head::start() {
  member_.start(run(shared_from_this()));
}

Task<Head::Order> Head::lock(ObjectId object, Mode mode, BlockRange blocks) {
  auto& entry = locks_[object];
  auto locks = entry.lock();
  if (!locks) {
    locks = {new RangeLocks(member_.reactor), [this, object](RangeLocks* unused) {
               locks_.erase(object);
               std::default_delete<RangeLocks>()(unused);
             }};
    entry = locks;
  }
  auto hold = co_await locks->take(mode, blocks);
  co_return Order(std::move(locks), std::move(hold));
}

// ---- the other members ----

Task<PeerReply> Head::ask(size_t position, PeerRequest request) {
  return position == 0 ? member_.apply(*epoch_, request) : member_.call(*epoch_, position, request);
}

Task<std::vector<PeerReply>> Head::askFirst(size_t members, PeerRequest request) {
  std::vector<PeerReply> replies(members);
  Event done(member_.reactor);
  size_t left = members;
  for (size_t position = members; position-- > 0;)
    spawn(storeReply(ask(position, request), replies[position], left, done));
  co_await done;
  co_return replies;
}

Task<PeerReply> Head::applyOnAll(PeerRequest request) {
  request.hops = static_cast<uint8_t>(epoch_->path.size() - 1);
  auto reply = co_await member_.apply(*epoch_, request);
  if (reply.error != 0 || !reportsSpareBytes(request.op)) co_return reply;
  followersRoomBytes_ = reply.roomBytes;
  followersSpareBytes_ = request.hops == 0 ? ~uint64_t{0} : reply.value;
  followersRoomAt_ = std::chrono::steady_clock::now();
  co_return reply;
}

Task<Result<ChainMarks::Page>> Head::list(size_t position, Mark mark, ObjectId after,
                                          uint32_t afterEpoch) {
  const std::array<uint64_t, 3> words{static_cast<uint64_t>(mark), member_.share.number,
                                      member_.share.count};
  const PeerRequest request{
      .op = PeerOp::kList, .object = after, .offsetBytes = afterEpoch, .words = words};
  const auto reply = co_await ask(position, request);
  if (reply.error != 0) co_return Errno(reply.error);
  co_return pageOfReply(reply);
}

// ---- peering ----

Task<> Head::run(Self self) {
  for (Backoff backoff(member_.reactor); !epoch_->isQuiet() && !epoch_->ended;)
    co_await backoff.wait();
  while (!epoch_->ended && !co_await peer())
    co_await sleepIn(member_.reactor, *epoch_, std::chrono::seconds(1));
  if (epoch_->ended) co_return;
  peered_ = true;
  const auto open = std::exchange(openAtPeering_, {});
  if (!epoch_->hasSyncing()) co_return;
  if (epoch_->serving == 1)
    member_.start(awaitVotes(shared_from_this(), {open.begin(), open.end()}));
  co_await resync({open.begin(), open.end()});
}

// A member answers only when its changes of earlier epochs have finished.
Task<Status> Head::peer() {
  for (size_t position = 0; position < epoch_->path.size(); ++position) {
    for (std::optional<ObjectId> after = ObjectId{}; after;) {
      const auto page = co_await list(position, Mark::kOpen, *after);
      if (!page) co_return page.error();
      openAtPeering_.insert(page->objects.begin(), page->objects.end());
      if (position < epoch_->serving)
        for (const auto& object : page->objects) doubt(object);
      after = page->last;
    }
  }
  co_return Done{};
}

// ---- requests ----

bool Head::takesChanges(const ObjectId& object) {
  if (!epoch_->row.allServe() && !epoch_->activated) {
    requestActivation();
    return false;
  }
  // Another chain may be stuck with many open objects, so each chain can always have a few.
  constexpr size_t kOpenLeast = 64;
  if (member_.openObjects < member_.limits.openObjects || open_.size() < kOpenLeast ||
      open_.contains(object))
    return true;
  startSettling();
  return false;
}

Task<Status> Head::prepare(ObjectId object, bool changes) {
  for (Backoff backoff(member_.reactor); !epoch_->ended;) {
    const auto found = open_.find(object);
    Open* doubtful = found != open_.end() && found->second.doubtful ? &found->second : nullptr;
    if (peered_ && doubtful == nullptr && (!changes || takesChanges(object))) co_return Done{};
    if (peered_ && doubtful != nullptr && !doubtful->reconciling && !staysTied(*doubtful)) {
      if (doubtful->error != 0) co_return Errno(std::exchange(doubtful->error, 0));
      member_.start(endDoubt(shared_from_this(), object));
    }
    if (backoff.waited() >= member_.limits.readyWait) co_return Errno(EAGAIN);
    co_await backoff.wait();
  }
  co_return Errno(ESTALE);
}

Task<Result<Head::Order>> Head::share(ObjectId object, BlockRange blocks) {
  if (auto status = co_await prepare(object, false); !status) co_return status.error();
  co_return co_await lock(object, Mode::kRead, blocks);
}

// A member that runs out of space would have to resign, so the head refuses the write first.
Task<Status> Head::checkRoom(const PeerRequest& write) {
  const auto age = std::chrono::duration_cast<std::chrono::milliseconds>(
      std::chrono::steady_clock::now() - followersRoomAt_);
  const uint64_t unseenBytes = kGiB + (age.count() * kFillBytesPerMillisecond);
  uint64_t& followersBytes = write.keepReserve ? followersSpareBytes_ : followersRoomBytes_;
  if (epoch_->serving == 1) {
    followersBytes = ~uint64_t{0};
  } else if (followersBytes < unseenBytes) {
    const PeerRequest probe{.op = PeerOp::kProbe, .object = write.object};
    if (const int error = (co_await applyOnAll(probe)).error) co_return Errno(error);
  }
  const uint64_t ownBytes = write.keepReserve ? member_.spareBytes() : member_.roomBytes();
  if (writingBytes_ + write.lengthBytes <= std::min(followersBytes, ownBytes)) co_return Done{};
  const auto hole = co_await member_.store.seek(write.object, write.offsetBytes, Sought::kHole);
  const bool overwrites =
      hole && hole->offsetBytes.value_or(0) >= write.offsetBytes + write.lengthBytes;
  if (!overwrites) co_return Errno(ENOSPC);
  // An overwrite of cloned blocks takes space. Members differ in this: a resync shares no blocks.
  const PeerRequest probe{.op = PeerOp::kProbe,
                          .object = write.object,
                          .offsetBytes = write.offsetBytes,
                          .lengthBytes = write.lengthBytes};
  auto probing = epoch_->serving == 1 ? ask(0, probe) : applyOnAll(probe);
  const auto reply = co_await probing;
  if (reply.error != 0) co_return Errno(reply.error);
  co_return (reply.flags & kPeerShares) == 0 ? Status(Done{}) : Status(Errno(ENOSPC));
}

// The store refuses to change part of a corrupt block. The head finds that out before any member
// changes, because all of them would resign if the block is corrupt everywhere.
Task<Status> Head::checkEdges(const PeerRequest& request) {
  const ObjectId object = request.object;
  if (request.op == PeerOp::kSync || request.op == PeerOp::kDestroy) co_return Done{};
  const FileRange range{request.offsetBytes, request.lengthBytes};
  if (co_await member_.store.checkEdges(object, range)) co_return Done{};
  const bool empties = request.op == PeerOp::kCut && range.offsetBytes == 0;
  if (empties && member_.store.hasSizeConflict(object)) co_return Done{};
  const auto figures = co_await member_.store.stat(object);
  const uint64_t sizeBytes = figures ? figures->sizeBytes : 0;
  if (request.op == PeerOp::kCut && figures && range.offsetBytes >= sizeBytes) co_return Done{};
  for (const uint64_t edge : {std::min(range.offsetBytes, sizeBytes), range.endBytes()}) {
    const FileRange block{edge - (edge % kBlockBytes), edge % kBlockBytes};
    if (auto repaired = co_await member_.repair(*epoch_, object, block); !repaired)
      co_return repaired.error();
  }
  co_return Done{};
}

Task<Result<bool>> Head::change(PeerRequest request, Admission caller) {
  const ObjectId object = request.object;
  const bool writes = request.op == PeerOp::kWrite;
  if (writes && request.offsetBytes + request.lengthBytes > kReplicaBytesMax)
    co_return Errno(EFBIG);
  // An object that keeps members from finishing their resync must be removable. Others wait,
  // because their activation would make those members incomplete.
  const bool destroys = request.op == PeerOp::kDestroy;
  if (!epoch_->row.isWritable() && !(destroys && blocksResync(object)))
    co_return Errno(destroys ? EROFS : EAGAIN);
  std::shared_ptr<void> withoutVotes;
  if (auto status = co_await prepare(object, true); !status) {
    const bool isStuck = status.error() == Errno(EIO) || status.error() == Errno(ENOSPC);
    if (!isStuck || !destroys) co_return status.error();
    if (auto active = co_await activate(); !active) co_return active.error();
    withoutVotes = co_await excludeVotes(object);
  }
  // No resync has listed a replica that has lost its mark, so the others may lack it. They would
  // create it from this change alone, and then outvote the head.
  if (!destroys && !open_.contains(object) && member_.store.hasRecord(object)) {
    if (const auto known = member_.marks.has(Mark::kObject, epoch_->row.id, object);
        known && !*known) {
      doubt(object);
      co_return Errno(EAGAIN);
    }
  }
  if (writes && !request.hasSpace)
    if (auto status = co_await checkRoom(request); !status) co_return status.error();
  const auto order = co_await lock(
      object, request.op == PeerOp::kSync ? Mode::kSync : Mode::kChange, orderedBlocks(request));
  if (epoch_->ended) co_return Errno(ESTALE);
  if (auto status = co_await checkEdges(request); !status) co_return status.error();
  if (epoch_->ended) co_return Errno(ESTALE);
  if (!caller.holds() || !member_.lease.holds()) co_return Errno(EAGAIN);
  if (!writes && !open_.contains(object)) {
    const auto known = member_.marks.has(Mark::kObject, epoch_->row.id, object);
    // If only the mark is lost, a skipped truncation would leave its data readable.
    const bool clears = request.op == PeerOp::kCut || request.op == PeerOp::kPunch;
    if (known && !*known && !(clears && member_.store.hasFile(object))) co_return false;
  }
  if (request.op != PeerOp::kSync) track(object);
  writingBytes_ += request.data.size();
  const auto reply = co_await applyOnAll(request);
  writingBytes_ -= request.data.size();
  if (reply.error != 0) co_return Errno(reply.error);
  if (reply.lost()) co_return Errno(EIO);
  if (member_.openObjects >= member_.limits.openObjects / 2) startSettling();
  co_return reply.exists();
}

Task<Result<Head::Comparison>> Head::compare(ObjectId object) {
  if (auto status = co_await prepare(object, false); !status) co_return status.error();
  const auto order = co_await lock(object, Mode::kSync, {});
  if (open_.contains(object)) co_return Comparison::kEqual;  // settling compares it
  const PeerRequest request{.op = PeerOp::kDigest, .object = object};
  const auto replies = co_await askFirst(epoch_->serving, request);
  // The lock does not hold back the changes of a later epoch.
  if (epoch_->ended) co_return Errno(ESTALE);
  std::map<uint64_t, size_t> votes;
  for (const auto& reply : replies) {
    if (reply.error != 0) co_return Errno(reply.error);
    ++votes[reply.value];
  }
  if (votes.size() == 1) co_return Comparison::kEqual;
  ++member_.board.statistics.mismatches;
  const auto winner = std::ranges::find_if(
      votes, [&](const auto& vote) { return 2 * vote.second > replies.size(); });
  spdlog::error("{}: chain {}: the copies of object {} differ; {}", member_.name,
                chainName(epoch_->row.id), objectIdHex(object),
                winner == votes.end() ? "there is no majority, so none is changed"
                                      : "the majority replaces the other copy");
  if (winner == votes.end()) co_return Comparison::kUndecided;
  // The member that is wrong is resynced as a whole: a serving one must never be half copied.
  for (size_t position = 0; position < replies.size(); ++position) {
    if (replies[position].value == winner->first) continue;
    if (position == 0) {
      co_await member_.giveUp(*epoch_, object, EBADMSG);
    } else {
      const PeerRequest discard{.op = PeerOp::kDiscard, .object = object};
      co_await ask(position, discard);
    }
  }
  co_return Comparison::kRepairing;
}

}  // namespace trainfs::oss
