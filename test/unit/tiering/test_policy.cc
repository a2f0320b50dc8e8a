#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cmath>
#include <random>

#include "client/heat/read_counter.h"
#include "lib/cpp/seed.h"
#include "tiering/policy.h"

namespace trainfs::tiering::policy_test {

constexpr int kStepsPerHour = 12;
constexpr uint64_t kHourMs = 3'600'000;

// Files that are read at given rates, and a manager that runs after every step.
struct World {
  struct File {
    uint64_t bytes = 0;
    Tier tier = Tier::kWarm;
    double readsPerHour = 0;
    bool random = false;
    std::optional<Tier> pin = std::nullopt;
    Heat heat = {};
    int moves = 0;
  };

  TierState state() const {
    TierState state{.tracksHeat = true};
    for (const Tier tier : kTiers) state.space[indexOf(tier)] = {"pool", capacity[indexOf(tier)]};
    for (const File& file : files) state.space[indexOf(file.tier)].usedBytes += file.bytes;
    return state;
  }

  FileFacts factsOf(const File& file) const {
    const double age = clock.hoursSince(1);
    return {.sizeBytes = file.bytes,
            .storedBytes = file.bytes,
            .tier = file.tier,
            .pin = file.pin,
            .ageHours = age,
            .rates = ratesOf(file.heat, age, clock)};
  }

  void run(int hours) {
    for (int step = 0; step < hours * kStepsPerHour; ++step) {
      clock.nowMs += kHourMs / kStepsPerHour;
      const TierState before = state();
      Survey survey;
      for (File& file : files) {
        const double count = std::floor((file.readsPerHour / kStepsPerHour) + chance(random));
        if (count > 0)
          file.heat = withReads(file.heat, file.random ? Reads{0, count} : Reads{count}, clock);
        survey.add(factsOf(file), before);
      }
      Planner planner(before, survey);
      for (File& file : files) {
        const auto move = planner.decide(factsOf(file));
        if (!move) continue;
        REQUIRE(
            (planner.hasWork() && move->to != file.tier && (!file.pin || move->to == file.pin)));
        file.tier = move->to;
        ++file.moves;
        REQUIRE(state().space[indexOf(file.tier)].usedBytes <=
                capacity[indexOf(file.tier)] / 100 * before.policy.highWatermark);
      }
    }
  }

