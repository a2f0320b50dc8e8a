#include "mds/cluster/services/truncations.h"

#include <map>
#include <utility>

#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {

namespace {

const SetAttrOp& setOf(const Command& command) {
  return std::get<SetAttrOp>(command.op);
}

// A lost OST may be found again. The bytes that it has kept would then appear when the file grows.
// So the truncation fails, unless it empties the file, which then gives up its objects.
bool leavesBytesOnLostOst(const Command& command, const View& view, const OstTable& osts) {
  if (osts.config().lostTargets.empty()) return false;
  const auto& set = setOf(command);
  const auto node = loadNode(view, set.inode);
  if (!node || !striping::decodeLayout(node->layoutRecord)) return false;
  const auto layout = node->layout();
  if (layout.isShared()) return false;
  const auto writers = sessionsOf(view, Relation::kWriter, set.inode);
  // As leaveLostOsts() in op_setattr.cc decides.
  const bool empties = (set.mask & kSetSize) && set.sizeBytes == 0 &&
                       std::ranges::all_of(writers, [&](SessionId writer) {
                         return writer == command.session || writer == kMdsItself;
                       });
  bool leavesBytes = false;
  for (const auto& [object, chain, exists] : striping::objectsOf(set.inode, layout, false)) {
    if (!isChainLost(osts, chain)) continue;
    if (!isReplicated(chain) && osts.config().isRemoved(chain.value)) continue;
    if (!isReplicated(chain) && empties) return false;
    leavesBytes |= exists || !writers.empty();  // a writer reports new objects late
  }
  if (leavesBytes)
    spdlog::warn(
        "inode {:#x}: cannot truncate the file, because part of it is on a lost OST; remove the "
        "file, or wait until that OST is found or replaced",
        set.inode.value);
  return leavesBytes;
}

}  // namespace

Truncations::Truncations(Store& store, Log& log, Choices& choices, OstTable& osts, kj::Timer& timer,
                         const ServerOptions& options, kj::TaskSet& tasks)
    : store_(store),
      log_(log),
      choices_(choices),
      osts_(osts),
      timer_(timer),
      options_(options),
      tasks_(tasks) {
  auto left = truncations(*store_.snapshot());
  if (!left.empty()) spdlog::info("resuming {} unfinished truncations", left.size());
  for (auto& command : left) {
    auto entry = enter(setOf(command).inode);
    tasks_.add(carryOn(std::move(command), kj::mv(entry)));
  }
}

// ---- who waits ----

std::shared_ptr<Truncations::UnderWay> Truncations::enter(InodeId inode) {
  ++begun_;
  return underWay_[inode] = std::make_shared<UnderWay>();
}

void Truncations::leave(InodeId inode, UnderWay& entry, Outcome outcome) {
  entry.over = true;
  entry.outcome = outcome;
  underWay_.erase(inode);
  changed_.notify();
}

std::optional<uint64_t> Truncations::pendingSize(InodeId inode) const {
  auto found = underWay_.find(inode);
  return found == underWay_.end() ? std::nullopt : found->second->sizeBytes;
}

kj::Promise<void> Truncations::changed(kj::TimePoint deadline) {
  if (timer_.now() >= deadline)
    kj::throwFatalException(
        KJ_EXCEPTION(OVERLOADED, "truncation is waiting for an OST that is down"));
  co_await changed_.wait().exclusiveJoin(timer_.atTime(deadline));
}

kj::Promise<Outcome> Truncations::run(Command command) {
  InodeId inode = setOf(command).inode;
  KJ_REQUIRE(!has(inode), "a truncation of this inode is already in progress", inode.value);
  if (isRepeated(command, *store_.snapshot())) co_return co_await log_.append(kj::mv(command));
  if (leavesBytesOnLostOst(command, *store_.snapshot(), osts_)) co_return Outcome{.error = EIO};
  auto entry = enter(inode);
  tasks_.add(begin(kj::mv(command), entry));
  // The client checks its soft timeout only between attempts.
  for (auto until = shortDeadline(); !entry->over;) co_await changed(until);
  co_return entry->outcome;
}

// ---- the truncation ----

kj::Promise<void> Truncations::begin(Command command, std::shared_ptr<UnderWay> entry) {
  auto begun =
      co_await append({.session = command.session,
                       .identity = command.identity,
                       .op = BeginTruncationOp{setOf(command), command.slot, command.sequence}});
  if (begun.error == 0)
    co_await carryOn(kj::mv(command), kj::mv(entry));
  else
    leave(setOf(command).inode, *entry, begun);
}

kj::Promise<void> Truncations::carryOn(Command command, std::shared_ptr<UnderWay> entry) {
  InodeId inode = setOf(command).inode;
  entry->sizeBytes = setOf(command).sizeBytes;
  auto outcome = co_await cutAndApply(kj::mv(command));
  leave(inode, *entry, outcome);
  if (outcome.value == kSizeToBeAsked) sizeToBeAsked_();
}

