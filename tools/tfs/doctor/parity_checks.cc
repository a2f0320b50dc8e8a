// The check of `tfs doctor` that the cluster can hold the erasure codes that it uses or asks for.
#include <spdlog/fmt/fmt.h>

#include <map>
#include <string>
#include <utility>

#include "admin/cluster/groups.h"
#include "tfs/doctor/examination.h"
#include "tiering/rules.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs {

void checkCodes(Examination& exam) {
  const ClusterStatus& status = exam.status;
  std::map<std::pair<ParityCode, std::string>, std::string> users;  // by code and pool
  for (const auto& row : status.chains)
    if (row.isGroup()) users.try_emplace({codeOf(row.id), row.pool}, "encoded files use it");
  if (const Layout& layout = exam.seen.defaultLayout; layout.parity && !layout.components.empty())
    users.try_emplace({layout.parity, layout.components.back().pool},
                      "the default layout asks for it");
  if (const auto rules = tiering::decodeRules(status.config.tierRules))
    for (const auto& rule : rules->rules)
      for (const PoolTier& each : status.config.tiers)
        if (rule.parity && each.tier == rule.tier)
          users.try_emplace({rule.parity, each.pool}, "a tier rule asks for it");
  for (const auto& [use, user] : users) {
    const auto& [code, pool] = use;
    const auto obstacle = whyCodeDoesNotFit(status, code, pool);
    if (obstacle.empty()) continue;
    exam.findings.push_back(
        {{Rank::kSetup, "placement", "code_does_not_fit", ""},
         pool.empty() ? status.fsname : pool,
         fmt::format("{} cannot hold the code {}",
                     pool.empty() ? "the file system" : "pool " + pool, codeName(code)),
         {obstacle, user + ", but no file can be encoded, and a failed node may not be rebuilt"},
         "add storage nodes, or return to copies: tfs setstripe --parity none DIRECTORY; tfs "
         "migrate --parity none FILE"});
  }
}

}  // namespace trainfs::tfs
