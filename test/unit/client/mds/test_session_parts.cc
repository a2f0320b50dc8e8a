// The parts of an MDS session, each without a server and with a clock that the test advances.
#include <catch2/catch_test_macros.hpp>

#include "client/base/idle_gate.h"
#include "client/dirops/batch_queue.h"
#include "client/mds/session/call_runner.h"
#include "client/mds/session/mds_callback.h"

namespace trainfs::session_parts_test {

using namespace trainfs::client;

struct NotedEvents final : MdsEvents {
  void sessionOpened(SessionId, uint32_t, bool, std::vector<InodeId>) override {}
  void mapChanged(ClusterMap map) override { mapVersions.push_back(map.version); }
  void recalled(uint16_t /*mdt*/, const std::vector<Recall>&, Forgotten done) override {
    recall = std::move(done);
  }
  void trusted(uint16_t, BootClock::time_point until) override { trustedUntil = until; }
  void lapsed(uint16_t) override { ++lapses; }
  void tellWrites(InodeId) override {}
  void writeBack(InodeId, std::function<void()> done) override { done(); }
  ReportOp written(InodeId inode) override { return {.inode = inode}; }
  std::vector<OpenFile> openFiles(uint16_t) override { return {}; }
  std::vector<OpenFile> openAmong(const std::vector<InodeId>&) override { return {}; }
  std::vector<FileLock> heldLocks(uint16_t) override { return {}; }

  void batchDiverged(const std::vector<BatchedChange>& changes, int) override {
    for (const auto& change : changes) lostNames += change.name;
  }

  std::string lostNames;
  std::vector<uint64_t> mapVersions;
  Forgotten recall;
  BootClock::time_point trustedUntil;
  int lapses = 0;
};

// What has happened to a call.
struct CallLog {
  void loseConnection() { reply->reject(KJ_EXCEPTION(DISCONNECTED, "lost")); }

  std::vector<std::pair<uint16_t, uint64_t>> sends;  // slot and sequence
  kj::Own<kj::PromiseFulfiller<void>> reply;         // to the last of them
  int error = 0;
};

struct LoggedMutation final : MdsCall {
  explicit LoggedMutation(CallLog& log) : log(log) {
    mutation = true;
    touched = {InodeId{7}};
  }
  kj::Promise<void> send(rpc::Session::Client&, HeldLeases&) override {
    log.sends.emplace_back(slot.number(), sequence);
    auto paf = kj::newPromiseAndFulfiller<void>();
    log.reply = kj::mv(paf.fulfiller);
    return kj::mv(paf.promise);
  }
  void fail(int code) override { log.error = code; }

  CallLog& log;
};

struct PartsRig {
  void connect(bool fresh) {
    link.connection = kj::addRef(*connection);
    link.incarnation += fresh ? 1 : 0;
    link.wakeWaiters();
    pass(0 * kj::SECONDS);
  }
  void submit(CallLog& log) {
    calls.submit(std::make_unique<LoggedMutation>(log));
    pass(0 * kj::SECONDS);
  }
  void pass(kj::Duration time) {
    io.waitScope.poll();
    timer.advanceTo(timer.now() + time);
    io.waitScope.poll();
  }
  // Leaves the mutation of `first` sent, without a reply and without a connection.
  void sendAndDisconnect() {
    connection->session = rpc::Session::Client(nullptr);
    connect(/*fresh=*/true);
    submit(first);
    REQUIRE(first.sends.size() == 1);
    link.connection = nullptr;
    first.loseConnection();
    pass(1 * kj::SECONDS);
  }

