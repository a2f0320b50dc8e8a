#include "oss/control/scrub_pass.h"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <stdexcept>
#include <utility>

#include "oss/chain/marks.h"
#include "oss/store/index/index_keys.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// The repair of a fragment returns EROFS for most errors of the disk.
const char* describeRepairError(int error) {
  return error == EROFS ? "this OST cannot store it" : std::strerror(error);
}

}  // namespace

ScrubPass::ScrubPass(Ost& ost, Workers workers, ScrubRecord record, Owner owner,
                     std::stop_token stop)
    : ost_(ost),
      workers_(workers),
      record_(std::move(record)),
      owner_(std::move(owner)),
      stop_(std::move(stop)) {}

void ScrubPass::run() {
  if (record_.status.objectsTotal == 0) {
    uint64_t total = 0;
    forEachObject({}, [&](const ObjectId&, bool) { ++total; });
    record_.status.objectsTotal = total;
  }
  forEachObject(indexKey(record_.object),
                [&](const ObjectId& object, bool hasRecord) { scrubObject(object, hasRecord); });
  for (const ChainEpochPtr& epoch : ost_.chains.epochs()) {
    if (!epoch->row.isGroup() || !epoch->serves()) continue;
    for (const auto& worker : workers_) restoreMissingFragments(epoch->row.id, *worker);
  }
  if (uncompared_ > 0)
    spdlog::warn(
        "{}: scrub: {} objects match their checksums, but could not be compared with "
        "their other copies; run `tfs scrub start` when `tfs health` reports no problem",
        ost_.name, uncompared_);
}

void ScrubPass::forEachObject(std::string from, const Visit& visit) {
  ObjectIndex::Reader reader(*ost_.index);
  while (true) {
    const auto keys = reader.keys({}, from, kPageKeys);
    if (!keys)
      throw std::runtime_error(std::string("cannot read the index: ") +
                               std::strerror(keys.error().code()));
    for (const auto& key : *keys) {
      // The marks of chains follow all records, and reveal the replicas that have lost theirs.
      const auto settled = ChainMarks::settledObjectOf(reader, key);
      if (settled && reader.find(*settled).errnoOrZero() == ENOENT) visit(*settled, false);
      if (key.size() == kObjectIdBytes) visit(objectOfIndexKey(key), true);
    }
    if (keys->size() < kPageKeys) return;
    from = keys->back() + '\0';
    pace(kStepBytesLeast);
  }
}

// Replicas without a record come last and out of order, so they do not move the stored position.
void ScrubPass::scrubObject(const ObjectId& object, bool hasRecord) {
  uint64_t unstoredBlock = 0;
  uint64_t& nextBlock = hasRecord ? record_.nextBlock : unstoredBlock;
  if (hasRecord && object != record_.object) {
    record_.object = object;
    nextBlock = 0;
  }
  if (nextBlock == ScrubRecord::kObjectDone) return;
  Finding finding = verifyData(object, nextBlock);
  // Clients still read the other blocks of a corrupt fragment, and a table may contradict them.
  if (finding != Finding::kAbsent && (finding != Finding::kCorrupt || fragmentOf(object)))
    finding = std::max(finding, compareCopies(object));
  count(object, finding);
  nextBlock = ScrubRecord::kObjectDone;
  owner_.progress(record_);
}

void ScrubPass::count(const ObjectId& object, Finding finding) {
  ScrubStatus& status = record_.status;
  // A fragment whose repair has failed is unsealed, so the pass meets it again as a missing one.
  if (finding == Finding::kCorrupt && std::ranges::count(status.corruptObjects, object) > 0) return;
  if (finding == Finding::kRepaired) ++status.repaired;
  if (finding == Finding::kCorrupt) {
    ++status.corrupt;
    if (status.corruptObjects.size() < ScrubStatus::kCorruptObjectsMax)
      status.corruptObjects.push_back(object);
  }
  status.objectsTotal = std::max(status.objectsTotal, ++status.objectsDone);
}

// A fragment that has left no trace on this OST shows only in the lists of the other members.
void ScrubPass::restoreMissingFragments(ChainId group, WorkerThread& worker) {
  auto deadline = Clock::now() + kRetryTimeout;
  for (std::optional<ObjectId> after = ObjectId{}; after;) {
    awaitLease();
    const auto page = worker.call<Result<ChainMarks::Page>>(
        stop_, [group, from = *after, index = ost_.target.index](DataWorker& own) {
          return own.groups(*own.findOst(index)).findMissing(group, from);
        });
    if (stop_.stop_requested()) throw Stopped{};
    if (!*page) {
      if (!awaitRetry(group, deadline)) return;
      continue;
    }
    for (const ObjectId& fragment : (*page)->objects) {
      const auto restore = [group, fragment](DataWorker& own, uint32_t ost) {
        return scrubMissingFragment(own, ost, group, fragment);
      };
      const ScrubStep step = callWithGroup(fragment, restore);
      if (step.foundCorrupt)
        count(fragment, step.error == 0 ? Finding::kRepaired : Finding::kCorrupt);
      if (step.error != 0)
        spdlog::warn("{}: scrub: cannot rebuild the missing fragment {}: {}; check `tfs health`",
                     ost_.name, objectIdHex(fragment), describeRepairError(step.error));
      pace(kStepBytesLeast);
    }
    after = (*page)->last;
    deadline = Clock::now() + kRetryTimeout;
    pace(kStepBytesLeast);
  }
}

