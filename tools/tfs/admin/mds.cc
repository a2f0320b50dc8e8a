// tfs mds: the servers that keep copies of the metadata.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/replicas_client.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "base/server_list.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/host_port.h"

namespace trainfs::tfs {
namespace {

nlohmann::json replicaJson(const Mount& mount, const ReplicasAnswer& answer,
                           const ReplicaState& replica) {
  return {{"fsname", mount.fsname},
          {"mdt", targetLabel(mount.fsname, "MDT", answer.mdt)},
          {"fs_uuid", answer.uuid},
          {"generation", answer.generation},
          {"address", replica.address},
          {"replica", replica.id},
          {"role", replica.role},
          {"active", replica.error.empty()},
          {"applied_index", replica.appliedIndex},
          {"reason", replica.error}};
}

void printReplica(const ReplicaState& replica) {
  std::printf("%-24s %-8s ", replica.address.c_str(), replica.role.c_str());
  if (replica.error.empty())
    std::printf("%llu\n", static_cast<unsigned long long>(replica.appliedIndex));
  else
    std::printf("inactive: %s\n", listedName(replica.error).c_str());
}

int showMds(const std::vector<std::string>& words, bool json) {
  nlohmann::json all = nlohmann::json::array();
  int result = forEachSource(kMds.name, words, [&](const Mount& mount) {
    auto answer = askReplicas(mount);
    if (!answer.error.empty())
      return failure(kMds.name, mount.source + ": " + answer.error, errnoOfFailure(answer.error));
    int code = 0;
    if (!json) std::printf("%s:\n", targetLabel(mount.fsname, "MDT", answer.mdt).c_str());
    for (auto& replica : answer.replicas) {
      if (!replica.error.empty()) code = ENOTCONN;
      if (json)
        all.push_back(replicaJson(mount, answer, replica));
      else
        printReplica(replica);
    }
    if (!json && !answer.uuid.empty())
      std::printf("UUID %s, generation %llu\n", answer.uuid.c_str(),
                  static_cast<unsigned long long>(answer.generation));
    if (std::ranges::count(answer.replicas, "leader", &ReplicaState::role) == 0)
      return failure(kMds.name, "no replica is the leader; run 'tfs health' for details", ENOTCONN);
    return code;
  });
  if (json) printJson(all);
  return result;
}

std::string normal(const std::string& address) {
  HostPort at;
  return parseHostPort(address, kDefaultMdsPort, at) ? hostPortText(at) : address;
}

// By the address that status shows. Null: there is none.
const ReplicaState* replicaAt(const ReplicasAnswer& answer, const std::string& address) {
  auto found = std::ranges::find(answer.replicas, normal(address), &ReplicaState::address);
  return found == answer.replicas.end() ? nullptr : &*found;
}

int noReplica(const std::string& address) {
  return failure(kMds.name, "no replica at " + address, ENOENT);
}

int addMds(const Mount& mount, const std::string& address) {
  std::fprintf(stderr, "copying the metadata to %s ...\n", printable(address).c_str());
  return reportError(kMds, addReplica(mount, normal(address)));
}

int transfer(const Mount& mount, const std::string& address) {
  if (address.empty()) return reportError(kMds, handOver(mount, 0));
  auto answer = askReplicas(mount);
  auto* found = replicaAt(answer, address);
  return found == nullptr ? noReplica(address) : reportError(kMds, handOver(mount, found->id));
}

int removeMds(const Mount& mount, const std::string& address) {
  auto answer = askReplicas(mount);
  if (!answer.error.empty()) return failure(kMds.name, answer.error, errnoOfFailure(answer.error));
  auto* found = replicaAt(answer, address);
  if (found == nullptr) return noReplica(address);
  if (found->role == "leader" && answer.replicas.size() > 1)
    if (int code = transfer(mount, ""); code != 0) return code;
  return reportError(kMds, removeReplica(mount, found->id));
}

int runMds(int argc, char** argv) {
  bool json = false;
  auto [exitStatus, words] = readCommandLine(kMds, argc, argv, {{"json", 0, json}});
  if (exitStatus) return *exitStatus;
  std::string verb = words.empty() ? "" : words[0];
  bool changes = verb == "add" || verb == "remove" || verb == "transfer";
  if (!changes && verb != "status")
    return usageError(kMds.name, "expected a subcommand: status, add, remove or transfer");
  words.erase(words.begin());
  if (!changes) return showMds(words, json);

  std::string address;
  bool given = !words.empty() && words[0].find('/') == std::string::npos;
  if (given) address = words[0], words.erase(words.begin());
  if (address.find('@') != address.npos) {
    std::vector<std::string> addresses;
    if (auto wrong = expandServerList(address, addresses); !wrong.empty())
      return usageError(kMds.name, wrong);
    if (addresses.size() != 1)
      return usageError(kMds.name, "specify one server, not '" + address + "'");
    address = addresses[0];
  }
  if (!given && verb != "transfer")
    return usageError(kMds.name, "the server's HOST[:PORT] must be specified");
  return withOneSource(kMds.name, words, [&](const Mount& mount) {
    if (verb == "add") return addMds(mount, address);
    return verb == "remove" ? removeMds(mount, address) : transfer(mount, address);
  });
}

constexpr const char* kMdsHelp = R"(Usage: tfs mds status [--json] [PATH|SOURCE]
       tfs mds add HOST[:PORT] [PATH|SOURCE]
       tfs mds remove HOST[:PORT] [PATH|SOURCE]
       tfs mds transfer [HOST[:PORT]] [PATH|SOURCE]
Shows and changes the servers that replicate the metadata. One replica is the leader and serves
clients. If it fails, another takes over, provided that a majority of the replicas are up. Use 3 or
5 replicas. Requires root.

  status      show the address, role and log position of each replica, and the file system's UUID
  add         copy the metadata to the server's empty replica (mkfs.trainfs --mdt --replica), then
              make it a voting member; returns when both are done
  remove      remove the server's replica from the group; the server can then be shut down
  transfer    transfer leadership to the given server, or to any other; use it before you stop
              the leader

PATH is any path on the file system. SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are
optional if exactly one trainfs file system is mounted.

      --json             print the status as JSON

Examples:
  tfs mds add mds2 mds1:/trainfs
  tfs mds status
)";

}  // namespace

const Command kMds = {"mds", "show and change the metadata replicas", kMdsHelp, runMds};

}  // namespace trainfs::tfs
