#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdio>
#include <map>

#include "lib/cpp/seed.h"
#include "tfs/locate/assignment.h"

namespace trainfs::tfs::assignment_test {

struct Dataset {
  size_t shards = 0;
  uint32_t nodes = 0, racks = 0;  // no racks: 0
  uint32_t storingNodes = 0;      // the first ones
  uint32_t stripes = 1, copies = 1;
  uint64_t bytesLeast = 1, bytesMost = 1;  // of a stripe
};

std::vector<uint32_t> racksOf(const Dataset& dataset) {
  std::vector<uint32_t> racks;
  for (uint32_t node = 0; node < dataset.nodes; ++node)
    racks.push_back(dataset.racks == 0 ? kNoRack : node % dataset.racks);
  return racks;
}

std::vector<Shard> shardsOf(const Dataset& dataset, test::Random& random) {
  std::vector<Shard> shards(dataset.shards);
  for (Shard& shard : shards) {
    const uint64_t bytes = random.between(dataset.bytesLeast, dataset.bytesMost);
    std::map<uint32_t, uint64_t> onNode, inRack;
    for (uint32_t stripe = 0; stripe < dataset.stripes; ++stripe) {
      std::map<uint32_t, uint64_t> nodes, racks;
      for (uint32_t copy = 0; copy < dataset.copies; ++copy) {
        const uint32_t node = random.between(0, dataset.storingNodes - 1);
        if (node < dataset.nodes) nodes[node] = bytes;
        if (dataset.racks != 0) racks[node % dataset.racks] = bytes;
      }
      for (const auto& [node, more] : nodes) onNode[node] += more;
      for (const auto& [rack, more] : racks) inRack[rack] += more;
      shard.bytes += bytes;
    }
    for (const auto& [node, sum] : onNode) shard.nodes.push_back({node, sum});
    for (const auto& [rack, sum] : inRack) shard.racks.push_back({rack, sum});
    shard.keepLargestShares(random.between(0, ~uint64_t{0}));
  }
  return shards;
}

bool isEven(const std::vector<uint32_t>& nodeOf, size_t nodes) {
  std::vector<size_t> counts(nodes);
  for (const uint32_t node : nodeOf) ++counts.at(node);
  return std::ranges::max(counts) - std::ranges::min(counts) <= 1;
}

uint64_t worthOf(const std::vector<Shard>& shards, const std::vector<uint32_t>& racks,
                 const std::vector<uint32_t>& nodeOf) {
  uint64_t worth = 0;
  for (size_t i = 0; i < shards.size(); ++i)
    worth += (kLocalWeight * shards[i].localBytes(nodeOf[i])) +
             shards[i].rackLocalBytes(nodeOf[i], racks[nodeOf[i]]);
  return worth;
}

uint64_t bestByBruteForce(const std::vector<Shard>& shards, const std::vector<uint32_t>& racks) {
  uint64_t best = 0;
  for (std::vector<uint32_t> nodeOf(shards.size());;) {
    if (isEven(nodeOf, racks.size())) best = std::max(best, worthOf(shards, racks, nodeOf));
    size_t digit = 0;
    while (digit < nodeOf.size() && ++nodeOf[digit] == racks.size()) nodeOf[digit++] = 0;
    if (digit == nodeOf.size()) return best;
  }
}

Dataset smallDataset(test::Random& random) {
  const auto upTo = [&](uint32_t most) { return static_cast<uint32_t>(random.between(1, most)); };
  return {.shards = upTo(7) - 1,
          .nodes = upTo(4),
          .racks = upTo(4) - 1,
          .storingNodes = upTo(6),
          .stripes = upTo(3),
          .copies = upTo(3),
          .bytesLeast = 0,
          .bytesMost = random.chance(50) ? 2U : 100'000U};
}

TEST_CASE("an assignment is even, and as good as the best one that brute force finds") {
  SEEDED(random);
  for (int round = 0; round < 1000; ++round) {
    const Dataset dataset = smallDataset(random);
    const auto racks = racksOf(dataset);
    const auto shards = shardsOf(dataset, random);
    const auto nodeOf = assignShards(shards, racks);
    REQUIRE(isEven(nodeOf, racks.size()));
    REQUIRE(worthOf(shards, racks, nodeOf) == bestByBruteForce(shards, racks));
    REQUIRE(assignShards(shards, racks) == nodeOf);
  }
}

TEST_CASE("an assignment stays even when the search is cut short") {
  SEEDED(random);
  for (int round = 0; round < 200; ++round) {
    Dataset dataset = smallDataset(random);
    dataset.shards = random.between(1, 200);
    const auto racks = racksOf(dataset);
    const auto shards = shardsOf(dataset, random);
    const auto nodeOf = assignShards(shards, racks, random.between(0, 300));
    REQUIRE(isEven(nodeOf, racks.size()));
    REQUIRE(worthOf(shards, racks, nodeOf) <= worthOf(shards, racks, assignShards(shards, racks)));
  }
}

TEST_CASE("shards that are local nowhere even out the bytes") {
  const std::vector<Shard> shards{{100}, {90}, {20}, {10}};
  CHECK(assignShards(shards, {kNoRack, kNoRack}) == std::vector<uint32_t>{0, 1, 1, 0});
}

TEST_CASE("with three copies, all of many equal shards are local") {
  SEEDED(random);
  const Dataset dataset{20'000, 200, 10, 200, 1, 3};
  const auto shards = shardsOf(dataset, random);
  const auto nodeOf = assignShards(shards, racksOf(dataset));
  CHECK(isEven(nodeOf, dataset.nodes));
  CHECK(worthOf(shards, racksOf(dataset), nodeOf) == kLocalWeight * shards.size());
}

// The figures in docs/users/locality.md.
TEST_CASE("the time to assign 100,000 shards to 1,000 nodes", "[.assignment_time]") {
  constexpr uint64_t kLeast = 1 << 20, kMost = 1 << 28;
  test::Random random(1);
  for (const Dataset& dataset : {Dataset{100'000, 1000, 25, 1000, 1, 1, kMost, kMost},
                                 Dataset{100'000, 1000, 25, 1000, 1, 1, kLeast, kMost},
                                 Dataset{100'000, 1000, 25, 1000, 1, 3, kLeast, kMost},
                                 Dataset{100'000, 1000, 25, 500, 1, 3, kLeast, kMost},
                                 Dataset{100'000, 1000, 25, 3000, 1, 3, kLeast, kMost},
                                 Dataset{100'000, 1000, 25, 1000, 4, 3, kLeast, kMost},
                                 Dataset{100'000, 1000, 25, 1000, 64, 1, kLeast, kMost}}) {
    const auto shards = shardsOf(dataset, random);
    const auto start = std::chrono::steady_clock::now();
    const auto nodeOf = assignShards(shards, racksOf(dataset));
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - start;
    CHECK(isEven(nodeOf, dataset.nodes));
    uint64_t local = 0, bound = 0, all = 0;
    for (size_t i = 0; i < shards.size(); ++i) {
      all += shards[i].bytes;
      local += shards[i].localBytes(nodeOf[i]);
      if (!shards[i].nodes.empty())
        bound += std::ranges::max(shards[i].nodes, {}, &Share::bytes).bytes;
    }
    std::printf("%u storing nodes, %u stripes, %u copies: %.2f s, %.2f%% local (at most %.2f%%)\n",
                dataset.storingNodes, dataset.stripes, dataset.copies, took.count(),
                100.0 * local / all, 100.0 * bound / all);
  }
}

}  // namespace trainfs::tfs::assignment_test
