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

struct Finding {
  std::string name;
  std::string reason;  // why it is inactive; empty: it is not
};

std::vector<Finding> checkOsts(const ClusterStatus& status) {
  std::map<uint32_t, std::string> refused;
  auto answers = probe(status.dataPorts);
  for (size_t i = 0; i < answers.size(); i++) {
    const DataPort& port = status.dataPorts[i];
    if (!answers[i].empty() && refused[port.ost].empty())
      refused[port.ost] = port.host + ":" + std::to_string(port.port) + ": " + answers[i];
  }
  std::vector<Finding> findings;
  for (const TargetStatus& ost : status.osts) {
    std::string reason = refused[ost.index];
    if (!ost.active) reason = "not in contact with the MDS" + (reason.empty() ? "" : "; " + reason);
    findings.push_back({targetLabel(status.fsname, "OST", ost.index) + "-osc", reason});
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
                          mdt.active ? "" : "not in contact with the MDS of MDT0000"});
  // The cluster map is MDT0's: without it nothing else is known.
  if (kinds.mdts && !reached)
    findings.push_back({targetLabel(mount.fsname, "MDT", 0) + "-mdc", status.error});
  if (kinds.mgts)
    findings.push_back(
        {"MGC" + (reached ? status.server : mount.source.substr(0, mount.source.find(":/"))),
         status.error});
  return findings;
}

int report(const std::string& fsname, const std::vector<Finding>& findings, nlohmann::json* all) {
  int result = 0;
  for (const Finding& finding : findings) {
    bool active = finding.reason.empty();
    if (!active) result = ENOTCONN;
    if (all != nullptr)
      all->push_back({{"fsname", fsname},
                      {"name", finding.name},
                      {"active", active},
                      {"reason", finding.reason}});
    else if (active)
      std::printf("%s active.\n", finding.name.c_str());
    else
      std::printf("%s inactive: %s.\n", finding.name.c_str(), finding.reason.c_str());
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
    return usageError(kName, "unrecognized option '" + words[0] + "'");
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
connections from this node. The timeout is 5 seconds for the MDS and 5 for the OSTs. The exit
status is 0 only if all targets are active.

      --json             print JSON

Examples:
  tfs check all /mnt/trainfs
  tfs check osts
)";

}  // namespace

const Command kCheck = {kName, "check that the servers respond", kHelp, run};

}  // namespace trainfs::tfs
