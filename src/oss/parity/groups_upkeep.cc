// What a member does without a request: repairs, the rebuild, and the removal of its fragments.
#include <algorithm>
#include <cerrno>

#include "oss/parity/fragment_rebuild.h"
#include "oss/parity/fragment_release.h"
#include "oss/parity/groups.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// Damage beyond these limits waits for the next read, or for the scrubber.
constexpr size_t kWantedRepairsMax = 1024, kWantedWindowsMax = 64;
constexpr uint32_t kRepairingMax = 2, kRebuildingFragmentsMax = 16, kRemovingFragmentsMax = 16;
constexpr std::chrono::seconds kFragmentRetryPauseMax{120};
constexpr std::chrono::milliseconds kRebuildYieldFor{100};

}  // namespace

Groups::Groups(MemberContext context)
    : member_(std::move(context)), rebuilding_(member_.reactor, kRebuildingFragmentsMax) {}

Task<> Groups::counted(Task<> task) {
  ++tasks_;
  co_await std::move(task);
  --tasks_;
}

void Groups::refresh() {
  const uint64_t version = member_.board.version();
  if (std::exchange(version_, version) == version) return;
  for (const ChainEpochPtr& epoch : member_.board.epochs()) {
    if (!epoch->row.isGroup() || std::exchange(groups_[epoch->row.id], epoch) == epoch) continue;
    const auto keeps = keeping_.find(epoch->row.id);
    if (epoch->isFormer || (epoch->serves() && (keeps == keeping_.end() || keeps->second)))
      start(release(epoch));
    const bool servesRemains =
        epoch->serves() && epoch->row.find(epoch->path[epoch->position])->isNew;
    if (epoch->resyncs() || servesRemains) start(rebuild(epoch));
    if (epoch->serves()) resumeRepairs(*epoch);
  }
}

void Groups::tick() {
  refresh();
  startRepairs();
}

// ---- repairs ----

void Groups::wantRepair(ChainId group, const ObjectId& fragment, BlockRange blocks) {
  if (repairs_.size() >= kWantedRepairsMax && !repairs_.contains(fragment)) return;
  WantedRepair& wanted = repairs_[fragment];
  wanted.group = group;
  for (uint64_t window = blocks.first / kFragmentWindowBlocks;
       window * kFragmentWindowBlocks < blocks.end && wanted.windows.size() < kWantedWindowsMax;
       ++window)
    wanted.windows.insert(window);
}

void Groups::wantWholeRepair(ChainId group, const ObjectId& fragment) {
  wantRepair(group, fragment, {.first = 0, .end = 0});
  if (const auto found = repairs_.find(fragment); found != repairs_.end())
    found->second.isWhole = true;
}

// A crash has interrupted them, or the members that they need may be back.
void Groups::resumeRepairs(const ChainEpoch& epoch) {
  for (auto& [fragment, wanted] : repairs_)
    if (wanted.group == epoch.row.id) wanted.notBefore = {};
  const auto page = member_.marks.list(Mark::kOwed, epoch.row.id, {}, member_.share);
  if (!page) return;
  for (const ObjectId& fragment : page->objects)
    wantRepair(epoch.row.id, fragment, {.first = 0, .end = 0});
}

// Only tick() calls this, so a fragment that is beyond repair costs one attempt a second at most.
void Groups::startRepairs() {
  while (repairing_ < kRepairingMax) {
    const uint32_t before = ++repairing_;
    start(runRepairs());
    if (repairing_ < before) break;  // it has found nothing to wait for
  }
}

Task<> Groups::runRepairs() {
  const Instant begun = std::chrono::steady_clock::now();
  for (auto next = repairs_.begin(); next != repairs_.end();) {
    const ObjectId fragment = next->first;
    if (!next->second.isRunning && next->second.notBefore <= begun) co_await runRepair(fragment);
    next = repairs_.upper_bound(fragment);
  }
  --repairing_;
}

