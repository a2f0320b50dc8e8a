// The decisions of the rebalancer on simulated clusters, and the manager's small formats.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <deque>
#include <set>
#include <string>
#include <vector>

#include "lib/cpp/seed.h"
#include "manager/core/source.h"
#include "manager/space/balancer.h"
#include "manager/space/candidates.h"
#include "mds/maintenance/manager/job_record.h"
#include "striping/layout.h"
#include "striping/stripe_bytes.h"

namespace trainfs::manager {
namespace {

using striping::FillGroup;
using striping::OstFill;

struct Simulation {
  void addOst(uint64_t capacityBytes) {
    const auto index = static_cast<uint32_t>(osts.size());
    osts.push_back({index, 0, capacityBytes});
    map.osts.push_back({.index = index, .active = true});
  }

  ScannedFile& addFile(const std::vector<uint32_t>& on, uint64_t stripeBytes) {
    Component component{.stripeBytes = kBlockBytes,
                        .stripeCount = static_cast<uint32_t>(on.size()),
                        .exists = std::vector<bool>(on.size(), true)};
    for (const uint32_t ost : on) {
      component.chains.push_back({ost});
      osts[ost].usedBytes += stripeBytes;
    }
    const uint64_t size = stripeBytes * on.size();
    files.push_back({{files.size() + 2}, size, size, {1, {component}}});
    return files.back();
  }

  void fill(uint32_t ost, uint64_t percent) {
    while (osts[ost].usedBytes * 100 < percent * osts[ost].capacityBytes) addFile({ost}, kMiB);
  }

  std::vector<FillGroup> groups() const { return striping::fillGroups(map.config, osts); }

  // `fails` says whether a move fails.
  void rebalance(size_t group, double threshold, const std::function<bool()>& fails = nullptr) {
    const auto all = groups();
    Balancer balancer(all.at(group), all, threshold, {});
    do {
      for (auto& file : files) {
        if (!balancer.wantsMore()) break;
        const auto candidate = fileCandidate(file, map);
        const auto plan = candidate ? balancer.consider(*candidate) : std::nullopt;
        if (plan && fails && fails())
          balancer.undo(*plan);
        else if (plan)
          apply(file, *plan);
      }
    } while (balancer.beginNextPass());
  }

  void apply(ScannedFile& file, const MovePlan& plan) {
    for (size_t i = 0; i < plan.pieces.size(); ++i) {
      osts[plan.pieces[i].ost].usedBytes -= plan.pieces[i].bytes;
      osts[plan.targets[i]].usedBytes += plan.pieces[i].bytes;
      if (plan.targets[i] == plan.pieces[i].ost) continue;
      givers.insert(plan.pieces[i].ost);
      takers.insert(plan.targets[i]);
    }
    file.layout = plannedLayout(file, plan, map.config);
    REQUIRE(striping::checkLayout(file.layout).empty());
    auto& component = file.layout.components[0];
    component.exists.assign(component.chains.size(), true);
    REQUIRE(std::set(component.chains.begin(), component.chains.end()).size() ==
            component.chains.size());
    movedBytes += file.sizeBytes;
  }