  kj::AsyncIoContext io = kj::setupAsyncIo();
  kj::TimerImpl timer{kj::origin<kj::TimePoint>()};
  kj::TwoWayPipe pipe = kj::newTwoWayPipe();
  kj::Own<MdsConnection> connection = kj::refcounted<MdsConnection>(kj::mv(pipe.ends[0]));
  MdsClientOptions options;
  NotedEvents events;
  CallLog first, second;
  MdsServers servers{0, "testfs", {}, io.provider->getNetwork(), timer, nullptr, {}};
  SessionLink link{0};
  HeldLeases leases;
  MapFeed maps{link, events};
  SessionRenewal renewal{link, servers, options, events, timer};
  CallRunner calls{link, renewal, leases, options, events, timer};
};

TEST_CASE("a resumed session resends a mutation with its slot and sequence", "[client]") {
  PartsRig rig;
  rig.sendAndDisconnect();
  rig.connect(/*fresh=*/false);
  REQUIRE(rig.first.sends.size() == 2);
  CHECK(rig.first.sends[0] == rig.first.sends[1]);
  CHECK(rig.calls.hasMutations());

  auto finished = rig.calls.afterMutations();
  rig.first.reply->fulfill();
  CHECK(finished.poll(rig.io.waitScope));
  CHECK(rig.first.error == 0);
}

// Accepts every request to become idle.
struct IdlingSession final : rpc::Session::Server {
  explicit IdlingSession(std::vector<bool>& asked) : asked(asked) {}
  kj::Promise<void> renew(RenewContext context) override {
    const bool idle = context.getParams().getIdle();
    asked.push_back(idle);
    auto results = context.getResults();
    results.setValid(true);
    results.setMayIdle(true);
    results.setIdle(idle);
    results.setLostDelegations(true);
    return kj::READY_NOW;
  }
  std::vector<bool>& asked;
};

TEST_CASE("an unused session gives up its lease, and renews it before its next call", "[client]") {
  std::vector<bool> asked;
  PartsRig rig;
  rig.options.idles = true;
  rig.connection->session = rpc::Session::Client(kj::heap<IdlingSession>(asked));
  rig.connect(/*fresh=*/true);
  rig.renewal.allowIdling(true);
  const auto renewing =
      rig.renewal.renewUntilRefused(*rig.connection, rig.leases).eagerlyEvaluate(nullptr);
  for (int second = 0; second < 200; second += 5) rig.pass(5 * kj::SECONDS);
  CHECK(asked == std::vector{true});
  CHECK(rig.events.trustedUntil < BootClock::now());
  CHECK(rig.events.lapses == 0);

  rig.leases.noteInherited();
  rig.submit(rig.first);
  CHECK(rig.leases.reclaim().has_value());
  CHECK(asked == std::vector{true, false});
  CHECK(rig.events.lapses == 1);  // for the lost delegations
  CHECK(rig.first.sends.size() == 1);
  rig.pass(5 * kj::SECONDS);
  CHECK(asked == std::vector{true, false, false});
}

TEST_CASE("only a session that the MDS has stored as idle reconnects late", "[client]") {
  struct SilentSession final : rpc::Session::Server {
    kj::Promise<void> renew(RenewContext /*context*/) override { return kj::NEVER_DONE; }
  };
  for (const bool replies : {true, false}) {
    std::vector<bool> asked;
    PartsRig rig;
    rig.options.idles = true;
    rig.connection->session = replies ? rpc::Session::Client(kj::heap<IdlingSession>(asked))
                                      : rpc::Session::Client(kj::heap<SilentSession>());
    rig.connect(/*fresh=*/true);
    rig.renewal.allowIdling(true);
    {
      const auto renewing =
          rig.renewal.renewUntilRefused(*rig.connection, rig.leases).eagerlyEvaluate(nullptr);
      rig.pass(5 * kj::SECONDS);
    }
    REQUIRE(rig.link.idle);
    rig.servers.setSpread(1 * kj::SECONDS);
    CHECK(rig.renewal.pauseWhileIdle().poll(rig.io.waitScope) == !replies);
  }
}

TEST_CASE("an operation waits until every idle session is awake", "[client]") {
  IdleGate gate;
  {
    const IdleGate::Use running(gate);
    CHECK(!running.mustWait());
    CHECK(!gate.close(0, {}));
  }
  CHECK(!gate.close(0, std::chrono::hours(1)));
  REQUIRE(gate.close(0, {}));
  REQUIRE(gate.close(1, {}));
  const IdleGate::Use waiting(gate);
  REQUIRE(waiting.mustWait());
  bool hasPassed = false;
  gate.whenOpen([&] { hasPassed = true; });
  gate.open(0);
  CHECK(!hasPassed);
  gate.open(1);
  CHECK(hasPassed);
}

TEST_CASE("a new session fails the mutations that were sent, and sends the others", "[client]") {
  PartsRig rig;
  rig.sendAndDisconnect();
  rig.submit(rig.second);
  rig.connect(/*fresh=*/true);
  CHECK(rig.first.sends.size() == 1);
  CHECK(rig.first.error == EIO);
  CHECK(rig.second.sends.size() == 1);
  CHECK(rig.second.error == 0);
}

TEST_CASE("a mutation that timed out holds back the next one of its inode", "[client]") {
  PartsRig rig;
  rig.options.soft = true;
  rig.sendAndDisconnect();
  rig.pass(60 * kj::SECONDS);
  CHECK(rig.first.error == EIO);

  rig.submit(rig.second);
  rig.connect(/*fresh=*/false);
  REQUIRE(rig.first.sends.size() == 2);
  CHECK(rig.second.sends.empty());
  rig.first.reply->fulfill();
  rig.pass(0 * kj::SECONDS);
  CHECK(rig.second.sends.size() == 1);
}

TEST_CASE("calls fail with EACCES while the key is refused", "[client]") {
  PartsRig rig;
  rig.link.denied = true;
  rig.submit(rig.first);
  CHECK(rig.first.error == EACCES);
  CHECK(!rig.calls.hasMutations());
}

TEST_CASE("caches are trusted for three quarters of the lease", "[client]") {
  PartsRig rig;
  const auto sent = BootClock::now();
  rig.renewal.start({}, 4000 * kj::SECONDS, sent);
  rig.renewal.extend(sent);
  CHECK(rig.events.trustedUntil == sent + std::chrono::seconds(3000));
  rig.pass(2000 * kj::SECONDS);
  CHECK(rig.events.lapses == 0);
  rig.pass(1000 * kj::SECONDS);
  CHECK(rig.events.lapses == 1);
}

TEST_CASE("a map that a newer one has overtaken is dropped", "[client]") {
  PartsRig rig;
  for (const uint64_t version : {5, 4, 6}) {
    ClusterMap map;
    map.version = version;
    rig.maps.start(*rig.connection, map);
  }
  CHECK(rig.events.mapVersions == std::vector<uint64_t>{5, 6});
}

TEST_CASE("a recall gets its reply only after the client has invalidated", "[client]") {
  PartsRig rig;
  MdsInbox inbox;
  auto callback =
      makeMdsCallback({0, rig.options, rig.events, inbox, rig.leases, rig.maps}, *rig.connection);
  auto reply = callback.recallRequest().send().ignoreResult();
  CHECK(!reply.poll(rig.io.waitScope));
  CHECK(!rig.leases.reclaim());

  REQUIRE(rig.events.recall);
  std::exchange(rig.events.recall, nullptr)({});
  for (auto& function : inbox.take().functions) function();
  REQUIRE(reply.poll(rig.io.waitScope));
  reply.wait(rig.io.waitScope);
  CHECK(rig.leases.reclaim());
}

TEST_CASE("a failed batch cancels later renames, and the unlinks that follow one", "[client]") {
  using enum BatchedChange::Kind;
  const auto change = [](BatchedChange::Kind kind, const char* name) {
    return BatchedChange{.kind = kind, .directory = InodeId{2}, .inode = InodeId{7}, .name = name};
  };
  for (const auto failing : {kRename, kCreate}) {
    MdsInbox inbox;
    NotedEvents events;
    BatchQueue queue(inbox, events, [](auto, auto) {});
    queue.add(change(failing, "a"), BatchQueue::Pace::kAtOnce);
    for (auto& send : inbox.take().functions) send();
    const auto calls = inbox.take().calls;
    REQUIRE(calls.size() == 1);
    const uint64_t seen = queue.failures();
    queue.add(change(kUnlink, "b"));
    queue.add(change(kCreate, "c"));
    queue.add(change(kRename, "d"));
    queue.add(change(kUnlink, "e"));

    calls.front()->fail(EIO);
    CHECK(events.lostNames == (failing == kRename ? "abde" : "ade"));
    CHECK(queue.mutations().size() == (failing == kRename ? 1 : 2));
    CHECK_FALSE(queue.addUnlessFailed(change(kUnlink, "f"), seen));
    CHECK(queue.addUnlessFailed(change(kUnlink, "f"), queue.failures()));
    CHECK(queue.brokenInvariant().empty());
  }
}

}  // namespace trainfs::session_parts_test
