// tfs osts, tfs mdts: which targets the file system has.
#include <cctype>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {
namespace {

void printTargets(const ClusterStatus& status, const char* kind, bool verbose) {
  bool mdts = kind[0] == 'M';
  std::printf("%s:\n", mdts ? "MDTS" : "OBDS");
  for (const TargetStatus& target : mdts ? status.mdts : status.osts) {
    std::printf("%u: %s_UUID %s", target.index,
                targetLabel(status.fsname, kind, target.index).c_str(),
                target.active                      ? "ACTIVE"
                : !mdts && isLost(status, target) ? "INACTIVE LOST"
                                                  : "INACTIVE");
    if (!mdts && status.config.isDraining(target.index)) std::printf(" DRAINING");
    if (verbose) {
      std::printf(" %s %s", target.address.c_str(), target.uuid.c_str());
      if (!target.node.empty()) std::printf(" node=%s", listedName(target.node).c_str());
      if (!target.rack.empty()) std::printf(" rack=%s", listedName(target.rack).c_str());
      if (!target.furtherAddresses.empty()) std::printf(" addresses=%s", target.address.c_str());
      for (const auto& host : target.furtherAddresses) std::printf(",%s", host.c_str());
    }
    std::printf("\n");
  }
}

int listTargets(const Command& command, const char* kind, int argc, char** argv) {
  bool verbose = false, json = false;
  auto [exitStatus, paths] =
      readCommandLine(command, argc, argv, {{"verbose", 'v', verbose}, {"json", 0, json}});
  if (exitStatus) return *exitStatus;
  nlohmann::json all = nlohmann::json::array();
  int result =
      forEachFileSystem(command.name, paths, [&](const Mount& mount, const ClusterStatus& status) {
        if (!status.error.empty()) return unreachable(command.name, mount, status);
        if (!json) return printTargets(status, kind, verbose), 0;
        for (const TargetStatus& target : kind[0] == 'M' ? status.mdts : status.osts)
          all.push_back(targetJson(status, kind, target));
        return 0;
      });
  if (json) printJson(all);
  return result;
}

int runOsts(int argc, char** argv) {
  return listTargets(kOsts, "OST", argc, argv);
}
int runMdts(int argc, char** argv) {
  return listTargets(kMdts, "MDT", argc, argv);
}

}  // namespace

const Command kOsts = {"osts", "list the object storage targets",
                       R"(Usage: tfs osts [-v] [--json] [PATH|SOURCE]...
Lists the OSTs of the file system that contains PATH (default: all mounted trainfs file systems):
index, name, whether the OST is in contact with the MDS, and whether it is being drained. The same
index is used by 'tfs setstripe -i', 'tfs setstripe -o' and 'tfs getstripe'.
With a SOURCE, HOST[,HOST...]:/FSNAME, no mount is needed.

  -v, --verbose          also show the addresses, UUID, node and rack
      --json             print JSON, including space and object counts

Example:
  tfs osts /mnt/trainfs
)",
                       runOsts};

const Command kMdts = {"mdts", "list the metadata targets",
                       R"(Usage: tfs mdts [-v] [--json] [PATH|SOURCE]...
Lists the MDTs of the file system that contains PATH (default: all mounted trainfs file systems).
With a SOURCE, HOST[,HOST...]:/FSNAME, no mount is needed.

  -v, --verbose          also show the address and UUID
      --json             print JSON, including space and inode counts

Example:
  tfs mdts /mnt/trainfs
)",
                       runMdts};

}  // namespace trainfs::tfs
