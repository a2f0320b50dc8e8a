#include "mds/cluster/services/reaper.h"

#include <algorithm>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/recount.h"
#include "mds/state/namespace/shares.h"
#include "striping/layout.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

std::vector<ChainHead> destroyingMembers(const OstTable& osts, ChainId group) {
  auto members = membersToCall(osts, group);
  std::erase_if(members, [&](const ChainHead& each) { return !osts.find(each.ost)->isWritable(); });
  return members;
}

// Too few members serve for changes, and the resync of the others may be waiting for the removal of
// an object that the head cannot read. The head destroys such objects, and refuses the rest at
// once.
bool mayAwaitRemoval(const OstTable& osts, ChainId chain) {
  if (!isReplicated(chain) || isParityGroup(chain) || !headOf(osts, chain)) return false;
  const ChainRow& row = *osts.chain(chain);
  return !row.isWritable() && row.path().size() > row.serving();
}

bool isRefusal(const kj::Exception& exception) {
  return exception.getType() == kj::Exception::Type::FAILED;
}

// Remembers which members of each parity group the reaper has called for its pieces.
class CalledMembers {
 public:
  // A member that has returned still has its fragments, and they would keep a rebuild waiting.
  template <typename Pieces>
  void forgetOutdated(const OstTable& osts, Pieces& pieces) {
    const auto before = std::exchange(byGroup_, {});
    std::erase_if(pieces, [&](const auto& piece) {
      const ChainId chain{std::get<2>(piece)};
      if (!isParityGroup(chain)) return false;
      const auto [now, isFirst] = byGroup_.try_emplace(chain);
      if (isFirst) now->second = destroyingMembers(osts, chain);
      const auto earlier = before.find(chain);
      return earlier == before.end() || earlier->second != now->second;
    });
  }

 private:
  std::map<ChainId, std::vector<ChainHead>> byGroup_;
};

}  // namespace

bool canDestroySome(const OstTable& osts, ChainId chain) {
  return isParityGroup(chain) ? !destroyingMembers(osts, chain).empty() : takesChanges(osts, chain);
}

void Reaper::kick() {
  kicked_ = true;
  work_.notify();
}

kj::Promise<std::set<uint32_t>> Reaper::hurry() {
  isHurried_ = true;
  kick();
  hurried_.notify();
  for (const uint64_t lap = lapsBegun_ + 1; lapsEnded_ < lap;) co_await lapEnded_.wait();
  co_return std::set<uint32_t>(lastFailed_);
}

kj::Promise<void> Reaper::run() {
  kj::Duration backoff = options_.retryDelay;
  CalledMembers called;
  for (;;) {
    kicked_ = false;
    const bool keepsSome = co_await releaseOverdue();
    called.forgetOutdated(osts_, destroyedPieces_);
    Lap lap = co_await goOverAll();
    lapsEnded_ = lapsBegun_;
    lastFailed_ = lap.failed;
    lapEnded_.notify();
    if (!lap.left) destroyedPieces_.clear();
    if (isHurried_) continue;
    if (!lap.left) {
      backoff = options_.retryDelay;
      if (!kicked_ && keepsSome)
        co_await work_.wait().exclusiveJoin(timer_.afterDelay(kReapBackoffMax));
      else if (!kicked_)
        co_await work_.wait();
      if (!isHurried_) co_await timer_.afterDelay(kReapGathering);
      continue;
    }
    // An OST is away: its coming back, or time, may help. New garbage waits with the old: a lap for
    // each new record would look at all that is left again.
    co_await osts_.changed()
        .exclusiveJoin(timer_.afterDelay(backoff))
        .exclusiveJoin(hurried_.wait());
    backoff = lap.reaped ? options_.retryDelay : std::min(2 * backoff, kReapBackoffMax);
  }
}

kj::Promise<bool> Reaper::releaseOverdue() {
  while (store_.snapshot()->hasAny(kReplacedPrefix)) {
    if (keepsReplaced(*store_.snapshot(), clock_.forExpiry())) co_return true;
    ReleaseReplacedOp op{keysOf(*store_.snapshot(), kReplacedPrefix, kReleasedAtOnce)};
    if ((co_await commands_.run(std::move(op))).error != 0) co_return true;
  }
  co_return false;
}

