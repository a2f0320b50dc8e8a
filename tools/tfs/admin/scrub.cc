// tfs scrub: makes OSTs verify the checksums of their objects, and shows what they have found.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <thread>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/survey.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "admin/services/ost_admin_client.h"
#include "tfs/access/sources.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr int kExitCorrupt = 1;

constexpr std::chrono::milliseconds kScrubPollInterval{500};
// An OST reports every 2 s, so an earlier report can describe the pass before.
constexpr std::chrono::seconds kReportDelay{3};
// Two short passes can have identical reports. After a lease term the report is new in any case.
constexpr std::chrono::seconds kReportDelayMax{12};
constexpr std::chrono::seconds kStallTimeout{60};

struct ScrubRequest {
  bool start = false, wait = false, json = false;
  std::vector<uint32_t> osts;  // none: all

  bool covers(uint32_t index) const { return osts.empty() || std::ranges::count(osts, index) != 0; }
};

// ---- status ----

std::string unmountedPathOf(const Mount& mount, InodeId inode, UnmountedFiles& files) {
  const auto source = mount.source.substr(0, mount.source.find(":/") + 2) + mount.fsname;
  try {
    const auto names = files.open(source).volume.names(inode);
    const bool isKnown = names && !names->empty() && !names->front().path.empty();
    return isKnown ? source + names->front().path : "";
  } catch (const Failure&) {
    return {};  // the FID is still shown
  }
}

// Empty if the caller is not an administrator, or if the file has been removed.
std::string pathOf(const Mount& mount, InodeId inode, UnmountedFiles& files) {
  if (mount.point.empty()) return unmountedPathOf(mount, inode, files);
  const auto names = readNames(mount.point, inode);
  if (!names) return {};
  for (const auto& name : *names)
    if (!name.path.empty() && isBelow(name.path, mount.root))
      return mount.point + name.path.substr(mount.root == "/" ? 0 : mount.root.size());
  return {};
}

const char* scrubState(const ClusterStatus& status, const TargetStatus& ost) {
  if (!ost.active) return isLost(status, ost) ? "lost" : "down";
  return ost.scrub.running ? "running" : "idle";
}

nlohmann::json scrubTimeJson(int64_t seconds) {
  return seconds == 0 ? nlohmann::json() : nlohmann::json(jsonTime({.seconds = seconds}));
}

nlohmann::json scrubJson(const Mount& mount, const ClusterStatus& status, const TargetStatus& ost,
                         UnmountedFiles& files) {
  const auto& scrub = ost.scrub;
  auto objects = nlohmann::json::array();
  for (const auto& object : scrub.corruptObjects) {
    const auto path = pathOf(mount, object.inode, files);
    objects.push_back({{"object", objectIdHex(object)},
                       {"fid", formatFid(object.inode)},
                       {"path", textOrNull(path)}});
  }
  return {{"fsname", status.fsname},
          {"name", targetLabel(status.fsname, "OST", ost.index)},
          {"index", ost.index},
          {"state", scrubState(status, ost)},
          {"started", scrubTimeJson(scrub.startedSeconds)},
          {"finished", scrubTimeJson(scrub.finishedSeconds)},
          {"objects_done", scrub.objectsDone},
          {"objects_total", scrub.objectsTotal},
          {"bytes_done", scrub.bytesDone},
          {"repaired", scrub.repaired},
          {"corrupt", scrub.corrupt},
          {"corrupt_objects", objects}};
}

std::string scrubLine(const ClusterStatus& status, const TargetStatus& ost) {
  const auto& scrub = ost.scrub;
  const auto finished = jsonTime({.seconds = scrub.finishedSeconds});
  return fmt::format(
      "{:<20} {:<8} {:>17} {:>10} {:>8} {:>7}  {}\n", targetLabel(status.fsname, "OST", ost.index),
      scrubState(status, ost), fmt::format("{}/{}", scrub.objectsDone, scrub.objectsTotal),
      formatBytes(scrub.bytesDone), scrub.repaired, scrub.corrupt,
      scrub.finishedSeconds == 0 ? "never" : finished.substr(0, finished.find('.')) + "Z");
}

std::string corruptLines(const Mount& mount, const TargetStatus& ost, UnmountedFiles& files) {
  const auto name = targetLabel(mount.fsname, "OST", ost.index);
  const auto& objects = ost.scrub.corruptObjects;
  std::string text;
  for (const auto& object : objects) {
    const auto path = printable(pathOf(mount, object.inode, files));
    text += fmt::format("corrupt: {} object {} of {}{}\n", name, objectIdHex(object),
                        formatFid(object.inode), path.empty() ? "" : " " + path);
  }
  if (ost.scrub.corrupt > objects.size())
    text += fmt::format("corrupt: {} has {} more; the log of its OSS names them\n", name,
                        ost.scrub.corrupt - objects.size());
  return text;
}

// Returns the number of corrupt objects.
uint64_t printScrubStatus(const ScrubRequest& request, const Mount& mount,
                          const ClusterStatus& status) {
  auto all = nlohmann::json::array();
  auto table = fmt::format("{:<20} {:<8} {:>17} {:>10} {:>8} {:>7}  {}\n", "OST", "STATE",
                           "OBJECTS", "VERIFIED", "REPAIRED", "CORRUPT", "LAST FINISHED");
  std::string details;
  UnmountedFiles files;
  uint64_t corrupt = 0;
  for (const auto& ost : status.osts) {
    if (!request.covers(ost.index)) continue;
    corrupt += ost.active ? ost.scrub.corrupt : 0;
    if (request.json) {
      all.push_back(scrubJson(mount, status, ost, files));
    } else {
      table += scrubLine(status, ost);
      details += corruptLines(mount, ost, files);
    }
  }
  std::fputs((request.json ? jsonBlock(all) + "\n" : table + details).c_str(), stdout);
  return corrupt;
}

