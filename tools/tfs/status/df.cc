// tfs df: how full each target is, and the file system as a whole.
#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/cluster/file_systems.h"
#include "admin/output/json_text.h"
#include "striping/pools.h"
#include "tfs/cli/command.h"
#include "tfs/status/df_format.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kName = "df";

constexpr option kLongOptions[] = {
    {"human-readable", no_argument, nullptr, 'h'}, {"si", no_argument, nullptr, 'H'},
    {"inodes", no_argument, nullptr, 'i'},         {"lazy", no_argument, nullptr, 'l'},
    {"mdt", optional_argument, nullptr, 'm'},      {"ost", optional_argument, nullptr, 'o'},
    {"no-header", no_argument, nullptr, 'N'},      {"only-summary", no_argument, nullptr, 's'},
    {"output", required_argument, nullptr, 'u'},   {"pool", required_argument, nullptr, 'p'},
    {"verbose", no_argument, nullptr, 'v'},        {"json", no_argument, nullptr, kLongJson},
    {"help", no_argument, nullptr, kLongHelp},     {nullptr, 0, nullptr, 0}};
constexpr const char* kShortOptions = ":hHilm::Nso::p:u:v";

struct Request {
  DfOptions options;
  bool json = false, help = false;
  bool onlyMdts = false, onlyOsts = false;
  std::string pool;
};

std::string takeIndex(const OptionReader& reader, const char* kind,
                      std::optional<uint32_t>& index) {
  if (!reader.hasArgument()) return {};
  std::string text = reader.argument();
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

std::string take(int option, const OptionReader& reader, Request& request) {
  DfOptions& options = request.options;
  switch (option) {
    case 'h':
      options.human = true;
      options.si = false;
      return {};
    case 'H':
      options.human = options.si = true;
      return {};
    case 'i':
      options.inodes = true;
      return {};
    case 'm':
      request.onlyMdts = true;
      return takeIndex(reader, "MDT", options.mdt);
    case 'o':
      request.onlyOsts = true;
      return takeIndex(reader, "OST", options.ost);
    case 'N':
      options.header = false;
      return {};
    case 's':
      options.onlySummary = true;
      return {};
    case 'u':
      return takeFields(reader.argument(), options.fields);
    case 'p':
      request.pool = reader.argument();
      return {};
    case 'l':  // the MDS answers from what the OSTs told it: no OST is waited for
    case 'v':
      return {};
    case kLongJson:
      request.json = true;
      return {};
    default:
      request.help = true;
      return {};
  }
}

nlohmann::json toJson(const Mount& mount, const ClusterStatus& status, const DfOptions& options) {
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
          {"mounted_on", mount.point},
          {"mdts", shown("MDT", status.mdts, options.mdts, options.mdt)},
          {"osts", shown("OST", status.osts, options.osts, options.ost)},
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

int run(int argc, char** argv) {
  Request request;
  std::string error;
  OptionReader reader(argc, argv, kShortOptions, kLongOptions);
  for (int option; (option = reader.next()) != -1 && error.empty();) {
    bool wrong = option == '?' || option == ':';
    error = wrong ? reader.complaint(option) : take(option, reader, request);
    if (request.help) return std::fputs(kDf.help, stdout), 0;
  }
  if (!error.empty()) return usageError(kName, error);
  DfOptions& options = request.options;
  if (request.onlyMdts != request.onlyOsts) {
    options.mdts = request.onlyMdts;
    options.osts = request.onlyOsts;
  }
  std::vector<std::string> paths(argv + reader.firstPositional(), argv + argc);
  nlohmann::json all = nlohmann::json::array();
  int result = forEachFileSystem(kName, paths, [&](const Mount& mount, ClusterStatus status) {
    if (!status.error.empty()) return unreachable(kName, mount, status);
    if (!request.pool.empty() && !keepPool(status, request.pool))
      return failure(kName, mount.point + ": no such pool '" + request.pool + "'", ENOENT);
    if (request.json)
      all.push_back(toJson(mount, status, options));
    else
      std::fputs(formatDf(status, mount.point, options).c_str(), stdout);
    return 0;
  });
  if (request.json) std::printf("%s\n", jsonBlock(all).c_str());
  return result;
}

constexpr const char* kHelp =
    R"(Usage: tfs df [OPTION]... [PATH]...
Shows the space usage of each MDT and OST of the file system that contains PATH (default: all
mounted trainfs file systems), and a summary. The space in the summary counts only OSTs.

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

const Command kDf = {kName, "show used and free space per target", kHelp, run};

}  // namespace trainfs::tfs
