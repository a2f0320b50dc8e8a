// The check of objects sends few requests, and does not wait for one OST before it queries the
// next.
#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <deque>

#include "fixture.h"
#include "mds/maintenance/fsck/check_limits.h"
#include "mds/server/service/core.h"
#include "mds/state/ops/state_machine.h"
#include "striping/layout.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::parallel_check_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

constexpr uint32_t kOsts = 12;

// The OSTs have no objects until the test adds them.
struct ManyOsts {
  ManyOsts() {
    for (uint32_t i = 0; i < kOsts; ++i) REQUIRE(osts.emplace_back(fixture, i).registerOst() == 0);
  }

  std::vector<ChainId> makeChains() {
    std::vector<ChainId> ids;
    std::vector<ChainRow> rows;
    for (uint32_t i = 0; i < kOsts; ++i) {
      ids.push_back(replicatedChain(3, 900 + i));
      rows.push_back({.id = ids.back(), .epoch = 1, .pool = {}, .members = {}, .former = {}});
      for (uint32_t copy = 0; copy < 3; ++copy)
        rows.back().members.push_back({(i + copy) % kOsts, MemberState::kServing});
    }
    fixture.server->core().osts.setChains(rows);
    fixture.settle();
    return ids;
  }

  // Stores files with one object each, on the chains in turn.
  void addFiles(size_t count, const std::vector<ChainId>& chains) {
    const auto txn = fixture.store.begin();
    for (size_t i = 0; i < count; ++i) {
      CreateOp op{.parent = kRootInode,
                  .name = std::to_string(i),
                  .mode = S_IFREG | 0644,
                  .newInode = nextInode(*txn)};
      op.layout.generation = 1;
      auto& component = op.layout.components.emplace_back(striping::defaultLayout().components[0]);
      striping::setChains(component, {chains[i % chains.size()]});
      component.exists = {true};
      REQUIRE(mds::apply({.op = op}, *txn).error == 0);
      objects.push_back(objectIdHex({.inode = op.newInode, .generation = 1}));
    }
    txn->commit();
  }

  void beginCheck() {
    check = tool.mds.checkObjectsRequest().send().wait(fixture.io.waitScope).getCheck();
    pending = check.nextRequest().send().dropPipeline();
  }
  std::vector<std::string> finishCheck() {
    for (std::vector<std::string> problems;; pending = check.nextRequest().send().dropPipeline()) {
      const auto found = pending.wait(fixture.io.waitScope);
      CHECK(found.getProblems().size() <= kProblemsMax);
      for (const auto problem : found.getProblems()) problems.emplace_back(problem.cStr());
      if (found.getEnd()) return problems;
    }
  }

  // Waits until each OST holds a request back, and then lets all of them reply from now on.
  void releaseWhenAllAreAsked() {
    fixture.until([&] {
      return std::ranges::none_of(osts, [](const auto& ost) { return ost.notes->held.empty(); });
    });
    fixture.settle();
    for (const auto& ost : osts) {
      CHECK(ost.notes->held.size() == 1);
      ost.notes->answersStats = ost.notes->answersLists = true;
      ost.notes->release();
    }
  }

  Fixture fixture;
  std::deque<OstClient> osts;
  std::vector<std::string> objects;
  Connection tool{fixture, true};
  rpc::Check::Client check = nullptr;
  kj::Promise<capnp::Response<rpc::Check::NextResults>> pending = nullptr;
};

TEST_CASE("a check sends one request to each OST for several pages of files, to all at once") {
  ManyOsts t;
  std::vector<ChainId> chains;
  for (uint32_t i = 0; i < kOsts; ++i) chains.push_back({i});
  t.addFiles(1100, chains);
  for (const auto& ost : t.osts) ost.notes->answersStats = false;
  t.beginCheck();
  t.releaseWhenAllAreAsked();
  CHECK(t.finishCheck().size() == 1100);  // all are missing, and they fill more than one reply
  for (const auto& ost : t.osts) CHECK(ost.notes->stats == 1);
}

TEST_CASE("a check sends one request to each OST for all its chains, to all at once") {
  ManyOsts t;
  t.addFiles(size_t{2} * kOsts, t.makeChains());
  for (size_t i = 0; i < t.objects.size(); ++i)
    for (uint32_t copy = 0; copy < 3; ++copy)
      t.osts[(i + copy) % kOsts].notes->objects[t.objects[i]] = 1;
  for (const auto& ost : t.osts) ost.notes->answersStats = false;
  t.beginCheck();
  t.releaseWhenAllAreAsked();
  CHECK(t.finishCheck().empty());
  for (const auto& ost : t.osts) CHECK(ost.notes->stats == 1);
}

TEST_CASE("a check lists all OSTs at once, and examines the strays of several parts together") {
  ManyOsts t;
  for (const auto& ost : t.osts) {
    for (const uint64_t inode : {77, 78, 79})
      ost.notes->objects[objectIdHex({.inode = {inode}, .generation = 1})] = 1;
    ost.notes->answersLists = false;
  }
  t.beginCheck();
  t.releaseWhenAllAreAsked();
  CHECK(t.finishCheck().size() == size_t{3} * kOsts);
  for (const auto& ost : t.osts) CHECK(ost.notes->stats == 1);
}

}  // namespace trainfs::parallel_check_test
