// tfs tier status and tfs tier plan.
#include <cerrno>
#include <cinttypes>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/services/manager_client.h"
#include "admin/services/tier_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/tier/tier_commands.h"

namespace trainfs::tfs {
namespace {

using nlohmann::json;
using tiering::indexOf;

json amountJson(const tiering::Amount& amount) {
  return {{"files", amount.files}, {"bytes", amount.bytes}};
}

std::string amountText(const tiering::Amount& amount) {
  return std::to_string(amount.files) + (amount.files == 1 ? " file, " : " files, ") +
         formatBytes(amount.bytes);
}

std::vector<std::string> poolsOf(const ClusterConfig& config, Tier tier) {
  std::vector<std::string> pools;
  for (const PoolTier& each : config.tiers)
    if (each.tier == tier) pools.push_back(each.pool);
  return pools;
}

json tierStatusJson(const ClusterStatus& status, const TierOverview& overview,
                    const ManagerStatus& manager) {
  const auto& [state, survey, droppedReads] = overview;
  json tiers = json::array();
  for (const Tier tier : tiering::kTiers) {
    const auto pools = poolsOf(status.config, tier);
    if (pools.empty()) continue;
    const size_t i = indexOf(tier);
    tiers.push_back({{"tier", tiering::nameOf(tier)},
                     {"pools", pools},
                     {"total_bytes", state.space[i].totalBytes},
                     {"used_bytes", state.space[i].usedBytes},
                     {"stored", amountJson(survey.stored[i])},
                     {"pinned", amountJson(survey.pinned[i])}});
  }
  json work;
  if (const auto* activity = manager.find(kTieringPolicy, ""))
    work = {{"name", manager.active},
            {"state", activity->state},
            {"moved", amountJson({activity->filesMoved, activity->bytesMoved})},
            {"stuck_files", activity->filesStuck},
            {"problems", activity->problems}};
  return {{"fsname", status.fsname},
          {"tiers", tiers},
          {"on_no_single_tier", amountJson(survey.elsewhere)},
          {"waiting", amountJson(survey.wishing)},
          {"heat_tracked", state.tracksHeat},
          {"dropped_reads", droppedReads},
          {"manager", work}};
}

void printTiers(const ClusterConfig& config, const TierOverview& overview) {
  std::printf("%-5s %11s %11s %5s %12s %12s  %s\n", "TIER", "SIZE", "USED", "USE%", "FILES",
              "PINNED", "POOLS");
  for (const Tier tier : tiering::kTiers) {
    std::string pools;
    for (const auto& pool : poolsOf(config, tier)) pools += (pools.empty() ? "" : ",") + pool;
    if (pools.empty()) continue;
    const size_t i = indexOf(tier);
    const auto& space = overview.state.space[i];
    const double percent = space.totalBytes == 0 ? 0 : 100.0 * space.usedBytes / space.totalBytes;
    std::printf("%-5s %11s %11s %4.0f%% %12" PRIu64 " %12" PRIu64 "  %s%s\n", tiering::nameOf(tier),
                formatBytes(space.totalBytes).c_str(), formatBytes(space.usedBytes).c_str(),
                percent, overview.survey.stored[i].files, overview.survey.pinned[i].files,
                pools.c_str(), space.totalBytes == 0 ? " (no usable OST)" : "");
  }
}

void printManager(const ManagerReply& manager) {
  const auto* activity = manager.status.find(kTieringPolicy, "");
  if (manager.error) {
    std::printf("Manager: %s\n", printable(manager.error.message).c_str());
  } else if (manager.status.active.empty() && !manager.status.electing) {
    std::printf("Manager: %s\n", kNoManager);
  } else if (activity == nullptr) {
    std::printf("Manager: starting\n");
  } else {
    std::printf("Manager: %s is %s; it has moved %s\n", printable(manager.status.active).c_str(),
                printable(activity->state).c_str(),
                amountText({activity->filesMoved, activity->bytesMoved}).c_str());
    for (const auto& problem : activity->problems)
      std::printf("  %s\n", printable(problem).c_str());
  }
}

const char* sourceName(const tiering::FileFacts& file) {
  return file.tier ? tiering::nameOf(*file.tier) : "none";
}

void printMove(const PlannedMove& planned, bool asJson, bool isFirst) {
  const auto& [file, move, path] = planned;
  hideProgress();
  if (asJson) {
    const json entry = {{"path", textOrNull(path)},
                        {"fid", formatFid(file.inode)},
                        {"from", sourceName(file)},
                        {"to", tiering::nameOf(move.to)},
                        {"reason", tiering::nameOf(move.reason)},
                        {"bytes", file.storedBytes},
                        {"reads_per_hour", file.rates.recent}};
    std::printf("%s\n  %s", isFirst ? "" : ",", jsonLine(entry).c_str());
    return;
  }
  if (isFirst)
    std::printf("%-8s %-4s %-4s %11s %9s  %s\n", "REASON", "FROM", "TO", "SIZE", "READS/H", "PATH");
  std::printf("%-8s %-4s %-4s %11s %9.2f  %s\n", tiering::nameOf(move.reason), sourceName(file),
              tiering::nameOf(move.to), formatBytes(file.storedBytes).c_str(), file.rates.recent,
              (path.empty() ? formatFid(file.inode) : printable(path)).c_str());
}

}  // namespace

int showTierStatus(const Mount& mount, bool asJson) {
  const auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) return unreachable(kTierCommand, mount, status);
  TierOverview overview;
  if (!status.config.tiers.empty())
    if (const int code = reportError(kTier, surveyTiers(mount, overview))) return code;
  const auto manager = status.config.tiers.empty() ? ManagerReply{} : askManager(mount);
  if (asJson) {
    printJson(tierStatusJson(status, overview, manager.status));
    return 0;
  }
  if (status.config.tiers.empty()) return std::printf("%s\n", kNoTiers), 0;
  printTiers(status.config, overview);
  std::printf("On no single tier: %s\n", amountText(overview.survey.elsewhere).c_str());
  std::printf("Waiting to move: %s\n", amountText(overview.survey.wishing).c_str());
  if (!overview.state.tracksHeat)
    std::printf("Heat is not tracked (the parameter heat is 0), so only pins move files.\n");
  if (overview.droppedReads != 0)
    std::printf("Reads dropped under load: %" PRIu64 "\n", overview.droppedReads);
  printManager(manager);
  return 0;
}

