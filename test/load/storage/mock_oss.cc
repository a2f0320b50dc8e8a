#include "load/storage/mock_oss.h"

#include <capnp/rpc-twoparty.h>
#include <kj/debug.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "protocol/hello.h"
#include "trainfs/base/jitter.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::load {

namespace {

// The timing of the real OSS, see src/oss/control/control.h.
constexpr auto kOssConnectTimeout = 5 * kj::SECONDS;
constexpr auto kOssRetryDelay = 300 * kj::MILLISECONDS;

ObjectId objectIn(capnp::Data::Reader data) {
  KJ_REQUIRE(data.size() == kObjectIdBytes, "an object ID must be 16 bytes long", data.size());
  return decodeObjectId(data.begin());
}

void learnServerPolicy(const Settings& settings, capnp::Data::Reader policy) {
  if (settings.serverKeyring && policy.size() != 0)
    settings.serverKeyring->learn({policy.asChars().begin(), policy.size()});
}

uint64_t serverPolicyVersion(const Settings& settings) {
  return settings.serverKeyring ? settings.serverKeyring->policyVersion() : 0;
}

}  // namespace

class MockOss::Control final : public rpc::OssControl::Server {
 public:
  Control(MockOss& oss, MockOst& ost) : oss_(oss), ost_(ost), objects_(oss.objects_) {}

  kj::Promise<void> destroy(DestroyContext context) override {
    const auto params = context.getParams();
    ost_.requireHead(params.getChain(), params.getEpoch());
    for (auto object : params.getObjects()) objects_.erase(objectIn(object));
    return kj::READY_NOW;
  }

  kj::Promise<void> stat(StatContext context) override {
    const auto params = context.getParams();
    ost_.requireHead(params.getChain(), params.getEpoch());
    auto objects = params.getObjects();
    auto results = context.getResults().initResults(objects.size());
    for (uint32_t i = 0; i < objects.size(); ++i) {
      auto found = objects_.find(objectIn(objects[i]));
      if (found == objects_.end()) continue;
      const MockObject& object = found->second;
      results[i].setExists(true);
      results[i].setSizeBytes(object.sizeBytes);
      results[i].setUsedBytes(roundUpToAllocation(object.sizeBytes));
      results[i].setMtimeSeconds(object.mtime.seconds);
      results[i].setMtimeNanoseconds(object.mtime.nanoseconds);
    }
    return kj::READY_NOW;
  }

  kj::Promise<void> truncate(TruncateContext context) override {
    const auto params = context.getParams();
    ost_.requireHead(params.getChain(), params.getEpoch());
    auto cuts = params.getCuts();
    for (auto cut : cuts) {
      auto found = objects_.find(objectIn(cut.getObject()));
      if (found == objects_.end()) continue;
      found->second.sizeBytes = std::min(found->second.sizeBytes, cut.getSizeBytes());
    }
    context.getResults().initErrors(cuts.size());
    return kj::READY_NOW;
  }

  kj::Promise<void> fence(FenceContext context) override {
    ++oss_.simulation_.results.fenceCalls;
    oss_.fence(context.getParams().getSession(), context.getParams().getEpoch());
    return kj::READY_NOW;
  }

  kj::Promise<void> fenceMany(FenceManyContext context) override {
    ++oss_.simulation_.results.fenceCalls;
    for (auto fenced : context.getParams().getSessions())
      oss_.fence(fenced.getSession(), fenced.getEpoch());
    return kj::READY_NOW;
  }

  kj::Promise<void> setGrantEra(SetGrantEraContext /*context*/) override { return kj::READY_NOW; }

 private:
  MockOss& oss_;
  MockOst& ost_;
  MockObjects& objects_;
};

// The renewals of one OST that have no reply yet.
class MockOss::PendingRenewals final : private kj::TaskSet::ErrorHandler {
 public:
  void add(kj::Promise<void> renewal) {
    ++inFlight_;
    tasks_.add(renewal.then([this] { --inFlight_; }));
  }
  bool isFull() const { return inFlight_ == kInFlightMax; }
  // Throws the exception of the first one that fails.
  kj::Promise<void> failure() { return kj::mv(failure_.promise); }

 private:
  static constexpr uint32_t kInFlightMax = 16;

  void taskFailed(kj::Exception&& exception) override {
    failure_.fulfiller->reject(kj::mv(exception));
  }

  uint32_t inFlight_ = 0;
  kj::PromiseFulfillerPair<void> failure_ = kj::newPromiseAndFulfiller<void>();
  kj::TaskSet tasks_{*this};
};

