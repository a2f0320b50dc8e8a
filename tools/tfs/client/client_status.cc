// tfs client status: which processes and which program serve each mount.
#include <charconv>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/client/client_commands.h"
#include "tfs/client/local_mounts.h"

namespace trainfs::tfs {
namespace {

using nlohmann::json;

json numberOrNull(const std::string& text) {
  uint64_t number = 0;
  const auto parsed = std::from_chars(text.data(), text.data() + text.size(), number);
  return parsed.ec == std::errc() ? json(number) : json();
}

json statusOf(const ReachedClient& client, const JobLimit& limit, std::chrono::seconds timeout) {
  const std::string whyNot = client.whyNotRestartable();
  json status = outcomeOf("running", whyNot);
  status["restartable"] = whyNot.empty();
  status["version"] = textOrNull(client.detail("client_version"));
  status["program"] = textOrNull(client.detail("client_program"));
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

}  // namespace

int showClientStatus(const ClientRequest& request) {
  json results = visitClients(request.paths, request.timeout,
                              [&](const ReachedClient& client, const JobLimit& limit) {
                                return statusOf(client, limit, request.timeout);
                              });
  int exitStatus = 0;
  for (json& status : results) {
    status.emplace("restartable", false);
    for (const char* key : {"version", "program", "installed_program", "client_pid",
                            "supervisor_pid", "restarts", "crashes"})
      status.emplace(key, nullptr);
    if (status["outcome"] != "running")
      exitStatus = failure(
          "client status",
          status["mounted_on"].get<std::string>() + ": " + status["reason"].get<std::string>(), 1);
    else if (!request.json)
      printClientStatus(status);
  }
  if (request.json)
    printJson(results);
  else if (results.empty())
    std::puts("no trainfs file system is mounted");
  return exitStatus;
}

}  // namespace trainfs::tfs
