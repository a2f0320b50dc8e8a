// tfs stats: what a mount or a server has done, since it was made or from one look to the next.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>
#include <thread>

#include "tfs/access/file_systems.h"
#include "tfs/access/mount_attributes.h"
#include "tfs/cli/command.h"
#include "tfs/cli/json_text.h"
#include "tfs/status/server_stats.h"
#include "tfs/status/stats_format.h"
#include "tfs/status/stats_text.h"

namespace trainfs::tfs {
namespace {

constexpr double kIntervalMax = 86400;

struct Request {
  double interval = 0;      // seconds; 0: once
  unsigned long count = 0;  // looks; 0: until interrupted
  bool json = false;
  std::vector<std::string> servers;  // patterns; empty: mounts are asked
};

bool parseSeconds(const std::string& text, double& seconds) {
  char* end = nullptr;
  seconds = std::strtod(text.c_str(), &end);
  return !text.empty() && *end == '\0' && seconds >= 0.1 && seconds <= kIntervalMax;
}

std::string take(int option, const OptionReader& reader, Request& request) {
  std::string value = reader.argument();
  char* end = nullptr;
  switch (option) {
    case 's':
      request.servers.push_back(value);
      return {};
    case 'i':
      if (!parseSeconds(value, request.interval))
        return "invalid interval '" + value + "': seconds, from 0.1 to 86400";
      return {};
    case 'n':
      request.count = std::strtoul(value.c_str(), &end, 10);
      if (*end != '\0' || request.count == 0) return "invalid count '" + value + "'";
      return {};
    default:
      request.json = true;
      return {};
  }
}

// What is shown of, and what it told when it was looked at last.
class Looks {
 public:
  explicit Looks(const Request& request) : request_(request) {}

  // kind: what `name` is called in JSON.
  void show(const char* kind, const std::string& name, const std::string& text) {
    auto now = parseStats(text);
    auto before = last_.find(name);
    auto shown = before == last_.end() ? now : now.since(before->second);
    if (request_.json) {
      auto json = statsJson(shown);
      json[kind] = name;
      std::printf("%s\n", jsonLine(json).c_str());
    } else {
      std::fputs(statsTable(name, shown).c_str(), stdout);
    }
    last_[name] = std::move(now);
  }
  bool any() const { return !last_.empty(); }

 private:
  const Request& request_;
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

int showServers(const Mount& mount, const Request& request, Looks& looks) {
  auto servers = askServerStats(mount, request.servers);
  if (servers.empty()) return failure(kStats.name, "there is no such server", ENOENT);
  int result = 0;
  for (auto& server : servers) {
    if (server.error == 0)
      looks.show("target", server.name, server.text);
    else
      result = failure(kStats.name, server.name + ": " + server.message, server.error);
  }
  return result;
}

int look(const std::vector<std::string>& words, const Request& request, Looks& looks) {
  if (request.servers.empty())
    return forEachMount(kStats.name, words,
                        [&](const Mount& mount) { return showMount(mount, looks); });
  return forEachSource(kStats.name, words,
                       [&](const Mount& mount) { return showServers(mount, request, looks); });
}

int run(int argc, char** argv) {
  constexpr option kLongOptions[] = {
      {"server", required_argument, nullptr, 's'}, {"interval", required_argument, nullptr, 'i'},
      {"count", required_argument, nullptr, 'n'},  {"json", no_argument, nullptr, kLongJson},
      {"help", no_argument, nullptr, kLongHelp},   {nullptr, 0, nullptr, 0}};
  const char* name = kStats.name;
  Request request;
  OptionReader reader(argc, argv, ":hs:i:n:", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(name, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kStats.help, stdout), 0;
    if (auto error = take(option, reader, request); !error.empty()) return usageError(name, error);
  }
  std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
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

const Command kStats = {"stats", "show what clients and servers do, and where the time goes",
                        R"(Usage: tfs stats [OPTION]... [PATH]...
       tfs stats --server=NAME [OPTION]... [PATH|SOURCE]
Shows what the client of the mounts that PATHs lie on, or of all, has done since it was mounted: requests of the kernel
by kind (request.*), calls to the MDS (mds.*), requests to OSTs (ost.*): how many, how many failed, and how long they
took in microseconds; bytes; and how often something had to be sent again. What the kernel answered from its own
caches never came to the client. No server is asked.

Of the average time: queue, waited here; wire, on the network; server, there but not on its disk; disk.

  -s, --server NAME      what servers have done instead: OST0003, MDT0000, 'OST*', '*'; only for root
  -i, --interval SECONDS again every SECONDS, then with what has changed in between
  -n, --count N          with --interval: end after N looks; otherwise at Ctrl-C
      --json             as JSON, one object (line) for each mount or server and look

Examples:
  tfs stats /mnt/trainfs
  tfs stats --server 'OST*' --interval 1
  tfs stats --json | jq .request.read.p99_us
)",
                        run};

}  // namespace trainfs::tfs
