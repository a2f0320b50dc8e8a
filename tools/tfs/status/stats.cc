// tfs stats: what a mount or a server has done, since it was made or from one look to the next.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>
#include <thread>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/json_text.h"
#include "admin/services/server_stats.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/status/stats_format.h"
#include "tfs/status/stats_text.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr double kIntervalMax = 86400;

struct StatsRequest {
  double interval = 0;      // seconds; 0: once
  unsigned long count = 0;  // looks; 0: until interrupted
  bool json = false;
  std::vector<std::string> servers;  // patterns; empty: mounts are asked
};

bool parseSeconds(const std::string& text, double& seconds) {
  char* end = nullptr;
  seconds = std::strtod(text.c_str(), &end);
  if (*end != '\0') seconds = static_cast<double>(parseMicroseconds(text).value_or(0)) / 1e6;
  return seconds >= 0.1 && seconds <= kIntervalMax;
}

OptionTable statsOptions(StatsRequest& request) {
  const auto takeInterval = [&](const std::string& value) -> std::string {
    if (parseSeconds(value, request.interval)) return {};
    return "invalid interval '" + value + "': expected 0.1 to 86400 seconds";
  };
  const auto takeCount = [&](const std::string& value) {
    request.count = parseUnsigned(value).value_or(0);
    return request.count != 0 ? "" : "invalid count '" + value + "'";
  };
  return {{"server", 's', request.servers},
          {"interval", 'i', takeInterval},
          {"count", 'n', takeCount},
          {"json", 0, request.json}};
}

// What is shown of, and what it told when it was looked at last.
class Looks {
 public:
  explicit Looks(const StatsRequest& request) : request_(request) {}

  // kind: what `name` is called in JSON.
  void show(const char* kind, const std::string& name, const std::string& text) {
    auto now = parseStats(text);
    auto before = last_.find(name);
    auto shown = before == last_.end() ? now : now.since(before->second);
    if (request_.json) {
      auto json = statsJson(shown);
      json[kind] = name;
      printJsonLine(json);
    } else {
      std::fputs(statsTable(name, shown).c_str(), stdout);
    }
    last_[name] = std::move(now);
  }
  bool any() const { return !last_.empty(); }

 private:
  const StatsRequest& request_;
  std::map<std::string, Stats> last_;
};

int showMount(const Mount& mount, Looks& looks) {
  auto text = readMountAttribute(mount.point, "stats");
  if (!text)
    return failure(kStats.name, mount.point + ": " + std::strerror(text.error().code()),
                   text.error().code());
  looks.show("mounted_on", mount.point, *text);
  return 0;
}

int showServers(const Mount& mount, const StatsRequest& request, Looks& looks) {
  auto servers = askServerStats(mount, request.servers);
  if (servers.empty())
    return failure(kStats.name,
                   "no target matches --server; tfs osts and tfs mdts list the targets", ENOENT);
  int result = 0;
  for (auto& server : servers) {
    if (!server.error)
      looks.show("target", server.name, server.text);
    else
      result = failure(kStats.name, server.name + ": " + server.error.message, server.error.code);
  }
  return result;
}

int look(const std::vector<std::string>& words, const StatsRequest& request, Looks& looks) {
  if (request.servers.empty())
    return forEachMount(kStats.name, words,
                        [&](const Mount& mount) { return showMount(mount, looks); });
  return forEachSource(kStats.name, words,
                       [&](const Mount& mount) { return showServers(mount, request, looks); });
}

int runStats(int argc, char** argv) {
  StatsRequest request;
  auto [exitStatus, words] = readCommandLine(kStats, argc, argv, statsOptions(request));
  if (exitStatus) return *exitStatus;
  Looks looks(request);
  int result = look(words, request, looks);
  if (request.interval == 0 || !looks.any()) return result;
  for (unsigned long looked = 1; request.count == 0 || looked < request.count; looked++) {
    std::fflush(stdout);
    std::this_thread::sleep_for(std::chrono::duration<double>(request.interval));
    result = look(words, request, looks);
  }
  return result;
}

}  // namespace

const Command kStats = {"stats", "show request and latency statistics of clients and servers",
                        R"(Usage: tfs stats [OPTION]... [PATH]...
       tfs stats --server=NAME [OPTION]... [PATH|SOURCE]
Shows client statistics, counted since mounting, for the mount that contains PATH (default: all
trainfs mounts). It gives counts, errors, bytes and latency in microseconds for FUSE requests
(request.*), MDS RPCs (mds.*) and OST requests (ost.*), and the number of retries. Operations that
the kernel serves from its caches are not counted. Client statistics need no contact with a server.

The average latency is split into queue (waiting in the client), wire (on the network), server (in
the server, excluding disk I/O) and disk.

  -s, --server NAME      show server statistics: OST0003, MDT0000, 'OST*' or '*' (requires root)
  -i, --interval SECONDS repeat every SECONDS, showing the change since the previous report
  -n, --count N          with --interval, stop after N reports (default: run until interrupted)
      --json             print one JSON object per line, for each mount or server in each report

Examples:
  tfs stats /mnt/trainfs
  tfs stats --server 'OST*' --interval 1
  tfs stats --json | jq .request.read.p99_us
)",
                        runStats};

}  // namespace trainfs::tfs