Task<> Groups::runRepair(ObjectId fragment) {
  WantedRepair& wanted = repairs_.at(fragment);
  wanted.isRunning = true;
  const std::set<uint64_t> windows = wanted.windows;
  std::vector<BlockRange> ranges;
  for (const uint64_t window : windows)
    ranges.push_back(
        {.first = window * kFragmentWindowBlocks, .end = (window + 1) * kFragmentWindowBlocks});
  const bool isWhole = wanted.isWhole;
  if (isWhole) ranges.assign(1, BlockRange{});
  const int error = (co_await repair(wanted.group, fragment, std::move(ranges))).errnoOrZero();
  wanted.isRunning = false;
  const ChainEpochPtr epoch = find(wanted.group);
  const bool isMember = epoch && !isOfEarlierMembership(*epoch, fragment);
  if (error != 0 && error != EIO && isMember) {
    wanted.notBefore = std::chrono::steady_clock::now() + wanted.pause;
    wanted.pause = std::min(2 * wanted.pause, kFragmentRetryPauseMax);
    co_return;
  }
  for (const uint64_t window : windows) wanted.windows.erase(window);
  if (isWhole) wanted.isWhole = false;
  if (wanted.windows.empty() && !wanted.isWhole) repairs_.erase(fragment);
}

// ---- the rebuild ----

Task<> Groups::awaitQuiet(const ChainEpoch& epoch) {
  for (Backoff backoff(member_.reactor); !epoch.isQuiet() && !epoch.ended;) co_await backoff.wait();
}

// No client can seal a fragment while a member is syncing, so one complete pass misses nothing.
// A new member that serves gets its fragments of further objects from the clients.
Task<> Groups::rebuild(ChainEpochPtr epoch) {
  co_await awaitQuiet(*epoch);
  co_await countObjects(*epoch);
  Pass last;
  for (std::chrono::seconds pause{1};; pause = std::min(2 * pause, kFragmentRetryPauseMax)) {
    Pass pass;
    epoch->objectsDone -= last.done;
    co_await rebuildAll(*epoch, pass);
    epoch->objectsStuck += pass.stuck - last.stuck;
    last = pass;
    if (epoch->ended) co_return;
    if (pass.stuck == 0) break;
    co_await sleepIn(member_.reactor, *epoch, pause);
  }
  // The next epoch goes on with what remains.
  (void)co_await removeUnneeded(*epoch);
  if (++epoch->workersResynced < member_.share.count) co_return;
  if (epoch->objectsDone > 0)
    spdlog::info("{}: group {}: rebuild finished: {} objects checked, {} bytes written",
                 member_.name, chainName(epoch->row.id), epoch->objectsDone.load(),
                 epoch->bytesSent.load());
  member_.board.report(*epoch, ChainReport::Kind::kResynced);
}

// For the estimate only.
Task<> Groups::countObjects(ChainEpoch& epoch) {
  for (std::optional<ObjectId> after = ObjectId{}; after && !epoch.ended;) {
    const auto listing = co_await member_.listOthers(epoch, *after);
    epoch.objectsTotal += listing.page.objects.size();
    after = listing.page.last;
  }
}

Task<> Groups::rebuildAll(ChainEpoch& epoch, Pass& pass) {
  bool isListed = true;
  Permits finished(member_.reactor, 0);
  uint64_t started = 0;
  for (std::optional<ObjectId> after = ObjectId{}; after && !epoch.ended;) {
    const auto listing = co_await member_.listOthers(epoch, *after);
    isListed = isListed && listing.isComplete;
    after = listing.page.last;
    for (const ObjectId& object : listing.page.objects) {
      while (!epoch.ended && member_.board.hasMoreUrgentResync(epoch, member_.share.count))
        co_await sleepFor(member_.reactor, kRebuildYieldFor);
      if (epoch.ended) break;
      co_await rebuilding_.acquire();
      ++started;
      spawn(rebuildOne(epoch, fragmentId(object, epoch.fragment), pass, finished));
    }
  }
  for (; started > 0; --started) co_await finished.acquire();
  if (!isListed) pass.stuck = std::max<uint64_t>(pass.stuck, 1);
}

