#include "admin/services/config_client.h"

#include <cerrno>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "cluster_config.capnp.h"

namespace trainfs::tfs {
namespace {

// `ask` makes the request.
template <typename Ask>
ConfigAnswer askKeeper(const Mount& mount, const Ask& ask) {
  ConfigAnswer answer;
  auto question = [&](MdsConnection& connection, const MdsAddress&) {
    auto opened = connection.call(connection.mds().configRequest());
    if (opened.getError() != 0) {
      bool notRoot = opened.getError() == EPERM;
      answer = {opened.getError(),
                notRoot
                    ? onlyAdminMay(mount, "change the cluster configuration")
                    : "this server does not serve MDT0000, which stores the cluster configuration"};
      return;
    }
    auto response = connection.callWithPatience(ask(opened.getKeeper()));
    answer = {response.getError(), response.getMessage().cStr()};
  };
  auto error = askServers(mount, question, AskAs::kRoot);
  if (!error.empty()) return {errnoOfFailure(error), "cannot query the MDS: " + error};
  return answer;
}

}  // namespace

ConfigAnswer changePool(const Mount& mount, const std::string& pool, PoolChange change,
                        const std::vector<uint32_t>& osts) {
  return askKeeper(mount, [&](rpc::ConfigKeeper::Client keeper) {
    auto request = keeper.changePoolRequest();
    request.setPool(pool.c_str());
    request.setChange(static_cast<rpc::PoolChange>(change));
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    return request;
  });
}

ConfigAnswer setPoolCopies(const Mount& mount, const std::string& pool, uint8_t copies) {
  return askKeeper(mount, [&](rpc::ConfigKeeper::Client keeper) {
    auto request = keeper.setPoolCopiesRequest();
    request.setPool(pool.c_str());
    request.setCopies(copies);
    return request;
  });
}

ConfigAnswer setParameter(const Mount& mount, const std::string& name,
                          std::optional<uint64_t> value) {
  return askKeeper(mount, [&](rpc::ConfigKeeper::Client keeper) {
    auto request = keeper.setParameterRequest();
    request.setName(name.c_str());
    request.setValue(value.value_or(0));
    request.setIsDefault(!value);
    return request;
  });
}

}  // namespace trainfs::tfs