int showTierPlan(const Mount& mount, uint64_t limit, bool asJson) {
  const auto status = askCluster(mount);
  if (!status.error.empty()) return unreachable(kTierCommand, mount, status);
  if (status.config.tiers.empty()) return failure(kTierCommand, kNoTiers, ENOENT);
  TierOverview overview;
  if (const int code = reportError(kTier, surveyTiers(mount, overview))) return code;
  tiering::Planner planner(overview.state, overview.survey);
  planner.assumeRoomIsFreed();
  tiering::Amount all, blocked = overview.survey.wishing;
  std::map<tiering::Reason, tiering::Amount> byReason;
  if (asJson) std::printf("{\"moves\": [");
  const auto answer = planMoves(mount, planner, limit, [&](const PlannedMove& planned) {
    if (all.files < limit) printMove(planned, asJson, all.files == 0);
    all.add(planned.file.storedBytes);
    byReason[planned.move.reason].add(planned.file.storedBytes);
    if (planned.move.reason == tiering::Reason::kEvicted || blocked.files == 0) return;
    --blocked.files;
    blocked.bytes -= std::min(blocked.bytes, planned.file.storedBytes);
  });
  if (answer) return reportError(kTier, answer);
  if (asJson) {
    std::printf("],\n \"total\": %s,\n \"without_room\": %s}\n", jsonLine(amountJson(all)).c_str(),
                jsonLine(amountJson(blocked)).c_str());
    return 0;
  }
  if (all.files > limit) std::printf("... and %" PRIu64 " more; see --limit\n", all.files - limit);
  for (const auto& [reason, amount] : byReason)
    std::printf("Total %s: %s\n", tiering::nameOf(reason), amountText(amount).c_str());
  if (all.files == 0) std::printf("Nothing to move.\n");
  if (blocked.files != 0) std::printf("No room on their tier: %s\n", amountText(blocked).c_str());
  return 0;
}

}  // namespace trainfs::tfs
