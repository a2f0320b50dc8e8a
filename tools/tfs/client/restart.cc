// tfs client restart: hands mounts over to the installed client program.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>

#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "protocol/restart_control.h"
#include "tfs/client/client_commands.h"
#include "tfs/client/local_mounts.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {
namespace {

using nlohmann::json;

// Beside the wait for changes: the supervisor gives a new program 30 s to start, and the last pause
// and the takeover follow.
constexpr std::chrono::seconds kHandoverTime{60};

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

}  // namespace

int restartClients(const ClientRequest& request) {
  constexpr const char* kName = "client restart";
  if (geteuid() != 0) return failure(kName, "only root can restart a client", EPERM);
  json results = visitClients(request.paths, request.timeout,
                              [&](const ReachedClient& client, const JobLimit& limit) {
                                return restartOne(client, limit, request);
                              });
  int status = 0;
  for (json& result : results) {
    for (const char* key : {"version", "previous_version", "pause_seconds", "kept_caches"})
      result.emplace(key, nullptr);
    if (result["outcome"] == "skipped") continue;
    if (result["outcome"] != "restarted")
      status = failure(kName,
                       "cannot restart " + result["mounted_on"].get<std::string>() + ": " +
                           result["reason"].get<std::string>(),
                       1);
    else if (!request.json)
      printRestarted(result);
  }
  if (request.json)
    printJson(results);
  else if (results.empty())
    std::puts("no trainfs file system is mounted");
  return status;
}

}  // namespace trainfs::tfs
