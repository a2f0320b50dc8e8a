#include "protocol/config_wire.h"

namespace trainfs {

void encodeConfig(const ClusterConfig& in, rpc::ClusterConfig::Builder out) {
  out.setVersion(in.version);
  auto pools = out.initPools(in.pools.size());
  for (size_t i = 0; i < in.pools.size(); ++i) {
    auto& osts = in.pools[i].osts;
    pools[i].setName(in.pools[i].name.c_str());
    pools[i].setOsts(kj::arrayPtr(osts.data(), osts.size()));
    pools[i].setCopies(in.pools[i].copies);
  }
  auto parameters = out.initParameters(in.parameters.size());
  for (size_t i = 0; i < in.parameters.size(); ++i) {
    parameters[i].setName(in.parameters[i].name.c_str());
    parameters[i].setValue(in.parameters[i].value);
  }
  if (!in.maintenance.empty())
    out.setMaintenance(kj::arrayPtr(in.maintenance.data(), in.maintenance.size()));
  if (in.lostTargets.empty()) return;
  auto lost = out.initLostTargets(in.lostTargets.size());
  for (size_t i = 0; i < in.lostTargets.size(); ++i) {
    lost[i].setIndex(in.lostTargets[i].index);
    lost[i].setUuid(in.lostTargets[i].uuid.c_str());
  }
}

ClusterConfig decodeConfig(rpc::ClusterConfig::Reader in) {
  ClusterConfig config{.version = in.getVersion(), .pools = {}, .parameters = {}};
  for (auto pool : in.getPools()) {
    auto& taken = config.pools.emplace_back();
    taken.name = pool.getName().cStr();
    taken.copies = pool.getCopies();
    for (uint32_t ost : pool.getOsts()) taken.osts.push_back(ost);
  }
  for (auto parameter : in.getParameters())
    config.parameters.push_back({parameter.getName().cStr(), parameter.getValue()});
  for (auto target : in.getLostTargets())
    config.lostTargets.push_back({target.getIndex(), target.getUuid().cStr()});
  for (uint32_t ost : in.getMaintenance()) config.maintenance.push_back(ost);
  return config;
}

}  // namespace trainfs
