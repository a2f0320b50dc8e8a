#include "admin/cluster/file_systems.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>

namespace trainfs::tfs {

std::string targetLabel(const std::string& fsname, const char* kind, uint32_t index) {
  return fmt::format("{}-{}{:04x}", fsname, kind, index);
}

std::vector<DataPort> portsInUse(const ClusterStatus& status) {
  auto ports = status.dataPorts;
  for (const auto& ost : status.osts)
    if (isLost(status, ost))
      std::erase_if(ports, [&](const DataPort& port) { return port.ost == ost.index; });
  return ports;
}

nlohmann::json targetJson(const ClusterStatus& status, const char* kind,
                          const TargetStatus& target) {
  nlohmann::json shown = {{"fsname", status.fsname},
                          {"name", targetLabel(status.fsname, kind, target.index)},
                          {"index", target.index},
                          {"uuid", target.uuid},
                          {"address", target.address},
                          {"active", target.active},
                          {"total_bytes", target.totalBytes},
                          {"free_bytes", target.freeBytes},
                          {"available_bytes", target.availableBytes},
                          {"inodes", target.files},
                          {"free_inodes", target.freeFiles}};
  if (kind[0] == 'O') {
    shown["lost"] = isLost(status, target);
    shown["addresses"] = nlohmann::json::array({target.address});
    for (const auto& host : target.furtherAddresses) shown["addresses"].push_back(host);
    shown["node"] = target.node;
    shown["rack"] = target.rack;
    shown["maintenance"] = isInMaintenance(status, target.index);
    shown["draining"] = status.config.isDraining(target.index);
    shown["trash_bytes"] = target.trashBytes;
  }
  return shown;
}

}  // namespace trainfs::tfs
