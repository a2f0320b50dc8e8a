// tfs mirror: the verbs of `lfs mirror`, for files whose copies are the members of chains.
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <string_view>
#include <vector>

#include "admin/output/durations.h"
#include "tfs/cli/command_line.h"
#include "tfs/move/migrate_options.h"
#include "tfs/move/replica_checks.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kNoMirrorIds =
    "the copies of a file have no IDs, components or pools of their own, so none can be chosen";

// The options of extend, split and delete.
struct CopiesRequest {
  Migration migration;
  bool adds = false, destroys = false;
  uint64_t count = 0;

  OptionTable options() {
    const auto takeDestroy = [this](const char* /*value*/) {
      destroys = true;
      return adds ? "option -d belongs to 'tfs mirror split'" : "";
    };
    const std::string noLayouts =
        adds ? "all copies of a file have the same stripes and the same pool; to change those too, "
               "use 'tfs migrate --copies N' with these options"
             : std::string(kNoMirrorIds) + "; 'tfs mirror split -d FILE' removes one";
    OptionTable table = {
        {"mirror-count", 'N', [this](const char* text) { return takeCount(text); },
         kOptionalNumber},
        {"destroy", 'd', takeDestroy, no_argument},
        {"no-verify", 0, [] {}},  // lfs uses it only with -f
        {"", 'f',
         refusal("option -f is not supported: a copy cannot become, or come from, another file")},
        {"mirror-id comp-id component-id pool stripe-count stripe-size stripe-index ost "
         "component-end",
         "IpcSioE", refusal(noLayouts)}};
    std::ranges::move(moveOptions(migration), std::back_inserter(table));
    return table;
  }

  // As in lfs, several -N add up.
  std::string takeCount(const std::string& text) {
    const auto more = parseUnsigned(text.empty() ? "1" : text);
    if (!more || *more == 0 || *more >= kCopiesMax || count + *more >= kCopiesMax)
      return "invalid number of copies for -N: a file has 1 to " + std::to_string(kCopiesMax) +
             " copies, so it can gain or lose at most " + std::to_string(kCopiesMax - 1);
    count += *more;
    return {};
  }
};

int changeCopies(std::string_view verb, int argc, char** argv) {
  CopiesRequest request{.adds = verb == "extend", .destroys = verb == "delete"};
  auto [exitStatus, paths] = readCommandLine(kMirror, argc, argv, request.options());
  if (exitStatus) return *exitStatus;
  if (!request.adds && !request.destroys)
    return usageError(kMirror.name, "a copy cannot become a file of its own; add -d to remove it");
  Migration& migration = request.migration;
  migration.paths = std::move(paths);
  if (migration.paths.empty()) return usageError(kMirror.name, "FILE must be specified");
  // After an interruption, a second run would change some files of a tree twice.
  for (const std::string& path : migration.paths)
    if (struct stat status{}; stat(path.c_str(), &status) == 0 && S_ISDIR(status.st_mode))
      return failure(kMirror.name, "'" + path + "' is a directory; use 'tfs migrate --copies N'",
                     EISDIR);
  const int count = std::max(1, static_cast<int>(request.count));
  migration.change.addedCopies = request.adds ? count : -count;
  migration.command = request.adds ? "mirror extend" : "mirror split";
  return runMigration(migration);
}

OptionTable replicaCheckOptions(bool verifies, ReplicaCheck& check) {
  const auto takeTimeout = [&](const std::string& value) -> std::string {
    if (parseDuration(value, check.timeoutSeconds.emplace())) return {};
    return "invalid timeout '" + value + "': expected seconds, or a time such as 10m";
  };
  if (verifies)
    return {{"verbose", 'v', check.verbose},
            {"json", 0, check.json},
            bandwidthOption(check.bytesPerSecond),
            {"timeout", 0, refusal("option --timeout belongs to 'tfs mirror resync'")},
            {"only", 0, refusal(kNoMirrorIds)}};
  const auto onlyWaits =
      refusal("resync only waits for the servers, and takes no option but --timeout");
  return {{"verbose", 'v', onlyWaits, no_argument},
          {"json", 0, onlyWaits, no_argument},
          {"bandwidth-limit", 'W', onlyWaits},
          {"timeout", 0, takeTimeout},
          {"only", 0, refusal(kNoMirrorIds)}};
}

int checkCopiesOfFiles(bool verifies, int argc, char** argv) {
  ReplicaCheck check;
  auto [exitStatus, paths] =
      readCommandLine(kMirror, argc, argv, replicaCheckOptions(verifies, check));
  if (exitStatus) return *exitStatus;
  check.paths = std::move(paths);
  if (check.paths.empty()) return usageError(kMirror.name, "PATH must be specified");
  return verifies ? verifyReplicas(check) : awaitReplicas(check);
}

int runMirror(int argc, char** argv) {
  const std::string verb = argc > 1 ? argv[1] : "";
  if (verb == "--help" || verb == "-h" || verb == "help")
    return std::fputs(kMirror.help, stdout), 0;
  if (verb == "extend" || verb == "split" || verb == "delete")
    return changeCopies(verb, argc - 1, argv + 1);
  if (verb == "verify" || verb == "resync")
    return checkCopiesOfFiles(verb == "verify", argc - 1, argv + 1);
  if (verb == "create") return kSetstripe.run(argc - 1, argv + 1);
  if (verb == "read" || verb == "write" || verb == "copy")
    return failure(kMirror.name,
                   verb +
                       " is not supported: every write goes to all copies; 'tfs mirror verify' "
                       "compares them",
                   kExitUsage);
  return usageError(kMirror.name, (verb.empty() ? "" : "unknown command '" + verb + "'; ") +
                                      "expected create, extend, split, delete, verify or resync");
}

constexpr const char* kMirrorHelp = R"(Usage: tfs mirror extend [-N COUNT] [OPTION]... FILE...
       tfs mirror split -d [-N COUNT] [OPTION]... FILE...
       tfs mirror verify [-v] [-W RATE] [--json] PATH...
       tfs mirror resync [--timeout TIME] PATH...
Changes and checks the copies of files, with the commands of 'lfs mirror'. All copies of a file have
the same layout, and every write goes to all of them.

  create  the same as 'tfs setstripe': tfs mirror create -N2 FILE
  extend  add copies; a file has at most 3
  split   remove copies; 'delete' is the same as 'split -d'
  verify  read every copy, and report those that are unavailable, corrupt or different
  resync  wait until all copies are up to date; the servers resynchronize them by themselves

  -N, --mirror-count COUNT    how many copies to add or remove (default: 1)
  -d, --destroy               required for split: the copy is removed, not kept as a file
  -W, --bandwidth-limit RATE  at most RATE MiB per second; also 500K or 2G
  -v, --verbose               print each file that is done
      --json                  print a summary as JSON
      --timeout TIME          fail if resync takes longer: 90, 10m, 2h

extend and split move the file as 'tfs migrate --copies N' does, and also take its options --dry-run,
--jobs, --block, --non-block and --quiet. For trees, use that command.

Examples:
  tfs mirror extend -N2 /mnt/trainfs/model.pt  from one copy to three
  tfs mirror verify /mnt/trainfs/checkpoints   check all files in a tree
)";

}  // namespace

const Command kMirror = {"mirror", "add, remove or verify the copies of files", kMirrorHelp,
                         runMirror};

}  // namespace trainfs::tfs
