// Resync: for each syncing member, one pass over everything that it may lack, a page of objects at
// a time. A pass stores a cursor, from which it continues in a later epoch.
#include <algorithm>
#include <array>
#include <cerrno>

#include "oss/chain/head.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

namespace {

constexpr std::chrono::seconds kResyncRetryAfter{10};
constexpr std::chrono::milliseconds kResyncYieldFor{100};
constexpr size_t kUnreadableKnownMax = 1024;  // once those are removed, it finds the next

}  // namespace

struct Head::Pass {
  size_t first = 0, end = 0;  // the positions of its members; with a cursor there is only one
  uint64_t& stuck;            // objects that could not be made equal
  bool isNew = false;
  bool storesCursors = false;
  // The last one that both the head and the member have. They keep it until both have the next.
  std::optional<ResyncCursor> cursor;
  Instant storedAt = std::chrono::steady_clock::now();
};

// Objects that are being resynced side by side.
struct Head::Batch {
  const std::vector<ObjectId>& objects;
  std::vector<bool> finished;
  Permits parallel;
};

bool Head::hasNewMember() const {
  return std::ranges::any_of(epoch_->row.members, [](const ChainMember& member) {
    return member.state == MemberState::kSyncing && member.isNew;
  });
}

bool Head::blocksResync(const ObjectId& object) const {
  return unreadable_.contains(object) || unreadableBefore_.contains(object);
}

Task<> Head::resync(std::vector<ObjectId> open) {
  for (uint64_t stuck = 0;;) {
    const uint64_t stuckBefore = std::exchange(stuck, 0);
    unreadableBefore_ = std::exchange(unreadable_, {});
    Pass ofOpen{.first = epoch_->serving, .end = epoch_->path.size(), .stuck = stuck};
    epoch_->objectsTotal += open.size();
    co_await resyncAll(open, ofOpen);
    Status status = Done{};
    for (size_t position = ofOpen.first; status && position < ofOpen.end; ++position)
      status = co_await resyncMember(position, stuck);
    epoch_->objectsStuck += stuck - stuckBefore;
    if (epoch_->ended) co_return;
    if (status && stuck == 0) break;
    co_await sleepIn(member_.reactor, *epoch_, kResyncRetryAfter);
  }
  if (++epoch_->workersResynced < member_.share.count) co_return;
  if (epoch_->objectsDone > 0)
    spdlog::info("{}: chain {}: resync finished: {} objects compared, {} bytes sent", member_.name,
                 chainName(epoch_->row.id), epoch_->objectsDone.load(), epoch_->bytesSent.load());
  member_.board.report(*epoch_, ChainReport::Kind::kResynced);
}

// Objects that are opened after peering were equal or are listed as owed, and settling keeps owed
// marks in this epoch. So the pass misses nothing.
Task<Status> Head::resyncMember(size_t position, uint64_t& stuck) {
  Pass pass{.first = position,
            .end = position + 1,
            .stuck = stuck,
            .isNew = epoch_->row.find(epoch_->path[position])->isNew};
  co_await findCursor(pass);
  epoch_->objectsTotal += co_await countOwed(pass);
  if (auto status = co_await resyncChanged(pass); !status) co_return status;
  pass.storesCursors = true;
  for (ObjectId after = pass.cursor ? pass.cursor->upTo : ObjectId{}; after != kAfterAllObjects;) {
    if (epoch_->ended) co_return Errno(ESTALE);
    const auto page = co_await listOwed(pass, after, 0);
    if (!page) co_return page.error();
    co_await resyncAll(page->objects, pass);
    after = page->last.value_or(kAfterAllObjects);
    co_await storeCursor(pass, after);
  }
  co_return Done{};
}

// ---- the cursor ----

// The member's copy of a cursor shows that its disk still has the replicas. The head's copy shows
// that the head can list what has changed since.
Task<> Head::findCursor(Pass& pass) {
  std::vector<ResyncCursor> common;
  const auto own = member_.marks.cursors(epoch_->row);
  for (const ResyncCursor& cursor : own) {
    const bool isOfOtherWorker =
        cursor.share.count == member_.share.count && cursor.share != member_.share;
    if (cursor.ost != epoch_->path[pass.first] || isOfOtherWorker ||
        cursor.epoch > epoch_->row.epoch || (pass.isNew && !cursor.isNew))
      continue;
    const CursorWords words = wordsOf(cursor);
    const PeerRequest request{.op = PeerOp::kHasCursor, .words = words};
    const auto reply = co_await ask(pass.first, request);
    if (reply.error == 0 && reply.exists()) common.push_back(cursor);
  }
  pass.cursor = furthestCursor(common, member_.share);
  if (pass.cursor && pass.cursor->epoch < epoch_->row.epoch)
    ++member_.board.statistics.resyncsContinued;
}

// Every serving member gets the cursor, because it may be the next head. The other syncing members
// do not: they may lack an object, and would then never list its removal.
Task<> Head::storeCursor(Pass& pass, ObjectId upTo) {
  const bool isAllowed = pass.cursor || member_.board.allowsCursors();
  if (!isAllowed || !pass.storesCursors || pass.stuck != 0 || epoch_->ended ||
      std::chrono::steady_clock::now() < pass.storedAt + member_.limits.cursorEvery)
    co_return;
  const ResyncCursor cursor{.ost = epoch_->path[pass.first],
                            .epoch = epoch_->row.epoch,
                            .share = member_.share,
                            .isNew = pass.isNew,
                            .upTo = upTo};
  std::array<uint64_t, 2 * kCursorWords> words{};
  std::ranges::copy(wordsOf(cursor), words.begin());
  std::ranges::copy(wordsOf(pass.cursor.value_or(cursor)), words.begin() + kCursorWords);
  const PeerRequest request{.op = PeerOp::kStoreCursor, .words = words};
  if ((co_await ask(pass.first, request)).error == 0) {
    const auto replies = co_await askFirst(epoch_->serving, request);
    if (replies[0].error == 0) pass.cursor = cursor;
  }
  pass.storedAt = std::chrono::steady_clock::now();
}