kj::Promise<Reaper::Lap> Reaper::goOverAll() {
  Lap lap{.isHurried = std::exchange(isHurried_, false)};
  ++lapsBegun_;
  for (std::optional<Garbage> last;;) {
    Round round = plan(last, lap);
    if (round.files.empty() && round.pieces.empty()) {
      co_await kj::evalLast([] {});  // the lap may be long, and others use this loop
    } else {
      co_await reap(std::move(round), lap);
    }
    if (!last) co_return lap;
  }
}

// The records behind `last`, which moves on; none: there are no more.
Reaper::Round Reaper::plan(std::optional<Garbage>& last, Lap& lap) {
  Round round;
  auto files = garbage(*store_.snapshot(), kReapFilesPerRound, last ? &*last : nullptr);
  last = files.size() < kReapFilesPerRound ? std::nullopt : std::optional(files.back());
  for (auto& file : files) {
    auto objects = striping::objectsOf(file.inode, file.layout, false);
    std::erase_if(objects, [&](auto& placed) { return isChainLost(osts_, placed.chain); });
    bool reachable = std::all_of(objects.begin(), objects.end(), [&](auto& placed) {
      return takesChanges(osts_, placed.chain) && !lap.failed.contains(placed.chain.value);
    });
    if (!reachable) {
      lap.left = true;
      planReachable(file, lap, round);
      continue;
    }
    if (!isUnused(file)) continue;
    for (auto& placed : objects) round.byChain[placed.chain.value].push_back(placed.object);
    round.files.push_back(std::move(file));
  }
  return round;
}

// The record stays, so all objects are destroyed once more when the last chain is back.
void Reaper::planReachable(const Garbage& file, const Lap& lap, Round& round) {
  const auto pieceOn = [&](ChainId chain) {
    return Piece(file.inode, file.layout.generation, chain.value);
  };
  const bool takesPieces = lap.isHurried || destroyedPieces_.size() < kDestroyedPiecesMax;
  auto objects = striping::objectsOf(file.inode, file.layout, false);
  std::erase_if(objects, [&](auto& placed) {
    if (destroyedPieces_.contains(pieceOn(placed.chain))) return true;
    if (mayAwaitRemoval(osts_, placed.chain)) return lap.silent.contains(placed.chain.value);
    return !takesPieces || !canDestroySome(osts_, placed.chain) ||
           lap.failed.contains(placed.chain.value);
  });
  if (objects.empty() || !isUnused(file)) return;
  for (auto& placed : objects) {
    round.byChain[placed.chain.value].push_back(placed.object);
    round.pieces.push_back(pieceOn(placed.chain));
  }
}

// The inode and the holders are a second witness: a garbage record on a page without a checksum may
// be corrupt. One that they contradict stays for fsck.
bool Reaper::isUnused(const Garbage& file) {
  std::string reason = "a file still has them";
  try {
    if (!isGarbageInUse(*store_.snapshot(), garbageKey(file.inode, file.layout.generation)))
      return true;
  } catch (const kj::Exception& exception) {
    reason = words(exception);
  }
  if (!std::exchange(hasReportedUse_, true))
    spdlog::error("not destroying the objects of inode {:#x}: {}; run `tfs fsck`", file.inode.value,
                  reason);
  return false;
}

// Removes the record of each file whose objects are all gone.
kj::Promise<void> Reaper::reap(Round round, Lap& lap) {
  auto calls = kj::heapArrayBuilder<kj::Promise<void>>(round.byChain.size());
  for (auto& [chain, objects] : round.byChain)
    calls.add(isParityGroup({chain}) ? destroyOnGroup({chain}, std::move(objects), lap)
                                     : destroyOn({chain}, std::move(objects), lap));
  co_await kj::joinPromises(calls.finish());

  auto hasFailed = [&](ChainId chain) { return lap.failed.contains(chain.value); };
  for (const Piece& piece : round.pieces)
    if (!hasFailed({std::get<2>(piece)}) && destroyedPieces_.size() < kDestroyedPiecesMax)
      destroyedPieces_.insert(piece);
  lap.left |= 0 != std::erase_if(round.files, [&](const Garbage& file) {
                return std::ranges::any_of(file.layout.components, [&](const Component& component) {
                  return std::ranges::any_of(component.chains, hasFailed);
                });
              });
  if (round.files.empty()) co_return;
  auto forgotten = kj::heapArrayBuilder<kj::Promise<Outcome>>(round.files.size());
  for (auto& file : round.files)
    forgotten.add(commands_.run(ReapedOp{file.inode, file.layout.generation}));
  co_await kj::joinPromises(forgotten.finish());
  spdlog::debug("destroyed the objects of {} files", round.files.size());
  lap.reaped = true;
}

