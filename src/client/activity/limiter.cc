#include "client/activity/limiter.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

struct LimitBucket {
  struct Flow {
    uint64_t limit = 0, share = 0;  // per second; 0: no limit
    Limiter::Clock::time_point paidUntil = {};
    uint64_t used = 0;  // since the last demand
    bool wasDelayed = false;
  };
  std::array<Flow, activity::kResources> flows = {};
  Limiter::Clock::time_point demandedAt = {}, usedAt = {};
  bool isStarting = false;  // its last share may have gone to other mounts
};

namespace {

constexpr std::chrono::seconds kShareIsStaleAfter{2}, kBucketLifetime{60};

// The debt stays the same in bytes or operations.
void setShareOfFlow(LimitBucket::Flow& flow, uint64_t share, Limiter::Clock::time_point now) {
  if (share != 0 && flow.paidUntil > now) {
    const auto debt = std::chrono::duration<double>(flow.paidUntil - now);
    flow.paidUntil = now + std::chrono::duration_cast<Limiter::Clock::duration>(
                               std::min<std::chrono::duration<double>>(
                                   debt * activity::ratio(flow.share, share), Limiter::kDelayMax));
  }
  flow.share = share;
}

}  // namespace

void Limiter::setRules(std::vector<activity::LimitRule> rules) {
  {
    const std::lock_guard lock(mutex_);
    if (rules == rules_) return;
    rules_ = std::move(rules);
    std::erase_if(buckets_, [this](const auto& each) {
      const auto& flows = each.second->flows;
      return activity::limitOf(rules_, each.first.first, each.first.second) !=
             activity::Rates{flows[activity::kBytes].limit, flows[activity::kOperations].limit};
    });
    ++rulesVersion_;
    hasRules_ = !rules_.empty();
  }
  hooks_.eased();
}

void Limiter::findBuckets(Caller& caller, Clock::time_point now) {
  caller.isLimited_ = true;
  caller.rulesVersion_ = rulesVersion_.load();  // first, since a new job resets it
  const std::array subjects = {caller.job().name, std::to_string(caller.uid), node_};
  bool isLimited = false;
  for (size_t i = 0; i < subjects.size(); ++i) {
    const std::pair key{static_cast<activity::Scope>(i), subjects[i]};
    const auto limit = activity::limitOf(rules_, key.first, key.second);
    caller.buckets_[i] = nullptr;
    if (limit == activity::Rates{} || (buckets_.size() >= kBucketsMax && !buckets_.contains(key)))
      continue;
    auto& bucket = buckets_[key];
    if (!bucket) {
      bucket = std::make_shared<LimitBucket>();
      for (size_t resource = 0; resource < limit.size(); ++resource)
        bucket->flows[resource] = {limit[resource], limit[resource], now};
    }
    caller.buckets_[i] = bucket;
    isLimited = true;
  }
  caller.isLimited_ = isLimited;
}

Limiter::Clock::duration Limiter::charge(Caller& caller, activity::Resource resource,
                                         uint64_t amount, Clock::time_point now) {
  if (caller.rulesVersion_ == rulesVersion_ && !caller.isLimited_) return {};
  std::unique_lock lock(mutex_);
  if (caller.rulesVersion_ != rulesVersion_) findBuckets(caller, now);
  Clock::duration delay{};
  bool needsShare = false;
  for (const auto& bucket : caller.buckets_) {
    if (!bucket || bucket->flows[resource].limit == 0) continue;
    auto& flow = bucket->flows[resource];
    // A thousand mounts may start together, so a bucket that starts has no credit.
    const auto idleSince = std::max(std::exchange(bucket->usedAt, now), flow.paidUntil);
    if (bucket->demandedAt == Clock::time_point() || now - idleSince > kShareIsStaleAfter)
      needsShare |= !std::exchange(bucket->isStarting, true);
    flow.paidUntil = std::max(flow.paidUntil, bucket->isStarting ? now : now - kBurst);
    flow.wasDelayed |= flow.paidUntil > now;
    delay = std::max(delay, flow.paidUntil - now);
    const std::chrono::duration<double> cost(std::min(activity::ratio(amount, flow.share), 1e3));
    flow.paidUntil = std::min(flow.paidUntil + std::chrono::duration_cast<Clock::duration>(cost),
                              now + kDelayMax);
    flow.used += amount;
  }
  lock.unlock();
  if (needsShare) hooks_.needsShare();
  return delay;
}

std::vector<activity::Demand> Limiter::takeDemands(Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  std::erase_if(buckets_, [now](const auto& each) {
    return each.second.use_count() == 1 && now - each.second->usedAt > kBucketLifetime;
  });
  // Those that have waited longest for a share go first.
  std::vector<decltype(buckets_)::value_type*> active;
  for (auto& each : buckets_)
    if (std::ranges::any_of(each.second->flows, [now](const auto& flow) {
          return flow.used != 0 || flow.paidUntil > now;
        }))
      active.push_back(&each);
  std::ranges::sort(active, {}, [](const auto* each) { return each->second->demandedAt; });
  if (active.size() > activity::kDemandsPerReportMax) active.resize(activity::kDemandsPerReportMax);
  std::vector<activity::Demand> demands;
  for (auto* each : active) {
    LimitBucket& bucket = *each->second;
    auto& demand = demands.emplace_back(activity::Demand{each->first.first, each->first.second});
    const double seconds = std::chrono::duration<double>(now - bucket.demandedAt).count();
    for (size_t resource = 0; resource < bucket.flows.size(); ++resource) {
      auto& flow = bucket.flows[resource];
      const bool wantsMore =
          std::exchange(flow.wasDelayed, false) || bucket.isStarting || flow.paidUntil > now;
      const auto used = static_cast<double>(std::exchange(flow.used, 0));
      demand.rates[resource] =
          wantsMore ? activity::kWantsMore : static_cast<uint64_t>(used / std::max(seconds, 1e-3));
    }
    bucket.demandedAt = now;
    bucket.isStarting = false;
  }
  return demands;
}

void Limiter::setShares(const std::vector<activity::Demand>& demands,
                        const std::vector<activity::Rates>& shares, Clock::time_point now) {
  bool isEased = false;
  std::unique_lock lock(mutex_);
  for (size_t i = 0; i < std::min(demands.size(), shares.size()); ++i) {
    const auto found = buckets_.find({demands[i].scope, demands[i].subject});
    if (found == buckets_.end()) continue;
    for (size_t resource = 0; resource < activity::kResources; ++resource) {
      auto& flow = found->second->flows[resource];
      const uint64_t share = std::min(shares[i][resource], flow.limit);
      if (share == 0) continue;  // the rule has changed, and its update is on its way
      isEased |= share >= 2 * flow.share && flow.paidUntil > now + kBurst;
      setShareOfFlow(flow, share, now);
    }
  }
  lock.unlock();
  if (isEased) hooks_.eased();
}

}  // namespace trainfs::client
