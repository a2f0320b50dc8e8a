// tfs tier: reads the command line, and loads and shows the rules.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "admin/cluster/chains.h"
#include "admin/output/json_text.h"
#include "admin/services/tier_client.h"
#include "base/small_file.h"
#include "tfs/access/manager_warning.h"
#include "tfs/access/parity_groups.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/tier/tier_commands.h"
#include "trainfs/base/values.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs {
namespace {

constexpr uint64_t kPlanLimitDefault = 100;

using TierWords = std::vector<std::string>;
struct TierOptions {
  bool json = false, check = false;
  std::optional<uint64_t> limit;
};

// Such a rule is valid, but most likely never matches.
void warnOfMountPoints(const tiering::Rules& rules, const Mount& mount) {
  if (mount.point.size() <= 1 || mount.point.front() != '/') return;
  for (const auto& rule : rules.rules)
    for (const auto& path : rule.paths)
      if (isBelow(path, mount.point))
        warning(kTierCommand, "the path '" + path + "' begins with the mount point; paths in " +
                                  "rules begin at the root of the file system");
}

void warnOfSmallPools(const std::vector<PoolTier>& tiers, const ClusterStatus& status) {
  const uint32_t copies = copiesOfComponent(&status, {});
  for (const PoolTier& each : tiers)
    if (const uint32_t most = failureDomains(status, each.pool); most < copies)
      warning(kTierCommand, "pool '" + each.pool + "' has storage nodes for only " +
                                std::to_string(most) + " of the default " + std::to_string(copies) +
                                " copies: new files get fewer there, and others cannot move there");
}

Failure checkRuleCodes(const tiering::RuleFile& file, const ClusterStatus& status) {
  std::set<std::pair<std::string, ParityCode>> checked;
  for (const auto& rule : file.rules.rules) {
    for (const PoolTier& each : file.tiers) {
      if (!rule.parity || each.tier != rule.tier || !checked.emplace(each.pool, rule.parity).second)
        continue;
      if (auto refusal = checkCodeInPool(status, rule.parity, each.pool)) return refusal;
    }
  }
  return {};
}

// Without a mount, the pools are not checked.
int loadInto(const Mount* mount, const std::string& path, const std::string& content, bool check) {
  ClusterStatus status;
  if (mount != nullptr) status = askCluster(*mount);
  if (mount != nullptr && !status.error.empty()) return unreachable(kTierCommand, *mount, status);
  const auto parsed =
      tiering::parseRuleFile(path, content, mount != nullptr ? &status.config.pools : nullptr);
  const std::string unchanged = check ? "" : "; the rules were not changed";
  if (!parsed.error.empty()) return failure(kTierCommand, parsed.error + unchanged, EINVAL);
  if (mount != nullptr) {
    if (const auto refusal = checkRuleCodes(parsed.file, status))
      return failure(kTierCommand, path + ": " + refusal.message + unchanged, refusal.code);
    warnOfMountPoints(parsed.file.rules, *mount);
    warnOfSmallPools(parsed.file.tiers, status);
  }
  if (check) {
    if (mount == nullptr)
      warning(kTierCommand, "no file system is mounted, so the pools were not checked");
    std::fputs(tiering::formatRuleFile(parsed.file).c_str(), stdout);
    return 0;
  }
  if (const int code = reportError(kTier, loadTierRules(*mount, parsed.file))) return code;
  if (!parsed.file.tiers.empty()) warnIfNoManager(kTierCommand, *mount, "no file changes its tier");
  return 0;
}

int load(const TierWords& words, bool check) {
  if (words.empty()) return usageError(kTierCommand, "a rule file must be specified");
  std::string content;
  if (auto error = readSmallFile(words[0], tiering::kRuleFileBytesMax, content); !error.empty())
    return failure(kTierCommand, error, EINVAL);
  const TierWords places(words.begin() + 1, words.end());
  if (check && places.empty() && trainfsMounts().empty())
    return loadInto(nullptr, words[0], content, true);
  return withOneSource(kTierCommand, places, [&](const Mount& mount) {
    return loadInto(&mount, words[0], content, check);
  });
}

nlohmann::json rulesJson(const tiering::RuleFile& file) {
  using nlohmann::json;
  json tiers = json::object(), rules = json::array();
  for (const PoolTier& each : file.tiers) tiers[tiering::nameOf(each.tier)].push_back(each.pool);
  for (const auto& rule : file.rules.rules)
    rules.push_back(
        {{"path", rule.paths},
         {"name", rule.names},
         {"ignore_case", rule.ignoreCase},
         {"min_size", rule.minBytes},
         {"max_size", rule.maxBytes == tiering::kAnySize ? json() : json(rule.maxBytes)},
         {"tier", tiering::nameOf(rule.tier)},
         {"pin", rule.pin},
         {"parity", rule.parity ? json(codeName(rule.parity)) : json()}});
  const auto& policy = file.rules.policy;
  return {{"tiers", tiers},
          {"rules", rules},
          {"policy",
           {{"new_files", file.rules.newFiles ? tiering::nameOf(*file.rules.newFiles) : "any"},
            {"promote_above", policy.promoteAbove},
            {"demote_below", policy.demoteBelow},
            {"high_watermark", policy.highWatermark},
            {"low_watermark", policy.lowWatermark},
            {"small_file", policy.smallFileBytes},
            {"large_file", policy.largeFileBytes},
            {"min_age_hours", policy.minAgeHours}}}};
}

int showTierRules(const Mount& mount, bool json) {
  const auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) return unreachable(kTierCommand, mount, status);
  const auto rules = tiering::decodeRules(status.config.tierRules);
  if (!rules) return failure(kTierCommand, "the stored rules need a newer tfs", EPROTO);
  const tiering::RuleFile file{status.config.tiers, *rules};
  if (json)
    printJson(rulesJson(file));
  else if (file.tiers.empty())
    std::printf("# %s\n", kNoTiers);
  else
    std::fputs(tiering::formatRuleFile(file).c_str(), stdout);
  return 0;
}

