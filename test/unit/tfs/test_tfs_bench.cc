#include <catch2/catch_test_macros.hpp>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "tfs/bench/launch.h"
#include "tfs/bench/report.h"

namespace trainfs::bench_test {

using namespace trainfs::tfs;
using namespace trainfs::tfs::bench;

constexpr double kMega = 1e6;

// Four OSTs on each server.
ClusterStatus clusterOf(uint32_t osts) {
  ClusterStatus status{.fsname = "fs"};
  for (uint32_t i = 0; i < osts; ++i)
    status.osts.push_back({.index = i,
                           .node = "s" + std::to_string(i / 4),
                           .active = true,
                           .totalBytes = 4096 * kGiB,
                           .availableBytes = 4096 * kGiB});
  return status;
}

// Ten seconds, spread evenly over these chains.
StreamResult streamOf(double rate, const std::vector<uint32_t>& chains = {0, 4, 8}) {
  StreamResult stream{.bytes = {10 * rate, 10}};
  for (const uint32_t chain : chains)
    stream.bytesByChain[chain] = static_cast<uint64_t>(10 * rate) / chains.size();
  return stream;
}

// One node has measured twelve disks and three links. Its files are on one OST of each server.
Measurements runOf(double diskRate, double linkRate, double mountRate) {
  Measurements measured{.status = clusterOf(12)};
  RankResult rank{.node = "n0", .network = {linkRate, 1}};
  for (uint32_t i = 0; i < 12; ++i) {
    measured.osts.push_back(i);
    rank.disks.push_back({i, diskRate, diskRate});
    if (i % 4 == 0) rank.links.push_back({i, false, linkRate, 100});
  }
  rank.write = rank.read = streamOf(mountRate);
  measured.ranks.push_back(rank);
  return measured;
}

std::string limitOf(const Measurements& measured) {
  return assess(measured).read.limit;
}

std::set<std::string> slowNames(const Measurements& measured) {
  std::set<std::string> names;
  for (const SlowPart& part : assess(measured).slow) names.insert(part.name);
  return names;
}

TEST_CASE("bench: the limit is the part that the mount has used up") {
  CHECK(limitOf(runOf(100 * kMega, 1000 * kMega, 280 * kMega)) == "disks");
  CHECK(limitOf(runOf(1000 * kMega, 300 * kMega, 280 * kMega)) == "links");
  CHECK(limitOf(runOf(1000 * kMega, 1000 * kMega, 280 * kMega)) == "mount");
  CHECK(slowNames(runOf(100 * kMega, 1000 * kMega, 280 * kMega)).empty());
}

TEST_CASE("bench: it cannot tell without clear evidence") {
  CHECK(limitOf(runOf(1000 * kMega, 1000 * kMega, 600 * kMega)) == "unknown");
  CHECK(limitOf(runOf(1000 * kMega, 100 * kMega, 600 * kMega)) == "unknown");  // contradictory
  CHECK(limitOf(runOf(0, 1000 * kMega, 100 * kMega)) == "unknown");
  CHECK(limitOf(runOf(1000 * kMega, 0, 100 * kMega)) == "unknown");
  CHECK(limitOf(runOf(1000 * kMega, 1000 * kMega, 0)) == "unknown");
  auto shared = runOf(1000 * kMega, 1000 * kMega, 100 * kMega);
  shared.ranks[0].read.serverShare = 0.9;
  CHECK(limitOf(shared) == "unknown");
  auto busy = runOf(1000 * kMega, 1000 * kMega, 600 * kMega);
  busy.ranks[0].read.cpuBusy = 1;
  CHECK(limitOf(busy) == "unknown");
  auto brief = runOf(100 * kMega, 1000 * kMega, 280 * kMega);
  brief.ranks[0].read.bytes = {28 * kMega, 0.1};
  CHECK(assess(brief).read.reason.starts_with("it took only"));
  auto warm = runOf(100 * kMega, 1000 * kMega, 280 * kMega);
  warm.ranks[0].read.whyWarm = "an old OSS";
  CHECK(limitOf(warm) == "unknown");
  CHECK(assess(warm).write.limit == "disks");
}

TEST_CASE("bench: each copy of a write counts") {
  auto measured = runOf(100 * kMega, 1000 * kMega, 0);
  const ChainId chain{3 * kChainsPerCopies};
  measured.status.chains.push_back({.id = chain, .members = {{.ost = 0}, {.ost = 4}, {.ost = 8}}});
  measured.ranks[0].write = measured.ranks[0].read = streamOf(90 * kMega, {chain.value});
  const Assessment all = assess(measured);
  CHECK(all.copies == 3);
  CHECK(all.write.limit == "disks");
  CHECK(all.read.limit == "mount");
}

TEST_CASE("bench: a local OST is no link") {
  auto measured = runOf(1000 * kMega, 300 * kMega, 280 * kMega);
  measured.ranks[0].links[0] = {0, true};
  measured.ranks[0].read = streamOf(280 * kMega, {0, 1});
  CHECK(limitOf(measured) == "mount");
  CHECK(assess(measured).read.linkUse == 0);
}

TEST_CASE("bench: limits and counters explain what the rates do not") {
  auto measured = runOf(1000 * kMega, 1000 * kMega, 100 * kMega);
  measured.limits = {{"user 1", 500 * kMega}};
  CHECK(limitOf(measured) == "mount");
  measured.ranks[0].read.cpuBusy = 0.95;
  CHECK(limitOf(measured) == "cpu");
  measured.serverLinkInRead = "on s0, eth0 is full";
  CHECK(limitOf(measured) == "links");
  measured.limits.push_back({"job 7", 100 * kMega});
  CHECK(limitOf(measured) == "qos");
}

TEST_CASE("bench: a slow OST is named, but not one of a slower pool") {
  auto measured = runOf(1000 * kMega, 1000 * kMega, 280 * kMega);
  measured.ranks[0].disks[4].readRate = 100 * kMega;
  CHECK(slowNames(measured) == std::set<std::string>{"fs-OST0004"});
  CHECK(assess(measured).read.reason.starts_with("fs-OST0004 was at 93%"));
  measured.status.config.pools.push_back({"archive", {4}});
  CHECK(slowNames(measured).empty());
}

TEST_CASE("bench: a slow link is blamed on the right end") {
  auto measured = runOf(1000 * kMega, 1000 * kMega, 280 * kMega);
  measured.ranks[0].links[1].rate = 100 * kMega;
  CHECK(slowNames(measured) == std::set<std::string>{"s1"});
  CHECK(limitOf(measured) == "links");

  RankResult other{
      .node = "n1", .links = {measured.ranks[0].links[1]}, .network = {100 * kMega, 1}};
  other.write = other.read = streamOf(90 * kMega);
  measured.ranks[0].links.erase(measured.ranks[0].links.begin() + 1);
  measured.ranks.push_back(other);
  CHECK(slowNames(measured) == std::set<std::string>{"n1"});
  CHECK(assess(measured).nodes.front().name == "n1");
}

TEST_CASE("bench: a total ends with the slowest rank, and says if one is missing") {
  auto measured = runOf(1000 * kMega, 1000 * kMega, 100 * kMega);
  measured.ranks[0].readSmall = {100, 1};
  measured.ranks.push_back({.node = "n\x1b[2J", .write = {.bytes = {1000 * kMega, 20}}});
  const Assessment all = assess(measured);
  CHECK(all.writeRate == 100 * kMega);
  CHECK(all.readRate == 100 * kMega);
  const Report report{.measured = measured};
  CHECK(reportJson(report, all)["mount"]["small_stats_per_second"].is_null());
  CHECK(reportText(report, all).find("only 1 of 2 ranks") != std::string::npos);
  CHECK(reportText(report, all).find('\x1b') == std::string::npos);
}

TEST_CASE("bench: the work of a node is bounded, and many nodes cover all OSTs once") {
  const ClusterStatus status = clusterOf(4000);
  const auto osts = usableOsts(status, {.components = {{}}});
  for (const size_t count : {1, 1000}) {
    std::vector<std::string> nodes;
    for (size_t i = 0; i < 2 * count; ++i) nodes.push_back("n" + std::to_string(i / 2));
    std::multiset<uint32_t> disks;
    size_t links = 0;
    for (const Tasks& tasks : assignTasks(nodes, osts, 16 * kGiB, 60)) {
      for (const auto& group : tasks.diskGroups)
        for (const OstTask& task : group) disks.insert(task.ost);
      links += tasks.links.size();
    }
    CHECK(disks.size() == (count == 1 ? 64 : 4000));
    CHECK(std::set(disks.begin(), disks.end()).size() == disks.size());
    CHECK(links == (count == 1 ? 24 : 1000));
  }
}

TEST_CASE("bench: a run fills neither a disk nor a quota") {
  ClusterStatus status = clusterOf(3);
  const auto osts = usableOsts(status, {.components = {{}}});
  const Allowance wanted{16 * kGiB, 4000, 4};
  CHECK(fitAllowance(wanted, 1, {}, osts).bytes == 16 * kGiB);
  CHECK(fitAllowance(wanted, 1000, {}, osts).bytes * 1000 * 3 <= 3 * 4096 * kGiB / 10);
  CHECK(fitAllowance(wanted, 2, {.quotaBytes = 4 * kGiB}, osts).bytes == kGiB);
  CHECK(fitAllowance(wanted, 1, {.quotaInodes = 200}, osts).smallFiles < 100);
  CHECK_THROWS_AS(fitAllowance(wanted, 1, {.bytes = 100 * kMiB}, osts), Failure);
  CHECK_THROWS_AS(fitAllowance(wanted, 1, {.inodes = 100}, osts), Failure);
  status.osts[1].availableBytes = 10 * kGiB;
  CHECK(fitAllowance(wanted, 1, {}, osts).bytes == 16 * kGiB);
  CHECK(fitAllowance(wanted, 1, {}, {osts[1]}).bytes < kGiB / 10);
}

TEST_CASE("bench: ranks come from a step of Slurm, or from options") {
  std::map<std::string, std::string> variables = {
      {"SLURM_JOB_ID", "7"}, {"SLURM_PROCID", "3"}, {"SLURM_NTASKS", "4"}};
  const auto launch = [&](const LaunchOptions& options = {}) {
    return identifyLaunch(options, [&](const char* name) { return variables[name]; });
  };
  CHECK(launch().ranks == 1);  // a batch script
  CHECK(launch({1, 2, "../a"}).runName == "run-..%2fa");
  variables["SLURM_STEP_NUM_TASKS"] = "4";
  CHECK(launch().rank == 3);
  CHECK(launch({.ranks = 1}).rank == 0);
  std::set<std::string> names = {launch().runName};
  for (const char* name : {"SLURM_JOB_ID", "SLURM_STEP_ID", "SLURM_RESTART_COUNT"}) {
    variables[name] = "1";
    CHECK(names.insert(launch().runName).second);
  }
  variables["SLURM_PROCID"] = "x";
  CHECK_THROWS_AS(launch(), Failure);
}

}  // namespace trainfs::bench_test