ScrubPass::Finding ScrubPass::verifyData(const ObjectId& object, uint64_t& nextBlock) {
  bool repaired = false;
  uint32_t corruptPieces = 0;
  int error = 0;
  // The end never moves up, or a fast writer could hold the pass for ever.
  uint64_t end = ObjectStore::kNoBlock;
  for (uint64_t block = nextBlock; block < end && corruptPieces < kCorruptPiecesMax;) {
    const ScrubStep step = verifyPiece(object, block);
    if (step.absent) {
      pace(kStepBytesLeast);
      return Finding::kAbsent;
    }
    if (step.resigned && step.error == ESTALE) return Finding::kRepaired;  // by the resync
    repaired = repaired || step.foundCorrupt;
    if (step.error != 0) {
      error = step.error;
      ++corruptPieces;
    }
    block = step.nextBlock;
    end = std::min(end, step.endBlock);
    // A pass that resumes must find the corruption again, because it is not counted yet.
    if (error == 0) nextBlock = block;
    record_.status.bytesDone += step.bytes;
    pace(std::max(step.bytes, kStepBytesLeast));
  }
  if (error == 0) return repaired ? Finding::kRepaired : Finding::kFine;
  if (error == EIO)
    spdlog::error(
        "{}: scrub: object {} is corrupt, and no good copy is available; restore its "
        "file from a backup",
        ost_.name, objectIdHex(object));
  else
    logFailure(object, error);
  return Finding::kCorrupt;
}

void ScrubPass::logFailure(const ObjectId& object, int error) const {
  spdlog::error(
      "{}: scrub: cannot verify or repair object {}: {}; check `tfs health`, then run "
      "`tfs scrub start`",
      ost_.name, objectIdHex(object), describeRepairError(error));
}

// Retries until the piece is verified, is beyond repair, or the time is up. So after a resignation,
// the pass waits for the resync and verifies its result.
ScrubStep ScrubPass::verifyPiece(const ObjectId& object, uint64_t block) {
  bool foundCorrupt = false, resigned = false;
  for (auto deadline = Clock::now() + kRetryTimeout;;) {
    ScrubStep step =
        call(object, [object, block, buffer = buffer_](DataWorker& worker, uint32_t ost) {
          return scrubPiece(worker, ost, object, block, buffer);
        });
    if (step.resigned && resigned) step.error = EIO;  // the resync has not helped
    if (step.chain && (step.error == 0 || step.resigned)) stalled_.erase(*step.chain);
    step.foundCorrupt = foundCorrupt = foundCorrupt || step.foundCorrupt;
    step.resigned = resigned = resigned || step.resigned;
    if (step.error == 0 || step.error == EIO || !awaitRetry(step.chain, deadline)) return step;
  }
}

ScrubPass::Finding ScrubPass::compareCopies(const ObjectId& object) {
  const auto compare = [object](DataWorker& worker, uint32_t ost) {
    return scrubCopies(worker, ost, object);
  };
  for (auto deadline = Clock::now() + kRetryTimeout;;) {
    const ScrubStep step =
        fragmentOf(object) ? callWithGroup(object, compare) : call(object, compare);
    if (!step.chain) return Finding::kFine;
    if (step.error == 0) stalled_.erase(*step.chain);
    if (step.foundCorrupt && step.error != 0 && step.error != EIO) {
      logFailure(object, step.error);
      return Finding::kCorrupt;
    }
    if (step.foundCorrupt && step.error != 0 && fragmentOf(object)) {
      spdlog::error(
          "{}: scrub: too few good fragments of the object of fragment {} exist; restore its file "
          "from a backup or, if no file has it, run `tfs fsck --repair`",
          ost_.name, objectIdHex(object));
      return Finding::kCorrupt;
    }
    if (step.foundCorrupt && step.error != 0) {
      spdlog::error(
          "{}: scrub: the copies of object {} differ, and none has a majority; restore "
          "its file from a backup",
          ost_.name, objectIdHex(object));
      return Finding::kCorrupt;
    }
    if (step.foundCorrupt) {
      // The outvoted member is absent from comparisons until its resync ends.
      if (step.epoch)
        awaitChain(*step.chain, step.epoch->serving, step.epoch->row.epoch + 1, deadline);
      return Finding::kRepaired;
    }
    if (step.error != 0 && fragmentOf(object)) ++uncompared_;
    if (step.error == 0 || !step.epoch || !step.epoch->isHead()) return Finding::kFine;
    // After EIO, the scrubber of the member that failed repairs or reports its replica.
    if (step.error == EIO || !awaitRetry(step.chain, deadline)) {
      ++uncompared_;
      return Finding::kFine;
    }
  }
}

