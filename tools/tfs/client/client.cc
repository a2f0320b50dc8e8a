// tfs client: shows the client processes of this node's mounts, hands the mounts over to the
// installed client program, or cancels mounts that are still waiting.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>

#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "mounting/mount_guard.h"
#include "protocol/restart_control.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/client/local_mounts.h"
#include "tfs/client/mount_check.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {
namespace {

using nlohmann::json;

constexpr const char* kRestartName = "client restart";
constexpr std::chrono::seconds kRestartTimeout{30}, kStatusTimeout{10};
constexpr uint64_t kTimeoutSecondsMax = 3600;  // the client's own limit
// Beside the wait for changes: the supervisor gives a new program 30 s to start, and the last pause
// and the takeover follow.
constexpr std::chrono::seconds kHandoverTime{60};

struct ClientRequest {
  std::vector<std::string> paths;  // none: all mounts
  std::chrono::seconds timeout{0};
  bool json = false;
  bool onlyReplaced = false;  // for a restart
};

json numberOrNull(const std::string& text) {
  const auto number = parseDigits<uint64_t>(text);
  return number ? json(*number) : json();
}

json statusOf(const ReachedClient& client, const JobLimit& limit, std::chrono::seconds timeout) {
  const std::string whyNot = client.whyNotRestartable();
  json status = outcomeOf("running", whyNot);
  status["restartable"] = whyNot.empty();
  status["version"] = textOrNull(client.detail("client_version"));
  status["program"] = textOrNull(client.detail("client_program"));
  if (client.features.contains("access")) status["refused"] = client.lacks("access");
  if (client.lacks("access")) status["refusal"] = client.detail("access");
  for (const char* key : {"client_pid", "supervisor_pid", "restarts", "crashes"})
    status[key] = numberOrNull(client.detail(key));
  limit.set(timeout, status);  // The program may be on a file system that hangs.
  status["installed_program"] = textOrNull(client.installedProgram());
  if (whyNot.empty() && status["installed_program"] == "missing")
    status.update({{"restartable", false}, {"reason", "install a client at the program's path"}});
  return status;
}

void printField(const char* name, const json& value, const std::string& remark = "") {
  if (value.is_null()) return;
  const std::string text = value.is_string() ? value.get<std::string>() : value.dump();
  std::printf("  %-16s %s\n", name, printable(text + remark).c_str());
}

void printClientStatus(const json& status) {
  std::printf("%s:\n", printable(status["mounted_on"].get<std::string>()).c_str());
  printField("source", status["source"]);
  printField("refused", status["refusal"], "; calls fail with EACCES");
  printField("version", status["version"]);
  const json& installed = status["installed_program"];
  printField("program", status["program"],
             installed == "same"       ? " (the running one)"
             : installed == "replaced" ? " (replaced; a restart runs the new one)"
             : installed == "missing"  ? " (missing)"
                                       : "");
  printField("client PID", status["client_pid"]);
  printField("supervisor PID", status["supervisor_pid"]);
  printField("restarts", status["restarts"]);
  printField("crashes", status["crashes"]);
  printField("restartable",
             status["restartable"] == true ? "yes" : "no: " + status["reason"].get<std::string>());
}

// Completes the results, and prints them unless JSON is wanted. Returns the exit status.
int reportStatuses(const ClientRequest& request, json& results) {
  int exitStatus = 0;
  for (json& status : results) {
    status.emplace("restartable", false);
    for (const char* key : {"version", "program", "installed_program", "client_pid",
                            "supervisor_pid", "restarts", "crashes", "refused", "refusal"})
      status.emplace(key, nullptr);
    if (status["outcome"] != "running")
      exitStatus = failure(
          "client status",
          status["mounted_on"].get<std::string>() + ": " + status["reason"].get<std::string>(), 1);
    else if (!request.json)
      printClientStatus(status);
  }
  return exitStatus;
}

template <size_t kSize>
std::string textOfField(const std::array<char, kSize>& field) {
  return {field.data(), strnlen(field.data(), kSize)};
}

json unsupported(const std::string& reason) {
  return outcomeOf("unsupported",
                   reason + "; it keeps running, so unmount it and mount it again instead");
}

json outcomeOfCall(const RestartCall& call) {
  const std::string reason = textOfField(call.reason);
  if (call.outcome == RestartOutcome::kUnsupported) return unsupported(reason);
  if (call.outcome == RestartOutcome::kBusy)
    return outcomeOf("busy",
                     reason + "; the client keeps running, so check 'tfs health' and try again");
  if (call.outcome != RestartOutcome::kRestarted) return outcomeOf("failed", reason);
  json result = outcomeOf("restarted", "");
  result.update({{"version", textOfField(call.version)},
                 {"pause_seconds", static_cast<double>(call.pauseMicroseconds) / 1e6},
                 {"kept_caches", call.keptCaches != 0}});
  return result;
}

json restartOne(const ReachedClient& client, const JobLimit& limit, const ClientRequest& request) {
  const auto timeout = request.timeout;
  // An old client does not say which program it runs.
  if (request.onlyReplaced && !client.isOld()) {
    limit.set(timeout,
              outcomeOf("unresponsive", "the file system of its program does not respond"));
    if (client.installedProgram() != "replaced") return outcomeOf("skipped", "");
  }
  if (const auto reason = client.whyNotRestartable(); !reason.empty()) return unsupported(reason);
  limit.set(timeout, outcomeOf("unresponsive", "opening it did not finish within " +
                                                   formatDuration(timeout.count()) +
                                                   "; the MDS may be down, see tfs health"));
  const Descriptor file(open(client.path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file) return outcomeOf("failed", std::string("cannot open it: ") + std::strerror(errno));
  limit.set(timeout + kHandoverTime,
            outcomeOf("unresponsive",
                      "its client did not reply, and may still restart; see tfs client status"));
  RestartCall call{.timeoutMilliseconds =
                       static_cast<uint32_t>(timeout / std::chrono::milliseconds(1))};
  if (ioctl(*file, kRestartClient, &call) != 0)
    return errno == ENOTTY ? unsupported("its client does not know this request")
                           : outcomeOf("failed", std::strerror(errno));
  json result = outcomeOfCall(call);
  result["previous_version"] = client.detail("client_version");
  return result;
}

void printRestarted(const json& result) {
  const std::string version = result["version"], previous = result["previous_version"];
  const auto line = fmt::format("{}: restarted after a pause of {:.0f} ms; version {}{}",
                                result["mounted_on"].get<std::string>(),
                                result["pause_seconds"].get<double>() * 1000, version,
                                version == previous ? "" : ", was " + previous);
  std::puts(printable(line).c_str());
}

// As reportStatuses().
int reportRestarts(const ClientRequest& request, json& results) {
  int status = 0;
  for (json& result : results) {
    for (const char* key : {"version", "previous_version", "pause_seconds", "kept_caches"})
      result.emplace(key, nullptr);
    if (result["outcome"] == "skipped") continue;
    if (result["outcome"] != "restarted")
      status = failure(kRestartName,
                       "cannot restart " + result["mounted_on"].get<std::string>() + ": " +
                           result["reason"].get<std::string>(),
                       1);
    else if (!request.json)
      printRestarted(result);
  }
  return status;
}

// A path that leads to a waiting mount already has a result, which does not say so.
void addWaitingMounts(const ClientRequest& request, json& results) {
  if (request.paths.empty()) {
    for (const auto& mount : mounting::listWaitingMounts())
      results.push_back(outcomeOfWaiting(mount));
    return;
  }
  for (json& result : results)
    if (const auto mount = waitingMountOf(result["mounted_on"]);
        mount && result["source"].is_null())
      result = outcomeOfWaiting(*mount);
}

json cancelOne(const mounting::WaitingMount& mount, std::chrono::seconds timeout) {
  const bool wasMounted = mounting::mountTypeAt(mount.mountPoint) == "fuse.trainfs";
  const auto ended = mounting::cancelWaitingMount(mount, timeout);
  json result = outcomeOf("cancelled", "");
  if (ended.errnoOrZero() == ETIMEDOUT)
    result = outcomeOf("unresponsive", "its helper has not ended yet");
  else if (!ended)
    result = outcomeOf("failed", std::strerror(ended.errnoOrZero()));
  else if (!wasMounted && mounting::mountTypeAt(mount.mountPoint) == "fuse.trainfs")
    result = outcomeOf("failed", "it has been mounted meanwhile; use umount");
  result.update({{"mounted_on", mount.mountPoint}, {"source", mount.source}});
  return result;
}

int cancelAndReport(const ClientRequest& request) {
  constexpr const char* kName = "client cancel";
  if (geteuid() != 0) return failure(kName, "only root can cancel a mount", EPERM);
  json results = json::array();
  if (request.paths.empty())
    for (const auto& mount : mounting::listWaitingMounts())
      results.push_back(cancelOne(mount, request.timeout));
  for (const std::string& path : request.paths) {
    const auto mount = waitingMountOf(path);
    results.push_back(mount ? cancelOne(*mount, request.timeout)
                            : outcomeOf("not_found", "no mount is waiting there"));
    if (!mount) results.back().update({{"mounted_on", path}, {"source", nullptr}});
  }
  int status = 0;
  for (const json& result : results) {
    const std::string point = result["mounted_on"];
    if (result["outcome"] != "cancelled")
      status = failure(kName, point + ": " + result["reason"].get<std::string>(), 1);
    else if (!request.json)
      std::printf("%s: cancelled\n", printable(point).c_str());
  }
  if (request.json) printJson(results);
  return status;
}

int visitAndReport(const ClientRequest& request, bool restarts) {
  if (restarts && geteuid() != 0)
    return failure(kRestartName, "only root can restart a client", EPERM);
  const auto visit = [&](const ReachedClient& client, const JobLimit& limit) {
    return restarts ? restartOne(client, limit, request) : statusOf(client, limit, request.timeout);
  };
  json results = visitClients(request.paths, request.timeout, visit);
  if (!restarts) addWaitingMounts(request, results);
  const int exitStatus = (restarts ? reportRestarts : reportStatuses)(request, results);
  if (request.json)
    printJson(results);
  else if (results.empty())
    std::puts("no trainfs file system is mounted");
  return exitStatus;
}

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
  if (words.empty()) return usageError(kClient.name, "give an action: restart, status or cancel");
  const std::string action = words[0];
  if (action == "list" || action == "evict")
    return usageError(kClient.name,
                      "for the sessions of all nodes, use 'tfs clients " + action + "'");
  if (action != "restart" && action != "status" && action != "cancel")
    return usageError(kClient.name,
                      "unknown action '" + action + "'; use restart, status or cancel");
  request.paths.assign(words.begin() + 1, words.end());
  if (all && !request.paths.empty())
    return usageError(kClient.name, "give --all or mounts, not both");
  const bool restarts = action == "restart";
  if (action != "status" && !all && request.paths.empty())
    return usageError(kClient.name, "give the mounts to " + action + ", or --all");
  if (!restarts && request.onlyReplaced)
    return usageError(kClient.name, "--replaced applies only to restart");
  const auto usual = action == "status" ? kStatusTimeout : kRestartTimeout;
  request.timeout = seconds == 0 ? usual : std::chrono::seconds(seconds);
  return action == "cancel" ? cancelAndReport(request) : visitAndReport(request, restarts);
}

constexpr const char* kClientHelp =
    R"(Usage: tfs client restart [--replaced] [--timeout DURATION] [--json] (--all | MOUNT...)
       tfs client status [--timeout DURATION] [--json] [MOUNT]...
       tfs client cancel [--timeout DURATION] [--json] (--all | MOUNT...)
Restarts or describes the client processes of this node. To list or evict the clients of all nodes,
use 'tfs clients'.

restart hands each mount to the trainfs-client program that is installed now. Open files, mappings,
locks and bind mounts stay, and applications see a short pause. If the new program does not start,
the old one keeps running. It requires root.

status shows the version, the process IDs, the number of restarts and crashes, and whether the
program has been replaced since the client started (default: all mounts). It also shows mounts that
the MDS refuses, and mounts with the option bg or retry that are still waiting for the servers.

cancel ends the wait of such a mount. It requires root.

MOUNT is a mount point, or any path below one. The exit status is 1 if the command failed for a mount.

  -a, --all              every trainfs mount of this mount namespace, once
  -r, --replaced         restart only the clients whose program has been replaced
  -t, --timeout DURATION how long to wait for a client to respond, and for its writes in flight
                         (default: 10s for status, otherwise 30s)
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
