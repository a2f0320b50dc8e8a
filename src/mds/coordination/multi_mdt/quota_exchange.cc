#include "mds/coordination/multi_mdt/quota_exchange.h"

#include <utility>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kLookEvery = 3 * kj::SECONDS;

SetQuotaOp limitsOf(const QuotaOwner& owner, const Quota& quota) {
  return {.kind = owner.kind,
          .id = owner.id,
          .bytesSoft = quota.bytes.soft,
          .bytesHard = quota.bytes.hard,
          .inodesSoft = quota.inodes.soft,
          .inodesHard = quota.inodes.hard};
}

bool haveSameLimits(const Quota& a, const Quota& b) {
  return a.bytes.soft == b.bytes.soft && a.bytes.hard == b.bytes.hard &&
         a.inodes.soft == b.inodes.soft && a.inodes.hard == b.inodes.hard;
}

}  // namespace

QuotaExchange::QuotaExchange(const Services& services, Participant::Peers peers)
    : services_(services), peers_(std::move(peers)), mdt_(mdtIndex(*services.store.snapshot())) {}

kj::Promise<void> QuotaExchange::run() {
  for (;;) {
    co_await services_.timer.afterDelay(kLookEvery);
    if (services_.mdts.several()) co_await look();
  }
}

kj::Promise<void> QuotaExchange::look() {
  if (mdt_ != 0) co_await followLimits();
  auto limited = limitedHere();
  if (limited.empty()) co_return;
  for (auto& address : services_.mdts.addresses())
    if (address.index != mdt_ && address.index != 0) co_await ask(address.index);
  co_await count(limited);
}

kj::Promise<void> QuotaExchange::followLimits() {
  // Tools set a limit on MDT0 first: whatever is here before MDT0 is asked, it knows.
  auto here = limitedHere();
  if (!co_await ask(0)) co_return;
  auto wanted = told_[0];
  for (auto& [owner, _] : here) wanted.try_emplace(owner);
  for (auto& [owner, quota] : wanted)
    if (!haveSameLimits(quota, here[owner]))
      co_await services_.commands.run(limitsOf(owner, quota));
}

kj::Promise<bool> QuotaExchange::ask(uint16_t mdt) {
  try {
    Quotas all, some;
    do {  // the last one comes again
      some = co_await peers_(mdt).limitedQuotas(all.empty() ? QuotaOwner{} : all.rbegin()->first);
      all.insert(some.begin(), some.end());
    } while (some.size() == kQuotasAtOnce);
    told_[mdt] = std::move(all);
    co_return true;
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot get the quotas of MDT{:04x}: {}", mdt, words(exception));
  }
  co_return false;
}

kj::Promise<void> QuotaExchange::count(const Quotas& limited) {
  std::vector<CountElsewhereOp> counts;
  for (auto& [owner, quota] : limited) {
    auto used = usedElsewhere(owner);
    if (quota.bytes.elsewhere == used.bytes && quota.inodes.elsewhere == used.inodes) continue;
    if (counts.empty() || counts.back().kind != owner.kind ||
        counts.back().used.size() == kQuotasAtOnce)
      counts.push_back({.kind = owner.kind, .used = {}});
    counts.back().used.push_back(used);
  }
  for (auto& count : counts) co_await services_.commands.run(std::move(count));
}

UsedElsewhere QuotaExchange::usedElsewhere(const QuotaOwner& owner) const {
  UsedElsewhere sum{.id = owner.id};
  for (auto& [mdt, quotas] : told_) {
    auto quota = quotas.find(owner);
    if (quota == quotas.end()) continue;
    sum.bytes += quota->second.bytes.used;
    sum.inodes += quota->second.inodes.used;
  }
  return sum;
}

Quotas QuotaExchange::limitedHere() const {
  return limitedQuotas(*services_.store.snapshot(), {}, SIZE_MAX);
}

}  // namespace trainfs::mds
