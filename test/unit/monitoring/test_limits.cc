#include <catch2/catch_test_macros.hpp>
#include <future>
#include <utility>

#include "client/activity/limiter.h"
#include "fuse_client/throttle/throttle.h"
#include "lib/cpp/seed.h"
#include "mds/server/activity/limit_shares.h"

namespace trainfs::limits_test {

using namespace trainfs::activity;
using namespace std::chrono_literals;
using client::Limiter;

TEST_CASE("a name beats a pattern, a longer pattern a shorter one, and * spares root") {
  const std::vector<LimitRule> rules = {{Scope::kJob, "*", {100, 1}},
                                        {Scope::kJob, "find.*", {0, 2}},
                                        {Scope::kJob, "find.7", {0, 3}},
                                        {Scope::kJob, "a[1]?", {200, 0}},
                                        {Scope::kUser, "*", {300, 0}}};
  CHECK(limitOf(rules, Scope::kJob, "find.0") == Rates{100, 2});
  CHECK(limitOf(rules, Scope::kJob, "find.7") == Rates{100, 3});
  CHECK(limitOf(rules, Scope::kJob, "a[1]x") == Rates{200, 1});
  CHECK(limitOf(rules, Scope::kJob, "a1x") == Rates{100, 1});
  CHECK(limitOf(rules, Scope::kUser, "1000") == Rates{300, 0});
  CHECK(limitOf(rules, Scope::kUser, "0") == Rates{});
  CHECK(limitOf(rules, Scope::kClient, "node") == Rates{});
}

TEST_CASE("the number of limits is bounded, but an existing one can be changed") {
  ClusterConfig config;
  for (size_t i = 0; i < kLimitParametersMax; ++i)
    config.parameters.push_back({limitParameter(Scope::kJob, kOperations, std::to_string(i)), 5});
  CHECK(limitRules(config).size() == kLimitParametersMax);
  CHECK(checkLimitParameter(config, config.parameters[3].name, 6).empty());
  CHECK(!checkLimitParameter(config, limitParameter(Scope::kJob, kOperations, "new"), 6).empty());
}

// One thread of the job on one mount. It sends a request of 1 MiB, and thinks before the next.
struct SimulatedMount {
  Limiter limiter{"node", {[this] { mustReport = true; }, [] {}}};
  client::Caller caller{1, 1000};
  std::chrono::milliseconds think{0};
  Limiter::Clock::time_point next;
  bool mustReport = false;
  uint64_t mebibytes = 0;
};

TEST_CASE(
    "a thousand mounts that start together keep one limit, and the modest get what they need") {
  SEEDED(random);
  constexpr uint64_t kLimitMib = 2000, kSeconds = 20, kSettleSeconds = 5;
  const std::vector<LimitRule> rules = {{Scope::kUser, "1000", {kLimitMib * kMiB, 0}}};
  mds::LimitShares shares;
  shares.setRules(rules);
  const Limiter::Clock::time_point start(1h);
  std::vector<SimulatedMount> mounts(1000);
  std::vector<uint64_t> phases;
  for (size_t i = 0; i < mounts.size(); ++i) {
    mounts[i].limiter.setRules(rules);
    mounts[i].think = i < 100 ? 1000ms : 0ms;
    phases.push_back(random.between(0, 99) * 10);
  }
  uint64_t atStart = 0;
  for (uint64_t ms = 0; ms < (kSettleSeconds + kSeconds) * 1000; ms += 10) {
    const auto now = start + std::chrono::milliseconds(ms);
    for (size_t i = 0; i < mounts.size(); ++i) {
      SimulatedMount& mount = mounts[i];
      if (mount.next <= now) {
        mount.next = now + mount.limiter.charge(mount.caller, kBytes, kMiB, now) + mount.think;
        ++(ms < kSettleSeconds * 1000 ? atStart : mount.mebibytes);
      }
      if (!std::exchange(mount.mustReport, false) && ms % 1000 != phases[i]) continue;
      const auto demands = mount.limiter.takeDemands(now);
      std::vector<Rates> given;
      for (const auto& demand : demands) given.push_back(shares.share(i, demand, ms, 2500));
      mount.limiter.setShares(demands, given, now);
    }
  }
  uint64_t all = 0;
  for (const auto& mount : mounts) all += mount.mebibytes;
  CHECK(atStart < 2 * kSettleSeconds * kLimitMib);
  CHECK(all <= kSeconds * kLimitMib * 102 / 100);
  CHECK(all >= kSeconds * kLimitMib * 90 / 100);
  CHECK(mounts[0].mebibytes >= kSeconds * 9 / 10);
}

TEST_CASE("a delay is bounded, and ends when the limit is removed") {
  int eased = 0;
  Limiter limiter("node", {[] {}, [&] { ++eased; }});
  client::Caller caller(1, 0);
  const Limiter::Clock::time_point now(1h);
  limiter.setRules({{Scope::kClient, "no*", {64 << 10, 0}}});
  CHECK(limiter.charge(caller, kBytes, kGiB, now) == 0s);
  CHECK(limiter.charge(caller, kBytes, 1, now) == Limiter::kDelayMax);
  CHECK(limiter.charge(caller, kOperations, 1, now) == 0s);
  limiter.setRules({});
  CHECK(eased == 2);
  CHECK(limiter.charge(caller, kBytes, 1, now) == 0s);
}

TEST_CASE("a request that is held back starts early for a recall or a kill, and no other does") {
  std::atomic<bool> isRecalled = false;
  client::Throttle throttle(
      {[&] { return isRecalled.load(); }, [](int thread) { return thread == 9; }});
  std::promise<void> killed, alive;
  const auto hold = [&](int thread, std::promise<void>& started) {
    return throttle.hold(client::Throttle::Clock::now() + 24h, thread,
                         [&] { return [&] { started.set_value(); }; });
  };
  REQUIRE((hold(8, alive) && hold(9, killed)));
  killed.get_future().get();
  auto started = alive.get_future();
  CHECK(started.wait_for(0s) == std::future_status::timeout);
  isRecalled = true;
  started.get();
  throttle.suspend(true);
  CHECK(!hold(8, alive));
  throttle.stop();
}

}  // namespace trainfs::limits_test
