#include "mds/server/service/leadership.h"

#include <catch2/catch_test_macros.hpp>

#include "fixture.h"

namespace trainfs::mds::test::leadership_test {

class UnconfirmedLog final : public Log {
 public:
  kj::Promise<Outcome> append(Command /*command*/) override { return kj::NEVER_DONE; }
  kj::Promise<void> confirm() override { return kj::mv(confirmation.promise); }
  bool isConfirmed() const override { return false; }
  bool isServing() const override { return true; }

  kj::PromiseFulfillerPair<void> confirmation = kj::newPromiseAndFulfiller<void>();
};

TEST_CASE("a reply waits until the log confirms the leader, and stop() rejects it") {
  Fixture fixture;
  auto& scope = fixture.io.waitScope;
  UnconfirmedLog log;
  bool taskEnded = false;
  Readers readers(fixture.store, fixture.statistics.readers, {});
  Leadership leader(fixture.store, readers, log, fixture.network.timer, fixture.statistics,
                    fixture.options);
  leader.tasks().add(
      kj::Promise<void>(kj::NEVER_DONE).attach(kj::defer([&] { taskEnded = true; })));
  auto reply = leader.guard(kj::READY_NOW);
  REQUIRE_FALSE(reply.poll(scope));

  SECTION("confirmed") {
    log.confirmation.fulfiller->fulfill();
    CHECK_NOTHROW(reply.wait(scope));
  }
  SECTION("stopped") {
    leader.stop();
    CHECK(taskEnded);
    CHECK_THROWS(reply.wait(scope));
    CHECK_THROWS(leader.requireServing());
  }
}

}  // namespace trainfs::mds::test::leadership_test
