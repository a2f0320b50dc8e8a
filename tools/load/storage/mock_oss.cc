#include "load/storage/mock_oss.h"

#include <capnp/rpc-twoparty.h>
#include <kj/debug.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "client/base/realtime.h"
#include "protocol/hello.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::load {

namespace {

// The timing of the real OSS, see src/oss/control/control.h.
constexpr auto kOssRenewInterval = 2 * kj::SECONDS;
constexpr auto kOssCallTimeout = 10 * kj::SECONDS;
constexpr auto kOssReplicaTimeout = 2 * kj::SECONDS;
constexpr auto kOssRetryDelay = 300 * kj::MILLISECONDS;

constexpr Space kMockSpace{.totalBytes = 16'384 * kGiB,
                           .freeBytes = 8'192 * kGiB,
                           .availableBytes = 8'192 * kGiB,
                           .files = 1'000'000'000,
                           .freeFiles = 500'000'000};

ObjectId objectIn(capnp::Data::Reader data) {
  KJ_REQUIRE(data.size() == kObjectIdBytes, "an object ID must be 16 bytes long", data.size());
  return decodeObjectId(data.begin());
}

}  // namespace

class MockOss::Control final : public rpc::OssControl::Server {
 public:
  Control(MockOss& oss, Ost& ost) : oss_(oss), ost_(ost) {}

  kj::Promise<void> destroy(DestroyContext context) override {
    for (auto object : context.getParams().getObjects()) ost_.objects.erase(objectIn(object));
    return kj::READY_NOW;
  }

  kj::Promise<void> stat(StatContext context) override {
    auto objects = context.getParams().getObjects();
    auto results = context.getResults().initResults(objects.size());
    for (uint32_t i = 0; i < objects.size(); ++i) {
      auto found = ost_.objects.find(objectIn(objects[i]));
      if (found == ost_.objects.end()) continue;
      const Object& object = found->second;
      results[i].setExists(true);
      results[i].setSizeBytes(object.sizeBytes);
      results[i].setUsedBytes(roundUpToAllocation(object.sizeBytes));
      results[i].setMtimeSeconds(object.mtime.seconds);
      results[i].setMtimeNanoseconds(object.mtime.nanoseconds);
    }
    return kj::READY_NOW;
  }

  kj::Promise<void> truncate(TruncateContext context) override {
    auto cuts = context.getParams().getCuts();
    for (auto cut : cuts) {
      auto found = ost_.objects.find(objectIn(cut.getObject()));
      if (found == ost_.objects.end()) continue;
      found->second.sizeBytes = std::min(found->second.sizeBytes, cut.getSizeBytes());
    }
    context.getResults().initErrors(cuts.size());
    return kj::READY_NOW;
  }

  kj::Promise<void> fence(FenceContext context) override {
    ++oss_.simulation_.results.fenceCalls;
    oss_.validSessions_.erase(context.getParams().getSession());
    return kj::READY_NOW;
  }

  kj::Promise<void> fenceMany(FenceManyContext context) override {
    ++oss_.simulation_.results.fenceCalls;
    for (auto fenced : context.getParams().getSessions())
      oss_.validSessions_.erase(fenced.getSession());
    return kj::READY_NOW;
  }

 private:
  MockOss& oss_;
  Ost& ost_;
};

MockOss::MockOss(Simulation& simulation, uint32_t firstOst, uint32_t ostCount)
    : simulation_(simulation),
      dialer_(simulation, simulation.settings.serverKeyring),
      osts_(ostCount) {
  for (uint32_t i = 0; i < ostCount; ++i) osts_[i].index = firstOst + i;
  simulation_.inBackground(stayRegistered());
}

// ---- for the scenarios and the clients ----

void MockOss::setUp(uint32_t ost, bool up) {
  at(ost).up = up;
  if (up)
    wanted_.notify();
  else
    at(ost).lease.reset();  // the MDS notices that the capability is released
}

kj::Promise<void> MockOss::untilRegistered(uint32_t ost) {
  while (!at(ost).lease) co_await registered_.wait();
}

kj::Promise<void> MockOss::admit(uint32_t ost, SessionId session, uint32_t epoch) {
  for (;;) {
    while (!at(ost).lease) co_await registered_.wait();
    if (validSessions_.contains(session.value)) co_return;
    auto request = at(ost).lease->checkSessionRequest();
    request.setSession(session.value);
    request.setEpoch(epoch);
    auto valid =
        co_await request.send().then([](auto&& reply) { return std::optional(reply.getValid()); },
                                     [](kj::Exception&&) { return std::optional<bool>(); });
    if (!valid)
      co_await simulation_.timer.afterDelay(kOssRetryDelay);
    else if (*valid)
      validSessions_.insert(session.value);
    else
      failJob("an OST refused a request because the session has ended");
  }
}

