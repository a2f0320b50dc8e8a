// tfs check: do the servers answer? Of an OST both: does the MDS hear from it, and can this node
// reach its ports.
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "tfs/access/file_systems.h"
#include "tfs/cli/command.h"
#include "tfs/cli/json_text.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kName = "check";

constexpr option kLongOptions[] = {{"json", no_argument, nullptr, kLongJson},
                                   {"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

struct Kinds {
  bool osts = false, mdts = false, mgts = false;
};

bool parseKinds(const std::string& word, Kinds& kinds) {
  bool all = word == "all" || word == "servers";
  kinds.osts = all || word == "osts";
  kinds.mdts = all || word == "mdts" || word == "mds";
  kinds.mgts = all || word == "mgts";
  return kinds.osts || kinds.mdts || kinds.mgts;
}

constexpr uint32_t kRecentSeconds = 60;

struct Finding {
  std::string name;
  std::string reason;           // why it is inactive; empty: it is not
  ConnectionStats connections;  // of its server

  bool refusing() const {
    return connections.refused > 0 && connections.refusedAgoSeconds < kRecentSeconds;
  }
};

// By OST, why its first unreachable port is so. OSTs share the ports of their OSS.
std::map<uint32_t, std::string> probeOsts(const std::vector<DataPort>& all) {
  std::map<std::pair<std::string, uint16_t>, size_t> places;
  std::vector<DataPort> distinct;
  for (const DataPort& port : all)
    if (places.try_emplace({port.host, port.port}, distinct.size()).second)
      distinct.push_back(port);
  auto answers = probe(distinct);
  std::map<uint32_t, std::string> reasons;
  for (const DataPort& port : all)
    if (auto& answer = answers[places.at({port.host, port.port})]; !answer.empty())
      reasons.try_emplace(port.ost, port.host + ":" + std::to_string(port.port) + ": " + answer);
  return reasons;
}

std::vector<Finding> checkOsts(const ClusterStatus& status) {
  auto refused = probeOsts(status.dataPorts);
  std::vector<Finding> findings;
  for (const TargetStatus& ost : status.osts) {
    std::string reason = refused[ost.index];
    if (!ost.active) reason = "not in contact with the MDS" + (reason.empty() ? "" : "; " + reason);
    findings.push_back({targetLabel(status.fsname, "OST", ost.index) + "-osc", reason,
                        ost.active ? ost.connections : ConnectionStats()});
  }
  return findings;
}

std::vector<Finding> examine(const Kinds& kinds, const Mount& mount, const ClusterStatus& status) {
  std::vector<Finding> findings;
  bool reached = status.error.empty();
  if (kinds.osts && reached) findings = checkOsts(status);
  if (kinds.mdts && reached)
    for (const TargetStatus& mdt : status.mdts)
      findings.push_back({targetLabel(status.fsname, "MDT", mdt.index) + "-mdc",
                          mdt.active ? "" : "not in contact with the MDS of MDT0000",
                          mdt.active ? mdt.connections : ConnectionStats()});
  // The cluster map is MDT0's: without it nothing else is known.
  if (kinds.mdts && !reached)
    findings.push_back({targetLabel(mount.fsname, "MDT", 0) + "-mdc", status.error});
  if (kinds.mgts)
    findings.push_back(
        {"MGC" + (reached ? status.server : mount.source.substr(0, mount.source.find(":/"))),
         status.error});
  return findings;
}

nlohmann::json jsonOf(const std::string& fsname, const Finding& finding) {
  const ConnectionStats& stats = finding.connections;
  nlohmann::json connections;  // null if the server does not report them
  if (stats.limit != 0) {
    connections = {{"open", stats.open}, {"limit", stats.limit}, {"refused", stats.refused}};
    connections["refused_ago_seconds"] =
        stats.refused > 0 ? nlohmann::json(stats.refusedAgoSeconds) : nlohmann::json();
  }
  return {{"fsname", fsname},
          {"name", finding.name},
          {"active", finding.reason.empty()},
          {"reason", finding.reason},
          {"refusing", finding.refusing()},
          {"connections", connections}};
}

std::string textOf(const Finding& finding) {
  const ConnectionStats& stats = finding.connections;
  std::string text = finding.reason.empty() ? "active" : "inactive: " + finding.reason;
  if (stats.refused == 0) return text;
  text += "; its server has refused " + std::to_string(stats.refused) +
          (stats.refused == 1 ? " connection" : " connections") + ", most recently " +
          std::to_string(stats.refusedAgoSeconds) + " s ago";
  if (!finding.refusing()) return text;
  return text + " (" + std::to_string(stats.open) + " open, limit " + std::to_string(stats.limit) +
         "): raise its max-connections or its limit on open files";
}

int report(const std::string& fsname, const std::vector<Finding>& findings, nlohmann::json* all) {
  int result = 0;
  for (const Finding& finding : findings) {
    if (!finding.reason.empty() || finding.refusing()) result = ENOTCONN;
    if (all != nullptr)
      all->push_back(jsonOf(fsname, finding));
    else
      std::printf("%s %s.\n", finding.name.c_str(), textOf(finding).c_str());
  }
  return result;
}

int run(int argc, char** argv) {
  bool json = false;
  OptionReader reader(argc, argv, ":h", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    if (option != kLongJson) return std::fputs(kCheck.help, stdout), 0;
    json = true;
  }
  std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  if (words.empty()) return usageError(kName, "server type must be specified");
  Kinds kinds;
  if (!parseKinds(words[0], kinds))
    return usageError(kName, "unknown server type '" + words[0] + "'; use osts, mdts, mgts or all");
  words.erase(words.begin());
  nlohmann::json all = nlohmann::json::array();
  int result =
      forEachFileSystem(kName, words, [&](const Mount& mount, const ClusterStatus& status) {
        int code = report(mount.fsname, examine(kinds, mount, status), json ? &all : nullptr);
        bool silent = !status.error.empty() && !kinds.mdts && !kinds.mgts;
        return silent ? unreachable(kName, mount, status) : code;
      });
  if (json) std::printf("%s\n", jsonBlock(all).c_str());
  return result;
}

constexpr const char* kHelp =
    R"(Usage: tfs check [--json] {osts|mdts|mgts|all|servers} [PATH]...
Checks that the servers of the file system that contains PATH respond (default: all mounted trainfs
file systems). An OST is active if it is in contact with the MDS and its data ports accept
connections from this node. The timeout is 5 seconds for the MDS and 5 for the OSTs. Connections
that a server has refused at its limit are reported too. The exit status is 0 only if all targets
are active and no server has refused a connection in the last minute.

      --json             print JSON

Examples:
  tfs check all /mnt/trainfs
  tfs check osts
)";

}  // namespace

const Command kCheck = {kName, "check that the servers respond", kHelp, run};

}  // namespace trainfs::tfs
