#include "admin/services/manager_client.h"

#include "admin/cluster/call_leader.h"
#include "protocol/manager_wire.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kTooOldToMove =
    "the MDS is too old to move data; upgrade it and run `tfs upgrade`";

rpc::ManagerService::Client managerService(MdsConnection& connection) {
  const auto opened = openService(connection, connection.mds().managerServiceRequest(),
                                  "query or control trainfs-manager");
  return opened.getService().castAs<rpc::ManagerService>();
}

}  // namespace

ManagerReply askManager(const Mount& mount) {
  ManagerReply reply;
  const auto call = [&](MdsConnection& connection) {
    const auto response = connection.call(managerService(connection).statusRequest());
    reply.status = decodeManagerStatus(response.getStatus());
    return Failure();
  };
  reply.error = callLeader(mount, call, {.tooOld = kTooOldToMove});
  return reply;
}

ManagerReply startRebalance(const Mount& mount, const std::string& pool, uint8_t thresholdPercent) {
  ManagerReply reply;
  const auto call = [&](MdsConnection& connection) {
    auto request = managerService(connection).startRebalanceRequest();
    request.setPool(pool);
    request.setThresholdPercent(thresholdPercent);
    const auto response = connection.callWithPatience(request);
    reply.status.rebalance = decodeRebalanceJob(response.getJob());
    return errorOfReply(response);
  };
  reply.error = callLeader(mount, call, {Retry::kAtMostOnce, kTooOldToMove});
  return reply;
}

Failure cancelRebalance(const Mount& mount, uint64_t job) {
  const auto call = [&](MdsConnection& connection) {
    auto request = managerService(connection).endRebalanceRequest();
    encodeRebalanceJob({.id = job, .state = RebalanceJob::State::kCancelled}, request.initJob());
    return errorOfReply(connection.callWithPatience(request));
  };
  return callLeader(mount, call, {Retry::kAtMostOnce, kTooOldToMove});
}

}  // namespace trainfs::tfs
