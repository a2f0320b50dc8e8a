// Resync: one pass over everything that the syncing members may lack, a page of objects at a time.
#include <algorithm>
#include <cerrno>

#include "oss/chain/head.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kResyncingPerChainMax = 8;
constexpr std::chrono::seconds kResyncRetryAfter{10};
constexpr std::chrono::milliseconds kResyncYieldFor{100};

}  // namespace

bool Head::hasNewMember() const {
  return std::ranges::any_of(epoch_->row.members, [](const ChainMember& member) {
    return member.state == MemberState::kSyncing && member.isNew;
  });
}

Task<> Head::resync(std::vector<ObjectId> open) {
  for (uint64_t stuck = 0;;) {
    const uint64_t stuckBefore = std::exchange(stuck, 0);
    const Status status = co_await resyncPass(open, stuck);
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
Task<Status> Head::resyncPass(const std::vector<ObjectId>& open, uint64_t& stuck) {
  epoch_->objectsTotal += open.size() + co_await countOwed();
  co_await resyncAll(open, stuck);
  for (std::optional<ObjectId> after = ObjectId{}; after;) {
    if (epoch_->ended) co_return Errno(ESTALE);
    const auto page = co_await listOwed(*after);
    if (!page) co_return page.error();
    co_await resyncAll(page->objects, stuck);
    after = page->last;
  }
  co_return Done{};
}

// For the estimate only.
Task<uint64_t> Head::countOwed() {
  uint64_t count = 0;
  for (std::optional<ObjectId> after = ObjectId{}; after && !epoch_->ended;) {
    const auto page = member_.marks.list(hasNewMember() ? Mark::kObject : Mark::kOwed,
                                         epoch_->row.id, *after, member_.share);
    if (!page) break;
    count += page->objects.size();
    after = page->last;
    if (after) co_await member_.reactor.operate(io_uring_prep_nop);
  }
  co_return count;
}

// The union over all members of the path, as far as all their pages reach.
Task<Result<ChainMarks::Page>> Head::listOwed(ObjectId after) {
  std::set<ObjectId> objects;
  std::optional<ObjectId> last;
  for (const Mark mark : {Mark::kOwed, Mark::kObject}) {
    if (mark == Mark::kObject && !hasNewMember()) break;
    for (size_t position = 0; position < epoch_->path.size(); ++position) {
      const auto page = co_await list(position, mark, after);
      if (!page) co_return page.error();
      objects.insert(page->objects.begin(), page->objects.end());
      if (page->last) last = std::min(*page->last, last.value_or(*page->last));
    }
  }
  co_return ChainMarks::Page{{objects.begin(), last ? objects.upper_bound(*last) : objects.end()},
                             last};
}

Task<> Head::resyncAll(const std::vector<ObjectId>& objects, uint64_t& stuck) {
  Permits parallel(member_.reactor, kResyncingPerChainMax);
  for (const auto& object : objects) {
    while (!epoch_->ended && member_.board.hasMoreUrgentResync(*epoch_, member_.share.count))
      co_await sleepFor(member_.reactor, kResyncYieldFor);
    if (epoch_->ended) break;
    co_await parallel.acquire();
    spawn(resyncOne(object, stuck, parallel));
  }
  for (uint32_t i = 0; i < kResyncingPerChainMax; ++i) co_await parallel.acquire();
}

Task<> Head::resyncOne(ObjectId object, uint64_t& stuck, Permits& parallel) {
  const bool voteFailed = !co_await awaitVote(object);
  co_await member_.resyncing.acquire();
  bool done = true;
  for (size_t position = epoch_->serving; position < epoch_->path.size(); ++position) {
    Copy copy{
        .object = object, .position = position, .flags = kPeerResyncs, .voteFailed = voteFailed};
    done = !epoch_->ended && (co_await reconcile(copy)).ok() && done;
  }
  member_.resyncing.release();
  if (!done) ++stuck;
  ++epoch_->objectsDone;
  if (done) ++member_.board.statistics.resyncObjects;
  parallel.release();
}

}  // namespace trainfs::oss
