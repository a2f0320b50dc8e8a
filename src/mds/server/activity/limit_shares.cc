#include "mds/server/activity/limit_shares.h"

#include <algorithm>
#include <cmath>

namespace trainfs::mds {
namespace {

// A subject with more members is divided at most this often.
constexpr size_t kAlwaysDividedMembers = 64;
constexpr uint64_t kDivideEveryMs = 100, kSweepEveryMs = 10'000;

}  // namespace

void LimitShares::setRules(std::vector<activity::LimitRule> rules) {
  if (rules == rules_) return;
  rules_ = std::move(rules);
  for (auto& [key, subject] : subjects_) {
    subject.limit = activity::limitOf(rules_, key.first, key.second);
    subject.dividedAmong = 0;
  }
}

// The margin lets a mount speed up, and the floor lets an idle one start.
double LimitShares::needOf(const Subject& subject, const Member& member,
                           activity::Resource resource) {
  const auto limit = static_cast<double>(subject.limit[resource]);
  const double floor = limit / 16 / static_cast<double>(subject.members.size() + 1);
  return std::clamp(1.5 * static_cast<double>(member.used[resource]), floor, limit);
}

void LimitShares::expire(Subject& subject, uint64_t nowMs) {
  members_ -= std::erase_if(subject.members,
                            [nowMs](const auto& each) { return each.second.expiresMs < nowMs; });
}

void LimitShares::divide(Subject& subject, uint64_t nowMs) {
  expire(subject, nowMs);
  subject.dividedAmong = subject.members.size();
  subject.dividedMs = nowMs;
  for (const auto resource : {activity::kBytes, activity::kOperations}) {
    std::vector<double> needs;
    for (const auto& [session, member] : subject.members)
      needs.push_back(needOf(subject, member, resource));
    std::ranges::sort(needs);
    const auto limit = static_cast<double>(subject.limit[resource]);
    double left = limit;
    size_t wanting = needs.size();
    for (const double need : needs) {
      if (need * static_cast<double>(wanting) > left) break;
      left -= need;
      --wanting;
    }
    subject.divisions[resource] =
        wanting != 0
            ? Division{left / static_cast<double>(wanting), 0}
            : Division{limit, left / static_cast<double>(std::max<size_t>(needs.size(), 1))};
  }
}

activity::Rates LimitShares::share(uint64_t session, const activity::Demand& demand, uint64_t nowMs,
                                   uint64_t lifetimeMs) {
  if (nowMs - sweptMs_ >= kSweepEveryMs) {
    sweptMs_ = nowMs;
    for (auto& [key, subject] : subjects_) expire(subject, nowMs);
    std::erase_if(subjects_, [](const auto& each) { return each.second.members.empty(); });
  }
  auto found = subjects_.find({demand.scope, demand.subject});
  if (found == subjects_.end()) {
    const auto limit = activity::limitOf(rules_, demand.scope, demand.subject);
    if (limit == activity::Rates{} || members_ >= kMembersMax) return limit;
    found = subjects_.emplace(std::pair(demand.scope, demand.subject), Subject{limit}).first;
  }
  Subject& subject = found->second;
  const Member member{demand.rates, nowMs + lifetimeMs};
  if (members_ < kMembersMax || subject.members.contains(session))
    members_ += subject.members.insert_or_assign(session, member).second ? 1 : 0;
  if (subject.dividedAmong <= kAlwaysDividedMembers || nowMs - subject.dividedMs >= kDivideEveryMs)
    divide(subject, nowMs);
  // Members that have joined since the division dilute it.
  const double part = std::min(1.0, activity::ratio(subject.dividedAmong, subject.members.size()));
  activity::Rates share{};
  for (const auto resource : {activity::kBytes, activity::kOperations}) {
    if (subject.limit[resource] == 0) continue;
    const auto [level, spare] = subject.divisions[resource];
    const double rate = part * (std::min(needOf(subject, member, resource), level) + spare);
    share[resource] = std::clamp<uint64_t>(std::llround(rate), 1, subject.limit[resource]);
  }
  return share;
}

}  // namespace trainfs::mds