MockOss::MockOss(Simulation& simulation, MockObjects& objects, uint32_t number, uint32_t ostCount)
    : simulation_(simulation),
      objects_(objects),
      number_(number),
      dialer_(simulation, simulation.settings.serverKeyring, simulation.newNode()),
      watch_(simulation.nodeTimer,
             {.nodes = [this] { return replicas(); },
              .connect = [this](const std::string& replica) { return connect(replica); },
              .isReplica = [](auto /*hello*/) { return true; }}),
      checks_(simulation.nodeTimer, fences_, std::bind_front(&MockOss::leaseOf, this)) {
  for (uint32_t i = 0; i < ostCount; ++i) osts_.emplace_back(simulation, (number * kOstsMax) + i);
  simulation_.inBackground(checks_.run());
  const auto address = addressOf({simulation.settings.servers.front().host, 0});
  dataPort_ =
      simulation.io.provider->getNetwork().getSockaddr(address.get(), address.bytes)->listen();
  simulation_.inBackground(acceptProbes());
}

// The manager connects to the data port of each OSS to check its health.
kj::Promise<void> MockOss::acceptProbes() {
  for (;;) co_await dataPort_->accept().ignoreResult();
}

// ---- for the scenarios and the clients ----

void MockOss::powerOn() {
  offSince_.reset();
  serverId_ = simulation_.random();
  for (auto& ost : osts_) ost.boot();
  running_ = simulation_.owned(stayConnected());
}

void MockOss::powerOff() {
  offSince_ = Clock::now();
  running_ = nullptr;
}

Clock::duration MockOss::offFor() const {
  return offSince_ ? Clock::now() - *offSince_ : Clock::duration();
}

void MockOss::setUp(uint32_t ost, bool up) {
  at(ost).isWanted = up;
  wantedChanged_.notify();
}

kj::Promise<bool> MockOss::admit(uint32_t ost, SessionId session, uint32_t epoch) {
  if (!validSessions_.contains(session.value)) {
    auto checked = kj::newPromiseAndFulfiller<oss::Verdict>();
    auto fulfiller = std::make_shared<decltype(checked.fulfiller)>(kj::mv(checked.fulfiller));
    checks_.add(ost, session, epoch, simulation_.settings.clientKeyring != nullptr,
                [fulfiller](const oss::SessionCheck& check) {
                  (*fulfiller)->fulfill(oss::Verdict(check.verdict));
                });
    const oss::Verdict verdict = co_await checked.promise;
    if (verdict == oss::Verdict::kInvalid)
      failJob("an OST refused a request because the session has ended");
    if (verdict == oss::Verdict::kUnknown) co_return false;
    validSessions_.insert(session.value);
  }
  co_return at(ost).lease.has_value();
}

std::optional<rpc::OstLease::Client> MockOss::leaseOf(uint32_t ost) {
  auto& lease = at(ost).lease;
  if (!lease) return std::nullopt;
  rpc::OstLease::Client& client = *lease;  // only a mutable capability can be copied
  return client;
}

void MockOss::fence(uint64_t session, uint32_t epoch) {
  fences_.fence(SessionId{session}, epoch);
  validSessions_.erase(session);
}

kj::Promise<size_t> MockOss::countSessions(std::string prefix) {
  while (!mds_ || !hasRegistered_) co_await simulation_.timer.afterDelay(kOssRetryDelay);
  auto reply = co_await mds_->statusRequest().send();
  size_t count = 0;
  for (auto session : reply.getStatus().getSessions())
    if (session.getClientName().startsWith(prefix.c_str())) ++count;
  co_return count;
}

// ---- with the MDS ----

std::vector<std::string> MockOss::replicas() const {
  std::vector<std::string> all;
  for (const auto& server : simulation_.settings.servers) all.push_back(hostPortText(server));
  return all;
}

kj::Promise<kj::Own<kj::AsyncIoStream>> MockOss::connect(const std::string& replica) {
  HostPort server;
  KJ_REQUIRE(parseHostPort(replica, kDefaultMdsPort, server), "the address is malformed");
  return connectTimeout_.limit(kOssConnectTimeout, dialer_.connectToMds(addressOf(server)));
}

kj::Promise<void> MockOss::stayConnected() {
  const auto all = replicas();
  for (size_t attempt = 0;; ++attempt) {
    if (const auto leader = watch_.takeLeader())
      attempt = std::ranges::find(all, *leader) - all.begin();
    const std::string& replica = all[attempt % all.size()];
    hasRegistered_ = false;
    co_await watch_.run(replica).exclusiveJoin(serve(replica)).catch_([](kj::Exception&&) {});
    simulation_.results.ossReconnects += hasRegistered_ ? 1 : 0;
    if (!watch_.knowsLeader() && (attempt + 1) % all.size() == 0)
      co_await simulation_.timer.afterDelay(randomDelay(kOssRetryDelay / 2, kOssRetryDelay));
  }
}

