// How many calls the OSS needs to check sessions with the MDS.
#include <kj/async.h>
#include <kj/debug.h>
#include <kj/timer.h>

#include <catch2/catch_test_macros.hpp>
#include <map>
#include <optional>

#include "oss/control/session_checks.h"

namespace trainfs::oss::session_checks_test {

struct CheckCalls {
  bool takesBatches = true;
  size_t batches = 0, sessions = 0;
  uint64_t keyId = 0;  // of every session
};

// Even sessions are valid.
class CountingLease final : public rpc::OstLease::Server {
 public:
  explicit CountingLease(CheckCalls& calls) : calls_(calls) {}

  kj::Promise<void> checkSession(CheckSessionContext context) override {
    ++calls_.sessions;
    context.getResults().setValid(context.getParams().getSession() % 2 == 0);
    return kj::READY_NOW;
  }
  kj::Promise<void> checkSessions(CheckSessionsContext context) override {
    if (!calls_.takesBatches) return KJ_EXCEPTION(UNIMPLEMENTED, "an older MDS");
    auto sessions = context.getParams().getSessions();
    ++calls_.batches;
    calls_.sessions += sessions.size();
    auto valid = context.getResults().initValid(sessions.size());
    for (uint32_t i = 0; i < sessions.size(); ++i) valid.set(i, sessions[i].getSession() % 2 == 0);
    if (calls_.keyId == 0) return kj::READY_NOW;
    for (auto key : context.getResults().initKeys(sessions.size())) {
      key.setId(calls_.keyId);
      key.setSecret(kj::StringPtr("secret").asBytes());
    }
    return kj::READY_NOW;
  }

 private:
  CheckCalls& calls_;
};

struct ChecksRig {
  static constexpr uint32_t kUnregistered = 99;

  void add(uint32_t ost, uint64_t session) {
    checks.add(ost, {session}, 1, false,
               [this](const SessionCheck& check) { ++verdicts[check.verdict]; });
  }
  // Returns whether the MDS was asked.
  bool check(uint64_t session) {
    size_t before = calls.sessions;
    add(0, session);
    scope.poll();
    return calls.sessions != before;
  }

  kj::EventLoop loop;
  kj::WaitScope scope{loop};
  kj::TimerImpl timer{kj::origin<kj::TimePoint>()};
  CheckCalls calls;
  rpc::OstLease::Client lease = kj::heap<CountingLease>(calls);
  SessionTable fences;
  std::map<Verdict, size_t> verdicts;
  SessionChecks checks{timer, fences, [this](uint32_t ost) {
                         return ost == kUnregistered ? std::nullopt : std::optional(lease);
                       }};
  kj::Promise<void> running = checks.run();
};

TEST_CASE("checks of many sessions on many OSTs share one call") {
  for (bool takesBatches : {true, false}) {
    ChecksRig rig;
    rig.calls.takesBatches = takesBatches;
    for (uint32_t ost = 0; ost < 8; ++ost)
      for (uint64_t session = 0; session < 500; ++session) rig.add(ost, session);
    rig.add(ChecksRig::kUnregistered, 2);
    rig.scope.poll();
    CHECK(rig.calls.batches == (takesBatches ? 1 : 0));
    CHECK(rig.calls.sessions == 500);
    CHECK(rig.verdicts[Verdict::kValid] == 2000);
    CHECK(rig.verdicts[Verdict::kInvalid] == 2000);
    CHECK(rig.verdicts[Verdict::kUnknown] == 1);
  }
}

TEST_CASE("a valid session is cached until a fence, a registration or a timeout") {
  ChecksRig rig;
  CHECK(rig.check(2));
  CHECK(!rig.check(2));
  rig.fences.fence({2}, 1);
  CHECK(rig.check(2));
  rig.checks.clearCache();
  CHECK(rig.check(2));
  rig.timer.advanceTo(rig.timer.now() + 10 * kj::SECONDS);
  CHECK(rig.check(2));
  CHECK(rig.check(3));
  CHECK(rig.check(3));
  rig.add(ChecksRig::kUnregistered, 2);
  rig.scope.poll();
  CHECK(rig.verdicts[Verdict::kUnknown] == 1);
}

TEST_CASE("a connection with a key gets no cached reply for a session without one") {
  ChecksRig rig;
  auto keyOfSession = [&] {
    SessionKey key;
    rig.checks.add(0, {2}, 1, true, [&](const SessionCheck& check) { key = check.key; });
    rig.scope.poll();
    return key;
  };
  CHECK(keyOfSession().id == 0);
  CHECK(!rig.check(2));
  rig.calls.keyId = 7;
  CHECK(keyOfSession().id == 7);
  CHECK(keyOfSession().secret == "secret");
  CHECK(rig.calls.sessions == 2);
}

}  // namespace trainfs::oss::session_checks_test
