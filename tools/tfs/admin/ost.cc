// tfs ost: changes the state of OSTs.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "admin/cluster/file_systems.h"
#include "admin/output/plain_text.h"
#include "admin/services/ost_admin_client.h"
#include "tfs/access/sources.h"
#include "tfs/admin/ost_drain.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"

namespace trainfs::tfs {
namespace {

int declareLost(const Mount& mount, uint32_t index) {
  if (const int error = reportError(kOst, declareOstLost(mount, index)); error != 0) return error;
  const bool replicated = !askCluster(mount, kStatusChains).chains.empty();
  const auto path = mount.point.empty() ? "MOUNTPOINT" : shellWord(mount.point);
  const auto source = shellWord(mount.source);
  auto text = targetLabel(mount.fsname, "OST", index) + " is declared lost. ";
  if (replicated)
    text += fmt::format(
        "Its copies are rebuilt on other OSTs.\n"
        "Reads and writes of data that has no other copy fail with EIO.\n"
        "  Wait for the rebuild:   tfs health --wait 1h {}\n"
        "  List the lost files:    tfs find {} -type f -lost\n",
        source, path);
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

int setMaintenance(const Mount& mount, uint32_t index, bool on) {
  if (const int error = reportError(kOst, setOstMaintenance(mount, index, on)); error != 0)
    return error;
  std::printf("%s %s\n", targetLabel(mount.fsname, "OST", index).c_str(),
              on ? "is in maintenance. While it is down, its copies are not rebuilt on other OSTs."
                 : "is not in maintenance.");
  return 0;
}

// `words` are the subcommand and its arguments.
int runOnOst(const std::vector<std::string>& words, const Mount& mount) {
  uint32_t index = 0;
  if (auto wrong = parseOneOst(words[1], mount.fsname, index); !wrong.empty())
    return usageError(kOst.name, wrong);
  if (words[0] == "maintenance") return setMaintenance(mount, index, words[2] == "on");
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

int runOst(int argc, char** argv) {
  DrainOptions options;
  const OptionTable table = {{"node", 0, options.nodes},
                             {"cancel", 0, options.cancel},
                             {"no-wait", 0, options.noWait},
                             {"status", 0, options.status},
                             {"json", 0, options.json}};
  auto [exitStatus, words] = readCommandLine(kOst, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (!words.empty() && words[0] == "drain") return drainOrRemove(words, options);
  if (options.cancel || options.noWait || options.status || options.json)
    return usageError(kOst.name, "--cancel, --no-wait, --status and --json apply only to 'drain'");
  if (!words.empty() && words[0] == "remove") return drainOrRemove(words, options);
  if (!options.nodes.empty())
    return usageError(kOst.name, "--node applies only to 'drain' and 'remove'");
  const bool maintenance = !words.empty() && words[0] == "maintenance";
  if (words.empty() || (!maintenance && words[0] != "lost" && words[0] != "found"))
    return usageError(kOst.name,
                      "expected a subcommand: drain, remove, lost, found or maintenance ('tfs "
                      "osts' lists the OSTs)");
  if (words.size() < 2) return usageError(kOst.name, "an OST must be specified");
  if (maintenance && (words.size() < 3 || (words[2] != "on" && words[2] != "off")))
    return usageError(kOst.name, "expected 'on' or 'off' after the OST");
  const auto places = words.begin() + (maintenance ? 3 : 2);
  if (words.end() - places > 1) return usageError(kOst.name, "too many arguments; specify one OST");
  return withOneSource(kOst.name, {places, words.end()},
                       [&](const Mount& mount) { return runOnOst(words, mount); });
}

constexpr const char* kOstHelp = R"(Usage: tfs ost drain [OPTION]... OST... [PATH|SOURCE]
       tfs ost remove [--node NAME]... OST... [PATH|SOURCE]
       tfs ost lost OST [PATH|SOURCE]
       tfs ost found OST [PATH|SOURCE]
       tfs ost maintenance OST on|off [PATH|SOURCE]
Changes the state of an OST. Requires root.

  drain       stop placing files on the OSTs, and wait until their data has moved to other OSTs;
              refused if the data cannot fit; interrupting the command ends only the wait
  remove      take drained OSTs out of the file system for good; their directories can be deleted
  lost        declare that the OST's data is gone for good: its copies are rebuilt on other OSTs at
              once, reads and writes of data with no other copy fail with EIO instead of waiting,
              and its disk is refused; an OST that is serving cannot be lost
  found       revert 'lost' after a mistake, unless a new disk has replaced the OST
  maintenance while it is on, do not rebuild the OST's copies on other OSTs when it is down

OST is an index (10) or a name (OST000a, trainfs-OST000a). PATH is any path on the file system.
SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are optional if exactly one trainfs file
system is mounted.

      --node NAME        drain or remove all OSTs of this node; may be repeated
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