void MockOss::write(const ObjectExtent& extent) {
  Object& object = at(extent.chain.value).objects[extent.object];
  object.sizeBytes = std::max(object.sizeBytes, extent.objectOffsetBytes + extent.lengthBytes);
  object.mtime = client::realtime();
}

bool MockOss::has(const ObjectExtent& extent) {
  const auto& objects = at(extent.chain.value).objects;
  auto found = objects.find(extent.object);
  return found != objects.end() &&
         found->second.sizeBytes >= extent.objectOffsetBytes + extent.lengthBytes;
}

kj::Promise<size_t> MockOss::countSessions() {
  co_await untilRegistered(osts_.front().index);
  auto reply = co_await mds_->statusRequest().send();
  co_return reply.getStatus().getSessions().size();
}

// ---- with the MDS ----

kj::Duration MockOss::silenceMax() const {
  return simulation_.settings.servers.size() > 1 ? kOssReplicaTimeout : kOssCallTimeout;
}

kj::Promise<void> MockOss::stayRegistered() {
  for (;;) {
    for (const auto& server : simulation_.settings.servers) {
      const uint64_t before = registrations_;
      co_await serve(server).catch_([](kj::Exception&&) {});
      simulation_.results.ossReconnects += registrations_ != before ? 1 : 0;
    }
    co_await simulation_.timer.afterDelay(kOssRetryDelay);
  }
}

// Ends with an exception when the server is lost or is not the leader.
kj::Promise<void> MockOss::serve(HostPort server) {
  auto& timer = simulation_.nodeTimer;
  auto stream =
      co_await timer.timeoutAfter(kOssCallTimeout, dialer_.connectToMds(addressOf(server)));
  capnp::TwoPartyClient connection(*stream);
  mds_ = connection.bootstrap().castAs<rpc::Mds>();
  KJ_DEFER({
    for (auto& ost : osts_) ost.lease.reset();
    mds_.reset();
  });
  co_await timer.timeoutAfter(silenceMax(), makeHelloRequest(*mds_).send());
  for (;;) {
    auto wanted = wanted_.wait();
    kj::Vector<kj::Promise<void>> calls;
    for (auto& ost : osts_)
      if (ost.up) calls.add(ost.lease ? renew(ost) : registerOst(ost));
    co_await kj::joinPromises(calls.releaseAsArray());
    co_await timer.afterDelay(kOssRenewInterval)
        .exclusiveJoin(kj::mv(wanted))
        .exclusiveJoin(connection.onDisconnect());
  }
}

kj::Promise<void> MockOss::registerOst(Ost& ost) {
  const uint32_t server = osts_.front().index / kOstsMax;
  auto request = mds_->registerOstRequest();
  auto registration = request.initRequest();
  registration.setFsname(simulation_.settings.fsname.c_str());
  registration.setIndex(ost.index);
  registration.setUuid(fmt::format("00000000-0000-4000-8000-{:012x}", ost.index).c_str());
  // Nothing connects to this address. It only gives the cluster map a realistic size.
  registration.setHost(simulation_.settings.servers.front().host.c_str());
  auto ports = registration.initPorts(4);
  for (uint32_t i = 0; i < ports.size(); ++i) ports.set(i, 1024 + (server * ports.size()) + i);
  registration.setNode(fmt::format("oss{:04}", server).c_str());
  registration.setStart(1);
  registration.setServer(server + 1);
  encodeSpace(kMockSpace, registration.initStats());
  request.setControl(kj::heap<Control>(*this, ost));
  auto reply = co_await simulation_.nodeTimer.timeoutAfter(kOssCallTimeout, request.send());
  if (reply.getError() != 0) {
    simulation_.results.addError(std::string("the MDS refused an OST: ") +
                                 reply.getMessage().cStr());
    co_return;
  }
  ++registrations_;
  validSessions_.clear();
  if (ost.up) ost.lease = reply.getLease();
  registered_.notify();
}

kj::Promise<void> MockOss::renew(Ost& ost) {
  auto request = ost.lease->renewRequest();
  encodeSpace(kMockSpace, request.initStats());
  return simulation_.nodeTimer.timeoutAfter(silenceMax(), request.send().ignoreResult());
}

MockStorage::MockStorage(Simulation& simulation) {
  const uint32_t osts = simulation.settings.mockOsts;
  for (uint32_t first = 0; first < osts; first += MockOss::kOstsMax)
    servers_.push_back(
        kj::heap<MockOss>(simulation, first, std::min(MockOss::kOstsMax, osts - first)));
}

}  // namespace trainfs::load
