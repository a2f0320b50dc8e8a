// tfs pool: sets of OSTs that layouts may keep to.
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/output/json_text.h"
#include "admin/services/config_client.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/ost_names.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

struct PoolVerb {
  const char* name;
  PoolChange change;
  bool takesOsts;
};
constexpr PoolVerb kPoolVerbs[] = {{"new", PoolChange::kMake, false},
                                   {"add", PoolChange::kAdd, true},
                                   {"remove", PoolChange::kRemove, true},
                                   {"destroy", PoolChange::kDestroy, false}};

// FSNAME.POOL, or POOL in whichever file system is meant.
struct PoolName {
  std::string fsname, pool;
  explicit PoolName(const std::string& word) {
    auto dot = word.find('.');
    if (dot != word.npos) fsname = word.substr(0, dot);
    pool = word.substr(dot == word.npos ? 0 : dot + 1);
  }
  bool isOf(const Mount& mount) const { return fsname.empty() || fsname == mount.fsname; }
};

// ---- list ----

std::vector<std::string> namesOf(const Pool& pool, const std::string& fsname) {
  std::vector<std::string> names;
  for (uint32_t ost : pool.osts) names.push_back(targetLabel(fsname, "OST", ost));
  return names;
}

void printPools(const std::string& fsname, const std::vector<Pool>& pools) {
  std::printf("Pools from %s:\n", fsname.c_str());
  for (auto& pool : pools) std::printf("%s.%s\n", fsname.c_str(), pool.name.c_str());
}

void printPools(const std::string& fsname, const Pool& pool) {
  std::printf("Pool: %s.%s\n", fsname.c_str(), pool.name.c_str());
  for (auto& name : namesOf(pool, fsname)) std::printf("%s_UUID\n", name.c_str());
  if (pool.copies != 0) std::printf("Copies: %u\n", pool.copies);
}

// `wanted` may also be the file system's own name, as lfs has it.
int listPools(const std::vector<std::string>& places, const std::string& wanted, bool json) {
  nlohmann::json all = nlohmann::json::array();
  bool known = wanted.empty();
  int result = forEachSource(kPool.name, places, [&](const Mount& mount) {
    PoolName name(wanted);
    bool whole = wanted.empty() || wanted == mount.fsname;
    if (!whole && !name.isOf(mount)) return 0;
    auto status = askCluster(mount, kStatusSummary);
    if (!status.error.empty()) return unreachable(kPool.name, mount, status);
    known |= whole;
    if (whole && !json) printPools(status.fsname, status.config.pools);
    for (auto& pool : status.config.pools) {
      if (!whole && pool.name != name.pool) continue;
      known = true;
      if (json)
        all.push_back({{"fsname", status.fsname},
                       {"pool", pool.name},
                       {"copies", pool.copies == 0 ? nlohmann::json() : nlohmann::json(pool.copies)},
                       {"osts", namesOf(pool, status.fsname)}});
      else if (!whole)
        printPools(status.fsname, pool);
    }
    return 0;
  });
  if (json) printJson(all);
  if (result == 0 && !known) return failure(kPool.name, "no such pool '" + wanted + "'", ENOENT);
  return result;
}

// ---- changes ----

int withFileSystemOf(const PoolName& name, const std::vector<std::string>& places,
                     const std::function<int(const Mount&)>& use) {
  std::vector<Mount> mounts;
  int code = forEachSource(kPool.name, places, [&](const Mount& mount) {
    if (name.isOf(mount)) mounts.push_back(mount);
    return 0;
  });
  if (code != 0) return code;
  if (mounts.size() != 1)
    return usageError(kPool.name, "specify one file system: a path on it, or HOST:/FSNAME");
  return use(mounts[0]);
}

