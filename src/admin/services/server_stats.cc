#include "admin/services/server_stats.h"

#include <fnmatch.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "admin/cluster/cluster.h"
#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"

namespace trainfs::tfs {
namespace {

bool matches(const std::string& fsname, const std::string& target,
             const std::vector<std::string>& patterns) {
  auto plain = target.substr(fsname.size() + 1);
  return std::ranges::any_of(patterns, [&](const std::string& pattern) {
    return fnmatch(pattern.c_str(), target.c_str(), 0) == 0 ||
           fnmatch(pattern.c_str(), plain.c_str(), 0) == 0;
  });
}

struct Wanted {
  std::string mdt;             // its name; empty: not wanted
  std::vector<uint32_t> osts;  // indexes
};

std::vector<ServerStats> ask(const Mount& mount, const Wanted& wanted) {
  std::vector<ServerStats> all;
  auto error = askServers(
      mount,
      [&](MdsConnection& connection, const MdsAddress&) {
        auto request = connection.mds().statisticsRequest();
        request.setOsts(kj::arrayPtr(wanted.osts.data(), wanted.osts.size()));
        auto answer = connection.call(request);
        if (answer.getError() != 0)
          return all.push_back({.name = wanted.mdt.empty() ? mount.source : wanted.mdt,
                                .error = answer.getError(),
                                .message = onlyAdminMay(mount, "read server statistics")});
        if (!wanted.mdt.empty())
          all.push_back({.name = wanted.mdt, .text = answer.getMdt().cStr()});
        const auto osts = answer.getOsts();
        for (size_t i = 0; i < wanted.osts.size(); ++i) {
          auto ost = osts[i];
          all.push_back({.name = targetLabel(mount.fsname, "OST", wanted.osts[i]),
                         .error = ost.getError(),
                         .message = ost.getError() == ENOTCONN ? "the OST is not active"
                                                               : std::strerror(ost.getError()),
                         .text = ost.getText().cStr()});
        }
      },
      AskAs::kRoot);
  if (error.empty()) return all;
  return {{.name = wanted.mdt.empty() ? mount.source : wanted.mdt,
           .error = errnoOfFailure(error),
           .message = "cannot query the MDS: " + error}};
}

}  // namespace

std::vector<ServerStats> askServerStats(const Mount& mount,
                                        const std::vector<std::string>& patterns) {
  auto status = askCluster(mount);
  if (!status.error.empty())
    return {{.name = mount.source,
             .error = errnoOfFailure(status.error),
             .message = "cannot query the MDS: " + status.error}};
  auto named = [&](const char* kind, const TargetStatus& target) {
    auto name = targetLabel(status.fsname, kind, target.index);
    return matches(status.fsname, name, patterns) ? name : "";
  };
  std::vector<ServerStats> all;
  for (auto& mdt : status.mdts) {
    Wanted wanted{.mdt = named("MDT", mdt)};
    Mount at = mount;
    if (mdt.index != 0) at.servers = parseServers(mdt.address);
    for (auto& ost : status.osts)
      if (mdt.index == 0 && !named("OST", ost).empty()) wanted.osts.push_back(ost.index);
    if (wanted.mdt.empty() && wanted.osts.empty()) continue;
    for (auto& each : ask(at, wanted)) all.push_back(std::move(each));
  }
  return all;
}

}  // namespace trainfs::tfs
