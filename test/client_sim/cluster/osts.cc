#include "client_sim/cluster/osts.h"

#include <capnp/rpc-twoparty.h>

#include "client_sim/base/link.h"
#include "mds.capnp.h"
#include "protocol/hello.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client_sim {

class Ost::Control final : public rpc::OssControl::Server {
 public:
  explicit Control(Ost& ost) : ost_(ost) {}

 private:
  kj::Promise<void> destroy(DestroyContext context) override {
    for (const auto id : context.getParams().getObjects())
      ost_.objects.erase(decodeObjectId(id.begin()));
    return kj::READY_NOW;
  }
  kj::Promise<void> stat(StatContext context) override {
    count("glimpse");
    const auto ids = context.getParams().getObjects();
    auto results = context.getResults().initResults(ids.size());
    for (uint32_t i = 0; i < ids.size(); ++i) {
      const auto found = ost_.objects.find(decodeObjectId(ids[i].begin()));
      if (found == ost_.objects.end()) continue;
      const auto& [bytes, modifiedAt] = found->second;
      trace("ost: glimpse of %lx: %zu bytes", found->first.inode.value, bytes.size());
      results[i].setExists(true);
      results[i].setSizeBytes(bytes.size());
      results[i].setUsedBytes(roundUpToAllocation(bytes.size()));
      results[i].setMtimeSeconds(modifiedAt / 1s);
      results[i].setMtimeNanoseconds((modifiedAt % 1s).count());
    }
    return kj::READY_NOW;
  }
  kj::Promise<void> truncate(TruncateContext context) override {
    const auto cuts = context.getParams().getCuts();
    for (const auto cut : cuts) {
      const auto found = ost_.objects.find(decodeObjectId(cut.getObject().begin()));
      if (found == ost_.objects.end()) continue;
      trace("ost: truncation of %lx to %lu bytes", found->first.inode.value, cut.getSizeBytes());
      found->second = {found->second.bytes.substr(0, cut.getSizeBytes()), wallTime()};
    }
    context.getResults().initErrors(cuts.size());
    return kj::READY_NOW;
  }
  kj::Promise<void> fence(FenceContext context) override {
    const SessionId session{context.getParams().getSession()};
    ost_.leases_.at(session.mdt()).checked.erase(session);
    return kj::READY_NOW;
  }
  kj::Promise<void> setGrantEra(SetGrantEraContext) override { return kj::READY_NOW; }

  Ost& ost_;
};

// Keeps the lease with one MDT, in a fiber.
class Ost::Registration {
 public:
  Registration(Ost& ost, uint16_t mdt) : ost_(ost), mdt_(mdt), lease_(ost.leases_.at(mdt)) {}

  void run() {
    for (;;) {
      lease_.link = ost_.servers_.connectToLeader(ost_.host_, mdt_);
      if (lease_.link != nullptr) serve(*lease_.link->stream(0));
      resume(thisFiber(), ost_.host_, upTo(200ms));
      suspend();
    }
  }

 private:
  // False: the promise was rejected.
  bool wait(kj::Promise<void> promise) {
    bool isResolved = false;
    const auto finish = [&, fiber = &thisFiber()](bool result) {
      isResolved = result;
      resume(*fiber, ost_.host_, {});
    };
    const auto task = promise.then([&] { finish(true); }, [&](kj::Exception&&) { finish(false); })
                          .eagerlyEvaluate(nullptr);
    suspend();
    return isResolved;
  }

  static void describeSpace(rpc::OstStats::Builder stats) {
    stats.setTotalBytes(1024 * kGiB);
    stats.setFreeBytes(1000 * kGiB);
    stats.setAvailableBytes(1000 * kGiB);
    stats.setFiles(kGiB);
    stats.setFreeFiles(kGiB);
  }

  void serve(kj::AsyncIoStream& stream) {
    capnp::TwoPartyClient connection(stream);
    auto mds = connection.bootstrap().castAs<rpc::Mds>();
    if (!wait(makeHelloRequest(mds).send().ignoreResult())) return;
    auto call = mds.registerOstRequest();
    auto request = call.initRequest();
    request.setFsname("trainfs");
    request.setIndex(ost_.index_);
    request.setUuid(kj::str("ost", ost_.index_));
    request.initPorts(1).set(0, 7200 + ost_.index_);
    request.setStart(1);
    request.setVerifier(1);
    describeSpace(request.initStats());
    call.setControl(kj::heap<Control>(ost_));
    auto reply = call.send();
    auto lease = reply.getLease();
    if (!wait(reply.ignoreResult())) return;
    lease_.checked.clear();
    for (;;) {
      const Duration sentAt = now();
      auto renewal = lease.renewRequest();
      describeSpace(renewal.initStats());
      if (!wait(renewal.send().ignoreResult())) return;
      lease_.until = sentAt + kOstTerm * 9 / 10;
      auto due = kj::newPromiseAndFulfiller<void>();
      after(kOstTerm / 2, [timer = std::make_shared<decltype(due.fulfiller)>(
                               kj::mv(due.fulfiller))] { (*timer)->fulfill(); });
      wait(due.promise.exclusiveJoin(connection.onDisconnect()));
    }
  }

  Ost& ost_;
  const uint16_t mdt_;
  Lease& lease_;
};

Ost::Ost(Servers& servers, uint32_t index) : servers_(servers), index_(index) {
  for (uint16_t mdt = 0; mdt < servers.mdts(); ++mdt)
    spawn(host_, [this, mdt] { Registration(*this, mdt).run(); });
}

Ost::Admission Ost::admit(SessionId session, uint32_t epoch) {
  if (!isRegistered(session.mdt())) return Admission::kDown;
  auto& checked = leases_.at(session.mdt()).checked;
  if (checked.contains(session)) return Admission::kServed;
  const auto isValid = servers_.isValid(session, epoch);
  if (!isValid) return Admission::kDown;
  if (!*isValid) return Admission::kFenced;
  checked.insert(session);
  return Admission::kServed;
}

void Ost::stopFor(Duration downTime) {
  count("ost-outage");
  host_.stalledUntil = now() + downTime;
  for (Lease& lease : leases_) {
    if (lease.link != nullptr) lease.link->reset();
    lease = {};
  }
}

}  // namespace trainfs::client_sim