// Ends when the server is lost or is not the leader.
kj::Promise<void> MockOss::serve(std::string replica) {
  auto stream = co_await connect(replica).attach(watch_.awaitReply());
  capnp::TwoPartyClient connection(*stream);
  mds_ = connection.bootstrap().castAs<rpc::Mds>();
  KJ_DEFER(mds_.reset());
  auto request = makeHelloRequest(*mds_);
  request.setPolicyVersion(serverPolicyVersion(simulation_.settings));
  const auto hello = co_await request.send().attach(watch_.awaitReply());
  watch_.setTerm(hello.getTerm());
  learnServerPolicy(simulation_.settings, hello.getPolicy());
  auto ended = connection.onDisconnect();
  for (auto& ost : osts_) ended = ended.exclusiveJoin(keepRegistered(ost));
  co_await ended;
}

kj::Promise<void> MockOss::untilWantedIs(const MockOst& ost, bool wanted) {
  while (ost.isWanted != wanted) co_await wantedChanged_.wait();
}

// The MDS notices that an OST is down when the capability of its lease is released.
kj::Promise<void> MockOss::keepRegistered(MockOst& ost) {
  for (;;) {
    co_await untilWantedIs(ost, true);
    co_await registerOst(ost);
    if (ost.lease) {
      KJ_DEFER(ost.lease.reset());
      PendingRenewals pending;
      try {
        co_await untilWantedIs(ost, false)
            .exclusiveJoin(keepRenewing(ost, pending))
            .exclusiveJoin(pending.failure())
            .exclusiveJoin(ost.follow(*ost.lease));
        continue;
      } catch (const kj::Exception& exception) {
        // Perhaps only this lease has ended. Registering tells which.
        if (exception.getType() == kj::Exception::Type::OVERLOADED) throw;
      }
    }
    co_await simulation_.timer.afterDelay(kOssRetryDelay);
  }
}

// Leaves the OST without a lease if the MDS refuses it.
kj::Promise<void> MockOss::registerOst(MockOst& ost) {
  const Settings& settings = simulation_.settings;
  auto request = mds_->registerOstRequest();
  auto registration = request.initRequest();
  ost.describe(registration);
  registration.setFsname(settings.fsname.c_str());
  registration.setHost(settings.servers.front().host.c_str());
  registration.initPorts(1).set(0, dataPort_->getPort());
  registration.setNode(fmt::format("oss{:04}", number_).c_str());
  registration.setRack(fmt::format("rack{:02}", rack()).c_str());
  registration.setServer(serverId_);
  request.setControl(kj::heap<Control>(*this, ost));
  ++simulation_.results.registrations;
  auto reply = co_await request.send().attach(watch_.awaitReply());
  if (reply.getError() == EBUSY) co_return;
  if (reply.getError() != 0) {
    simulation_.results.addError(std::string("the MDS refused an OST: ") +
                                 reply.getMessage().cStr());
    co_return;
  }
  hasRegistered_ = true;
  validSessions_.clear();
  checks_.clearCache();
  ost.noteRegistered(reply.getChains());
  ost.numberAtMds = reply.getRegistration();
  ost.lease = reply.getLease();
}

// A reply can wait for seconds behind the messages of the clients in this process. A real OSS has
// a CPU of its own, so the next renewal does not wait for that.
kj::Promise<void> MockOss::keepRenewing(MockOst& ost, PendingRenewals& pending) {
  for (;;) {
    if (!pending.isFull()) pending.add(renew(ost));
    co_await simulation_.timer.atTime(renewals_.nextDue());
  }
}

kj::Promise<void> MockOss::renew(MockOst& ost) {
  constexpr unsigned kStatsWords = 128;
  auto stats = kj::heap<capnp::MallocMessageBuilder>(kStatsWords);
  ost.fillStats(stats->initRoot<rpc::OstStats>());
  const auto awaited = watch_.awaitReply();
  auto renewing = renewals_.renew({*ost.lease, ost.index(), ost.numberAtMds, kj::mv(stats),
                                   serverPolicyVersion(simulation_.settings)});
  const auto renewed = co_await renewing;
  learnServerPolicy(simulation_.settings, renewed.reply->getPolicy());
}

}  // namespace trainfs::load
