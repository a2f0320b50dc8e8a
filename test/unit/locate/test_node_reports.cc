#include <catch2/catch_test_macros.hpp>

#include "tfs/locate/node_reports.h"

namespace trainfs::tfs::node_reports_test {

constexpr ChainId kThreeCopies = replicatedChain(3, 0);

// OST i is on node n<i>.example.org in rack r<i / 2>. OST 4 is down, and OST 3 is catching up.
ClusterStatus fiveNodes() {
  ClusterStatus status;
  for (uint32_t i = 0; i < 5; ++i)
    status.osts.push_back({.index = i,
                           .node = "n" + std::to_string(i) + ".example.org",
                           .rack = "r" + std::to_string(i / 2),
                           .active = i != 4});
  status.chains.push_back({.id = kThreeCopies,
                           .members = {{0, MemberState::kServing},
                                       {1, MemberState::kServing},
                                       {4, MemberState::kServing},
                                       {3, MemberState::kSyncing}}});
  return status;
}

Component componentOn(std::vector<ChainId> chains, uint64_t start = 0, uint64_t end = kExtentEof) {
  return {.startBytes = start,
          .endBytes = end,
          .stripeCount = static_cast<uint32_t>(chains.size()),
          .chains = chains,
          .exists = std::vector<bool>(chains.size(), true)};
}

LocatedFile fileOn(const char* path, uint64_t bytes, std::vector<ChainId> chains) {
  return locateFile(path, bytes, {.components = {componentOn(std::move(chains))}}, fiveNodes());
}

NodeSet nodesOf(const std::vector<Host>& hosts) {
  NodeSet nodes(hosts);
  nodes.learn(fiveNodes());
  return nodes;
}

TEST_CASE("a file has one range for each component, with its serving copies") {
  Layout layout{.components = {{.endBytes = kMiB, .pattern = Pattern::kMdt},
                               componentOn({kThreeCopies}, kMiB, 4 * kMiB),
                               {.startBytes = 4 * kMiB, .endBytes = 8 * kMiB},
                               componentOn({{2}, {4}, {0}, {1}}, 8 * kMiB)}};
  layout.components[3].exists[3] = false;
  const auto file = locateFile("a\nb", (1024 * kGiB) + (8 * kMiB), layout, fiveNodes());
  CHECK(locatedText(file) ==
        "a\\x0ab: 1.0 TiB\n"
        "  [0, 1048576): on the MDT\n"
        "  [1048576, 4194304): n0.example.org (r0), n1.example.org (r0)\n"
        "  [4194304, 8388608): hole\n"
        "  [8388608, 1099520016384): 4 stripes, stripe size 1.0 MiB\n"
        "    stripe 0, 256.0 GiB: n2.example.org (r1)\n"
        "    stripe 1, 256.0 GiB: no copy is available\n"
        "    stripe 2, 256.0 GiB: n0.example.org (r0)\n");
  CHECK(file.storedBytes() == (768 * kGiB) + (4 * kMiB));
  CHECK(locateFile("empty", 0, layout, fiveNodes()).ranges.empty());
}

TEST_CASE("a local byte counts 1, and a byte in the rack 0.5 however many copies are there") {
  const auto nodes = nodesOf(parseHostlist("N3,n2,r0/cpu,n0,far").hosts);
  Ranking ranking;
  ranking.add(nodes.sharesOf(fileOn("a", 3 * kMiB, {kThreeCopies})));
  ranking.add(nodes.sharesOf(fileOn("b", kMiB, {{2}})));
  std::vector<double> scores;
  for (const auto& report : ranking.reports(nodes)) scores.push_back(report.score());
  CHECK(nodelistOf(ranking.reports(nodes)) == "n0,cpu,n2,N3,far");
  CHECK(scores == std::vector{0.75, 0.375, 0.25, 0.125, 0.0});
  CHECK(nodes.unknownNodes() == std::vector<std::string>{"far"});
  CHECK(nodesOf({}).hosts().size() == 4);
}

TEST_CASE("an assignment prefers the node, then the rack, in any order of the input") {
  const auto nodes = nodesOf(parseHostlist("n[0,2-3]").hosts);
  std::vector<NamedShard> shards;
  for (const auto& file :
       {fileOn("c", 5, {{2}}), fileOn("b", 7, {{2}}), fileOn("a", 3, {kThreeCopies})})
    shards.push_back({file.path, nodes.sharesOf(file)});
  const auto reports = assignmentReports(shards, nodes);
  CHECK(reports[0].paths == std::vector<std::string>{"a"});
  CHECK(reports[1].paths == std::vector<std::string>{"b"});
  CHECK(reports[1].localBytes == 7);
  CHECK(reports[2].rackLocalBytes == 5);
  std::swap(shards[0], shards[2]);
  CHECK(assignmentJson(assignmentReports(shards, nodes)) == assignmentJson(reports));
}

}  // namespace trainfs::tfs::node_reports_test
