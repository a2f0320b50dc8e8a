#include "admin/services/config_client.h"

#include <cerrno>

#include "admin/cluster/call_leader.h"
#include "cluster_config.capnp.h"

namespace trainfs::tfs {
namespace {

// `ask` makes the request.
template <typename Ask>
Failure askKeeper(const Mount& mount, Retry retry, const Ask& ask) {
  const auto call = [&](MdsConnection& connection) -> Failure {
    auto opened = connection.call(connection.mds().configRequest());
    const int code = opened.getError();
    if (code == 0) return errorOfReply(connection.callWithPatience(ask(opened.getKeeper())));
    if (code == EPERM) return {code, onlyAdminMay(mount, "change the cluster configuration")};
    return {code, "this server does not serve MDT0000, which stores the cluster configuration"};
  };
  return callLeader(mount, call, {retry});
}

}  // namespace

Failure changePool(const Mount& mount, const std::string& pool, PoolChange change,
                   const std::vector<uint32_t>& osts) {
  return askKeeper(mount, Retry::kAtMostOnce, [&](rpc::ConfigKeeper::Client keeper) {
    auto request = keeper.changePoolRequest();
    request.setPool(pool.c_str());
    request.setChange(static_cast<rpc::PoolChange>(change));
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    return request;
  });
}

Failure setPoolCopies(const Mount& mount, const std::string& pool, uint8_t copies) {
  return askKeeper(mount, Retry::kDuringElection, [&](rpc::ConfigKeeper::Client keeper) {
    auto request = keeper.setPoolCopiesRequest();
    request.setPool(pool.c_str());
    request.setCopies(copies);
    return request;
  });
}

Failure setParameter(const Mount& mount, const std::string& name, std::optional<uint64_t> value) {
  return askKeeper(mount, Retry::kDuringElection, [&](rpc::ConfigKeeper::Client keeper) {
    auto request = keeper.setParameterRequest();
    request.setName(name.c_str());
    request.setValue(value.value_or(0));
    request.setIsDefault(!value);
    return request;
  });
}

}  // namespace trainfs::tfs
