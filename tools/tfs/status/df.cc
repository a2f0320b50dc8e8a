// tfs df: how full each target is, and the file system as a whole.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/cluster/file_systems.h"
#include "admin/health/trash_summary.h"
#include "admin/output/json_text.h"
#include "striping/pools.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/status/df_format.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

struct DfRequest {
  DfOptions options;
  bool json = false, noHeader = false;
  bool ignored = false;  // the MDS answers from what the OSTs told it: no OST is waited for
  bool onlyMdts = false, onlyOsts = false;
  std::string pool;
};

std::string takeIndex(const char* given, const char* kind, bool& only,
                      std::optional<uint32_t>& index) {
  only = true;
  if (given == nullptr) return {};
  std::string text = given;
  auto value = parseUnsigned(text);
  if (!value || *value >= 65536) return std::string("invalid ") + kind + " index '" + text + "'";
  index = static_cast<uint32_t>(*value);
  return {};
}

std::string takeFields(const std::string& list, std::vector<DfField>& fields) {
  std::istringstream names(list);
  for (std::string name; std::getline(names, name, ',');) {
    DfField field{};
    if (!parseDfField(name, field))
      return "unknown field '" + name + "' for --output option; valid fields: " + dfFieldNames();
    fields.push_back(field);
  }
  return {};
}

OptionTable dfOptions(DfRequest& request) {
  DfOptions& options = request.options;
  const auto human = [&options](bool si) {
    return [&options, si] {
      options.human = true;
      options.si = si;
    };
  };
  const auto takeMdt = [&](const char* index) {
    return takeIndex(index, "MDT", request.onlyMdts, options.mdt);
  };
  const auto takeOst = [&](const char* index) {
    return takeIndex(index, "OST", request.onlyOsts, options.ost);
  };
  return {{"human-readable", 'h', human(false)},
          {"si", 'H', human(true)},
          {"inodes", 'i', options.inodes},
          {"mdt", 'm', takeMdt, optional_argument},
          {"ost", 'o', takeOst, optional_argument},
          {"no-header", 'N', request.noHeader},
          {"only-summary", 's', options.onlySummary},
          {"output", 'u', [&](const char* list) { return takeFields(list, options.fields); }},
          {"pool", 'p', request.pool},
          {"lazy", 'l', request.ignored},
          {"verbose", 'v', request.ignored},
          {"json", 0, request.json}};
}

nlohmann::json dfJson(const Mount& mount, const ClusterStatus& status, const DfOptions& options) {
  auto shown = [&](const char* kind, const std::vector<TargetStatus>& targets, bool wanted,
                   std::optional<uint32_t> only) {
    nlohmann::json all = nlohmann::json::array();
    for (const TargetStatus& target : targets)
      if (wanted && !options.onlySummary && (!only || target.index == *only))
        all.push_back(targetJson(status, kind, target));
    return all;
  };
  TargetStatus sum = summarise(status);
  return {{"fsname", status.fsname},
          {"mounted_on", mount.place()},
          {"mdts", shown("MDT", status.mdts, options.mdts, options.mdt)},
          {"osts", shown("OST", status.osts, options.osts, options.ost)},
          {"trash", trashSummaryJson(status)},
          {"summary",
           {{"total_bytes", sum.totalBytes},
            {"free_bytes", sum.freeBytes},
            {"available_bytes", sum.availableBytes},
            {"inodes", sum.files},
            {"free_inodes", sum.freeFiles}}}};
}

// Leaves the OSTs of a pool, [FSNAME.]POOL. False: there is none of that name here.
bool keepPool(ClusterStatus& status, const std::string& name) {
  std::string prefix = status.fsname + ".";
  auto* pool = striping::findPool(status.config.pools,
                                  name.starts_with(prefix) ? name.substr(prefix.size()) : name);
  if (pool == nullptr) return false;
  std::erase_if(status.osts, [&](const TargetStatus& ost) {
    return std::ranges::find(pool->osts, ost.index) == pool->osts.end();
  });
  return true;
}

int runDf(int argc, char** argv) {
  DfRequest request;
  auto [exitStatus, paths] = readCommandLine(kDf, argc, argv, dfOptions(request));
  if (exitStatus) return *exitStatus;
  DfOptions& options = request.options;
  options.header = !request.noHeader;
  if (request.onlyMdts != request.onlyOsts) {
    options.mdts = request.onlyMdts;
    options.osts = request.onlyOsts;
  }
  nlohmann::json all = nlohmann::json::array();
  int result = forEachFileSystem(kDf.name, paths, [&](const Mount& mount, ClusterStatus status) {
    if (!status.error.empty()) return unreachable(kDf.name, mount, status);
    if (!request.pool.empty() && !keepPool(status, request.pool))
      return failure(kDf.name, mount.place() + ": no such pool '" + request.pool + "'", ENOENT);
    if (request.json)
      all.push_back(dfJson(mount, status, options));
    else
      std::fputs(formatDf(status, mount.place(), options).c_str(), stdout);
    return 0;
  });
  if (request.json) printJson(all);
  return result;
}

constexpr const char* kDfHelp =
    R"(Usage: tfs df [OPTION]... [PATH|SOURCE]...
Shows the space usage of each MDT and OST of the file system that contains PATH (default: all
mounted trainfs file systems), and a summary. The space in the summary counts only OSTs.
With a SOURCE, HOST[,HOST...]:/FSNAME, no mount is needed.

  -h, --human-readable   print sizes in powers of 1024, such as 16.3T
  -H, --si               print sizes in powers of 1000
  -i, --inodes           show inodes (MDTs) and objects (OSTs) instead of space
  -m, --mdt[=INDEX]      show only MDTs, or one MDT (-m0)
  -o, --ost[=INDEX]      show only OSTs, or one OST (-o3)
  -p, --pool=NAME        omit OSTs that are not in this pool (see 'tfs pool')
  -s, --only-summary     show only the summary line
  -N, --no-header        omit the column headings and the summary line
  -u, --output=FIELDS    select columns from:
                         source,size,used,free,avail,pcent,itotal,iused,iavail,ipcent,target,state
      --json             print JSON
  -l, --lazy; -v, --verbose    accepted for compatibility

The last column shows S if a target is out of space and I if it is out of inodes. An OST that has
lost contact with the MDS is shown as "inactive device".

Examples:
  tfs df -h                                  all mounted trainfs file systems
  tfs df -i /mnt/trainfs                     inode usage of one file system
  tfs df -o --output=source,avail -N /mnt/trainfs    available KiB per OST, for scripts
)";

}  // namespace

const Command kDf = {"df", "show used and free space per target", kDfHelp, runDf};

}  // namespace trainfs::tfs
