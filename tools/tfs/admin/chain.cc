// tfs chain: lists chains and parity groups, and revives chains without a head.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <functional>
#include <iostream>
#include <nlohmann/json.hpp>

#include "admin/cluster/chains.h"
#include "admin/cluster/groups.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/services/ost_admin_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"
#include "trainfs/base/stable_sort.h"
#include "trainfs/base/values.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs {
namespace {

struct ChainRequest {
  bool all = false, yes = false, json = false;
  std::vector<std::string> words;  // between the subcommand and the file system
};

// ---- list ----

// Those of a parity group are in the order of their fragments.
std::vector<Copy> listedMembers(const ClusterStatus& status, const ChainRow& row) {
  auto members = copiesIn(status, row);
  if (row.isGroup()) stableSort(members, std::less{}, &Copy::fragment);
  return members;
}

nlohmann::json chainJson(const ClusterStatus& status, const ChainRow& row, size_t racks) {
  auto members = nlohmann::json::array();
  for (const auto& copy : listedMembers(status, row)) members.push_back(copyJson(copy));
  nlohmann::json chain = {{"chain", chainName(row.id)},
                          {"copies", row.copies()},
                          {"epoch", row.epoch},
                          {"state", nameOf(healthOf(status, row))},
                          {"pool", row.pool},
                          {"members", members},
                          {"margin", marginOf(status, row)}};
  if (row.isGroup()) {
    chain["parity"] = codeName(codeOf(row.id));
    chain["misplaced"] = crowdingOf(status, row, racks).any();
  }
  return chain;
}

std::string chainLine(const ClusterStatus& status, const ChainRow& row, size_t racks) {
  auto line =
      fmt::format("{:<9} {:<12} {:>5}  {:<8}", chainName(row.id), nameOf(healthOf(status, row)),
                  row.epoch, row.pool.empty() ? "-" : printable(row.pool));
  for (const auto& copy : listedMembers(status, row))
    line += fmt::format(" {}:{}{}{}", copy.ost, copy.state,
                        copy.complete && !copy.serves && !copy.lost ? ",complete" : "",
                        copy.leaving ? ",leaving" : "");
  if (row.isGroup())
    line += fmt::format(" (margin {}{})", marginOf(status, row),
                        crowdingOf(status, row, racks).any() ? ", misplaced" : "");
  return line;
}

int listChains(const ChainRequest& request, const ClusterStatus& status) {
  const size_t racks = rackCount(status);
  std::vector<const ChainRow*> rows;
  for (const auto& row : status.chains)
    if (request.all || healthOf(status, row) != ChainHealth::kHealthy ||
        crowdingOf(status, row, racks).any())
      rows.push_back(&row);
  if (request.json) {
    auto chains = nlohmann::json::array();
    for (const auto* row : rows) chains.push_back(chainJson(status, *row, racks));
    const nlohmann::json all = {
        {"fsname", status.fsname}, {"total", status.chains.size()}, {"chains", chains}};
    printJson(all);
  } else if (status.chains.empty()) {
    std::puts("There are no chains: no file data is replicated.");
  } else if (rows.empty()) {
    std::printf("All %zu chains%s are healthy; --all lists them.\n", status.chains.size(),
                hasGroups(status) ? " and parity groups" : "");
  } else {
    std::puts("CHAIN     STATE        EPOCH  POOL     MEMBERS (OST:STATE)");
    for (const auto* row : rows) std::puts(chainLine(status, *row, racks).c_str());
  }
  return 0;
}

// ---- force ----

int planOne(const ChainRequest& request, const ClusterStatus& status,
            std::vector<ForcedHead>& heads) {
  const auto chain = parseChainName(request.words[0]);
  if (!chain)
    return usageError(kChain.name, "'" + request.words[0] + "' is not a chain such as 3-17");
  if (isParityGroup(*chain))
    return failure(kChain.name,
                   chainName(*chain) +
                       " is a parity group, which cannot be forced; it serves as soon as enough of "
                       "its members return",
                   EINVAL);
  uint32_t ost = 0;
  if (auto wrong = parseOneOst(request.words[1], status.fsname, ost); !wrong.empty())
    return usageError(kChain.name, wrong);
  const auto* row = findChain(status, *chain);
  const auto name = "chain " + chainName(*chain);
  if (row == nullptr) return failure(kChain.name, "there is no " + name, ENOENT);
  if (row->find(ost) == nullptr)
    return failure(kChain.name, fmt::format("OST {} is not a member of {}", ost, name), ENOENT);
  if (row->head() != nullptr)
    return failure(kChain.name, name + " has a serving copy, so it does not need to be forced",
                   EEXIST);
  if (!needsForce(status, *row))
    warning(kChain.name,
            name + " has a complete copy, and recovers without loss when that OST starts");
  heads.push_back({*chain, ost});
  return 0;
}

int planAll(const ChainRequest& request, const ClusterStatus& status,
            std::vector<ForcedHead>& heads) {
  std::vector<uint32_t> preferred;
  if (auto wrong = parseOsts(request.words, status.fsname, preferred); !wrong.empty())
    return usageError(kChain.name, wrong);
  size_t recoverable = 0, noCandidate = 0;
  for (const auto& row : status.chains) {
    if (row.isGroup() || row.head() != nullptr) continue;
    if (!needsForce(status, row))
      ++recoverable;
    else if (const auto ost = memberToForce(status, row, preferred))
      heads.push_back({row.id, *ost});
    else
      ++noCandidate;
  }
  if (recoverable != 0)
    warning(kChain.name,
            fmt::format("skipping {} chains that have a complete copy; start its OST, or "
                        "declare that OST lost",
                        recoverable));
  if (noCandidate != 0)
    warning(kChain.name, fmt::format("skipping {} chains in which no {} is up", noCandidate,
                                     preferred.empty() ? "member" : "listed OST"));
  return 0;
}

int confirm(const std::vector<ForcedHead>& heads) {
  for (const auto& head : heads)
    std::printf("chain %s: keep the copy on OST %u\n", chainName(head.chain).c_str(), head.ost);
  std::puts("Writes that these copies have missed will be lost: the other copies are overwritten.");
  if (isatty(STDIN_FILENO) == 0)
    return failure(kChain.name, "nothing has changed; add --yes to confirm", ECANCELED);
  std::fputs("Continue? [y/N] ", stderr);
  std::string reply;
  std::getline(std::cin, reply);
  reply = lowerCase(reply);
  return reply == "y" || reply == "yes" ? 0
                                        : failure(kChain.name, "nothing has changed", ECANCELED);
}

int force(const ChainRequest& request, const Mount& mount, const ClusterStatus& status) {
  std::vector<ForcedHead> heads;
  if (const int error = (request.all ? planAll : planOne)(request, status, heads); error != 0)
    return error;
  if (heads.empty()) return std::puts("There is no chain to force."), 0;
  if (const int error = request.yes ? 0 : confirm(heads); error != 0) return error;
  const auto answers = forceChains(mount, heads);
  int result = 0;
  for (size_t i = 0; i < heads.size(); ++i) {
    const auto name = "chain " + chainName(heads[i].chain);
    if (answers[i].code == 0)
      std::printf("%s now serves the copy on OST %u\n", name.c_str(), heads[i].ost);
    else if (answers[i].code != result)  // the same reason often applies to all
      result = failure(kChain.name, name + ": " + answers[i].message, answers[i].code);
  }
  return result;
}

int runChain(int argc, char** argv) {
  ChainRequest request;
  const OptionTable table = {
      {"all", 'a', request.all}, {"yes", 'y', request.yes}, {"json", 0, request.json}};
  auto [exitStatus, words] = readCommandLine(kChain, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (words.empty() || (words[0] != "list" && words[0] != "force"))
    return usageError(kChain.name, "expected a subcommand: list or force");
  const bool listing = words[0] == "list";
  words.erase(words.begin());
  const auto places = takePlaces(words);
  request.words = words;
  if (listing && !words.empty())
    return usageError(kChain.name, "too many arguments; a path must contain a slash");
  if (!listing && !request.all && words.size() != 2)
    return usageError(kChain.name, "specify a chain and one of its OSTs, or --all");
  return withOneSource(kChain.name, places, [&](const Mount& mount) {
    const auto status = askCluster(mount);
    if (!status.error.empty()) return unreachable(kChain.name, mount, status);
    return listing ? listChains(request, status) : force(request, mount, status);
  });
}

constexpr const char* kChainHelp = R"(Usage: tfs chain list [--all] [--json] [PATH|SOURCE]
       tfs chain force [--yes] CHAIN OST [PATH|SOURCE]
       tfs chain force [--yes] --all [OST]... [PATH|SOURCE]
Shows and revives chains. A chain is a group of OSTs that hold the copies of many stripes.
The list includes the parity groups, such as 4+2-17, which hold the fragments of encoded files.

  list        list the chains that are not healthy, with the state of each member
  force       make a chain without a serving copy use the copy on OST. Writes that this copy has
              missed are lost. Requires root, and asks for confirmation

OST is an index (10) or a name (OST000a). PATH is any path on the file system. SOURCE is a mount
source, HOST[,HOST...]:/FSNAME. Both are optional if exactly one trainfs file system is mounted.

  -a, --all              list: include healthy chains. force: force every chain that has no
                         complete copy, to the first listed OST that is a member and is up
                         (default: any member that is up)
  -y, --yes              do not ask for confirmation; required without a terminal
      --json             print the list as JSON

Examples:
  tfs chain list
  tfs chain force 3-17 4
  tfs chain force --all        after OSTs were started with trainfs-oss --accept-older-copy
)";

}  // namespace

const Command kChain = {"chain", "show the chains of replicated data, or revive one", kChainHelp,
                        runChain};

}  // namespace trainfs::tfs
