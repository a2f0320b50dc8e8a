#include "manager/space/member_moves.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "drain.capnp.h"
#include "manager/space/file_scan.h"

namespace trainfs::manager {
namespace {

// A target leaves half of what MDT0 allows it to rebuilds, and a slow one takes at most half of a
// sender's moves.
constexpr uint32_t kMembersReceivedMax = 2, kMembersSentMax = 4;
constexpr Milliseconds kMemberPoll{200};
// The whole state is large. An MDS that cannot list the moving chains is asked for it more often.
constexpr std::chrono::seconds kMemberStateAgeMax{10}, kMemberFallbackAgeMax{2};
constexpr std::chrono::seconds kMemberStalledAfter{30};

}  // namespace

const ChainRow* findChainRow(const ClusterMap& map, uint32_t chain) {
  const auto found = std::ranges::lower_bound(map.chains, ChainId{chain}, {}, &ChainRow::id);
  return found != map.chains.end() && found->id.value == chain ? &*found : nullptr;
}

MemberMoves::MemberMoves(RunningJob& job, ClusterState& state, Ended ended)
    : job_(job), state_(state), ended_(std::move(ended)) {}

void MemberMoves::add(const ChainRow& row, MovePlan plan) {
  const uint32_t sender = row.isGroup() ? plan.pieces[0].ost : row.head()->ost;
  waiting_.push_back({.chain = row.id, .sender = sender, .plan = std::move(plan)});
}

void MemberMoves::run() {
  if (waiting_.empty()) return;
  for (startMore(); !running_.empty(); startMore()) {
    job_.pause(kMemberPoll);
    if (Clock::now() >= refreshed_ + kMemberStateAgeMax) refreshState();
    const auto moving = stillMoving();
    running_.remove_if([&](Move& move) {
      if (!moving.contains(move.chain.value))
        ended_(move.plan, Outcome::kMoved, "");
      else if (hasStalled(move))
        ended_(move.plan, Outcome::kStalled,
               "chain " + chainName(move.chain) + ": a member is down; see `tfs health`");
      else
        return false;
      --sending_[move.sender];
      --receiving_[move.plan.targets[0]];
      return true;
    });
  }
  refreshState();
}

void MemberMoves::startMore() {
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    const auto move = next++;
    const uint32_t target = move->plan.targets[0];
    if (sending_[move->sender] >= kMembersSentMax || receiving_[target] >= kMembersReceivedMax)
      continue;
    job_.check();
    const bool isUseful = isStillUseful(move->plan);
    if (const auto problem = isUseful ? start(*move) : ""; !isUseful || !problem.empty()) {
      ended_(move->plan, Outcome::kNotStarted, problem);
      waiting_.erase(move);
      continue;
    }
    ++sending_[move->sender];
    ++receiving_[target];
    running_.splice(running_.end(), waiting_, move);
  }
}

// A plan can wait for hours, in which users write and delete.
bool MemberMoves::isStillUseful(const MovePlan& plan) const {
  const auto from = state_.space.find(plan.pieces[0].ost), to = state_.space.find(plan.targets[0]);
  if (from == state_.space.end() || to == state_.space.end()) return false;
  return to->second.availableBytes > plan.pieces[0].bytes &&
         striping::OstFill::of(from->first, from->second).fill() >
             striping::OstFill::of(to->first, to->second).fill();
}

std::string MemberMoves::start(const Move& move) {
  auto& cluster = job_.context().cluster();
  auto request =
      cluster.service<rpc::DrainService>(cluster.mds(0).drainServiceRequest()).moveMemberRequest();
  request.setChain(move.chain.value);
  request.setFrom(move.plan.pieces[0].ost);
  request.setTo(move.plan.targets[0]);
  const auto reply = cluster.call(request);
  if (reply.getError() == 0) return "";
  return "chain " + chainName(move.chain) + ": " + reply.getMessage().cStr();
}

std::set<uint32_t> MemberMoves::stillMoving() {
  std::vector<uint32_t> chains;
  for (const Move& move : running_) chains.push_back(move.chain.value);
  const auto reply = retrying(job_.context(), [&](Cluster& cluster) {
    auto request = cluster.managerService(0).statusRequest();
    request.setChains(kj::arrayPtr(std::as_const(chains).data(), chains.size()));
    return cluster.call(request);
  });
  std::set<uint32_t> moving;
  if (reply.getListsMoving()) {
    for (const uint32_t chain : reply.getMoving()) moving.insert(chain);
    return moving;
  }
  if (Clock::now() < refreshed_ + kMemberFallbackAgeMax) return {chains.begin(), chains.end()};
  refreshState();
  for (const uint32_t chain : chains)
    if (const ChainRow* row = findChainRow(state_.map, chain);
        row != nullptr && std::ranges::any_of(row->members, &ChainMember::leaving))
      moving.insert(chain);
  return moving;
}

void MemberMoves::refreshState() {
  state_ = fetchState(job_.context());
  refreshed_ = Clock::now();
}

bool MemberMoves::hasStalled(Move& move) const {
  const ChainRow* row = findChainRow(state_.map, move.chain.value);
  const auto isDown = [](const ChainMember& each) { return !each.leaving && !each.getsChanges(); };
  if (row == nullptr || std::ranges::none_of(row->members, isDown)) {
    move.stalledSince.reset();
    return false;
  }
  if (!move.stalledSince) move.stalledSince = refreshed_;
  return refreshed_ >= *move.stalledSince + kMemberStalledAfter;
}

}  // namespace trainfs::manager