kj::Promise<Outcome> Truncations::cutAndApply(Command command) {
  const auto set = setOf(command);
  // cutObjects() skips the lost OSTs, so it has to run again when one of them is found.
  auto lostChanged = [this, lost = osts_.config().lostTargets]() mutable {
    return std::exchange(lost, osts_.config().lostTargets) != osts_.config().lostTargets;
  };
  int error = co_await cutObjects(set);
  while (error == 0 && lostChanged()) error = co_await cutObjects(set);
  if (error == 0 && leavesBytesOnLostOst(command, *store_.snapshot(), osts_)) error = EIO;
  if (error != 0) {
    // Some objects may have been truncated, and disk caches must see a new ctime.
    co_await append({.session = kMdsItself, .op = SetAttrOp{.inode = set.inode}});
    command.op = EndTruncationOp{set.inode, static_cast<uint16_t>(error)};
  }
  for (;;) {
    auto outcome = co_await append(command);
    if (outcome.error == 0 && lostChanged()) co_await cutObjects(set);
    if (!truncating(*store_.snapshot(), set.inode)) co_return outcome;
    if (outcome.error == ESTALE) {
      // The session is over, and nobody waits for the answer.
      command.session = kMdsItself;
      command.slot = kNoSlot;
    } else {
      spdlog::debug("inode {:#x}: cannot apply the truncation yet: {}", set.inode.value,
                    strerror(outcome.error));  // the store is full
      co_await timer_.afterDelay(options_.retryDelay);
    }
  }
}

// The log is asked until it has room.
kj::Promise<Outcome> Truncations::append(Command command) {
  for (;;) {
    command.now = choices_.now();
    try {
      co_return co_await log_.append(command);
    } catch (const kj::Exception& e) {
      if (e.getType() != kj::Exception::Type::OVERLOADED) throw;
    }
    co_await timer_.afterDelay(options_.retryDelay);
  }
}

// ---- the objects ----

// Errno of one that cannot be cut.
kj::Promise<int> Truncations::cutObjects(const SetAttrOp& set) {
  auto node = loadNode(*store_.snapshot(), set.inode);
  if (!node) co_return 0;  // removed meanwhile, as the objects will be
  auto layout = node->layout();
  if (layout.isShared()) co_return 0;  // it is being emptied, and gives them up
  std::map<uint32_t, Cuts> byChain;
  for (auto& [object, chain, exists] : striping::objectsOf(set.inode, layout, false)) {
    auto size = striping::objectSize(layout, object.component, object.stripe, set.keepBytes);
    byChain[chain.value].push_back({object, size});
  }
  auto calls = kj::heapArrayBuilder<kj::Promise<int>>(byChain.size());
  for (auto& [chain, cuts] : byChain) calls.add(cutOn({chain}, std::move(cuts)));
  int error = 0;
  for (int each : co_await kj::joinPromises(calls.finish()))
    if (each != 0) error = each;
  if (error != 0)
    spdlog::error("inode {:#x}: cannot truncate one of its objects: {}", set.inode.value,
                  strerror(error));
  co_return error;
}

// A call is abandoned only when the head's registration or the chain's epoch is over. Until then it
// may still cut what is written after a second call has been acknowledged.
kj::Promise<int> Truncations::cutOn(ChainId chain, Cuts cuts) {
  for (;;) {
    if (isChainLost(osts_, chain)) co_return 0;
    if (const auto head = headOf(osts_, chain)) {
      try {
        co_return co_await whileHead(osts_, *head, cut(*head, cuts));
      } catch (const kj::Exception& e) {
        spdlog::debug("cannot truncate objects on {} yet: {}", describeChain(chain), words(e));
      }
    }
    co_await headChanged(osts_, chain).exclusiveJoin(timer_.afterDelay(options_.retryDelay));
  }
}

kj::Promise<int> Truncations::cut(ChainHead head, const Cuts& cuts) {
  auto control = controlOf(osts_, head);
  int error = 0;
  for (size_t begin = 0; begin < cuts.size(); begin += kCutObjectsMax) {
    size_t count = std::min(kCutObjectsMax, cuts.size() - begin);
    auto request = control.truncateRequest();
    head.address(request);
    auto list = request.initCuts(count);
    for (size_t i = 0; i < count; ++i) {
      auto id = encodeObjectId(cuts[begin + i].object);
      list[i].setObject(kj::arrayPtr(id.data(), id.size()));
      list[i].setSizeBytes(cuts[begin + i].sizeBytes);
    }
    auto response = co_await request.send();
    KJ_REQUIRE(response.getErrors().size() == count, "OST reply has the wrong number of objects");
    for (int each : response.getErrors())
      if (each != 0) error = each;
  }
  co_return error;
}

}  // namespace trainfs::mds