// ---- start ----

bool hasFinished(const ScrubReport& before, const TargetStatus& ost, Clock::duration elapsed) {
  const auto& now = ost.scrub;
  if (!ost.active || now.running || now.finishedSeconds == 0 ||
      now.finishedSeconds < now.startedSeconds)
    return false;
  const bool changed =
      now.startedSeconds != before.startedSeconds || now.finishedSeconds != before.finishedSeconds;
  return elapsed >= (changed ? kReportDelay : kReportDelayMax);
}

// Goes on across an MDS failover or the restart of an OSS.
int waitForScrub(const ScrubRequest& request, const Mount& mount, const ClusterStatus& before) {
  const auto start = Clock::now();
  for (auto lastActivity = start;;) {
    std::this_thread::sleep_for(kScrubPollInterval);
    const auto status = askCluster(mount);
    std::vector<uint32_t> pending;
    uint64_t done = 0, total = 0;
    for (const auto& earlier : before.osts) {
      if (!earlier.active || !request.covers(earlier.index)) continue;
      const auto* ost = findOst(status, earlier.index);
      if (ost == nullptr || !hasFinished(earlier.scrub, *ost, Clock::now() - start))
        pending.push_back(earlier.index);
      if (ost == nullptr) continue;
      if (ost->active && ost->scrub.running) lastActivity = Clock::now();
      done += ost->scrub.objectsDone;
      total += ost->scrub.objectsTotal;
    }
    hideProgress();
    if (pending.empty()) return printScrubStatus(request, mount, status) == 0 ? 0 : kExitCorrupt;
    if (Clock::now() - lastActivity > kStallTimeout) {
      if (!status.error.empty()) return unreachable(kScrub.name, mount, status);
      printScrubStatus(request, mount, status);
      return failure(kScrub.name,
                     targetLabel(mount.fsname, "OST", pending.front()) +
                         " has stopped without finishing its scrub; see 'tfs health'",
                     EHOSTDOWN);
    }
    showProgress(
        fmt::format("{} of {} objects verified; waiting for {} OSTs", done, total, pending.size()));
  }
}

int execute(const ScrubRequest& request, const Mount& mount) {
  // A new leader would leave out the OSTs that have not yet found it.
  const auto status = request.start ? askSettledStatus(mount) : askCluster(mount);
  if (!status.error.empty()) return unreachable(kScrub.name, mount, status);
  for (const uint32_t index : request.osts)
    if (findOst(status, index) == nullptr)
      return failure(kScrub.name, "there is no " + targetLabel(mount.fsname, "OST", index), ENOENT);
  if (!request.start) return printScrubStatus(request, mount, status), 0;
  if (const int code = reportError(kScrub, startScrub(mount, request.osts))) return code;
  if (std::ranges::none_of(status.osts, &TargetStatus::active))
    return failure(kScrub.name, "no OST is up, so nothing is scrubbed; see 'tfs health'",
                   EHOSTDOWN);
  for (const auto& ost : status.osts)
    if (request.covers(ost.index) && !ost.active && !isLost(status, ost))
      warning(kScrub.name,
              targetLabel(mount.fsname, "OST", ost.index) + " is down and is not scrubbed");
  if (request.wait) return waitForScrub(request, mount, status);
  if (!request.json) std::puts("The scrub has started. To follow it, run: tfs scrub status");
  return 0;
}

int runScrub(int argc, char** argv) {
  ScrubRequest request;
  auto [exitStatus, words] =
      readCommandLine(kScrub, argc, argv, {{"wait", 'w', request.wait}, {"json", 0, request.json}});
  if (exitStatus) return *exitStatus;
  if (words.empty() || (words[0] != "start" && words[0] != "status"))
    return usageError(kScrub.name, "expected a subcommand: start or status");
  request.start = words[0] == "start";
  if (request.wait && !request.start)
    return usageError(kScrub.name, "--wait applies only to 'start'");
  words.erase(words.begin());
  return withOneSource(kScrub.name, takePlaces(words), [&](const Mount& mount) {
    const auto wrong = parseOsts(words, mount.fsname, request.osts);
    return wrong.empty() ? execute(request, mount) : usageError(kScrub.name, wrong);
  });
}

constexpr const char* kScrubHelp = R"(Usage: tfs scrub start [--wait] [OST]... [PATH|SOURCE]
       tfs scrub status [--json] [OST]... [PATH|SOURCE]
A scrub reads every object of an OST, verifies its checksums, and repairs corrupt blocks from
another copy. OSTs also scrub on a schedule; see scrub-interval in 'tfs set_param --help'.

  start       start a scrub on these OSTs (default: all that are up), unless one is running there.
              Requires root
  status      show the running or the last scrub of each OST, and the files that are corrupt

OST is an index (10) or a name (OST000a). PATH is any path on the file system. SOURCE is a mount
source, HOST[,HOST...]:/FSNAME. Both are optional if exactly one trainfs file system is mounted.

  -w, --wait             wait until the scrub has finished and print the status; exit with
                         status 1 if an object could not be repaired
      --json             print the status as JSON

Examples:
  tfs scrub start --wait 3
  tfs scrub status /mnt/trainfs
)";

}  // namespace

const Command kScrub = {"scrub", "verify the checksums of stored data, and repair it", kScrubHelp,
                        runScrub};

}  // namespace trainfs::tfs
