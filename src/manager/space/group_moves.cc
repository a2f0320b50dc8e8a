#include "manager/space/group_moves.h"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <utility>
#include <vector>

#include "manager/space/file_scan.h"
#include "trainfs/base/logging.h"

namespace trainfs::manager {
namespace {

// Users write and delete meanwhile, which the balancer does not see.
constexpr std::chrono::minutes kMeasurementAgeMax{10};
constexpr Milliseconds kTargetPoll{200};

uint64_t relocatedBytes(const MovePlan& plan) {
  uint64_t bytes = 0;
  for (size_t i = 0; i < plan.pieces.size(); ++i)
    if (plan.targets[i] != plan.pieces[i].ost) bytes += plan.pieces[i].bytes;
  return bytes;
}

}  // namespace

GroupMoves::GroupMoves(RunningJob& job, ClusterState state, const striping::FillGroup& group)
    : job_(job),
      state_(std::move(state)),
      pool_(group.pool),
      tier_(group.tier),
      balancer_(group, fillGroupsOf(state_), job.threshold(), {}),
      othersLeftBytes_(job.progress().bytesLeft -
                       std::min(job.progress().bytesLeft, balancer_.bytesLeft())) {}

void GroupMoves::run() {
  do {
    offerChains();
    while (offerFiles()) job_.check();
  } while (balancer_.beginNextPass());
}

// ---- replicated and encoded data ----

void GroupMoves::offerChains() {
  if (state_.map.chains.empty()) return;
  if (!chainBytes_) {
    job_.progress().message = "adding up the data of each chain";
    chainBytes_.emplace();
    for (FileScan scan(job_.context(), state_.mdts); !scan.isComplete(); job_.check())
      scan.next({}, &*chainBytes_);
  }
  measureIfStale();
  job_.progress().message = "moving replicas";
  // The small chains come last, where they fill the gaps.
  std::vector<std::pair<uint32_t, uint64_t>> chains(chainBytes_->begin(), chainBytes_->end());
  std::ranges::sort(chains, std::greater(), &std::pair<uint32_t, uint64_t>::second);
  MemberMoves moves(job_, state_, std::bind_front(&GroupMoves::memberMoveEnded, this));
  for (const auto& [chain, bytes] : chains) {
    job_.check();
    if (!balancer_.wantsMore()) break;
    const ChainRow* row = findChainRow(state_.map, chain);
    if (row == nullptr) continue;
    for (const uint32_t source : balancer_.sources()) {
      if (row->find(source) == nullptr) continue;
      const auto candidate = memberCandidate(*row, source, bytes, state_.map);
      const auto plan = candidate ? balancer_.consider(*candidate) : std::nullopt;
      if (!plan) continue;
      pendingBytes_ += plan->pieces[0].bytes;
      moves.add(*row, *plan);
      break;
    }
  }
  moves.run();
}

void GroupMoves::memberMoveEnded(const MovePlan& plan, MemberMoves::Outcome outcome,
                                 const std::string& problem) {
  pendingBytes_ -= plan.pieces[0].bytes;
  if (outcome == MemberMoves::Outcome::kNotStarted) balancer_.undo(plan);
  if (outcome == MemberMoves::Outcome::kMoved) {
    job_.progress().bytesMoved += plan.pieces[0].bytes;
    ++job_.progress().membersMoved;
  }
  if (!problem.empty()) problem_ = problem;
  noteProgress();
}

// ---- single copies ----

bool GroupMoves::offerFiles() {
  auto& moves = job_.context().moves();
  const uint64_t movedBefore = job_.progress().filesMoved;
  bool hasSkipped = false;
  for (FileScan scan(job_.context(), state_.mdts); !scan.isComplete() && wantsMore();) {
    job_.progress().message = "moving files";
    for (const auto& file : scan.next(balancer_.sources())) {
      measureIfStale();
      Offer offer = Offer::kWait;
      job_.await([&] {
        offer = moves.offer(file.layout, file.sizeBytes);
        return offer != Offer::kWait;
      });
      if (!wantsMore()) break;
      hasSkipped = hasSkipped || offer == Offer::kSkip;
      if (offer == Offer::kSkip) continue;
      const auto candidate = fileCandidate(file, state_.map);
      if (const auto plan = candidate ? planFile(*candidate) : std::nullopt) moveFile(file, *plan);
    }
    job_.check();
  }
  job_.await([&] { return moves.pending() == 0; });
  return hasSkipped && job_.progress().filesMoved != movedBefore;
}

// If the best target has enough moves pending, another one takes the file, or else it waits.
std::optional<MovePlan> GroupMoves::planFile(const Candidate& candidate) {
  auto& moves = job_.context().moves();
  const auto takesMore = [&](uint32_t ost) { return moves.takesMore(ost); };
  const Candidate elsewhere{candidate.pieces,
                            [&](size_t piece, uint32_t ost, const std::vector<uint32_t>& targets) {
                              return takesMore(ost) && candidate.allows(piece, ost, targets);
                            }};
  for (;; job_.check()) {
    auto plan = balancer_.consider(candidate);
    if (!plan || std::ranges::all_of(plan->targets, takesMore)) return plan;
    balancer_.undo(*plan);
    plan = balancer_.consider(elsewhere);
    if (plan) return plan;
    moves.wait(kTargetPoll);
  }
}

void GroupMoves::moveFile(const ScannedFile& file, const MovePlan& plan) {
  pendingBytes_ += relocatedBytes(plan);
  job_.context().moves().submit({.inode = file.inode,
                                 .target = plannedLayout(file, plan, state_.map.config),
                                 .ifGeneration = file.layout.generation},
                                file.layout, file.sizeBytes,
                                [this, inode = file.inode, plan](const client::MoveResult& result) {
                                  pendingBytes_ -= relocatedBytes(plan);
                                  job_.progress().bytesMoved += result.bytesCopied;
                                  if (result.error == 0)
                                    ++job_.progress().filesMoved;
                                  else
                                    balancer_.undo(plan);
                                  if (result.error != 0 && result.error != ESTALE)
                                    problem_ = describeProblem(inode, result.message);
                                  noteProgress();
                                });
}

bool GroupMoves::wantsMore() {
  if (balancer_.wantsMore()) return true;
  job_.await([&] { return job_.context().moves().pending() == 0 || balancer_.wantsMore(); });
  return balancer_.wantsMore();
}

void GroupMoves::measureIfStale() {
  if (Clock::now() < measured_ + kMeasurementAgeMax) return;
  job_.await([&] { return job_.context().moves().pending() == 0; });
  const std::string message = job_.progress().message;
  state_ = job_.measure();
  job_.progress().message = message;
  measured_ = Clock::now();
  const auto groups = fillGroupsOf(state_);
  for (const auto& group : groups)
    if (group.pool == pool_ && group.tier == tier_)
      balancer_ = Balancer(group, groups, job_.threshold(), balancer_.pass());
}

void GroupMoves::noteProgress() {
  job_.progress().bytesLeft = othersLeftBytes_ + balancer_.bytesLeft() + pendingBytes_;
}

}  // namespace trainfs::manager