// The tier comes first, but is also understood as the last word.
int pin(TierWords words) {
  if (words.size() < 2) return usageError(kTierCommand, "specify a tier and at least one path");
  if (!tiering::parseTier(words.front()) && tiering::parseTier(words.back()))
    std::rotate(words.begin(), words.end() - 1, words.end());
  const auto tier = tiering::parseTier(words.front());
  if (!tier)
    return usageError(kTierCommand, "invalid tier '" + words.front() + "': use hot, warm or cold");
  return pinTrees({words.begin() + 1, words.end()}, tier);
}

int runTierVerb(const std::string& verb, const TierWords& words, const TierOptions& options) {
  if (options.check && verb != "load") return usageError(kTierCommand, "--check is only for load");
  if (options.limit && verb != "plan") return usageError(kTierCommand, "--limit is only for plan");
  if (options.json && verb != "show" && verb != "status" && verb != "plan")
    return usageError(kTierCommand, "--json is only for show, status and plan");
  if (verb == "load") return load(words, options.check);
  if (verb == "pin") return pin(words);
  if (verb == "unpin")
    return words.empty() ? usageError(kTierCommand, "at least one path must be specified")
                         : pinTrees(words, std::nullopt);
  if (verb != "show" && verb != "status" && verb != "plan" && verb != "clear")
    return usageError(kTierCommand,
                      "expected a subcommand: load, show, clear, status, plan, pin or unpin");
  return withOneSource(kTierCommand, words, [&](const Mount& mount) {
    if (verb == "show") return showTierRules(mount, options.json);
    if (verb == "status") return showTierStatus(mount, options.json);
    if (verb == "clear") return reportError(kTier, loadTierRules(mount, {}));
    return showTierPlan(mount, options.limit.value_or(kPlanLimitDefault), options.json);
  });
}

int runTier(int argc, char** argv) {
  TierOptions options;
  const auto takeLimit = [&](const std::string& text) {
    options.limit = text == "all" ? UINT64_MAX : parseUnsigned(text);
    return options.limit ? "" : "--limit must be a number or 'all'";
  };
  const OptionTable table = {
      {"check", 0, options.check}, {"limit", 0, takeLimit}, {"json", 0, options.json}};
  auto [exitStatus, words] = readCommandLine(kTier, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (words.empty()) return runTierVerb("", {}, {});
  return runTierVerb(words[0], TierWords(words.begin() + 1, words.end()), options);
}

constexpr const char* kTierHelp = R"(Usage: tfs tier load [--check] FILE [PATH|SOURCE]
       tfs tier show [--json] [PATH|SOURCE]
       tfs tier clear [PATH|SOURCE]
       tfs tier status [--json] [PATH|SOURCE]
       tfs tier plan [--json] [--limit N] [PATH|SOURCE]
       tfs tier pin hot|warm|cold PATH|SOURCE/PATH...
       tfs tier unpin PATH|SOURCE/PATH...
Manages storage tiers. A rule file marks pools as hot, warm or cold, and says where new files go.
trainfs-manager then moves files between the tiers by how often they are read. All subcommands
except show and load --check require root.

  load        replace the tiers and rules with those in a TOML file; after an error, the old ones
              stay in force
  show        print the rules in force, as a rule file
  clear       remove all tiers and rules; no data moves
  status      show the fill and the files of each tier, and what the manager does
  plan        list the files that the manager would move now, and why
  pin         keep files or directory trees on a tier, including files that are created later
  unpin       let rules and heat decide again

PATH|SOURCE is a path on the file system or a mount source, HOST[,HOST...]:/FSNAME. It is optional
if exactly one trainfs file system is mounted. status and plan scan all inodes.

      --check            only check the file, and print it with all defaults filled in
      --limit N          list at most N files, or 'all' (default: 100); the totals count all
      --json             print JSON

A small rule file; 'man tfs-tier' lists all keys:
  [tiers]
  hot = "nvme"
  cold = "hdd"

  [[rule]]
  name = ["*.mp4", "*.mkv"]
  tier = "cold"

Examples:
  tfs tier load tiers.toml
  tfs tier pin hot /mnt/trainfs/datasets/current
)";

}  // namespace

const Command kTier = {kTierCommand, "manage hot, warm and cold storage tiers", kTierHelp, runTier};

}  // namespace trainfs::tfs