// An object behind the cursor that has changed since is open, or has an owed mark of a later epoch.
Task<Status> Head::resyncChanged(Pass& pass) {
  if (!pass.cursor) co_return Done{};
  const ResyncCursor cursor = *pass.cursor;
  for (ObjectId after; after < cursor.upTo;) {
    if (epoch_->ended) co_return Errno(ESTALE);
    auto page = co_await listOwed(pass, after, cursor.epoch);
    if (!page) co_return page.error();
    std::erase_if(page->objects, [&](const ObjectId& object) { return object > cursor.upTo; });
    epoch_->objectsTotal += page->objects.size();
    member_.board.statistics.resyncRevisits += page->objects.size();
    co_await resyncAll(page->objects, pass);
    after = page->last.value_or(kAfterAllObjects);
  }
  co_return Done{};
}

// ---- the objects ----

// For the estimate only.
Task<uint64_t> Head::countOwed(const Pass& pass) {
  uint64_t count = 0;
  std::optional<ObjectId> after = pass.cursor ? pass.cursor->upTo : ObjectId{};
  while (after && !epoch_->ended) {
    const auto page = member_.marks.list(pass.isNew ? Mark::kObject : Mark::kOwed, epoch_->row.id,
                                         *after, member_.share);
    if (!page) break;
    count += page->objects.size();
    after = page->last;
    if (after) co_await member_.reactor.operate(io_uring_prep_nop);
  }
  co_return count;
}

// The union over the serving members and that of the pass, as far as all their pages reach. The
// marks of other syncing members do not count: a rebuild leaves one for each object.
Task<Result<ChainMarks::Page>> Head::listOwed(const Pass& pass, ObjectId after,
                                              uint32_t afterEpoch) {
  std::set<ObjectId> objects;
  std::optional<ObjectId> last;
  for (const Mark mark : {Mark::kOwed, Mark::kObject}) {
    if (mark == Mark::kObject && (!pass.isNew || afterEpoch != 0)) break;
    for (size_t position = 0; position < pass.end; ++position) {
      if (position >= epoch_->serving && position < pass.first) continue;
      const auto page = co_await list(position, mark, after, afterEpoch);
      if (!page) co_return page.error();
      objects.insert(page->objects.begin(), page->objects.end());
      if (page->last) last = std::min(*page->last, last.value_or(*page->last));
    }
  }
  co_return ChainMarks::Page{{objects.begin(), last ? objects.upper_bound(*last) : objects.end()},
                             last};
}

Task<> Head::resyncAll(const std::vector<ObjectId>& objects, Pass& pass) {
  const uint32_t parallel = member_.limits.resyncingPerChain;
  Batch batch{objects, std::vector<bool>(objects.size()), Permits(member_.reactor, parallel)};
  size_t finished = 0;  // the first so many
  for (size_t next = 0; next < objects.size(); ++next) {
    while (!epoch_->ended && member_.board.hasMoreUrgentResync(*epoch_, member_.share.count))
      co_await sleepFor(member_.reactor, kResyncYieldFor);
    if (epoch_->ended) break;
    co_await batch.parallel.acquire();
    const size_t before = finished;
    while (batch.finished[finished]) ++finished;
    spawn(resyncOne(batch, next, pass));
    if (finished > before) co_await storeCursor(pass, objects[finished - 1]);
  }
  for (uint32_t i = 0; i < parallel; ++i) co_await batch.parallel.acquire();
}

Task<> Head::resyncOne(Batch& batch, size_t index, Pass& pass) {
  const ObjectId object = batch.objects[index];
  const bool voteFailed = !co_await awaitVote(object);
  // A member that got the shortened object would serve it, and the witness would then be cut.
  const bool lacksEnd = voteFailed && open_.contains(object) && open_.at(object).lacksEnd;
  bool done = true;
  for (size_t position = pass.first; position < pass.end; ++position) {
    Permits& ofTarget = member_.shareOf(epoch_->path[position]).resyncing;
    co_await ofTarget.acquire();
    co_await member_.resyncing.acquire();
    Copy copy{.object = object,
              .position = position,
              .flags = kPeerResyncs,
              .voteFailed = voteFailed,
              .mayReplace = true};
    Status status = Errno(ESTALE);
    if (!epoch_->ended && !lacksEnd) status = co_await reconcile(copy);
    done = done && status.ok();
    // Other errors pass, or end the epoch.
    if (!status && (voteFailed || status.error() == Errno(EIO)) &&
        unreadable_.size() < kUnreadableKnownMax)
      unreadable_.insert(object);
    member_.resyncing.release();
    ofTarget.release();
  }
  if (!done) ++pass.stuck;
  ++epoch_->objectsDone;
  if (done) ++member_.board.statistics.resyncObjects;
  batch.finished[index] = true;
  batch.parallel.release();
}

}  // namespace trainfs::oss
