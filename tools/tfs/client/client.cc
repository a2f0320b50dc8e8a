// The command line of tfs client.
#include <cstdio>

#include "admin/output/durations.h"
#include "tfs/client/client_commands.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kName = "client";
constexpr std::chrono::seconds kRestartTimeout{30}, kStatusTimeout{10};
constexpr uint64_t kTimeoutSecondsMax = 3600;  // the client's own limit

constexpr option kLongOptions[] = {
    {"all", no_argument, nullptr, 'a'},           {"replaced", no_argument, nullptr, 'r'},
    {"timeout", required_argument, nullptr, 't'}, {"json", no_argument, nullptr, kLongJson},
    {"help", no_argument, nullptr, kLongHelp},    {nullptr, 0, nullptr, 0}};

int run(int argc, char** argv) {
  ClientRequest request;
  bool all = false;
  uint64_t seconds = 0;
  OptionReader reader(argc, argv, ":hart:", kLongOptions);
  for (int option = 0; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kClient.help, stdout), 0;
    all |= option == 'a';
    request.onlyReplaced |= option == 'r';
    request.json |= option == kLongJson;
    if (option == 't' && (!parseDuration(reader.argument(), seconds) || seconds == 0 ||
                          seconds > kTimeoutSecondsMax))
      return usageError(kName, "invalid --timeout '" + reader.argument() +
                                   "': give a duration from 1s to 1h, such as 30s or 5m");
  }
  const int first = reader.firstPositional();
  if (first == argc) return usageError(kName, "give an action: restart or status");
  const std::string action = argv[first];
  if (action == "list" || action == "evict")
    return usageError(kName, "for the sessions of all nodes, use 'tfs clients " + action + "'");
  if (action != "restart" && action != "status")
    return usageError(kName, "unknown action '" + action + "'; use restart or status");
  request.paths.assign(argv + first + 1, argv + argc);
  if (all && !request.paths.empty()) return usageError(kName, "give --all or mounts, not both");
  const bool restarts = action == "restart";
  if (restarts && !all && request.paths.empty())
    return usageError(kName, "give the mounts to restart, or --all");
  if (!restarts && request.onlyReplaced)
    return usageError(kName, "--replaced applies only to restart");
  const auto usual = restarts ? kRestartTimeout : kStatusTimeout;
  request.timeout = seconds == 0 ? usual : std::chrono::seconds(seconds);
  return restarts ? restartClients(request) : showClientStatus(request);
}

constexpr const char* kHelp =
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

const Command kClient = {kName, "restart or show the client processes of this node", kHelp, run};

}  // namespace trainfs::tfs