kj::Promise<void> Reaper::destroyOn(ChainId chain, std::vector<ObjectId> objects, Lap& lap) {
  try {
    if (const auto head = headOf(osts_, chain)) {
      co_await whileHead(osts_, *head, destroy(controlOf(osts_, *head), timer_, objects, *head));
      co_return;
    }
  } catch (const kj::Exception& e) {
    // A replicated chain refuses calls for a moment in every new epoch.
    spdlog::log(isReplicated(chain) ? spdlog::level::debug : spdlog::level::warn,
                "cannot destroy objects on {} yet: {}", describeChain(chain), words(e));
    if (!isRefusal(e)) lap.silent.insert(chain.value);
  }
  lap.failed.insert(chain.value);
}

// A member may rebuild its fragment from others that the first round has not reached yet. After
// that round no rebuild finds a source, and the second, in the same epoch, removes what is left.
kj::Promise<void> Reaper::destroyOnGroup(ChainId group, std::vector<ObjectId> objects, Lap& lap) {
  std::vector<std::pair<ChainHead, uint32_t>> members;  // with their fragments
  for (const ChainHead& member : destroyingMembers(osts_, group))
    members.emplace_back(member, osts_.chain(group)->find(member.ost)->fragment);
  for (int round = 0; round < 2 && !lap.failed.contains(group.value); ++round) {
    auto calls = kj::heapArrayBuilder<kj::Promise<void>>(members.size());
    for (const auto& [member, fragment] : members)
      calls.add(destroyOnMember(member, fragment, objects, lap));
    co_await kj::joinPromises(calls.finish());
  }
}

kj::Promise<void> Reaper::destroyOnMember(ChainHead member, uint32_t fragment,
                                          std::vector<ObjectId> objects, Lap& lap) {
  for (ObjectId& object : objects) object = fragmentId(object, fragment);
  try {
    KJ_REQUIRE(isCurrentHead(osts_, member), "the group or the member's registration has changed");
    co_await whileHead(osts_, member, destroy(controlOf(osts_, member), timer_, objects, member));
  } catch (const kj::Exception& e) {
    spdlog::debug("cannot destroy the fragments of {} on OST {} yet: {}",
                  describeChain(member.chain), member.ost, words(e));
    lap.failed.insert(member.chain.value);
  }
}

kj::Promise<void> Reaper::destroy(rpc::OssControl::Client control, kj::Timer& timer,
                                  const std::vector<ObjectId>& objects,
                                  std::optional<ChainHead> head) {
  const auto timeout = head && isReplicated(head->chain) ? kChainDestroyTimeout : kDestroyTimeout;
  std::optional<kj::Exception> refusal;  // a chain may still accept the objects of a later call
  for (size_t begin = 0; begin < objects.size(); begin += kReapObjectsPerCall) {
    size_t count = std::min(kReapObjectsPerCall, objects.size() - begin);
    auto request = control.destroyRequest();
    if (head) head->address(request);
    request.setSetAside(!head);
    auto list = request.initObjects(count);
    for (size_t i = 0; i < count; ++i) {
      auto id = encodeObjectId(objects[begin + i]);
      list.set(i, kj::arrayPtr(id.data(), id.size()));
    }
    try {
      co_await timer.timeoutAfter(timeout, request.send().ignoreResult());
    } catch (const kj::Exception& exception) {
      if (!head || !isRefusal(exception)) throw;
      refusal.emplace(exception);
    }
  }
  if (refusal) kj::throwFatalException(kj::mv(*refusal));
}

}  // namespace trainfs::mds