// ---- waiting ----

ScrubStep ScrubPass::call(const ObjectId& object, Step step) {
  awaitLease();
  const auto result = workers_[workerOf(object, workers_.size())]->call<ScrubStep>(
      stop_, [step = std::move(step), index = ost_.target.index](DataWorker& worker) {
        return step(worker, *worker.findOst(index));
      });
  if (stop_.stop_requested()) throw Stopped{};
  return *result;
}

// A change of the row interrupts a step that asks the other members, and the scrub after a loss
// begins amid such changes. It does not wait for a member that is down, and a member that is silent
// delays the pass only once.
ScrubStep ScrubPass::callWithGroup(const ObjectId& fragment, const Step& step) {
  const auto isDown = [](const ChainMember& member) { return member.complete && !member.serves(); };
  for (auto deadline = Clock::now() + kRetryTimeout;;) {
    const ScrubStep result = call(fragment, step);
    if (!result.chain || (result.error != ESTALE && result.error != EAGAIN)) return result;
    const ChainEpochPtr epoch = chainEpochOf(ost_, *result.chain);
    if (!epoch || !epoch->serves() || std::ranges::any_of(epoch->row.members, isDown) ||
        silentGroups_.contains(*result.chain) || !awaitRetry(result.chain, deadline))
      return result;
    if (Clock::now() >= deadline) silentGroups_.insert(*result.chain);
  }
}

// Waits until this OST serves the chain. Returns false if an earlier wait has timed out, so that a
// chain that stays down delays the pass only once.
bool ScrubPass::awaitChain(ChainId chain, uint32_t servingLeast, uint32_t epochLeast,
                           Clock::time_point& deadline) {
  if (stalled_.contains(chain)) return false;
  while (true) {
    pause(kPoll);
    if (awaitLease()) deadline = Clock::now() + kRetryTimeout;
    if (Clock::now() >= deadline) {
      stalled_.insert(chain);
      return true;
    }
    const ChainEpochPtr epoch = chainEpochOf(ost_, chain);
    if (epoch && epoch->serves() && !epoch->ended && epoch->serving >= servingLeast &&
        epoch->row.epoch >= epochLeast)
      return true;
  }
}

// Returns whether to try again.
bool ScrubPass::awaitRetry(std::optional<ChainId> chain, Clock::time_point& deadline) {
  if (awaitLease()) {
    deadline = Clock::now() + kRetryTimeout;
    return true;
  }
  if (chain) return awaitChain(*chain, 1, 0, deadline);
  pause(std::chrono::seconds(1));
  return Clock::now() < deadline;
}

// Without MDT0's lease, the OST neither knows its chains nor can repair. Nor can it on a failed
// disk. A replica that has lost its mark would pass for a single copy until its resync, or
// until a former member has that mark back. Returns whether it waited.
bool ScrubPass::awaitLease() {
  const auto mayLackMarks = [&](const ChainEpochPtr& epoch) {
    if (epoch->isFormer && !epoch->row.isGroup()) return epoch->workersMarked < workers_.size();
    const ChainMember* member = epoch->row.find(ost_.target.index);
    return member != nullptr && member->isNew;
  };
  const auto mustWait = [&] {
    return !ost_.leases[0].holds() || ost_.disk.failed || ost_.index->isDamaged() ||
           (ost_.index->hasLostRecords() && Clock::now() < resyncDeadline_ &&
            std::ranges::any_of(ost_.chains.epochs(), mayLackMarks));
  };
  bool waited = false;
  for (; mustWait(); waited = true) pause(kPoll);
  return waited;
}

void ScrubPass::pace(uint64_t bytes) {
  const uint64_t rate = owner_.bytesPerSecond();
  const auto now = Clock::now();
  const std::chrono::nanoseconds cost(rate == 0 ? 0 : bytes * std::nano::den / rate);
  paidUntil_ = std::max(paidUntil_ + cost, now);
  pause(paidUntil_ - now);
}

void ScrubPass::pause(Clock::duration length) {
  owner_.progress(record_);
  if (length > Clock::duration::zero()) {
    std::mutex mutex;
    std::condition_variable_any never;
    std::unique_lock lock(mutex);
    never.wait_for(lock, stop_, length, [] { return false; });
  }
  if (stop_.stop_requested()) throw Stopped{};
}

}  // namespace trainfs::oss
