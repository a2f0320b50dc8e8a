#include "admin/services/manager_client.h"

#include <cerrno>
#include <functional>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "protocol/manager_wire.h"

namespace trainfs::tfs {
namespace {

using Request = std::function<ManagerReply(MdsConnection&, rpc::ManagerService::Client)>;

ManagerReply callService(const Mount& mount, const Request& request) {
  ManagerReply reply;
  const auto call = [&](MdsConnection& connection, const MdsAddress& /*server*/) {
    try {
      auto opened = connection.call(connection.mds().managerServiceRequest());
      if (opened.getError() != 0)
        reply = {opened.getError(), onlyAdminMay(mount, "query or control trainfs-manager")};
      else
        reply = request(connection, opened.getService().castAs<rpc::ManagerService>());
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED) throw;
      reply = {EOPNOTSUPP, "the MDS is too old to move data; upgrade it and run `tfs upgrade`"};
    }
  };
  const auto error = askServers(mount, call, AskAs::kRoot);
  if (!error.empty()) return {errnoOfFailure(error), "cannot query the MDS: " + error};
  return reply;
}

}  // namespace

ManagerReply askManager(const Mount& mount) {
  return callService(mount, [](MdsConnection& connection, rpc::ManagerService::Client service) {
    auto response = connection.call(service.statusRequest());
    return ManagerReply{.status = decodeManagerStatus(response.getStatus())};
  });
}

ManagerReply startRebalance(const Mount& mount, const std::string& pool, uint8_t thresholdPercent) {
  return callService(mount, [&](MdsConnection& connection, rpc::ManagerService::Client service) {
    auto request = service.startRebalanceRequest();
    request.setPool(pool);
    request.setThresholdPercent(thresholdPercent);
    auto response = connection.callWithPatience(request);
    return ManagerReply{response.getError(),
                        response.getMessage().cStr(),
                        {.rebalance = decodeRebalanceJob(response.getJob())}};
  });
}

ManagerReply cancelRebalance(const Mount& mount, uint64_t job) {
  return callService(mount, [&](MdsConnection& connection, rpc::ManagerService::Client service) {
    const RebalanceJob cancelled{.id = job, .state = RebalanceJob::State::kCancelled};
    auto request = service.endRebalanceRequest();
    encodeRebalanceJob(cancelled, request.initJob());
    auto response = connection.callWithPatience(request);
    return ManagerReply{
        response.getError(), response.getMessage().cStr(), {.rebalance = cancelled}};
  });
}

}  // namespace trainfs::tfs
