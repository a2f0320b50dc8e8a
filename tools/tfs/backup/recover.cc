// tfs recover: rebuilds MDTs from a recovery checkpoint, and shows what has happened since.
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/replicas_client.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "backup/backup_source.h"
#include "process/subprocess.h"
#include "tfs/access/sources.h"
#include "tfs/backup/backup_commands.h"
#include "tfs/backup/backup_options.h"
#include "tfs/backup/checkpoint_choice.h"
#include "trainfs/process/target.h"

namespace trainfs::tfs {
namespace {

// Fetches the dumps of a checkpoint, which has one file for all MDTs or one for each.
class FetchedDumps {
 public:
  FetchedDumps(const Repository& repository, const StoredBackup& checkpoint)
      : repository_(repository), checkpoint_(checkpoint) {}

  // A local file with that MDT's dump. It is valid until the next call.
  const std::string& fileOf(uint32_t mdt) {
    if (hasAll_) return file_;
    const Failure ofOne = fetch(dumpNameOf(mdt));
    if (!ofOne) return file_;
    const Failure ofAll = fetch(kBackupDumps);
    if (ofAll && ofAll.message == ofOne.message) throw Failure(ofOne);
    if (ofAll) throw Failure(ofOne.code, ofOne.message + "; " + ofAll.message);
    hasAll_ = true;
    return file_;
  }

 private:
  Failure fetch(const std::string& name) const {
    std::remove(file_.c_str());
    try {
      repository_.fetch(checkpoint_, name, file_);
      return {};
    } catch (const Failure& error) {
      return error;
    }
  }

