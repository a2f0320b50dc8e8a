// tfs fsck: whether the metadata is sound, in each copy of it, and the OSTs have what it says.
#include <cerrno>
#include <cstdio>
#include <deque>
#include <functional>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/replicas_client.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "tfs/access/sources.h"
#include "tfs/admin/copy_check.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {
namespace {

// What one MDT has put right may show what another one has to.
constexpr int kRepairRoundsMax = 8;

// What is checked, and in what words.
struct Checked {
  std::string name;    // "trainfs-MDT0000 at mds1:7171"
  const char* things;  // that are looked at
  nlohmann::json told;
};

// `check` is given who listens, and returns nothing, or why it did not end.
int followFsck(Checked checked, const std::function<std::string(const Findings&)>& check,
               nlohmann::json* all) {
  uint64_t seen = 0;
  nlohmann::json problems = nlohmann::json::array();
  std::string error;
  {
    Progress progress(checked.things);
    error = check([&](const std::vector<std::string>& found, uint64_t more) {
      seen += more;
      progress.look(more);
      for (auto& problem : found) {
        problems.push_back(problem);
        if (all != nullptr) continue;
        hideProgress();
        std::printf("%s: %s\n", checked.name.c_str(), listedName(problem).c_str());
      }
    });
  }
  if (all != nullptr) {
    checked.told.update({{checked.things, seen}, {"problems", problems}, {"reason", error}});
    all->push_back(std::move(checked.told));
  } else if (error.empty()) {
    std::printf("%s: %llu %s, %zu problems\n", checked.name.c_str(),
                static_cast<unsigned long long>(seen), checked.things, problems.size());
  }
  if (!error.empty())
    return failure(kFsck.name, checked.name + ": " + error, errnoOfFailure(error));
  return problems.empty() ? 0 : EUCLEAN;
}

using Mender = std::string (*)(const Mount& mount, const Findings& tell);

// Tells what it puts right; what is left is found by the checks afterwards. EUCLEAN: something was.
int repairMdt(const Mount& mount, const char* things, Mender mend, nlohmann::json* all) {
  auto there = askReplicas(mount);
  if (!there.error.empty())
    return failure(kFsck.name, mount.source + ": " + there.error, errnoOfFailure(there.error));
  auto label = targetLabel(mount.fsname, "MDT", there.mdt);
  nlohmann::json told = {{"fsname", mount.fsname}, {"mdt", label}, {"repair", true}};
  return followFsck(
      {label + " (repair)", things, told}, [&](auto& tell) { return mend(mount, tell); }, all);
}

// Returns 0, or the first error that kept it from looking.
int repairAll(const std::vector<Mount>& mdts, nlohmann::json* all) {
  int code = 0;
  auto repair = [&](const char* things, Mender mend) {
    bool found = false;
    for (auto& mdt : mdts) {
      int one = repairMdt(mdt, things, mend, all);
      found |= one == EUCLEAN;
      if (code == 0 && one != EUCLEAN) code = one;
    }
    return found;
  };
  const bool several = mdts.size() > 1;
  for (int round = 0; round < kRepairRoundsMax; ++round) {
    bool found = repair("records", mendCopies);
    if (several) found |= repair("names", mendNames);
    if (!several || !found) break;
  }
  // A name that was not looked at may be all that tells of a file whose inode is lost.
  if (code == 0)
    repair("objects", mendObjects);
  else
    warning(kFsck.name, "not removing any objects, because the metadata repair is incomplete");
  return code;
}

int checkMdt(const Mount& mount, bool several, nlohmann::json* all) {
  auto there = askReplicas(mount);
  if (!there.error.empty())
    return failure(kFsck.name, mount.source + ": " + there.error, errnoOfFailure(there.error));
  auto label = targetLabel(mount.fsname, "MDT", there.mdt);
  nlohmann::json told = {{"fsname", mount.fsname}, {"mdt", label}};
  int code = 0;
  auto note = [&code](int one) { code = code == 0 ? one : code; };
  std::deque<CopyCheck> checks;
  for (auto& replica : there.replicas) checks.emplace_back(mount, replica);
  for (auto& replica : there.replicas) {
    told["address"] = replica.address;
    note(followFsck(
        {label + " at " + replica.address, "records", told},
        [&](auto& tell) { return checks.front().follow(tell); }, all));
    checks.pop_front();
  }
  told.erase("address");
  note(followFsck(
      {label, "objects", told}, [&](auto& tell) { return checkObjects(mount, tell); }, all));
  if (several)
    note(followFsck(
        {label, "names", told}, [&](auto& tell) { return checkNames(mount, tell); }, all));
  return code;
}

int checkAllMdts(const Mount& mount, bool repair, nlohmann::json* all) {
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) {
    // The copies of MDT0 can be checked without a leader, to choose one for a recovery.
    if (askReplicas(mount).error.empty()) checkMdt(mount, false, all);
    return failure(kFsck.name, mount.source + ": " + error, errnoOfFailure(error));
  }
  const int unrepaired = repair ? repairAll(mdts, all) : 0;
  const int code =
      firstErrorOf(mdts, [&](auto& mdt) { return checkMdt(mdt, mdts.size() > 1, all); });
  return unrepaired != 0 ? unrepaired : code;
}

int runFsck(int argc, char** argv) {
  bool json = false, repair = false;
  auto [exitStatus, words] =
      readCommandLine(kFsck, argc, argv, {{"json", 0, json}, {"repair", 0, repair}});
  if (exitStatus) return *exitStatus;
  nlohmann::json all = nlohmann::json::array();
  int result = forEachSource(kFsck.name, words, [&](const Mount& mount) {
    return checkAllMdts(mount, repair, json ? &all : nullptr);
  });
  if (json) printJson(all);
  return result;
}

constexpr const char* kFsckHelp =
    R"(Usage: tfs fsck [--repair] [--json] [PATH|SOURCE]...
Checks a file system while it is in use. On every replica of each MDT it checks directory entries,
inodes, link counts, attributes, quotas and client state. It then checks the OSTs for missing and
orphaned objects, and that directory entries and inodes are consistent across MDTs. It modifies
nothing without --repair. Requires root.

PATH is any path on the file system. SOURCE is a mount source, HOST[,HOST...]:/FSNAME. The default
is all mounted trainfs file systems. The exit status is 0 if the file system is consistent, and 117
if problems were found.

      --repair           first repair the metadata, including inconsistencies between MDTs; files
                         with no directory entry go to lost+found in the root directory. Then
                         remove objects that are certain to belong to no file
      --json             print JSON

Examples:
  tfs fsck /mnt/trainfs
)";

}  // namespace

const Command kFsck = {"fsck", "check and repair metadata and objects", kFsckHelp, runFsck};

}  // namespace trainfs::tfs
