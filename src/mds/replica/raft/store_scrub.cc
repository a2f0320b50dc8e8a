#include "mds/replica/raft/store_scrub.h"

#include <kj/debug.h>
#include <xxhash.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kScrubStepBytes = 1 * kMiB;
constexpr kj::Duration kScrubReplyTimeout = 10 * kj::SECONDS, kScrubPeerSilence = 2 * kj::SECONDS,
                       kScrubPoll = 200 * kj::MILLISECONDS;
constexpr int kScrubAttempts = 3;

struct RangeDigest {
  uint64_t digest = 0;
  std::optional<std::string> next;
};

// Replicas of different releases compare the results, so this function must never change.
RangeDigest digestRange(const View& view, const std::string& from) {
  RangeDigest range;
  size_t bytes = 0;
  view.scan(from, "", [&](std::string_view key, std::string_view value) {
    range.digest = XXH3_64bits_withSeed(key.data(), key.size(), range.digest);
    if (bytes >= kScrubStepBytes) {
      range.next = key;
      return false;
    }
    range.digest = XXH3_64bits_withSeed(value.data(), value.size(), range.digest);
    bytes += key.size() + value.size();
    return true;
  });
  range.digest |= 1;
  return range;
}

}  // namespace

StoreScrub::StoreScrub(ReplicaStorage& storage, const Consensus& consensus, kj::Timer& timer,
                       ReplicaId self, Hooks hooks)
    : storage_(storage),
      consensus_(consensus),
      timer_(timer),
      self_(self),
      hooks_(std::move(hooks)) {}

// ---- every replica ----

void StoreScrub::receive(ScrubStep step) {
  if (step.outvoted == 0) return begin(std::move(step));
  if (term_ == consensus_.vote().term && step.outvoted == own_.number && own_.records != 0)
    storage_.store().damage().note("its records differ from those of the majority of the replicas");
}

void StoreScrub::begin(ScrubStep step) {
  if (std::exchange(term_, consensus_.vote().term) != consensus_.vote().term) own_ = total_ = {};
  step_ = std::move(step);
  digests_.clear();
  isDue_ = hooks_.asked() <= step_.index && !isReading_;
  if (isDue_) return noteApplied();
  finish({.number = step_.number});
}

void StoreScrub::noteApplied() {
  if (!isDue_ || hooks_.applied() != step_.index) return;
  isDue_ = false;
  const ScrubDigest before =
      std::exchange(total_, {.number = step_.number, .changes = storage_.store().changesDigest()});
  ScrubDigest digest{.number = step_.number};
  if (before.number != 0 && before.number + 1 == step_.number)
    digest.changes = (total_.changes - before.changes) | 1;
  if (!step_.readsRecords) return finish(digest);
  reading_ = readRecords(digest).eagerlyEvaluate(nullptr);
}

// It takes the snapshot before it first waits.
kj::Promise<void> StoreScrub::readRecords(ScrubDigest digest) {
  const uint64_t term = term_;
  const auto range = std::make_shared<RangeDigest>();
  std::function<void()> read = [range, from = step_.from,
                                view = std::shared_ptr(storage_.store().snapshotForScrub())] {
    // The store has noted a damaged page, and the digest stays unknown.
    (void)kj::runCatchingExceptions([&] { *range = digestRange(*view, from); });
  };
  isReading_ = true;
  co_await storage_.readInBackground(std::exchange(read, nullptr));
  isReading_ = false;
  cursor_ = range->next;
  if (!cursor_) passEndedAt_ = timer_.now();
  digest.records = range->digest;
  if (term == term_ && digest.number == step_.number) finish(digest);
  progress_.notify();
}

void StoreScrub::finish(const ScrubDigest& digest) {
  own_ = digest;
  if (term_ != consensus_.vote().term) return;
  if (consensus_.isLeader()) return receive(self_, digest);
  if (const auto leader = consensus_.leader()) hooks_.sendDigest(*leader, digest);
}

// ---- the leader ----

void StoreScrub::receive(ReplicaId from, const ScrubDigest& digest) {
  late_.erase(from);
  if (digest.number == step_.number) digests_[from] = digest;
  progress_.notify();
}

bool StoreScrub::isInContact(ReplicaId follower) const {
  const auto heard = heardAt_.find(follower);
  return heard != heardAt_.end() && timer_.now() - heard->second < kScrubPeerSilence;
}

bool StoreScrub::isAwaited(ReplicaId follower) const {
  if (!heardAt_.contains(follower) || digests_.contains(follower)) return false;
  const bool hasMajority = 2 * digests_.size() > consensus_.voters();
  return !hasMajority || (!late_.contains(follower) && isInContact(follower));
}

