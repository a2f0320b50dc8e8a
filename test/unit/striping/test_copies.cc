#include <catch2/catch_test_macros.hpp>
#include <map>
#include <set>

#include "striping/chain_placement.h"
#include "striping/copies.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/layout_text.h"

namespace trainfs::copies_test {

using namespace trainfs::striping;

// Each OST is on its own node and heads two chains of three copies.
struct ChainCluster {
  explicit ChainCluster(uint32_t count) {
    for (uint32_t i = 0; i < count; ++i) {
      osts.push_back({{i, true, 1000 * kGiB, 500 * kGiB}, "node" + std::to_string(i)});
      for (uint32_t step : {1, 2}) {
        auto& row = rows.emplace_back();
        row.id = replicatedChain(3, rows.size() - 1);
        for (uint32_t k = 0; k < 3; ++k)
          row.members.push_back({(i + (k * step)) % count, MemberState::kServing});
      }
    }
  }
  void stop(uint32_t ost) {
    osts[ost].space.active = false;
    for (auto& row : rows)
      for (auto& member : row.members)
        if (member.ost == ost) member.state = MemberState::kOffline;
  }
  ChainPlacer placer() const { return {rows, "", 3, osts}; }
  int error(const Component& component = {}) const {
    return placer().chooseChains(component, 0, "").errnoOrZero();
  }
  const ChainRow& rowOf(ChainId chain) const { return rows[chain.value % kChainsPerCopies]; }
  std::vector<uint32_t> firstMembers(const Component& component, uint64_t turn = 0) const {
    std::vector<uint32_t> first;
    const auto chains = placer().chooseChains(component, turn, "");
    for (ChainId chain : *chains) first.push_back(rowOf(chain).members[0].ost);
    return first;
  }
  // How many replicas each OST gets.
  std::map<uint32_t, int> replicas(int files, const Component& component = {},
                                   const char* node = "") const {
    std::map<uint32_t, int> counts;
    const auto chooser = placer();
    for (int turn = 0; turn < files; ++turn) {
      const auto chains = chooser.chooseChains(component, turn, node);
      for (ChainId chain : *chains)
        for (const auto& member : rowOf(chain).members) ++counts[member.ost];
    }
    return counts;
  }

  std::vector<ReplicaOst> osts;
  std::vector<ChainRow> rows;
};

Component withStripes(uint32_t count) {
  Component component;
  component.stripeCount = count;
  return component;
}

TEST_CASE("only a layout with copies or a replicated chain needs record version 2") {
  Layout asked = parseLayout("end=4M copies=2\nstripe_count=2").layout;
  CHECK(asked.components[0].copies == 2);
  CHECK(parseLayout(formatLayout(asked)).layout == asked);
  Layout placed = defaultLayout();
  setChains(placed.components[0], {replicatedChain(3, 7)});
  for (const Layout& layout : {asked, placed}) {
    CHECK(encodeLayout(layout)[0] == 2);
    CHECK(*decodeLayout(encodeLayout(layout)) == layout);
  }
  CHECK(encodeLayout(defaultLayout())[0] == 1);

  auto needless = encodeLayout(parseLayout("copies=1").layout);
  REQUIRE(needless[24] == 1);
  needless[24] = 0;
  CHECK(!decodeLayout(needless));
  CHECK(parseLayout("copies=4").error == "component 1: bad copies '4'");
  for (uint32_t copies : {0, 1, 4}) {
    placed.components[0].chains[0] = replicatedChain(copies, kSingleOstChains);
    CHECK(!checkLayout(placed).empty());
  }
}

TEST_CASE("copies come from the component, its pool or the file system") {
  const std::vector<Pool> pools{{"two", {0}, 2}};
  Component component;
  CHECK(copiesFor(component, pools, 3, 5) == 3);
  CHECK(copiesFor(component, pools, 3, 2) == 2);
  CHECK(copiesFor(component, pools, 3, 0) == 1);
  component.pool = "two";
  CHECK(copiesFor(component, pools, 3, 1) == 2);
  component.copies = 3;
  CHECK(copiesFor(component, pools, 1, 1) == 3);
  component.pattern = Pattern::kMdt;
  CHECK(copiesFor(component, pools, 3, 3) == 1);
}

TEST_CASE("files spread evenly over the chains, or over those of the writer's node") {
  const ChainCluster cluster(12);
  for (auto [ost, count] : cluster.replicas(24)) CHECK(count == 6);
  auto local = cluster.replicas(100, {}, "node4");
  CHECK(local[4] == 100);
  CHECK((local[5] > 45 && local[5] < 55));
  CHECK(cluster.replicas(24, {}, "elsewhere").size() == 12);
}

TEST_CASE("stripes have distinct heads and avoid OSTs that are used") {
  const ChainCluster cluster(12);
  CHECK(cluster.replicas(1, withStripes(4)).size() == 12);
  CHECK(cluster.replicas(1, withStripes(3), "node7").size() == 9);
  for (uint32_t count : {12U, 100U, kStripeCountAll}) {
    const auto heads = cluster.firstMembers(withStripes(count), 5);
    CHECK(heads.size() == 12);
    CHECK(std::set(heads.begin(), heads.end()).size() == 12);
  }
}

TEST_CASE("emptier chains get more files") {
  ChainCluster cluster(12);
  cluster.osts[0].space.availableBytes = 50 * kGiB;
  auto counts = cluster.replicas(1000);
  CHECK((counts[0] > 0 && counts[0] * 5 < counts[6]));
  CHECK(cluster.firstMembers(withStripes(kStripeCountAll)).size() == 12);
}

TEST_CASE("chains with a member that is down, full or outside the pool are avoided") {
  ChainCluster cluster(24);
  cluster.stop(0);
  cluster.osts[3].space.active = false;  // its rows do not show it yet
  cluster.osts[6].space.availableBytes = replicaReserveBytes(1000 * kGiB) + kMiB;
  cluster.osts[9].space.eligible = false;
  for (auto [ost, count] : cluster.replicas(50, {}, "node0")) CHECK((ost > 9 || ost % 3 != 0));
}

TEST_CASE("degraded chains come last, and unwritable ones are waited for") {
  ChainCluster cluster(3);
  CHECK(ChainPlacer(cluster.rows, "", 2, cluster.osts).chooseChains({}, 0, "").errnoOrZero() ==
        EAGAIN);
  CHECK(ChainPlacer(cluster.rows, "p", 3, cluster.osts).chooseChains({}, 0, "").errnoOrZero() ==
        EAGAIN);
  cluster.stop(0);
  CHECK(cluster.firstMembers(withStripes(kStripeCountAll)).size() == 2);
  cluster.osts[1].space.availableBytes = 0;
  CHECK(cluster.error() == ENOSPC);
  cluster.stop(1);
  CHECK(cluster.error() == EAGAIN);
}

TEST_CASE("named OSTs are the first members of their chains") {
  ChainCluster cluster(12);
  cluster.stop(7);
  cluster.osts[2].space.availableBytes = 0;
  Component component = withStripes(3);
  component.ostList = {7, 2, 11};
  CHECK(cluster.firstMembers(component) == component.ostList);
  component.ostList.clear();
  component.stripeOffset = 9;
  const auto heads = cluster.firstMembers(component);
  CHECK((heads.size() == 3 && heads[0] == 9));
  component.stripeOffset = 12;
  CHECK(cluster.error(component) == EINVAL);
  cluster.osts.push_back({{12, true, kGiB, kGiB}, "new"});
  CHECK(cluster.error(component) == EAGAIN);
}

}  // namespace trainfs::copies_test