  ClusterMap map;
  std::vector<OstFill> osts;
  std::deque<ScannedFile> files;
  uint64_t movedBytes = 0;
  std::set<uint32_t> givers, takers;
};

// Up to a third of the files have two to four stripes.
Simulation randomCluster(test::Random& random) {
  Simulation cluster;
  std::vector<uint64_t> wanted;
  for (uint64_t count = random.between(2, 12); wanted.size() < count;) {
    cluster.addOst(random.between(1, 3) * 256 * kMiB);
    const uint64_t percent = random.chance(30) ? 0 : random.between(10, 90);
    wanted.push_back(cluster.osts.back().capacityBytes / 100 * percent);
  }
  for (const uint64_t widePercent = random.between(0, 2) * random.between(0, 16);;) {
    std::vector<uint32_t> open;
    for (const auto& ost : cluster.osts)
      if (ost.usedBytes < wanted[ost.index]) open.push_back(ost.index);
    if (open.empty()) return cluster;
    std::ranges::rotate(open, open.begin() + random.between(0, open.size() - 1));
    open.resize(open.size() > 1 && random.chance(widePercent)
                    ? random.between(2, std::min<size_t>(open.size(), 4))
                    : 1);
    cluster.addFile(open, random.between(1, 16) * kBlockBytes);
  }
}

// Otherwise some wide files must move, whose other stripes are copied in vain.
bool narrowFilesSuffice(const Simulation& cluster) {
  auto wide = cluster.osts;
  for (const auto& file : cluster.files)
    if (const auto& chains = file.layout.components[0].chains; chains.size() == 1)
      wide[chains[0].value].usedBytes -= file.sizeBytes;
  const double mean = cluster.groups()[0].meanFill();
  return std::ranges::all_of(wide, [&](const OstFill& ost) { return ost.fill() <= mean; });
}

TEST_CASE("every OST ends within the threshold, for at most 1.3 times the least bytes") {
  SEEDED(random);
  int bounded = 0;
  for (int round = 0; round < 100; ++round) {
    auto cluster = randomCluster(random);
    const double threshold = random.between(3, 20) / 100.0;
    const uint64_t least = cluster.groups()[0].leastBytes(threshold);
    INFO("round " << round << ", threshold " << threshold << ", least " << least);
    const bool isBounded = narrowFilesSuffice(cluster);
    const bool failing = random.chance(30);
    cluster.rebalance(0, threshold, [&] { return failing && random.chance(5); });
    for (const uint32_t ost : cluster.givers) REQUIRE(!cluster.takers.contains(ost));
    // The manager measures again and repeats what has failed.
    if (failing) cluster.rebalance(0, threshold);
    REQUIRE(cluster.groups()[0].leastBytes(threshold) == 0);

    // Whole files move, so each OST can need one more than its share.
    const uint64_t granularity = cluster.osts.size() * kMiB;
    const uint64_t allowance = least >= 8 * granularity ? 0 : granularity;
    if (isBounded) REQUIRE(cluster.movedBytes <= (least * 13 / 10) + allowance);
    if (isBounded && allowance == 0) ++bounded;

    const uint64_t moved = cluster.movedBytes;
    cluster.rebalance(0, threshold);
    REQUIRE(cluster.movedBytes == moved);
  }
  REQUIRE(bounded >= 20);
}

TEST_CASE("wide files move if there are no others, although some stripes are copied in place") {
  Simulation cluster;
  for (int i = 0; i < 6; ++i) cluster.addOst(100 * kMiB);
  for (int i = 0; i < 80; ++i) cluster.addFile({0, 1, 2, 3}, kMiB);
  const uint64_t least = cluster.groups()[0].leastBytes(0.1);
  cluster.rebalance(0, 0.1);
  CHECK(cluster.groups()[0].leastBytes(0.1) == 0);
  CHECK(cluster.movedBytes <= 2 * least * 11 / 10);
}

TEST_CASE("data stays in its pool and on its tier") {
  Simulation cluster;
  for (int i = 0; i < 7; ++i) cluster.addOst(100 * kMiB);
  auto& config = cluster.map.config;
  config.pools = {{"all", {0, 1, 2, 3}}, {"hdd", {2, 3}}, {"nvme", {0, 1}}};
  config.tiers = {{"hdd", Tier::kCold}, {"nvme", Tier::kHot}};
  config.draining = {6};
  cluster.fill(0, 90);
  cluster.fill(4, 40);
  const auto groups = cluster.groups();
  REQUIRE(groups.size() == 5);
  for (size_t i = 0; i < groups.size(); ++i) cluster.rebalance(i, 0.1);
  CHECK(cluster.takers == std::set<uint32_t>{1, 5});
  for (const auto& group : cluster.groups()) CHECK(group.leastBytes(0.1) == 0);
}

TEST_CASE("some files must stay") {
  Simulation cluster;
  for (int i = 0; i < 3; ++i) cluster.addOst(10 * kMiB);
  cluster.map.config.pools = {{"both", {0, 1}}, {"one", {0}}};
  cluster.map.osts[2].active = false;
  cluster.addFile({0}, kMiB).layout.components[0].ostList = {0};
  cluster.addFile({0}, kMiB).layout.components[0].stripeOffset = 0;
  cluster.addFile({0}, kMiB).layout.components[0].pool = "one";
  cluster.addFile({0, 2}, kMiB);
  cluster.rebalance(1, 0.1);
  CHECK(cluster.movedBytes == 0);
  cluster.map.osts[2].active = true;
  cluster.map.config.pools = {{"both", {0, 1}}};
  cluster.rebalance(1, 0.1);
  CHECK(cluster.takers == std::set<uint32_t>{1});
}

TEST_CASE("a member move keeps the copies apart") {
  ClusterMap map;
  map.osts = {{.index = 0, .node = "a", .rack = "1"},
              {.index = 1, .node = "b", .rack = "2"},
              {.index = 2, .node = "c", .rack = "2"},
              {.index = 3, .node = "d", .rack = "3"}};
  ChainRow row{.id = replicatedChain(2, 1),
               .members = {{0, MemberState::kServing}, {1, MemberState::kServing}}};
  const auto candidate = memberCandidate(row, 0, kMiB, map);
  REQUIRE(candidate);
  CHECK(!candidate->allows(0, 1, {0}));
  CHECK(!candidate->allows(0, 2, {0}));
  CHECK(candidate->allows(0, 3, {0}));
  row.members[1].state = MemberState::kOffline;
  CHECK(!memberCandidate(row, 0, kMiB, map));
}

TEST_CASE("a member of a parity group moves only within the node and rack rules") {
  ClusterMap map;
  ChainRow row{.id = parityGroup({.data = 4, .parity = 2}, 1), .epoch = 1};
  const auto addOst = [&map](const std::string& node, const std::string& rack) {
    map.osts.push_back({.index = static_cast<uint32_t>(map.osts.size()), .active = true});
    map.osts.back().node = node;
    map.osts.back().rack = rack;
  };
  for (uint8_t i = 0; i < 6; ++i) {
    addOst("n" + std::to_string(i), "r" + std::to_string(i / 2));
    row.members.push_back({.ost = i, .state = MemberState::kServing, .fragment = i});
  }
  addOst("n6", "r0");
  addOst("n7", "r1");
  addOst("n1", "r0");
  addOst("n9", "r3");
  const auto candidate = memberCandidate(row, 0, 100 * kMiB, map);
  REQUIRE(candidate);
  CHECK(candidate->allows(0, 6, {0}));
  CHECK(!candidate->allows(0, 7, {0}));
  CHECK(!candidate->allows(0, 8, {0}));
  CHECK(candidate->allows(0, 9, {0}));
}

TEST_CASE("a drained file keeps its copies when the default has changed") {
  Simulation cluster;
  cluster.addOst(10 * kMiB);
  const auto& file = cluster.addFile({0}, kMiB);
  CHECK(drainedLayout(file, {}).components[0].copies == 0);
  CHECK(drainedLayout(file, {.parameters = {{"copies", 3}}}).components[0].copies == 1);
}

TEST_CASE("a job record is read back, or refused if it is corrupt") {
  SEEDED(random);
  CHECK(mds::decodeJobRecord("")->id == 0);
  for (int round = 0; round < 2000; ++round) {
    const RebalanceJob job{.id = random.between(1, UINT64_MAX),
                           .state = static_cast<RebalanceJob::State>(random.between(0, 3)),
                           .pool = std::string(random.between(0, kPoolNameBytesMax), 'p'),
                           .thresholdPercent = static_cast<uint8_t>(random.between(1, 100)),
                           .automatic = random.chance(50),
                           .startedSeconds = static_cast<int64_t>(random.between(0, INT64_MAX)),
                           .bytesMoved = random.between(0, UINT64_MAX),
                           .message = std::string(random.between(0, 40), '\xff')};
    auto bytes = mds::encodeJobRecord(job);
    REQUIRE(mds::decodeJobRecord(bytes) == job);
    REQUIRE(!mds::decodeJobRecord(bytes.substr(0, random.between(1, bytes.size() - 1))));
    bytes[random.between(0, bytes.size() - 1)] = static_cast<char>(random.between(0, 255));
    if (const auto changed = mds::decodeJobRecord(bytes))
      REQUIRE(mds::encodeJobRecord(*changed) == bytes);
  }
}

TEST_CASE("a source names servers and a file system") {
  Source source;
  REQUIRE(parseSource("mds1, [::1]:7000:/scratch/", source).empty());
  CHECK(source.fsname == "scratch");
  CHECK(source.servers == std::vector<HostPort>{{"mds1", kDefaultMdsPort}, {"::1", 7000}});
  for (const char* wrong : {"", "mds1", ":/fs", "mds1:/", "mds1,:/fs", "mds1:0:/fs", "m:/fs/dir"})
    CHECK(!checkSource(wrong).empty());

  SEEDED(random);
  for (int round = 0; round < 5000; ++round) {
    std::string text = "a:1,[::1]:/fs";
    for (int i = 0; i < 2; ++i)
      text[random.between(0, text.size() - 1)] = ":/,[] a0\xff"[random.between(0, 8)];
    if (!parseSource(text, source).empty()) continue;
    REQUIRE(!source.servers.empty());
    REQUIRE(!source.fsname.empty());
  }
}

}  // namespace
}  // namespace trainfs::manager
