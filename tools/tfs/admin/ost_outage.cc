#include "tfs/admin/ost_outage.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <map>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/output/counts.h"
#include "admin/services/ost_admin_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"

namespace trainfs::tfs {
namespace {

// Returns an exit code.
int resolveChoice(const Mount& mount, const OstChoice& choice, ClusterStatus& status,
                  std::set<uint32_t>& osts) {
  std::vector<uint32_t> named;
  if (const auto wrong = parseOsts(choice.osts, mount.fsname, named); !wrong.empty())
    return usageError(kOst.name, wrong);
  status = askCluster(mount);
  if (!status.error.empty()) return unreachable(kOst.name, mount, status);
  for (const uint32_t ost : named)
    if (findOst(status, ost) == nullptr)
      return failure(
          kOst.name,
          "there is no " + targetLabel(mount.fsname, "OST", ost) + "; 'tfs osts' lists the OSTs",
          ENOENT);
  for (const auto& node : choice.nodes) {
    const size_t before = named.size();
    for (const TargetStatus& ost : status.osts)
      if (ost.nodeName() == node) named.push_back(ost.index);
    if (named.size() == before)
      return failure(kOst.name, "node '" + node + "' has no OSTs; 'tfs osts -v' lists the nodes",
                     ENOENT);
  }
  osts.insert(named.begin(), named.end());
  return 0;
}

void sayMaintenance(const Mount& mount, uint32_t index, bool on) {
  std::printf("%s %s\n", targetLabel(mount.fsname, "OST", index).c_str(),
              on ? "is in maintenance. While it is down, its data is not rebuilt on other OSTs."
                 : "is not in maintenance.");
}

// The MDS judges each OST together with those that are already in maintenance.
int setMaintenanceOfAll(const Mount& mount, const ClusterStatus& before,
                        const std::set<uint32_t>& osts, bool on) {
  std::vector<uint32_t> added;
  for (const uint32_t ost : osts) {
    if (const int error = reportError(kOst, setOstMaintenance(mount, ost, on)); error != 0) {
      for (const uint32_t other : added)
        if (setOstMaintenance(mount, other, false).code != 0)
          warning(kOst.name, targetLabel(mount.fsname, "OST", other) + " stays in maintenance");
      return error;
    }
    if (on && !isInMaintenance(before, ost)) added.push_back(ost);
  }
  for (const uint32_t ost : osts) sayMaintenance(mount, ost, on);
  return 0;
}

}  // namespace

int runMaintenance(const Mount& mount, const OstChoice& choice, bool on) {
  ClusterStatus status;
  std::set<uint32_t> osts;
  // A single OST needs no status, which is large.
  if (uint32_t only = 0; choice.nodes.empty() && choice.osts.size() == 1 &&
                         parseOneOst(choice.osts.front(), mount.fsname, only).empty())
    return setMaintenanceOfAll(mount, status, {only}, on);
  if (const int error = resolveChoice(mount, choice, status, osts); error != 0) return error;
  if (const auto groups = groupsThatNeed(status, osts); on && !groups.empty())
    return failure(kOst.name,
                   fmt::format("without these OSTs, {} would be unreadable: {}; nothing has "
                               "changed; name fewer OSTs, or first bring back those that are down "
                               "or in maintenance",
                               counted(groups.size(), "parity group"), chainList(groups)),
                   EBUSY);
  return setMaintenanceOfAll(mount, status, osts, on);
}

int previewLoss(const Mount& mount, const OstChoice& choice) {
  ClusterStatus status;
  std::set<uint32_t> osts;
  if (const int error = resolveChoice(mount, choice, status, osts); error != 0) return error;
  const auto isMeant = [&osts](uint32_t ost) { return osts.contains(ost); };
  std::map<LossOutcome, std::vector<ChainId>> outcomes;
  for (const auto& row : status.chains)
    if (std::ranges::any_of(row.members, isMeant, &ChainMember::ost))
      outcomes[outcomeOfLoss(status, row, osts)].push_back(row.id);
  const auto print = [](const char* outcome, const std::vector<ChainId>& rows) {
    std::puts(fmt::format("  {:<36}{}{}", outcome, rows.size(),
                          rows.empty() ? "" : " (" + chainList(rows) + ")")
                  .c_str());
  };
  std::puts("Chains and parity groups that would be");
  print("lost, or left with stale data:", outcomes[LossOutcome::kLost]);
  print("unreadable until other OSTs return:", outcomes[LossOutcome::kWaiting]);
  print("readable, and due for a rebuild:", outcomes[LossOutcome::kRebuilt]);
  std::puts("Files with one copy on these OSTs would be lost too. Nothing has changed.");
  return 0;
}

}  // namespace trainfs::tfs