  std::mt19937_64 random;
  PerTier<uint64_t> capacity = {100 * kGiB, 400 * kGiB, 4000 * kGiB};
  std::vector<File> files = {};
  HeatClock clock = {1, kHourMs};
  std::uniform_real_distribution<double> chance{0, 1};
};

TEST_CASE("the defaults promote above 10 reads an hour and demote below 0.1") {
  World world{std::mt19937_64(1)};
  world.files = {{kGiB, Tier::kCold, 12},
                 {kGiB, Tier::kCold, 4},
                 {kGiB, Tier::kHot, 1},
                 {kGiB, Tier::kHot, 0},
                 {kMiB, Tier::kWarm, 4, true},
                 {kMiB, Tier::kWarm, 4},
                 {20 * kGiB, Tier::kWarm, 24},
                 {20 * kGiB, Tier::kWarm, 0.3},
                 {kGiB, Tier::kCold, 0, false, Tier::kHot}};
  world.run(23);
  CHECK(world.files[3].tier == Tier::kHot);
  world.run(48);
  const std::vector expected = {Tier::kHot,  Tier::kCold, Tier::kHot,  Tier::kCold, Tier::kHot,
                                Tier::kWarm, Tier::kWarm, Tier::kCold, Tier::kHot};
  for (size_t i = 0; i < expected.size(); ++i) {
    INFO("file " << i);
    CHECK(world.files[i].tier == expected[i]);
    CHECK(world.files[i].moves <= 1);
  }
}

TEST_CASE("when the dataset in use changes, each file moves once") {
  const uint64_t seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  World world{std::mt19937_64(seed)};
  constexpr size_t kFiles = 40;
  const double rate = 15 * std::exp2(world.random() % 8);
  for (size_t i = 0; i < 2 * kFiles; ++i)
    world.files.push_back({kGiB + (world.random() % (kGiB / 2)),
                           i % 2 == 0 ? Tier::kWarm : Tier::kCold, i % 2 == 0 ? rate : 0});
  world.run(168);
  for (auto& file : world.files) {
    REQUIRE(file.tier == (file.readsPerHour > 0 ? Tier::kHot : Tier::kCold));
    file.readsPerHour = rate - file.readsPerHour;
    file.moves = 0;
  }
  world.run(8);
  for (const auto& file : world.files) CHECK((file.readsPerHour == 0 || file.tier == Tier::kHot));
  world.run(162);
  for (const auto& file : world.files) {
    CHECK(file.tier == (file.readsPerHour > 0 ? Tier::kHot : Tier::kCold));
    CHECK(file.moves == 1);
  }
}

TEST_CASE("hot files wait for unused new files to leave, and skip the warm tier") {
  World world{std::mt19937_64(1)};
  for (int i = 0; i < 6; ++i) {
    world.files.push_back({8 * kGiB, Tier::kHot, 0});
    world.files.push_back({8 * kGiB, Tier::kCold, 200});
  }
  world.run(30);
  for (const auto& file : world.files) {
    CHECK(file.tier == (file.readsPerHour > 0 ? Tier::kHot : Tier::kCold));
    CHECK(file.moves == 1);
  }
}

TEST_CASE("a steady load that overfills the hot tier comes to rest") {
  const uint64_t seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  World world{std::mt19937_64(seed)};
  for (int i = 0; i < 300; ++i) {
    const double rate = std::array{0.0, 3.0, 30.0, 60.0, 500.0}[world.random() % 5];
    world.files.push_back({1 + (world.random() % (2 * kGiB)), kTiers[world.random() % 3], rate});
  }
  world.run(96);
  CHECK(world.state().space[0].usedBytes <= 85 * kGiB);
  for (auto& file : world.files) {
    CHECK((file.readsPerHour > 0 || file.tier == Tier::kCold));
    CHECK((file.readsPerHour < 30 || file.tier != Tier::kCold));
    file.moves = 0;
  }
  world.run(96);
  for (const auto& file : world.files) CHECK(file.moves == 0);
}

TEST_CASE("heat records round-trip, and absurd counts do not corrupt them") {
  const HeatClock clock{5000, kHourMs};
  const Heat heat = withReads({}, {NAN, INFINITY, -1}, clock);
  const HeatUpdates updates = {{InodeId{7}, heat}, {InodeId{8}, withReads({}, {1, 2, 3}, clock)}};
  const auto bytes = encodeHeatUpdates(updates);
  CHECK(decodeHeatUpdates(bytes) == updates);
  for (size_t length = 0; length < bytes.size(); ++length)
    CHECK_FALSE(decodeHeatUpdates(bytes.substr(0, length)));
}

TEST_CASE("one pass over a file is one read, and scattered requests are random") {
  constexpr uint64_t kFileBytes = kGiB, kRequestBytes = 128 * kKiB;
  client::ReadCounter counter;
  const auto pass = [&] {
    for (uint64_t i = 0; i < kFileBytes / kRequestBytes; ++i)
      counter.read({(i ^ 1) * kRequestBytes, kRequestBytes}, kFileBytes);
  };
  counter.open();
  pass();
  CHECK(counter.take().sequential == 1);
  pass();
  CHECK(std::abs(counter.take().sequential - 1) < 0.01);
  for (uint64_t i = 1; i <= 2048; ++i)
    counter.read({i * 7919 * 4096 % kFileBytes, 4096}, kFileBytes);
  CHECK(std::abs(counter.take().random - 2) < 0.05);
}

}  // namespace trainfs::tiering::policy_test
