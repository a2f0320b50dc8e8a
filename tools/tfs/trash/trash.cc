// tfs trash: lists, restores and purges what was removed.
#include "tfs/trash/trash.h"

#include <chrono>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/trash/trash_verbs.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

void markForTrash(const Folder& directory, bool excludes) {
  client::MarkRequest request{.marks = kBypassesTrash, .remove = excludes ? 0U : 1U};
  const auto change = [&] { return ioctl(directory.fd(), client::kChangeMarks, &request) == 0; };
  if (change() || (errno == EIO && change())) return;  // EIO: the client has crashed
  const int error = errno;
  if (error == EINVAL || error == EOPNOTSUPP)
    throw Failure(EOPNOTSUPP, "the trash needs feature level 17; run `tfs upgrade`");
  if (error == EPERM)
    throw Failure(EPERM, directory.path() + " is immutable, or belongs to another user");
  failAt(excludes ? "exclude" : "include", directory.path(), error);
}

int setTrashExclusion(const TrashOptions& options, bool excludes) {
  return forEachTrashPath(options, [&](const std::string& path, nlohmann::json& result) {
    const Folder directory(path);
    checkTrashMount(directory);
    markForTrash(directory, excludes);
    const TrashPlace place(joinPath(path, "."));
    const auto excluded = place.excludedBy();
    result["path"] = place.path();
    result["excluded_by"] = excluded ? nlohmann::json(*excluded) : nlohmann::json();
    if (options.json) return 0;
    if (!excludes && excluded)
      warnOfTrash(place.path() + " stays excluded from the trash, because " + *excluded + " is");
    else
      std::printf("%s is %s the trash\n", printable(place.path()).c_str(),
                  excludes ? "excluded from" : "included in");
    return 0;
  });
}

OptionTable trashOptionTable(TrashOptions& options) {
  const uint64_t nowNs =
      std::chrono::nanoseconds(std::chrono::system_clock::now().time_since_epoch()).count();
  const CommandOption::Take takeId = [&options](const char* value) {
    options.id = parseTrashId(value);
    return options.id ? "" : "--id needs an ID from `tfs trash list`, or its first digits";
  };
  const CommandOption::Take takeSince = [&options, nowNs](const char* value) {
    const auto since = parseTrashTime(value, nowNs);
    options.hasSince = true;
    options.times.sinceNs = since.value_or(0);
    return since ? "" : "--since needs a duration or a time, such as 2h, 08:30 or 2027-01-03T08:30";
  };
  const CommandOption::Take takeAge = [&options, nowNs](const char* value) {
    uint64_t seconds = 0;
    if (!parseDuration(value, seconds)) return "--older-than needs a duration, such as 2h";
    options.times.untilNs = nanosecondsBefore(nowNs, seconds);
    return "";
  };
  const CommandOption::Take takeDepth = [&options](const char* value) {
    options.depthMax = parseDigits<uint16_t>(value).value_or(0);
    return options.depthMax != 0 ? "" : "--depth needs a number from 1 to 65535";
  };
  const CommandOption::Take takeTo = [&options](const char* value) {
    options.to = value;
    return options.to->empty() ? "--to needs a path" : "";
  };
  return {{"id", 0, takeId},          {"since", 0, takeSince},
          {"older-than", 0, takeAge}, {"depth", 0, takeDepth},
          {"to", 0, takeTo},          {"entries", 0, options.listsEntries},
          {"all", 0, options.all},    {"dry-run", 'n', options.isDryRun},
          {"json", 0, options.json}};
}

// What is wrong, or an empty string.
std::string checkTrashCommandLine(const std::string& verb, const ParsedOptions& parsed,
                                  const TrashOptions& options) {
  const std::map<std::string, const char*> optionsOfVerbs = {
      {"list", "json entries depth id since"},
      {"restore", "json id since all to dry-run"},
      {"empty", "json id older-than"},
      {"exclude", "json"},
      {"include", "json"}};
  if (!optionsOfVerbs.contains(verb)) return "expected list, restore, empty, exclude or include";
  for (const auto& option : parsed.given)
    if (!hasWord(optionsOfVerbs.at(verb), option))
      return std::string("--").append(option).append(" is not for ").append(verb);
  if (options.paths.empty()) return verb + " needs a path";
  if (options.paths.size() > 1 && verb == "list") return "list takes one path";
  if (options.paths.size() > 1 && options.to) return "--to goes with one path";
  if (verb == "restore" &&
      (options.id ? options.hasSince || options.all : options.hasSince && options.all))
    return "give only one of --id, --since and --all";
  return "";
}

int runTrashCommand(int argc, char** argv) {
  TrashOptions options;
  ParsedOptions parsed;
  const auto words = parsed.parse(argc, argv, trashOptionTable(options));
  if (const auto exitStatus = parsed.report(kTrashCommand)) return *exitStatus;
  std::string verb = words.empty() ? "" : words[0];
  if (verb == "ls") verb = "list";
  if (!words.empty()) options.paths.assign(words.begin() + 1, words.end());
  if (verb == "list" && options.paths.empty()) options.paths.emplace_back(".");
  if (const auto wrong = checkTrashCommandLine(verb, parsed, options); !wrong.empty())
    return usageError(kTrashCommand.name, wrong);
  return reportingFailures(kTrashCommand.name, [&] {
    if (verb == "list") return listTrash(options);
    if (verb == "restore") return restoreFromTrash(options);
    if (verb == "empty") return emptyTrash(options);
    return setTrashExclusion(options, verb == "exclude");
  });
}

constexpr const char* kTrashCommandHelp =
    R"(Usage: tfs trash list [PATH] [--entries] [--depth N] [--id ID] [--since TIME]
       tfs trash restore PATH... [--id ID | --since TIME | --all] [--to PATH] [--dry-run]
       tfs trash empty PATH... [--id ID] [--older-than DURATION]
       tfs trash exclude DIR...
       tfs trash include DIR...
While the parameter trash is on, the MDS keeps what was removed or replaced by a rename. PATH means
that entry and all below it, and need not exist. You see what you own or had the right to remove.

  list      prints a line for each removal, such as one rm -r, with the newest last
  restore   brings back the latest removal; it copies no data and overwrites nothing
  empty     purges entries for good, and names the snapshots that still have PATH
  exclude   stops keeping what is removed below DIR; for its owner and root
  include   undoes exclude

  --entries              list each file and directory, with the ID of that version
  --depth N              look into only N levels of existing directories
  --id ID                only this removal or version; the first digits of a removal suffice
  --since TIME           all that was removed since then: 2h, 08:30 or 2027-01-03T08:30
  --all                  restore from all removals, and the latest version of each name
  --to PATH              the new path, in a directory that exists on the same mount
  -n, --dry-run          only print how much there is to restore
  --older-than DURATION  only what was removed at least that long ago
  --json                 print the result as JSON

The exit status of restore is 1 if there is nothing to restore, or if a part is missing. If it is
interrupted, run it again.

Examples:
  tfs trash list /mnt/trainfs/datasets
  tfs trash restore /mnt/trainfs/datasets/laion
  tfs trash restore --since 2h /mnt/trainfs/runs/7 --to /mnt/trainfs/runs/7.old
)";

}  // namespace

const Command kTrashCommand = {"trash", "list, restore and purge what was removed",
                               kTrashCommandHelp, runTrashCommand};

}  // namespace trainfs::tfs