  const Repository& repository_;
  const StoredBackup& checkpoint_;
  const LocalScratch scratch_;
  const std::string file_ = joinPath(scratch_.path(), "dump");
  bool hasAll_ = false;
};

int restoreMdts(const BackupRequest& request) {
  const auto server = findProgram("trainfs-mds");
  if (server.empty())
    throw Failure(ENOENT, "trainfs-mds is not in PATH; run this on the metadata server");
  std::vector<Target> targets(request.words.size());
  for (size_t i = 0; i < targets.size(); ++i)
    if (const auto wrong = loadTarget(request.words[i], targets[i]);
        !wrong.empty() || targets[i].kind != Target::Kind::kMdt)
      throw Failure(EINVAL, (wrong.empty() ? request.words[i] + " is an OST" : wrong) +
                                "; format a target with mkfs.trainfs --mdt --replica first");
  auto policy = loadPolicy(request);
  policy.mountSource.clear();  // its MDS is lost
  const Repository repository = openChosen(policy, request);
  if (!repository.unreadable().empty())
    std::fprintf(stderr, "tfs recover: %s\n", repository.unreadable().c_str());
  const auto [checkpoint, doubt] = chooseCheckpoint(repository.name(), repository.backups(),
                                                    request.fileSystem, request.seconds);
  if (!doubt.empty()) std::fprintf(stderr, "tfs recover: %s\n", doubt.c_str());
  FetchedDumps dumps(repository, checkpoint);
  for (size_t i = 0; i < targets.size(); ++i) {
    const auto& file = dumps.fileOf(targets[i].index);
    const auto ended =
        Subprocess(server, {"trainfs-mds", "--restore=" + file, "--", request.words[i]}).wait();
    if (ended.status != 0) throw Failure(EIO, ended.output);
    std::printf("restored %s as of %s; start it with: trainfs-mds --force-new-cluster %s\n",
                targetName(targets[i]).c_str(), formatMoment(checkpoint.seconds).c_str(),
                printable(shellWord(request.words[i])).c_str());
  }
  return 0;
}

struct ObjectDifference {
  uint64_t objects = 0, bytes = 0;
  std::string path;
};
// By kind and inode. See maintenance/fsck/recovery_check.h for the lines.
using ObjectDifferences = std::map<std::pair<std::string, uint64_t>, ObjectDifference>;

int collectDifferences(const Mount& mdt, bool discards, ObjectDifferences& differences) {
  int code = 0;
  const auto take = [&](const std::vector<std::string>& lines, uint64_t /*seen*/) {
    for (const auto& line : lines) {
      std::istringstream in(line);
      std::pair<std::string, uint64_t> key;
      uint64_t bytes = 0;
      std::string path;
      in >> key.first >> key.second >> bytes;
      std::getline(in.ignore(), path, '\0');
      if (key.first == "skipped") {
        code = failure(kRecover.name, "could not examine " + path, EHOSTDOWN);
        continue;
      }
      ObjectDifference& known = differences[key];
      known = {known.objects + 1, known.bytes + bytes, std::move(path)};
    }
  };
  const auto wrong = compareObjects(mdt, discards, take);
  return wrong.empty() ? code
                       : failure(kRecover.name, mdt.source + ": " + wrong, errnoOfFailure(wrong));
}

int reportRecovery(const Mount& mount, const BackupRequest& request) {
  const bool discards = request.verb == "discard";
  ObjectDifferences differences;
  int code = 0;
  const auto [wrong, mdts] = askMdts(mount);
  if (!wrong.empty())
    return failure(kRecover.name, mount.source + ": " + wrong, errnoOfFailure(wrong));
  for (const auto& mdt : mdts)
    if (const int error = collectDifferences(mdt, discards, differences); code == 0) code = error;
  auto all = nlohmann::json::array();
  std::map<std::string, uint64_t> counts;
  for (const auto& [key, found] : differences) {
    const auto& [kind, inode] = key;
    const bool isStray = kind == "newer" || kind == "moved";
    if (discards && !isStray) continue;
    ++counts[kind];
    all.push_back({{"kind", kind},
                   {"fid", formatFid({inode})},
                   {"path", textOrNull(found.path)},
                   {"stray_objects", isStray ? found.objects : 0},
                   {"stray_bytes", found.bytes}});
    if (!request.json)
      std::printf("%-8s%s\n", kind.c_str(),
                  found.path.empty() ? formatFid({inode}).c_str() : listedName(found.path).c_str());
  }
  const auto count = [&](const char* kind) { return std::to_string(counts[kind]) + " " + kind; };
  const auto summary =
      discards
          ? "destroyed the later objects of " + count("moved") + " and " + count("newer") + " files"
          : count("changed") + ", " + count("gone") + ", " + count("moved") + ", " + count("newer");
  if (request.json)
    std::puts(jsonBlock(all).c_str());
  else if (code == 0)
    std::puts(summary.c_str());
  else if (!all.empty())
    std::printf("%s before the failure\n", summary.c_str());
  return code;
}

int runRecover(int argc, char** argv) {
  BackupRequest request;
  if (const auto status = parseBackupRequest(kRecover, argc, argv, request)) return *status;
  const bool restores = request.verb == "restore";
  if (!restores && request.verb != "report" && request.verb != "discard")
    return usageError(kRecover.name, "expected restore, report or discard");
  using Names = std::vector<std::string>;
  const auto allowed =
      restores ? Names{"policy", "destination", "time", "file-system"} : Names{"json"};
  if (const auto wrong = checkOptions(request, allowed); !wrong.empty())
    return usageError(kRecover.name, wrong);
  if (request.words.empty() && request.verb != "report")
    return usageError(kRecover.name,
                      restores ? "name the directories of the new MDTs" : "name the file system");
  if (restores) return reportingFailures(kRecover.name, [&] { return restoreMdts(request); });
  return withOneSource(kRecover.name, request.words,
                       [&](const Mount& mount) { return reportRecovery(mount, request); });
}

constexpr const char* kRecoverHelp =
    R"(Usage: tfs recover restore [--policy FILE] [--from NAME] [--time TIME]
                           [--file-system UUID] MDT_DIRECTORY...
       tfs recover report [--json] [PATH|SOURCE]
       tfs recover discard [--json] PATH|SOURCE
Rebuilds the metadata servers from a recovery checkpoint, over the surviving OSTs.

  restore   fill new targets from mkfs.trainfs --mdt --replica
  report    list the files whose objects differ from the checkpoint:
              changed  it was written since; it has the new data, up to its old size
              gone     it was removed or replaced since, and its data is missing
              moved    it has its data as of the checkpoint; a later copy is unused
              newer    it was created since; it has data, but no name
  discard   destroy the unused objects of moved and newer files

  --policy FILE  default: /etc/trainfs/backup.toml
  --from NAME    the destination to restore from; default: the first
  --time TIME    the last checkpoint until then; default: the newest
  --file-system UUID
                 whose checkpoint; required if the destination has those of several;
                 a prefix is enough, and `untagged` means those of release 0.2.0
  --json         print the files as JSON

Example:
  mkfs.trainfs --fsname=trainfs --mdt --replica /data/mdt0
  tfs recover restore /data/mdt0
  trainfs-mds --force-new-cluster /data/mdt0
  tfs recover report mds1:/trainfs
)";

}  // namespace

const Command kRecover = {"recover", "rebuild lost metadata servers from a checkpoint",
                          kRecoverHelp, runRecover};

}  // namespace trainfs::tfs
