// tfs getdirstripe: which MDTs have a directory.
#include <dirent.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "striping/directory_stripes.h"
#include "tfs/cli/command_line.h"
#include "tfs/layout/directory_names.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

struct Shown {
  std::string path;
  InodeId inode;
  std::vector<uint16_t> mdts;  // that have names, in the order of these
  bool spread = false, migrating = false;
};

// As Lustre: a directory that is whole has no stripes.
void printDirStripes(const Shown& shown, bool several) {
  if (several) std::printf("%s\n", listedName(shown.path).c_str());
  std::printf("lmv_stripe_count: %zu lmv_stripe_offset: %u lmv_hash_type: %s%s\n",
              shown.spread ? shown.mdts.size() : 0, shown.mdts.front(),
              shown.spread ? "xxh3" : "none", shown.migrating ? ",migrating" : "");
  if (!shown.spread) return;
  std::printf("mdtidx\t\t FID[seq:oid:ver]\n");
  for (auto mdt : shown.mdts) std::printf("%6u\t\t %s\t\t\n", mdt, formatFid(shown.inode).c_str());
}

struct DirStripeFields {
  bool count = false, index = false, hash = false, yaml = false, recursive = false;
  int fields() const { return int{count} + int{index} + int{hash}; }
};

// One field alone is printed as its bare value.
void printFields(const Shown& shown, const DirStripeFields& wanted) {
  const bool all = wanted.fields() == 0;
  std::string text;
  auto add = [&](bool isWanted, const char* label, const std::string& value) {
    if (!isWanted && !all) return;
    if (!text.empty()) text += wanted.yaml ? "\n" : " ";
    text += wanted.fields() == 1 ? value : label + value;
  };
  add(wanted.count, "lmv_stripe_count: ", std::to_string(shown.spread ? shown.mdts.size() : 0));
  add(wanted.index, "lmv_stripe_offset: ", std::to_string(shown.mdts.front()));
  add(wanted.hash, "lmv_hash_type: ",
      std::string(shown.spread ? "xxh3" : "none") + (shown.migrating ? ",migrating" : ""));
  if (wanted.recursive) std::printf("%s\n", listedName(shown.path).c_str());
  std::printf("%s\n", text.c_str());
  if (!all) return;
  std::printf("lmv_objects:\n");
  for (auto mdt : shown.mdts) std::printf("      - l_mdt_idx: %u\n", mdt);
}

// `from` leads to the directory, however long its `path` is.
int showDirStripes(const std::string& path, const std::string& from, const DirStripeFields& wanted,
                   bool several, nlohmann::json* all) {
  auto fail = [&](int code) {
    return pathFailure(kGetdirstripe.name, path, code, namesError(code));
  };
  struct stat status{};
  if (stat(from.c_str(), &status) != 0) return fail(errno);
  auto stripes = readStripes(from);
  if (!stripes) return fail(stripes.error().code());
  Shown shown{.path = path, .inode = {status.st_ino}};
  shown.mdts = striping::mdtsOf(*stripes, shown.inode);
  shown.spread = shown.mdts.size() > 1;
  shown.migrating = *stripes != striping::evenStripes(shown.mdts);
  if (all != nullptr)
    all->push_back({{"path", path},
                    {"stripe_count", shown.spread ? shown.mdts.size() : 0},
                    {"mdt", shown.mdts.front()},
                    {"mdts", shown.mdts},
                    {"migrating", shown.migrating}});
  else if (wanted.fields() != 0 || wanted.yaml)
    printFields(shown, wanted);
  else
    printDirStripes(shown, several);
  return 0;
}

int runGetdirstripe(int argc, char** argv) {
  DirStripeFields wanted;
  bool json = false;
  const OptionTable table = {{"mdt-index mdt", "mi", wanted.index},
                             {"mdt-count", "cT", wanted.count},
                             {"mdt-hash", 'H', wanted.hash},
                             {"recursive", 'r', wanted.recursive},
                             {"yaml", 'y', wanted.yaml},
                             {"json", 0, json}};
  auto [exitStatus, paths] = readCommandLine(kGetdirstripe, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (paths.empty()) return usageError(kGetdirstripe.name, "DIRECTORY must be specified");
  nlohmann::json all = nlohmann::json::array();
  Failures failures(kGetdirstripe.name);
  auto showOne = [&](const std::string& path, const std::string& from) {
    hideProgress();
    bool several = wanted.recursive || paths.size() > 1;
    int error = showDirStripes(path, from, wanted, several, json ? &all : nullptr);
    failures.note(error);
    return error == 0;
  };
  TreeWalk walk(
      [&](const Visit& visit) {
        return (visit.type == DT_DIR || visit.depth == 0) && showOne(visit.path, visit.reachable());
      },
      [&](const std::string& path, int error) { failures.add(path, error); });
  for (const std::string& path : paths) {
    if (wanted.recursive)
      walk.run(path);
    else
      showOne(path, path);
  }
  hideProgress();
  if (json) printJson(all);
  return failures.firstError();
}

}  // namespace

const Command kGetdirstripe = {"getdirstripe", "show which MDTs store a directory",
                               R"(Usage: tfs getdirstripe [OPTION]... DIRECTORY...
Shows which metadata targets (MDTs) store the entries of each DIRECTORY.

  -m, -i, --mdt-index    print only the index of the first MDT
  -c, -T, --mdt-count    print only the number of stripes; 0 if the directory is on one MDT
  -H, --mdt-hash         print only the hash function
  -r, --recursive        also show all directories below
  -y, --yaml             print YAML
      --json             print JSON

Example:
  tfs getdirstripe /mnt/trainfs/run42
)",
                               runGetdirstripe};

}  // namespace trainfs::tfs
