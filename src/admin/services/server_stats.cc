#include "admin/services/server_stats.h"

#include <fnmatch.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/file_systems.h"

namespace trainfs::tfs {
namespace {

bool matchesTarget(const std::string& fsname, const std::string& target,
                   const std::vector<std::string>& patterns) {
  auto plain = target.substr(fsname.size() + 1);
  return std::ranges::any_of(patterns, [&](const std::string& pattern) {
    return fnmatch(pattern.c_str(), target.c_str(), 0) == 0 ||
           fnmatch(pattern.c_str(), plain.c_str(), 0) == 0;
  });
}

struct WantedStats {
  std::string mdt;             // its name; empty: not wanted
  std::vector<uint32_t> osts;  // indexes
};

std::vector<ServerStats> askStatsOfMdt(const Mount& mount, const WantedStats& wanted) {
  std::vector<ServerStats> all;
  const auto error = callLeader(mount, [&](MdsConnection& connection) -> Failure {
    auto request = connection.mds().statisticsRequest();
    request.setOsts(kj::arrayPtr(wanted.osts.data(), wanted.osts.size()));
    auto answer = connection.call(request);
    if (answer.getError() != 0)
      return {answer.getError(), onlyAdminMay(mount, "read server statistics")};
    if (!wanted.mdt.empty()) all.push_back({.name = wanted.mdt, .text = answer.getMdt().cStr()});
    const auto osts = answer.getOsts();
    for (size_t i = 0; i < wanted.osts.size(); ++i) {
      const int code = osts[i].getError();
      all.push_back({targetLabel(mount.fsname, "OST", wanted.osts[i]),
                     {code, code == ENOTCONN ? "the OST is not active" : std::strerror(code)},
                     osts[i].getText().cStr()});
    }
    return {};
  });
  if (!error) return all;
  return {{.name = wanted.mdt.empty() ? mount.source : wanted.mdt, .error = error}};
}

}  // namespace

std::vector<ServerStats> askServerStats(const Mount& mount,
                                        const std::vector<std::string>& patterns) {
  auto status = askCluster(mount, kStatusOsts);
  if (!status.error.empty()) return {{.name = mount.source, .error = noReply(status.error)}};
  auto named = [&](const char* kind, const TargetStatus& target) {
    auto name = targetLabel(status.fsname, kind, target.index);
    return matchesTarget(status.fsname, name, patterns) ? name : "";
  };
  std::vector<ServerStats> all;
  for (auto& mdt : status.mdts) {
    WantedStats wanted{.mdt = named("MDT", mdt)};
    const Mount at = mdt.index == 0 ? mount : mount.withServers(parseServers(mdt.address));
    for (auto& ost : status.osts)
      if (mdt.index == 0 && !named("OST", ost).empty()) wanted.osts.push_back(ost.index);
    if (wanted.mdt.empty() && wanted.osts.empty()) continue;
    for (auto& each : askStatsOfMdt(at, wanted)) all.push_back(std::move(each));
  }
  return all;
}

}  // namespace trainfs::tfs
