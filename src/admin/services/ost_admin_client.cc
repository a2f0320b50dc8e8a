#include "admin/services/ost_admin_client.h"

#include <algorithm>

#include "admin/cluster/call_leader.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kForcedAtOnce = 256;

// `call` gets the connection and the service.
Failure withAdmin(const Mount& mount, const auto& call, Retry retry = Retry::kDuringElection) {
  const auto open = [&](MdsConnection& connection) {
    const auto opened =
        openService(connection, connection.mds().ostAdminRequest(), "change the state of an OST");
    return call(connection, opened.getAdmin());
  };
  return callLeader(
      mount, open,
      {.retry = retry, .tooOld = "the leading MDS is too old for this command; upgrade it"});
}

// Several requests in flight together, in the form that callWithPatience() takes.
struct ForceBatch {
  rpc::OstAdmin::Client admin;
  kj::ArrayPtr<const ForcedHead> heads;

  kj::Promise<kj::Array<Failure>> send() {
    auto promises = kj::heapArrayBuilder<kj::Promise<Failure>>(heads.size());
    for (const auto& head : heads) {
      auto request = admin.forceChainRequest();
      request.setChain(head.chain.value);
      request.setIndex(head.ost);
      promises.add(request.send().then([](auto&& reply) { return errorOfReply(reply); }));
    }
    return kj::joinPromises(promises.finish());
  }
};

}  // namespace

Failure declareOstLost(const Mount& mount, uint32_t index) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.declareLostRequest();
    request.setIndex(index);
    return errorOfReply(connection.callWithPatience(request));
  });
}

Failure declareOstFound(const Mount& mount, uint32_t index) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.declareFoundRequest();
    request.setIndex(index);
    return errorOfReply(connection.callWithPatience(request));
  });
}

Failure setOstMaintenance(const Mount& mount, uint32_t index, bool on) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.setMaintenanceRequest();
    request.setIndex(index);
    request.setOn(on);
    return errorOfReply(connection.callWithPatience(request));
  });
}

Failure startScrub(const Mount& mount, const std::vector<uint32_t>& osts) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.startScrubRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    return errorOfReply(connection.callWithPatience(request));
  });
}

std::vector<Failure> forceChains(const Mount& mount, const std::vector<ForcedHead>& heads) {
  std::vector<Failure> answers;
  const auto force = [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    while (answers.size() < heads.size()) {
      const size_t count = std::min(kForcedAtOnce, heads.size() - answers.size());
      ForceBatch batch{admin, kj::arrayPtr(&heads[answers.size()], count)};
      for (auto& answer : connection.callWithPatience(batch)) answers.push_back(std::move(answer));
    }
    return Failure{};
  };
  const Failure last = withAdmin(mount, force, Retry::kAtMostOnce);
  answers.resize(heads.size(), last);
  return answers;
}

}  // namespace trainfs::tfs