int applyPoolVerb(const PoolVerb& verb, const std::vector<std::string>& places,
                  const std::vector<std::string>& words) {
  if (words.empty()) return usageError(kPool.name, "a pool name must be specified");
  if (verb.takesOsts != (words.size() > 1))
    return usageError(kPool.name,
                      verb.takesOsts ? "at least one OST must be specified" : "too many arguments");
  PoolName name(words[0]);
  return withFileSystemOf(name, places, [&](const Mount& mount) {
    std::vector<uint32_t> osts;
    for (size_t i = 1; i < words.size(); ++i)
      if (auto wrong = parseOstNames(words[i], mount.fsname, osts); !wrong.empty())
        return usageError(kPool.name, wrong);
    return reportError(kPool, changePool(mount, name.pool, verb.change, osts));
  });
}

int setCopies(const std::vector<std::string>& places, const std::vector<std::string>& words) {
  if (words.size() != 2) return usageError(kPool.name, "specify a pool and its number of copies");
  uint64_t copies = parseUnsigned(words[1]).value_or(0);
  if (words[1] != "default" && (copies == 0 || copies > kCopiesMax))
    return usageError(
        kPool.name, "invalid number of copies '" + words[1] + "': it must be 1, 2, 3 or 'default'");
  PoolName name(words[0]);
  return withFileSystemOf(name, places, [&](const Mount& mount) {
    return reportError(kPool, setPoolCopies(mount, name.pool, static_cast<uint8_t>(copies)));
  });
}

// Also as pool_new and so on.
int runPool(int argc, char** argv) {
  bool json = false;
  auto [exitStatus, words] = readCommandLine(kPool, argc, argv, {{"json", 0, json}});
  if (exitStatus) return *exitStatus;
  if (const char* verb = std::strchr(argv[0], '_')) words.insert(words.begin(), verb + 1);
  std::string given = words.empty() ? "" : words[0];
  if (!words.empty()) words.erase(words.begin());
  auto places = takePlaces(words);
  if (given == "list") {
    if (words.size() > 1) return usageError(kPool.name, "too many arguments");
    return listPools(places, words.empty() ? "" : words[0], json);
  }
  if (given == "copies") return setCopies(places, words);
  for (auto& verb : kPoolVerbs)
    if (given == verb.name) return applyPoolVerb(verb, places, words);
  return usageError(kPool.name, "expected a subcommand: list, new, add, remove, copies or destroy");
}

constexpr const char* kPoolHelp = R"(Usage: tfs pool list [--json] [[FSNAME.]POOL] [PATH|SOURCE]
       tfs pool new [FSNAME.]POOL [PATH|SOURCE]
       tfs pool add [FSNAME.]POOL OST... [PATH|SOURCE]
       tfs pool remove [FSNAME.]POOL OST... [PATH|SOURCE]
       tfs pool copies [FSNAME.]POOL N|default [PATH|SOURCE]
       tfs pool destroy [FSNAME.]POOL [PATH|SOURCE]
Shows and changes OST pools. A pool is a named set of OSTs; 'tfs setstripe -p' restricts new files
to one. Changing a pool requires root and does not move existing data. Lustre's command names
(pool_list, pool_new and so on) also work.

  list        list the pools of the file system, or the OSTs of one pool
  new         create an empty pool
  add         add OSTs to a pool: OST0003, trainfs-OST0003, or a range such as OST[0-a/2] (every
              second OST from 0 to a); indexes are hexadecimal
  remove      remove OSTs from a pool; same syntax as add
  copies      set the number of copies, 1 to 3, for new files in the pool whose layout names none;
              'default' uses that of the file system
  destroy     delete an empty pool; layouts that name it may then use any OST

PATH is any path on the file system. SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are
optional if exactly one trainfs file system is mounted.

      --json             print the list as JSON

Examples:
  tfs pool new flash
  tfs pool add flash OST[0-3]
  tfs setstripe -p flash /mnt/trainfs/checkpoints
)";

}  // namespace

const Command kPool = {"pool", "show and change OST pools", kPoolHelp, runPool};

}  // namespace trainfs::tfs
