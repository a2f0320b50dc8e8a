// The command line of tfs client.

#include "admin/output/durations.h"
#include "tfs/cli/command_line.h"
#include "tfs/client/client_commands.h"

namespace trainfs::tfs {
namespace {

constexpr std::chrono::seconds kRestartTimeout{30}, kStatusTimeout{10};
constexpr uint64_t kTimeoutSecondsMax = 3600;  // the client's own limit

int runClient(int argc, char** argv) {
  ClientRequest request;
  bool all = false;
  uint64_t seconds = 0;
  const auto takeTimeout = [&](const std::string& value) -> std::string {
    if (parseDuration(value, seconds) && seconds != 0 && seconds <= kTimeoutSecondsMax) return {};
    return "invalid --timeout '" + value + "': give a duration from 1s to 1h, such as 30s or 5m";
  };
  const OptionTable table = {{"all", 'a', all},
                             {"replaced", 'r', request.onlyReplaced},
                             {"timeout", 't', takeTimeout},
                             {"json", 0, request.json}};
  auto [exitStatus, words] = readCommandLine(kClient, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (words.empty()) return usageError(kClient.name, "give an action: restart or status");
  const std::string action = words[0];
  if (action == "list" || action == "evict")
    return usageError(kClient.name,
                      "for the sessions of all nodes, use 'tfs clients " + action + "'");
  if (action != "restart" && action != "status")
    return usageError(kClient.name, "unknown action '" + action + "'; use restart or status");
  request.paths.assign(words.begin() + 1, words.end());
  if (all && !request.paths.empty())
    return usageError(kClient.name, "give --all or mounts, not both");
  const bool restarts = action == "restart";
  if (restarts && !all && request.paths.empty())
    return usageError(kClient.name, "give the mounts to restart, or --all");
  if (!restarts && request.onlyReplaced)
    return usageError(kClient.name, "--replaced applies only to restart");
  const auto usual = restarts ? kRestartTimeout : kStatusTimeout;
  request.timeout = seconds == 0 ? usual : std::chrono::seconds(seconds);
  return restarts ? restartClients(request) : showClientStatus(request);
}

constexpr const char* kClientHelp =
    R"(Usage: tfs client restart [--replaced] [--timeout DURATION] [--json] (--all | MOUNT...)
       tfs client status [--timeout DURATION] [--json] [MOUNT]...
Restarts or describes the client processes of this node. To list or evict the clients of all nodes,
use 'tfs clients'.

restart hands each mount to the trainfs-client program that is installed now. Open files, mappings,
locks and bind mounts stay, and applications see a short pause. If the new program does not start,
the old one keeps running. It requires root.

status shows the version, the process IDs, the number of restarts and crashes, and whether the
program has been replaced since the client started (default: all mounts).

MOUNT is a mount point, or any path below one. The exit status is 1 if the command failed for a mount.

  -a, --all              every trainfs mount of this mount namespace, once
  -r, --replaced         restart only the clients whose program has been replaced
  -t, --timeout DURATION how long to wait for a client to respond, and for its writes in flight
                         (default: 30s for restart, 10s for status)
      --json             print JSON, with one object for each mount

Examples:
  tfs client status
  tfs client restart /mnt/trainfs
  tfs client restart --all --replaced --timeout 5m
)";

}  // namespace

const Command kClient = {"client", "restart or show the client processes of this node", kClientHelp,
                         runClient};

}  // namespace trainfs::tfs
