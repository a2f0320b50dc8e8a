// Sessions without a lease, and the end of a session whose process has exited.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "fixture.h"
#include "mds/server/admission/review_pace.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::idle_sessions_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

// `reader` has a delegation that covers the file "f", which `other` has created.
struct IdleRig {
  explicit IdleRig(FeatureLevel level = kLevelScale) {
    fixture.stop();
    {
      auto txn = fixture.store.begin();
      txn->put(kFeatureLevelKey, encodeNumber(level));
      txn->commit();
    }
    fixture.start();
    reader.open();
    other.open();
    file = other.create("f");
    REQUIRE(reader.lookup("f").getKeepName());
  }

  auto renew(bool idle, const std::vector<InodeId>& opens = {}) {
    auto request = KJ_ASSERT_NONNULL(reader.session).renewRequest();
    request.setIdle(idle);
    auto list = request.initOpens(opens.size());
    for (size_t i = 0; i < opens.size(); ++i) list[i].setInode(opens[i].value);
    return request.send().wait(fixture.io.waitScope);
  }
  void pass(int seconds) {
    for (; seconds > 0; seconds -= 5) {
      REQUIRE(other.renew());
      fixture.advance(5 * kj::SECONDS);
    }
  }
  auto& sessions() { return fixture.server->core().clients.sessions; }
  bool hasReader() { return sessions().find({reader.id}) != nullptr; }
  std::vector<InodeId> orphans() { return orphansOf(*fixture.store.snapshot(), {reader.id}); }

  Fixture fixture;
  Client reader{fixture, "reader"}, other{fixture, "other"};
  InodeId file;
};

TEST_CASE("an idle session keeps its connection and its delegations without renewals") {
  IdleRig rig;
  REQUIRE(rig.renew(true).getIdle());
  CHECK(rig.sessions().watched().size() == 1);
  CHECK_THROWS(rig.reader.lookup("f"));
  rig.pass(90);
  const auto woken = rig.renew(false);
  CHECK(woken.getValid());
  CHECK(!woken.getLostDelegations());
  CHECK(rig.sessions().watched().size() == 2);
  CHECK(rig.other.unlink("f") == 0);
  CHECK(!rig.reader.notes->recalls.empty());
}

TEST_CASE("a mutation does not wait for an idle session, which keeps its open files") {
  IdleRig rig;
  REQUIRE(rig.renew(true, {rig.file}).getIdle());
  CHECK(rig.other.unlink("f") == 0);
  CHECK(rig.reader.notes->recalls.empty());
  CHECK(rig.orphans() == std::vector{rig.file});
  const auto woken = rig.renew(false);
  CHECK(woken.getValid());
  CHECK(woken.getLostDelegations());
}

TEST_CASE("the next leader does not wait for an idle session, and knows its open files") {
  IdleRig rig;
  const InodeId closed = rig.other.create("g");
  REQUIRE(rig.renew(true, {rig.file}).getIdle());
  rig.fixture.restart();
  rig.other.resume({});
  CHECK(rig.sessions().allKnown());
  CHECK(rig.sessions().holders(closed).empty());
  CHECK(rig.other.unlink("f") == 0);
  CHECK(rig.orphans() == std::vector{rig.file});
  rig.pass(90);
  rig.reader.resume({{rig.file, false}});
  CHECK(rig.reader.error == 0);
  CHECK(rig.orphans() == std::vector{rig.file});
  for (const auto& record : sessions(*rig.fixture.store.snapshot())) CHECK(!record.idleOpens);
}

TEST_CASE("an idle session that has lost its connection is evicted in the end") {
  IdleRig rig;
  REQUIRE(rig.renew(true).getIdle());
  rig.reader.disconnect();
  rig.fixture.until([&] { return rig.sessions().watched().size() == 2; });
  rig.pass(70);
  CHECK(rig.hasReader());
  rig.pass(20);
  rig.fixture.until([&] { return !rig.hasReader(); });
}

TEST_CASE("a writer keeps its lease, and so does every session below level 12") {
  const bool writes = GENERATE(true, false);
  IdleRig rig(writes ? kLevelScale : kLevelWriteBehind);
  if (writes) rig.reader.create("written", true);
  const auto reply = rig.renew(true);
  CHECK(reply.getValid());
  CHECK(reply.getMayIdle() == writes);
  CHECK(!reply.getIdle());
}

TEST_CASE("only one reset and one orderly close, close in time, stand for an exit") {
  using Line = ExitWatch::Line;
  const auto start = kj::origin<kj::TimePoint>();
  const auto all = {PeerEnding::kOther, PeerEnding::kClosed, PeerEnding::kReset};
  for (const bool resetsMain : {true, false})
    for (const auto main : all)
      for (const auto lifeline : all)
        for (const auto gap : {0 * kj::SECONDS, ExitWatch::kGapMax * 2}) {
          ExitWatch watch(7);
          REQUIRE(!watch.arm(8, resetsMain));
          REQUIRE(watch.arm(7, resetsMain));
          REQUIRE(!watch.arm(7, resetsMain));
          const bool isExit = gap == 0 * kj::SECONDS &&
                              (resetsMain ? main : lifeline) == PeerEnding::kReset &&
                              (resetsMain ? lifeline : main) == PeerEnding::kClosed;
          CHECK(!watch.ended(Line::kMain, main, start));
          CHECK(watch.ended(Line::kLifeline, lifeline, start + gap) == isExit);
        }
}

TEST_CASE("many connections are checked against the policy rarely, but at once after a change") {
  ReviewPace pace(10 * kj::SECONDS);
  const auto at = [](int seconds) { return kj::origin<kj::TimePoint>() + seconds * kj::SECONDS; };
  CHECK(pace.isDue({}, 80'000, at(100)));
  CHECK(!pace.isDue({}, 80'000, at(101)));
  CHECK(pace.isDue({}, 80'000, at(105)));
  CHECK(pace.isDue({.policyVersion = 1}, 80'000, at(106)));
  CHECK(pace.isDue({.policyVersion = 1}, 80'000, at(107)));
}

}  // namespace trainfs::idle_sessions_test
