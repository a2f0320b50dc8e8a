#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <set>

#include "lib/cpp/seed.h"
#include "protocol/space_reserve.h"
#include "striping/placement.h"
#include "striping/space_ledger.h"

namespace trainfs::placement_test {

using namespace trainfs::striping;
using trainfs::test::Random;

OstSpace ost(uint32_t index, uint64_t availableBytes = 50 * kGiB) {
  return {index, true, 100 * kGiB, availableBytes};
}

Result<std::vector<ChainId>> chooseChains(const Component& component,
                                          const std::vector<OstSpace>& osts, uint64_t turn) {
  return Placer(osts).chooseChains(component, turn);
}

Component wanting(uint32_t stripeCount) {
  Component component;
  component.stripeCount = stripeCount;
  return component;
}

std::vector<OstSpace> randomOsts(Random& random, size_t count) {
  std::vector<OstSpace> osts;
  for (uint32_t i = 0; i < count; i++)
    osts.push_back({i * 3 + 1, true, 100 * kGiB, random.between(40 * kGiB, 45 * kGiB)});
  std::shuffle(osts.begin(), osts.end(), std::mt19937_64(random.between(0, ~uint64_t{0})));
  return osts;
}

std::set<uint32_t> distinct(const std::vector<ChainId>& chains) {
  std::set<uint32_t> result;
  for (ChainId chain : chains) result.insert(chain.value);
  return result;
}

TEST_CASE("consecutive files start at different OSTs") {
  std::vector<OstSpace> osts{ost(0), ost(1), ost(2), ost(3)};
  using Chains = std::vector<ChainId>;
  REQUIRE(*chooseChains(wanting(2), osts, 0) == Chains{{0}, {1}});
  REQUIRE(*chooseChains(wanting(2), osts, 1) == Chains{{2}, {3}});
  REQUIRE(*chooseChains(wanting(2), osts, 2) == Chains{{1}, {2}});
  REQUIRE(*chooseChains(wanting(2), osts, 3) == Chains{{3}, {0}});
}

TEST_CASE("a count beyond what is usable means all that are") {
  std::vector<OstSpace> osts{ost(4), ost(1), ost(2)};
  osts[0].active = false;
  REQUIRE(chooseChains(wanting(kStripeCountAll), osts, 0)->size() == 2);
  REQUIRE(chooseChains(wanting(7), osts, 0)->size() == 2);
}

TEST_CASE("full, unknown and inactive OSTs are passed over unless named") {
  std::vector<OstSpace> osts{ost(0), ost(1), ost(2), ost(3, kGiB - 1)};
  osts[1].active = false;
  osts[2].totalBytes = 0;
  for (uint64_t turn = 0; turn < 8; turn++)
    REQUIRE(*chooseChains(wanting(1), osts, turn) == std::vector<ChainId>{{0}});
  Component named = wanting(2);
  named.ostList = {3, 1};
  REQUIRE(*chooseChains(named, osts, 0) == std::vector<ChainId>{{3}, {1}});
  Component offset = wanting(2);
  offset.stripeOffset = 2;
  REQUIRE(*chooseChains(offset, osts, 0) == std::vector<ChainId>{{2}, {0}});
}

TEST_CASE("a small OST is not full before 1 % of it is left") {
  std::vector<OstSpace> osts{{0, true, 100 * kMiB, 2 * kMiB}};
  REQUIRE(chooseChains(wanting(1), osts, 0));
  osts[0].availableBytes = kMiB - 1;
  REQUIRE(chooseChains(wanting(1), osts, 0).errnoOrZero() == ENOSPC);
}

TEST_CASE("an OST without inodes is passed over, one whose file system counts none is not") {
  std::vector<OstSpace> osts{ost(0), ost(1), ost(2)};
  osts[0].files = 6'000'000, osts[0].freeFiles = 59'999;
  osts[1].files = 1'000'000'000, osts[1].freeFiles = 65'536;
  REQUIRE(*chooseChains(wanting(kStripeCountAll), osts, 0) == std::vector<ChainId>{{1}, {2}});
  osts[0].freeFiles = 60'001;
  REQUIRE(chooseChains(wanting(kStripeCountAll), osts, 0)->size() == 3);
  osts = {ost(0)};
  osts[0].files = 50;
  REQUIRE(chooseChains(wanting(1), osts, 0).errnoOrZero() == ENOSPC);
}

TEST_CASE("OSTs that do not exist cannot be named") {
  Component named = wanting(1);
  named.ostList = {9};
  REQUIRE(chooseChains(named, {ost(0)}, 0).errnoOrZero() == EINVAL);
  Component offset = wanting(1);
  offset.stripeOffset = 9;
  REQUIRE(chooseChains(offset, {ost(0)}, 0).errnoOrZero() == EINVAL);
}

TEST_CASE("a file is placed with its first component, or later if no OST is there") {
  Layout layout = defaultLayout();
  layout.components[0].endBytes = 4 * kMiB;
  layout.components.push_back({.startBytes = 4 * kMiB, .stripeBytes = 4 * kMiB});
  auto placed = place(layout, {ost(5)}, 0);
  REQUIRE(placed->components[0].chains == std::vector<ChainId>{{5}});
  REQUIRE(placed->components[0].exists == std::vector<bool>{false});
  REQUIRE_FALSE(placed->components[1].instantiated());

  OstSpace away = ost(5);
  away.active = false;
  REQUIRE(*place(layout, {away}, 0) == layout);
  REQUIRE(*place(layout, {}, 0) == layout);
  REQUIRE(place(layout, {ost(5, 0)}, 0).errnoOrZero() == ENOSPC);
  REQUIRE(place(Layout{}, {ost(5)}, 0)->components[0].stripeBytes == 4 * kMiB);
  REQUIRE(place(Layout{}, {ost(5)}, 0)->generation == 1);
}

TEST_CASE("stripes of a component are on distinct OSTs that can take them") {
  SEEDED(random);
  for (int round = 0; round < 2000; round++) {
    auto osts = randomOsts(random, random.between(1, 30));
    std::set<uint32_t> good;
    for (OstSpace& ost : osts) {
      if (random.chance(15)) ost.active = false;
      if (random.chance(15)) ost.availableBytes = random.between(0, kGiB - 1);
      if (random.chance(5)) ost.totalBytes = ost.availableBytes = 0;
      if (random.chance(10)) ost.availableBytes = std::min(ost.totalBytes, 99 * kGiB);
      if (ost.active && ost.availableBytes >= kGiB) good.insert(ost.index);
    }
    Component component;
    component.stripeCount =
        random.chance(20) ? kStripeCountAll : static_cast<uint32_t>(random.between(1, 40));
    uint64_t turn = random.between(0, ~uint64_t{0});
    auto chains = chooseChains(component, osts, turn);
    if (good.empty()) {
      REQUIRE(chains.errnoOrZero() == ENOSPC);
      continue;
    }
    REQUIRE(chains);
    REQUIRE(chains->size() == std::min<size_t>(component.stripeCount, good.size()));
    auto chosen = distinct(*chains);
    REQUIRE(chosen.size() == chains->size());
    REQUIRE(std::includes(good.begin(), good.end(), chosen.begin(), chosen.end()));
    REQUIRE(*chooseChains(component, osts, turn) == *chains);  // of its arguments alone

    component.stripeOffset = osts[random.between(0, osts.size() - 1)].index;
    auto from = chooseChains(component, osts, turn);
    REQUIRE(from);
    REQUIRE((*from)[0].value == component.stripeOffset);
    REQUIRE(distinct(*from).size() == from->size());
    good.insert(component.stripeOffset);
    REQUIRE(from->size() == std::min<size_t>(component.stripeCount, good.size()));
  }
}

TEST_CASE("over as many turns as there are OSTs, each gets the same, first stripes too") {
  SEEDED(random);
  for (int round = 0; round < 200; round++) {
    size_t n = random.between(1, 40);
    auto osts = randomOsts(random, n);
    Component component;
    component.stripeCount = static_cast<uint32_t>(random.between(1, n));
    std::map<uint32_t, uint64_t> objects, firsts;
    uint64_t start = random.between(0, 1'000'000) * n;
    for (uint64_t turn = start; turn < start + n; turn++) {
      auto chains = *chooseChains(component, osts, turn);
      firsts[chains[0].value]++;
      for (ChainId chain : chains) objects[chain.value]++;
    }
    REQUIRE(firsts.size() == n);
    REQUIRE(objects.size() == n);
    for (const auto& [ost, count] : objects) REQUIRE(count == component.stripeCount);
  }
}

TEST_CASE("OSTs with more free space get more of the files once they differ much") {
  std::vector<OstSpace> osts;
  for (uint32_t i = 0; i < 8; i++)
    osts.push_back({i, true, 1000 * kGiB, i < 4 ? 200 * kGiB : 600 * kGiB});
  std::map<uint32_t, double> share;
  constexpr uint64_t kFiles = 20000;
  for (uint64_t turn = 0; turn < kFiles; turn++) {
    auto chains = chooseChains({}, osts, turn);
    share[chains->at(0).value] += 1.0 / kFiles;
  }
  for (uint32_t i = 0; i < 8; i++) {
    double expected = i < 4 ? 200.0 / 3200 : 600.0 / 3200;
    INFO("OST " << i << " got " << share[i]);
    REQUIRE(share[i] > expected * 0.9);
    REQUIRE(share[i] < expected * 1.1);
  }
}

TEST_CASE("an OST list is taken exactly as it is") {
  SEEDED(random);
  for (int round = 0; round < 200; round++) {
    auto osts = randomOsts(random, random.between(1, 20));
    Component component;
    for (const OstSpace& ost : osts)
      if (random.chance(50)) component.ostList.push_back(ost.index);
    if (component.ostList.empty()) continue;
    component.stripeCount = static_cast<uint32_t>(component.ostList.size());
    auto chains = *chooseChains(component, osts, random.between(0, 100));
    REQUIRE(chains.size() == component.ostList.size());
    for (size_t i = 0; i < chains.size(); i++) REQUIRE(chains[i].value == component.ostList[i]);
  }
}

TEST_CASE("a few consecutive files follow the free space closely") {
  SEEDED(random);
  const std::vector<OstSpace> osts{ost(0, 20 * kGiB), ost(1, 40 * kGiB), ost(2, 40 * kGiB)};
  for (int round = 0; round < 1000; round++) {
    const uint64_t start = random.between(0, uint64_t{1} << 60);
    std::map<uint32_t, int> files;
    for (uint64_t turn = start; turn < start + 10; turn++)
      files[chooseChains({}, osts, turn)->at(0).value]++;
    REQUIRE(files[0] <= 3);
    REQUIRE(std::max(files[1], files[2]) <= 5);
  }
}

TEST_CASE("a promise counts until reports show its bytes, or its move ends") {
  SpaceLedger ledger;
  const SpaceLedger::Instant now{10'000};
  const uint64_t room = (50 * kGiB) - spillReserveBytes(100 * kGiB);
  ledger.promise({7}, ost(0), 10 * kGiB, now);
  REQUIRE(ledger.headroom(ost(0), now).reported == room);
  REQUIRE(ledger.headroom(ost(0), now).unpromised == room - (10 * kGiB));
  REQUIRE(ledger.headroom(ost(0, 46 * kGiB), now).unpromised == room - (10 * kGiB));

  const auto noMove = [](InodeId) { return false; };
  ledger.releaseEnded(noMove, now);  // it may not be stored yet
  ledger.releaseEnded([](InodeId) { return true; }, now + SpaceLedger::kPromiseMin);
  REQUIRE(ledger.headroom(ost(0, 46 * kGiB), now).unpromised == room - (10 * kGiB));
  ledger.releaseEnded(noMove, now + SpaceLedger::kPromiseMin);
  REQUIRE(ledger.headroom(ost(0, 46 * kGiB), now).unpromised == room - (4 * kGiB));
}

TEST_CASE("an OST that has refused a writer is full until its next report") {
  SpaceLedger ledger;
  const SpaceLedger::Instant now{10'000};
  const uint64_t version = ledger.version();
  OstSpace refusing = ost(0);
  ledger.noteFull(refusing, now);
  REQUIRE(ledger.version() > version);
  REQUIRE(ledger.headroom(refusing, now).reported == 0);
  REQUIRE(ledger.headroom(ost(1), now).reported > 0);
  ++refusing.report;
  REQUIRE(ledger.headroom(refusing, now).reported > 0);
}

TEST_CASE("estimates never take more than half of the space, and nothing stays counted") {
  SEEDED(random);
  SpaceLedger ledger;
  SpaceLedger::Instant now{0};
  auto osts = randomOsts(random, 64);
  for (const OstSpace& each : osts) ledger.headroom(each, now);
  constexpr uint64_t kSteps = 20'000;
  for (uint64_t step = 0; step < kSteps; step++) {
    OstSpace& chosen = osts[random.between(0, osts.size() - 1)];
    now += SpaceLedger::Instant(random.between(0, 1));
    if (random.chance(2)) chosen.availableBytes = random.between(0, chosen.totalBytes);
    if (random.chance(5)) ledger.release({random.between(1, 20)});
    if (random.chance(5))
      ledger.promise({random.between(1, 20)}, chosen, random.between(0, 20 * kGiB), now);
    else
      ledger.expectObject(chosen, kExtentEof, now);
    const Headroom room = ledger.headroom(chosen, now);
    REQUIRE(room.unpromised <= room.reported);
    REQUIRE(room.expected <= room.unpromised);
    REQUIRE(room.expected >= room.unpromised / 2);
  }
  REQUIRE(ledger.version() <= 1 + (kSteps / (osts.size() / 4)));
  now += std::chrono::minutes(3);
  ledger.releaseEnded([](InodeId) { return false; }, now);
  for (const OstSpace& each : osts)
    REQUIRE(ledger.headroom(each, now).expected == ledger.headroom(each, now).reported);
}

}  // namespace trainfs::placement_test