// After a resignation, MDT0 admits the member again with back-off, or chooses another OST.
Task<> Groups::rebuildOne(ChainEpoch& epoch, ObjectId fragment, Pass& pass, Permits& finished) {
  int error = 0;
  {
    OwnFragment own(member_, epoch, fragment);
    FragmentRebuild work(own);
    error = (co_await work.run()).errnoOrZero();
  }
  if (error == 0 || error == EIO) {
    ++pass.done;
    ++epoch.objectsDone;
    epoch.lastProgress = std::chrono::steady_clock::now();
  } else {
    ++pass.stuck;
  }
  if ((error == ENOSPC || error == EROFS) && !epoch.ended) {
    spdlog::warn("{}: group {}: cannot rebuild fragment {}: {}", member_.name,
                 chainName(epoch.row.id), objectIdHex(fragment),
                 error == ENOSPC
                     ? "the remaining space is reserved for jobs; remove files or add an OST"
                     : "this OST cannot store it; check its disk");
    member_.board.resign(epoch);
  }
  rebuilding_.release();
  finished.release();
}

// ---- what is no longer needed ----

Task<> Groups::release(ChainEpochPtr epoch) {
  co_await awaitQuiet(*epoch);
  bool hasMarks = !epoch->isFormer || !member_.index.hasLostRecords();
  for (std::chrono::seconds pause{1}; !epoch->ended;
       pause = std::min(2 * pause, kReleaseRetryPauseMax)) {
    if (!hasMarks) hasMarks = co_await restoreFragmentMarks(member_, *epoch);
    const Status removed = co_await removeUnneeded(*epoch);
    if (removed && hasMarks) break;
    co_await sleepIn(member_.reactor, *epoch, pause);
  }
}

// All fragments of a former member, and the earlier ones of a member that has joined again with
// another fragment. EAGAIN: some stay, and a later pass tries again.
Task<Status> Groups::removeUnneeded(ChainEpoch& epoch) {
  const LocalChange running(epoch);
  const auto isNeeded = [&](const ObjectId& fragment) {
    const bool isCorruptMark = !fragmentOf(fragment);
    return isCorruptMark || !isOfEarlierMembership(epoch, fragment);
  };
  if (!keeping_[epoch.row.id]) keeping_.erase(epoch.row.id);  // unknown, if this pass is cut short
  Status status = Done{};
  for (const Mark mark : {Mark::kObject, Mark::kSealed, Mark::kOpen, Mark::kOwed}) {
    for (std::optional<ObjectId> after = ObjectId{}; after && !epoch.ended;) {
      const auto page = member_.marks.list(mark, epoch.row.id, *after, member_.share);
      if (!page) co_return page.error();
      after = page->last;
      Permits parallel(member_.reactor, kRemovingFragmentsMax);
      for (const ObjectId& fragment : page->objects) {
        if (isNeeded(fragment) || epoch.ended) continue;
        if (mark != Mark::kSealed && checkSealed(epoch.row.id, fragment))
          continue;  // ask only once
        co_await parallel.acquire();
        spawn(removeOne(epoch, fragment, status, parallel));
      }
      for (uint32_t i = 0; i < kRemovingFragmentsMax; ++i) co_await parallel.acquire();
      // Nothing above may have waited, and other requests need the thread.
      if (after) co_await member_.reactor.operate(io_uring_prep_nop);
    }
  }
  if (status && !epoch.ended) keeping_[epoch.row.id] = false;
  co_return status;
}

Task<> Groups::removeOne(ChainEpoch& epoch, ObjectId fragment, Status& status, Permits& parallel) {
  const ChainId group = epoch.row.id;
  const bool mayRemove = co_await mayReleaseFragment(member_, epoch, fragment);
  Status removed = Errno(EAGAIN);
  if (mayRemove && !epoch.ended) removed = co_await member_.destroy(group, fragment);
  if (!removed) status = removed;
  if (!mayRemove && !epoch.ended && !std::exchange(keeping_[group], true))
    spdlog::warn(
        "{}: group {}: keeping fragment {}, and perhaps others, because no member has confirmed an "
        "intact copy; check `tfs health`",
        member_.name, chainName(group), objectIdHex(fragment));
  parallel.release();
}

}  // namespace trainfs::oss
