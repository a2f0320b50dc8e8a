// tfs ost: changes the state of OSTs.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/output/counts.h"
#include "admin/output/plain_text.h"
#include "admin/services/ost_admin_client.h"
#include "tfs/access/sources.h"
#include "tfs/admin/ost_drain.h"
#include "tfs/admin/ost_outage.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"

namespace trainfs::tfs {
namespace {

// Empty if the OST is in no parity group.
std::string describeGroupsAfterLoss(const ClusterStatus& status, uint32_t index) {
  std::vector<ChainId> lost;
  size_t others = 0;
  for (const auto& row : status.chains) {
    if (!row.isGroup() || row.find(index) == nullptr) continue;
    if (isBeyondRepair(status, row))
      lost.push_back(row.id);
    else
      ++others;
  }
  std::string text;
  if (others != 0)
    text += "Its fragments in " + counted(others, "parity group") + " can be rebuilt.\n";
  if (!lost.empty())
    text += fmt::format("Too few fragments are left in {}: {}.\n",
                        counted(lost.size(), "parity group"), chainList(lost));
  return text;
}

int declareLost(const Mount& mount, uint32_t index) {
  if (const int error = reportError(kOst, declareOstLost(mount, index)); error != 0) return error;
  const auto status = askCluster(mount);
  const bool replicated = !status.chains.empty();
  const auto path = mount.point.empty() ? "MOUNTPOINT" : shellWord(mount.point);
  const auto source = shellWord(mount.source);
  auto text = targetLabel(mount.fsname, "OST", index) + " is declared lost. ";
  if (replicated)
    text += fmt::format(
        "Its copies are rebuilt on other OSTs.\n"
        "Reads and writes of data that has no other copy{} fail with EIO.\n{}"
        "  Wait for the rebuild:   tfs health --wait 1h {}\n"
        "  List the lost files:    tfs find {} -type f -lost\n",
        hasGroups(status) ? " and no parity" : "", describeGroupsAfterLoss(status, index), source,
        path);
  else
    text += fmt::format(
        "Reads and writes of its data fail with EIO.\n"
        "  List its files:         tfs find {} -type f -ost {}\n",
        path, index);
  text += fmt::format(
      "  Use a new disk:         mkfs.trainfs --ost --replace --index={0} ...\n"
      "  If this was a mistake:  tfs ost found {0} {1}\n",
      index, source);
  std::fputs(text.c_str(), stdout);
  return 0;
}

int declareFound(const Mount& mount, uint32_t index) {
  const auto before = askCluster(mount);
  const auto& lostTargets = before.config.lostTargets;
  const bool wasLost =
      !before.error.empty() ||
      std::ranges::find(lostTargets, index, &LostTarget::index) != lostTargets.end();
  if (const int error = reportError(kOst, declareOstFound(mount, index)); error != 0) return error;
  std::printf("%s %s\n", targetLabel(mount.fsname, "OST", index).c_str(),
              wasLost ? "may serve again. When it does, run: tfs fsck --repair"
                      : "was not declared lost, so nothing has changed.");
  return 0;
}

// `words` are the subcommand and its arguments.
int runOnOst(const std::vector<std::string>& words, const Mount& mount) {
  uint32_t index = 0;
  if (auto wrong = parseOneOst(words[1], mount.fsname, index); !wrong.empty())
    return usageError(kOst.name, wrong);
  return words[0] == "lost" ? declareLost(mount, index) : declareFound(mount, index);
}

int drainOrRemove(const std::vector<std::string>& words, DrainOptions options) {
  options.osts.assign(words.begin() + 1, words.end());
  const auto places = takePlaces(options.osts);
  if (options.osts.empty() && options.nodes.empty() && !options.status)
    return usageError(kOst.name, "an OST or --node must be specified");
  if (options.cancel + options.noWait + options.status > 1)
    return usageError(kOst.name, "--cancel, --no-wait and --status exclude each other");
  return withOneSource(kOst.name, places, [&](const Mount& mount) {
    return words[0] == "drain" ? runDrain(mount, options) : runRemove(mount, options);
  });
}

int maintain(const std::vector<std::string>& words, const std::vector<std::string>& nodes) {
  const auto state = std::ranges::find_if(
      words, [](const std::string& word) { return word == "on" || word == "off"; });
  const OstChoice choice{.osts = std::vector<std::string>(words.begin() + 1, state),
                         .nodes = nodes};
  if (choice.osts.empty() && nodes.empty())
    return usageError(kOst.name, "an OST must be specified");
  if (state == words.end()) return usageError(kOst.name, "expected 'on' or 'off' after the OST");
  if (words.end() - state > 2) return usageError(kOst.name, "too many arguments");
  return withOneSource(kOst.name, {state + 1, words.end()}, [&](const Mount& mount) {
    return runMaintenance(mount, choice, *state == "on");
  });
}

int preview(const std::vector<std::string>& words, const std::vector<std::string>& nodes) {
  if (words.empty() || words[0] != "lost")
    return usageError(kOst.name, "--dry-run applies only to 'lost'");
  OstChoice choice{.osts = std::vector<std::string>(words.begin() + 1, words.end()),
                   .nodes = nodes};
  const auto places = takePlaces(choice.osts);
  if (choice.osts.empty() && nodes.empty())
    return usageError(kOst.name, "an OST or --node must be specified");
  return withOneSource(kOst.name, places,
                       [&](const Mount& mount) { return previewLoss(mount, choice); });
}

int runOst(int argc, char** argv) {
  DrainOptions options;
  bool dryRun = false;
  const OptionTable table = {{"node", 0, options.nodes},    {"dry-run", 0, dryRun},
                             {"cancel", 0, options.cancel}, {"no-wait", 0, options.noWait},
                             {"status", 0, options.status}, {"json", 0, options.json}};
  auto [exitStatus, words] = readCommandLine(kOst, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (!dryRun && !words.empty() && words[0] == "drain") return drainOrRemove(words, options);
  if (options.cancel || options.noWait || options.status || options.json)
    return usageError(kOst.name, "--cancel, --no-wait, --status and --json apply only to 'drain'");
  if (dryRun) return preview(words, options.nodes);
  if (!words.empty() && words[0] == "maintenance") return maintain(words, options.nodes);
  if (!words.empty() && words[0] == "remove") return drainOrRemove(words, options);
  if (!options.nodes.empty())
    return usageError(
        kOst.name, "--node applies only to 'drain', 'remove', 'maintenance' and 'lost --dry-run'");
  if (words.empty() || (words[0] != "lost" && words[0] != "found"))
    return usageError(kOst.name,
                      "expected a subcommand: drain, remove, lost, found or maintenance ('tfs "
                      "osts' lists the OSTs)");
  if (words.size() < 2) return usageError(kOst.name, "an OST must be specified");
  const auto places = words.begin() + 2;
  if (words.end() - places > 1) return usageError(kOst.name, "too many arguments; specify one OST");
  return withOneSource(kOst.name, {places, words.end()},
                       [&](const Mount& mount) { return runOnOst(words, mount); });
}

constexpr const char* kOstHelp = R"(Usage: tfs ost drain [OPTION]... OST... [PATH|SOURCE]
       tfs ost remove [--node NAME]... OST... [PATH|SOURCE]
       tfs ost lost OST [PATH|SOURCE]
       tfs ost lost --dry-run [--node NAME]... OST... [PATH|SOURCE]
       tfs ost found OST [PATH|SOURCE]
       tfs ost maintenance [--node NAME]... OST... on|off [PATH|SOURCE]
Changes the state of an OST. Requires root.

  drain       stop placing files on the OSTs, and wait until their data has moved to other OSTs;
              refused if the data cannot fit; interrupting the command ends only the wait
  remove      take drained OSTs out of the file system for good; their directories can be deleted
  lost        declare that the OST's data is gone for good: its copies are rebuilt on other OSTs at
              once, reads and writes of data with no other copy fail with EIO instead of waiting,
              and its disk is refused; an OST that is serving cannot be lost
  found       revert 'lost' after a mistake, unless a new disk has replaced the OST
  maintenance while it is on, do not rebuild the OSTs' data on other OSTs when they are down;
              refused if encoded data would be unreadable without them

OST is an index (10) or a name (OST000a, trainfs-OST000a). PATH is any path on the file system.
SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are optional if exactly one trainfs file
system is mounted.

      --node NAME        all OSTs of this node; may be repeated
      --dry-run          with 'lost', only show what would be lost
      --no-wait          start the drain and return
      --cancel           stop the drain; the OSTs get new files again
      --status           only show what is left on the OSTs (default: on all draining ones)
      --json             print the status of the drain as JSON
  -h, --help             print this help

Examples:
  tfs ost drain 3 && tfs ost remove 3
  tfs ost drain --node oss7 --no-wait
  tfs ost lost 3 /mnt/trainfs
  tfs ost found trainfs-OST0003 mds1:/trainfs
  tfs ost maintenance 3 on
)";

}  // namespace

const Command kOst = {"ost", "drain or remove OSTs, or declare one lost", kOstHelp, runOst};

}  // namespace trainfs::tfs
