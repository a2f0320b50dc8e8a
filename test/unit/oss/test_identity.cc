// An OST remembers its file system, and refuses the MDS of another. The MDS is a fake.
#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <vector>

#include "lib/cpp/temp_dir.h"
#include "oss/control/control.h"
#include "protocol/identity.h"

namespace trainfs::oss::identity_test {

struct MdsState {
  FileSystemId identity;
  FileSystemId expected;  // of the last hello
  int hellos = 0;
  int renewals = 0;
};

class CountingLease final : public rpc::OstLease::Server {
 public:
  explicit CountingLease(MdsState& state) : state_(state) {}

 protected:
  kj::Promise<void> renew(RenewContext /*context*/) override {
    ++state_.renewals;
    return kj::READY_NOW;
  }

 private:
  MdsState& state_;
};

class AcceptingMds final : public rpc::Mds::Server {
 public:
  explicit AcceptingMds(MdsState& state) : state_(state) {}

 protected:
  kj::Promise<void> hello(HelloContext context) override {
    ++state_.hellos;
    state_.expected = decodeFileSystemId(context.getParams().getExpected());
    context.getResults().setProtocolVersion(rpc::PROTOCOL_VERSION);
    encodeFileSystemId(state_.identity, context.getResults().initIdentity());
    return kj::READY_NOW;
  }
  kj::Promise<void> registerOst(RegisterOstContext context) override {
    context.getResults().setLease(kj::heap<CountingLease>(state_));
    context.getResults().setTermMilliseconds(10'000);
    return kj::READY_NOW;
  }

 private:
  MdsState& state_;
};

std::unique_ptr<Ost> openTestOst(const std::string& directory, uint32_t port) {
  auto ost = std::make_unique<Ost>();
  ost->target.mgsNodes = {"127.0.0.1:" + std::to_string(port)};
  ost->directory = directory;
  ost->mgsNodes = std::make_unique<MgsNodes>(directory, ost->target);
  ost->index = std::make_unique<ObjectIndex>(directory + "/index", directory + "/verifier");
  ost->affiliation = Affiliation(directory);
  return ost;
}

// Runs an OSS until its OST has a lease, or it has dropped a connection to the MDS.
MdsState runOssAgainst(const FileSystemId& identity, const test::TempDir& target) {
  MdsState state{.identity = identity};
  auto io = kj::setupAsyncIo();
  auto& network = io.provider->getNetwork();
  auto& timer = io.provider->getTimer();
  auto listener = network.parseAddress("127.0.0.1", 0).wait(io.waitScope)->listen();
  capnp::TwoPartyServer server(kj::heap<AcceptingMds>(state));
  auto listening = server.listen(*listener).eagerlyEvaluate(nullptr);

  std::vector<std::unique_ptr<Ost>> osts;
  osts.push_back(openTestOst(target.path(), listener->getPort()));
  SessionTable sessions;
  const auto keyring = std::make_shared<auth::Keyring>(auth::Keyring::Options{});
  Control control(io, {.advertisedHost = "127.0.0.1", .ports = {1}, .keyring = keyring}, osts,
                  sessions);
  auto running = control.run({}, kj::NEVER_DONE);
  while (state.renewals == 0 && state.hellos < 2)
    timer.afterDelay(5 * kj::MILLISECONDS).wait(io.waitScope);
  control.endChecks();
  return state;
}

TEST_CASE("an OST refuses another file system and an earlier generation, also after a restart") {
  const test::TempDir target;
  const auto accepts = [&](const FileSystemId& identity) {
    return runOssAgainst(identity, target).renewals != 0;
  };
  CHECK(accepts({}));
  CHECK(accepts({"ours", 0}));
  CHECK_FALSE(accepts({"theirs", 5}));
  CHECK(accepts({"ours", 1}));
  CHECK_FALSE(accepts({"ours", 0}));
  CHECK(accepts({}));
  CHECK(runOssAgainst({"ours", 1}, target).expected == FileSystemId{"ours", 1});
}

}  // namespace trainfs::oss::identity_test