// The request precedes every later entry on its way to a follower, which can thus stop there.
kj::Promise<StoreScrub::Verdict> StoreScrub::lead(std::optional<std::string> from) {
  while (isLeadingStep_ || isReading_) co_await progress_.wait();
  isLeadingStep_ = true;
  KJ_DEFER(isLeadingStep_ = false; progress_.notify());
  const auto requireLead = [this, term = consensus_.vote().term] {
    if (!hooks_.serves() || consensus_.vote().term != term)
      kj::throwFatalException(
          KJ_EXCEPTION(DISCONNECTED, "this replica is not the leader of the MDT"));
  };
  requireLead();
  begin({.number = step_.number + 1,
         .index = consensus_.lastIndex(),
         .from = from.value_or(""),
         .readsRecords = from.has_value()});
  for (const Member& member : consensus_.members())
    if (heardAt_.contains(member.id)) hooks_.sendStep(member, step_);
  const auto followers = consensus_.followerIds();
  const auto deadline = timer_.now() + kScrubReplyTimeout;
  const auto awaits = [&](ReplicaId id) { return timer_.now() < deadline && isAwaited(id); };
  while (!digests_.contains(self_) || std::ranges::any_of(followers, awaits)) {
    co_await progress_.wait().exclusiveJoin(timer_.afterDelay(kScrubPoll));
    requireLead();
  }
  for (const ReplicaId id : followers)
    if (isAwaited(id)) late_.insert(id);
  Verdict verdict{.next = cursor_, .problems = {}};
  for (const auto& [id, digest] : digests_)
    if (own_.changes != 0 && digest.changes != 0 && digest.changes != own_.changes)
      verdict.changesDiffer = true;
  if (from) judgeRecords(verdict);
  requireLead();
  co_return verdict;
}

void StoreScrub::judgeRecords(Verdict& verdict) {
  const auto recordsOf = [&](ReplicaId id) {
    return digests_.contains(id) ? digests_.at(id).records : 0;
  };
  std::map<uint64_t, size_t> votes;
  uint64_t majority = 0;
  size_t ableVoters = 0;  // an older program computes no digest
  for (const ReplicaId id : consensus_.voterIds()) {
    ableVoters += id == self_ || heardAt_.contains(id) ? 1 : 0;
    const uint64_t digest = recordsOf(id);
    if (digest != 0 && 2 * ++votes[digest] > consensus_.voters()) majority = digest;
  }
  for (const ReplicaId id : consensus_.followerIds())
    if (recordsOf(id) == 0 && isInContact(id)) verdict.missed.push_back(id);
  const bool isUndecided = majority == 0 && votes.size() > 1;
  verdict.isConfirmed = majority != 0 || (!isUndecided && 2 * ableVoters <= consensus_.voters());
  if (isUndecided) verdict.problems.emplace_back("the replicas differ, and no majority agrees");
  isPassUndecided_ = isUndecided || (isPassUndecided_ && !step_.from.empty());
  if (isPassUndecided_ || !verdict.next) isUndecided_ = isPassUndecided_;
  for (const Member& member : consensus_.members()) {
    if (majority == 0 || recordsOf(member.id) == 0 || recordsOf(member.id) == majority) continue;
    verdict.problems.push_back("the replica at " + member.address +
                               " differs from the majority, and replaces its store");
    if (member.id == self_)
      receive({.outvoted = step_.number});
    else
      hooks_.sendStep(member, {.outvoted = step_.number});
  }
  for (const auto& problem : verdict.problems)
    spdlog::error("at log entry {}, {}", step_.index, problem);
}

// Whether to repeat the step for a follower that has missed it. One that has just started drops
// requests until it knows the leader. Each gets one repetition, so that a slow one delays little.
bool StoreScrub::awaitsAgain(const Verdict& verdict, std::set<ReplicaId>& repeated) {
  const size_t before = repeated.size();
  for (const ReplicaId id : verdict.missed)
    if (repeated.insert(id).second) late_.erase(id);
  return repeated.size() > before;
}

kj::Promise<ReplicaComparison> StoreScrub::compareAll() {
  ReplicaComparison all;
  if (consensus_.voters() == 1) {
    all.isConfirmed = !storage_.store().damage().isFound();
    co_return all;
  }
  late_.clear();
  std::set<ReplicaId> repeated;
  for (std::optional<std::string> from = ""; from && all.isConfirmed;) {
    Verdict verdict = co_await lead(from);
    for (int attempt = 1; attempt < kScrubAttempts && !verdict.isConfirmed; ++attempt)
      verdict = co_await lead(from);
    all.problems.insert(verdict.problems.begin(), verdict.problems.end());
    all.isConfirmed = verdict.isConfirmed;
    if (!awaitsAgain(verdict, repeated)) from = verdict.next;
  }
  co_return all;
}

// Different changes can lead to the same records, for example in two releases. So they only start
// a comparison of the records.
kj::Promise<void> StoreScrub::run(ScrubPace pace) {
  const auto startedAt = timer_.now();
  for (auto mayHurryAt = startedAt;;) {
    co_await timer_.afterDelay(pace.step);
    const auto nextPassAt = passEndedAt_ ? *passEndedAt_ + pace.rest : startedAt + pace.start;
    auto from = cursor_;
    if (!from && timer_.now() >= nextPassAt) from = "";
    const bool hasChanges = consensus_.voters() > 1 && consensus_.lastIndex() != step_.index;
    if (!hooks_.serves() || isLeadingStep_ || (!from && !hasChanges)) continue;
    try {
      const Verdict verdict = co_await lead(from);
      if (!verdict.changesDiffer || timer_.now() < mayHurryAt) continue;
      spdlog::warn("the replicas have made different changes; comparing their stores");
      co_await compareAll();
      mayHurryAt = timer_.now() + pace.rest;
    } catch (const kj::Exception& exception) {
      spdlog::debug("a step of the scrub was interrupted: {}", words(exception));
    }
  }
}

}  // namespace trainfs::mds
