// tfs upgrade: shows and raises the feature level of a file system.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/services/upgrade_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/status/level_names.h"

namespace trainfs::tfs {
namespace {

// How long blockers that may clear by themselves are waited for.
constexpr std::chrono::seconds kTransientWaitMax{30};
constexpr std::chrono::milliseconds kTransientPoll{500};

struct UpgradeOptions {
  bool status = false, allowDownOsts = false, json = false;
};
using Mdts = std::vector<MdtLevels>;  // MDT0 is the first

std::string labelOf(const MdtLevels& mdt) {
  return targetLabel(mdt.source.fsname, "MDT", mdt.index);
}

bool isReady(const MdtLevels& mdt) {
  return !mdt.error && mdt.blockers.empty();
}

bool isActive(const Mdts& mdts) {
  return !mdts.front().error && mdts.front().levels.level >= kFeatureLevelMax;
}

// Each one once, although several MDTs report the same client or OST.
std::vector<UpgradeBlocker> blockersOf(const Mdts& mdts) {
  std::vector<UpgradeBlocker> all;
  std::set<std::pair<std::string, std::string>> seen;
  for (const auto& mdt : mdts) {
    if (mdt.error)
      all.push_back({"mdt", labelOf(mdt), "is unreachable (" + mdt.error.message + "); start it"});
    for (const auto& blocker : mdt.blockers)
      if (seen.emplace(blocker.kind, blocker.name).second) all.push_back(blocker);
  }
  return all;
}

uint32_t unlistedOf(const Mdts& mdts) {
  return std::ranges::max(mdts, {}, &MdtLevels::unlistedBlockers).unlistedBlockers;
}

// ---- the steps ----

Mdts checkUpgrade(const Mount& mount, const UpgradeOptions& options) {
  auto mdts = listMdts(mount);
  for (auto& mdt : mdts)
    if (!mdts.front().error) requestStep(mdt, UpgradeStep::kCheck, options.allowDownOsts);
  return mdts;
}

// No floor rises while any MDT is blocked, because the first floor ends the chance to roll back.
// MDT0 goes first: every program that joins the file system has to pass it.
Mdts tryUpgrade(const Mount& mount, const UpgradeOptions& options) {
  auto mdts = checkUpgrade(mount, options);
  if (isActive(mdts) || !std::ranges::all_of(mdts, isReady)) return mdts;
  for (auto& mdt : mdts) {
    requestStep(mdt, UpgradeStep::kRaiseFloor, options.allowDownOsts);
    if (!isReady(mdt)) return mdts;
  }
  requestStep(mdts.front(), UpgradeStep::kActivate, options.allowDownOsts);
  return mdts;
}

Mdts upgrade(const Mount& mount, const UpgradeOptions& options) {
  const auto deadline = std::chrono::steady_clock::now() + kTransientWaitMax;
  for (bool told = false;;) {
    auto mdts = tryUpgrade(mount, options);
    const auto blockers = blockersOf(mdts);
    if (isActive(mdts) || blockers.empty() || std::chrono::steady_clock::now() >= deadline ||
        !std::ranges::all_of(blockers, &UpgradeBlocker::transient))
      return mdts;
    if (!std::exchange(told, true))
      std::fprintf(stderr, "waiting for %s %s ...\n", printable(blockers[0].kind).c_str(),
                   printable(blockers[0].name).c_str());
    std::this_thread::sleep_for(kTransientPoll);
  }
}

// ---- output ----

void printUpgradeJson(const Mdts& mdts) {
  auto targets = nlohmann::json::array(), blockers = nlohmann::json::array();
  for (const auto& mdt : mdts) {
    nlohmann::json target = {{"name", labelOf(mdt)}, {"floor", nullptr}, {"level", nullptr}};
    if (!mdt.error) {
      target["floor"] = mdt.levels.floor;
      target["level"] = mdt.levels.level;
    }
    targets.push_back(std::move(target));
  }
  for (const auto& blocker : blockersOf(mdts))
    blockers.push_back(
        {{"kind", blocker.kind}, {"name", blocker.name}, {"reason", blocker.reason}});
  const nlohmann::json status = {{"fsname", mdts.front().source.fsname},
                                 {"level", mdts.front().levels.level},
                                 {"highest_level", kFeatureLevelMax},
                                 {"mdts", targets},
                                 {"blockers", blockers},
                                 {"unlisted_blockers", unlistedOf(mdts)}};
  printJson(status);
}

std::string blockerLines(const Mdts& mdts) {
  std::string lines;
  for (const auto& blocker : blockersOf(mdts))
    lines += "\n  " + printable(blocker.kind + " " + blocker.name + " " + blocker.reason);
  if (unlistedOf(mdts) != 0) lines += fmt::format("\n  and {} more", unlistedOf(mdts));
  return lines;
}

void printLevel(const Mdts& mdts) {
  std::printf("%s is at feature level %u; the highest level is %u\n",
              mdts.front().source.fsname.c_str(), mdts.front().levels.level, kFeatureLevelMax);
}

void printUpgradeStatus(const Mdts& mdts) {
  printLevel(mdts);
  for (const auto& mdt : mdts)
    if (!mdt.error)
      std::printf("%s: floor %u, level %u\n", labelOf(mdt).c_str(), mdt.levels.floor,
                  mdt.levels.level);
  for (FeatureLevel level = mdts.front().levels.level; level < kFeatureLevelMax; ++level)
    std::printf("Level %u adds %s.\n", level + 1, featuresOfLevel(level + 1));
  if (const auto lines = blockerLines(mdts); !lines.empty())
    std::printf("Level %u is blocked by:%s\n", kFeatureLevelMax, lines.c_str());
  else if (!isActive(mdts))
    std::printf("Nothing blocks level %u; run 'tfs upgrade' to activate it.\n", kFeatureLevelMax);
}

int reportBlocked(const Mdts& mdts) {
  const bool begun = std::ranges::any_of(
      mdts, [](const MdtLevels& mdt) { return mdt.levels.floor >= kFeatureLevelMax; });
  return failureWithLines(
      kUpgrade.name,
      fmt::format("feature level {} is blocked by:{}\n{}Fix this and run the command again.",
                  kFeatureLevelMax, blockerLines(mdts),
                  begun ? "Older programs are already refused. " : ""),
      EBUSY);
}

int runOn(const Mount& mount, const UpgradeOptions& options) {
  const auto mdts = options.status ? checkUpgrade(mount, options) : upgrade(mount, options);
  const auto& first = mdts.front();
  if (first.error)
    return failure(kUpgrade.name, mount.source + ": " + first.error.message, first.error.code);
  if (options.json)
    printUpgradeJson(mdts);
  else if (options.status)
    printUpgradeStatus(mdts);
  else if (isActive(mdts))
    printLevel(mdts);
  if (!options.status) return isActive(mdts) ? 0 : reportBlocked(mdts);
  return std::ranges::any_of(mdts, [](const MdtLevels& mdt) { return mdt.error.code != 0; })
             ? ENOTCONN
             : 0;
}

int runUpgrade(int argc, char** argv) {
  UpgradeOptions options;
  const OptionTable table = {{"status", 0, options.status},
                             {"allow-down-osts", 0, options.allowDownOsts},
                             {"json", 0, options.json}};
  auto [exitStatus, words] = readCommandLine(kUpgrade, argc, argv, table);
  if (exitStatus) return *exitStatus;
  return withOneSource(kUpgrade.name, words,
                       [&](const Mount& mount) { return runOn(mount, options); });
}

constexpr const char* kUpgradeHelp =
    R"(Usage: tfs upgrade [--allow-down-osts] [--json] [PATH|SOURCE]
       tfs upgrade --status [--allow-down-osts] [--json] [PATH|SOURCE]
Raises the file system to the highest feature level, which turns on the newest formats and
protocols. First restart every server and mount with the new programs; the command lists those that
are left. Afterwards older programs are refused, and there is no way back. Jobs can keep running. If
the command is interrupted, run it again. Requires root.

PATH is any path on the file system. SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are
optional if exactly one trainfs file system is mounted.

      --status           show the level and what blocks an upgrade; change nothing
      --allow-down-osts  do not wait for OSTs that are down; they can return only with a new program
      --json             print the status as JSON

Examples:
  tfs upgrade --status /mnt/trainfs
  tfs upgrade mds1:/trainfs
)";

}  // namespace

const Command kUpgrade = {"upgrade", "show and raise the feature level", kUpgradeHelp, runUpgrade};

}  // namespace trainfs::tfs
