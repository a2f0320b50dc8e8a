// The hsm_* commands of lfs. The archive of a file is the bucket of its origin.
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/cli/command_line.h"
#include "tfs/cli/input_text.h"
#include "tfs/layout/layout_format.h"
#include "tree/bucket_tasks.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs {
namespace {

// The bits that lfs prints.
constexpr uint32_t kHsmExists = 1, kHsmDirty = 2, kHsmReleased = 4, kHsmArchived = 8;
constexpr size_t kHsmListBytesMax = 256 * kMiB;

uint32_t hsmFlagsOf(rpc::bucket::File::Reader file) {
  if (!file.hasOrigin()) return 0;
  // A snapshot's file cannot be exported. It is also marked as dirty if it was cloned by itself.
  if (file.getOrigin().getEtag().size() == 0 || (file.getSealed() && file.getDirty()))
    return kHsmExists;
  return kHsmExists | kHsmArchived | (file.getDirty() ? kHsmDirty : 0) |
         (file.getReleased() ? kHsmReleased : 0);
}

// Other things than regular files have no flags, and neither has any file below level 13.
BucketReply askHsmState(const std::string& path) {
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) return BucketReply(errno);
  if (readLayout(path).errnoOrZero() == ENOTTY) return BucketReply(ENOTTY);
  if (!S_ISREG(status.st_mode)) return BucketReply(0);
  const Descriptor file = openForBucketCall(path);
  if (!file) return BucketReply(errno);
  BucketReply reply = callBucket(*file, [](auto request) { request.setState(); });
  if (reply.error() == EOPNOTSUPP) return BucketReply(0);
  return reply;
}

int showHsmState(const std::string& path, bool json) {
  const BucketReply reply = askHsmState(path);
  if (reply.error() != 0)
    return pathFailure(kHsmState.name, path, reply.error(), reply.errorText());
  const auto file = reply.get().getFile();
  const uint32_t flags = hsmFlagsOf(file);
  if (json) {
    const auto origin = file.getOrigin();
    printJsonLine({{"path", path},
                   {"flags", flags},
                   {"released", (flags & kHsmReleased) != 0},
                   {"dirty", (flags & kHsmDirty) != 0},
                   {"archived", (flags & kHsmArchived) != 0},
                   {"bucket", textOrNull(origin.getBucket().cStr())},
                   {"key", textOrNull(origin.getKey().cStr())},
                   {"version", textOrNull(origin.getVersion().cStr())},
                   {"etag", textOrNull(origin.getEtag().cStr())}});
    return 0;
  }
  const auto word = [flags](uint32_t flag, const char* text) {
    return (flags & flag) != 0 ? text : "";
  };
  fmt::print("{}: (0x{:08x}){}{}{}{}{}\n", listedName(path), flags, word(kHsmReleased, " released"),
             word(kHsmExists, " exists"), word(kHsmDirty, " dirty"),
             word(kHsmArchived, " archived"), word(kHsmExists, ", archive_id:1"));
  return 0;
}

int runHsmState(int argc, char** argv) {
  bool json = false;
  const auto [exitStatus, paths] = readCommandLine(kHsmState, argc, argv, {{"json", 0, json}});
  if (exitStatus) return *exitStatus;
  if (paths.empty()) return usageError(kHsmState.name, "FILE must be specified");
  return firstErrorOf(paths, [&](const std::string& path) { return showHsmState(path, json); });
}

void appendHsmList(const std::string& list, std::vector<std::string>& words) {
  const auto text = readInputText(list, kHsmListBytesMax);
  if (!text) failAt("read the list", list, text.errnoOrZero());
  if (text->find('\0') != std::string::npos)
    throw Failure(EINVAL, list + ": it has NUL bytes; write one file on each line");
  std::istringstream lines(*text);
  for (std::string line; std::getline(lines, line);)
    if (!line.empty()) words.push_back(line);
}

std::string hsmPathOfFid(const std::string& mountPath, const std::string& fid) {
  InodeId inode;
  if (!parseFid(fid, inode)) throw Failure(EINVAL, "'" + fid + "' is not a valid FID");
  const auto mounts = trainfsMounts();
  const Mount* mount = mountOf(mounts, mountPath);
  if (mount == nullptr)
    throw Failure(ENOTTY, "'" + mountPath + "' is not on a mounted trainfs file system");
  const auto names = readNames(mount->point, inode);
  const int error = names.errnoOrZero();
  if (error != 0 || names->empty())
    failAt("find", fid, error == 0 || error == ESTALE ? ENOENT : error);
  return mount->point + names->front().path;
}

// As in lfs, only a release waits for its end.
int submitHsmTasks(const Command& command, rpc::bucket::TaskKind kind,
                   const std::vector<std::string>& paths) {
  Failures failures(command.name);
  const auto take = [&](const BucketTasks::Outcome& outcome) {
    if (outcome.error.code == ENODATA && kind == rpc::bucket::TaskKind::RELEASE)
      failures.add(outcome.path, EPERM, "it is not in a bucket; export it first");
    else if (outcome.error)  // EPERM, as from lfs
      failures.add(outcome.path, outcome.isDirty ? EPERM : outcome.error.code,
                   outcome.error.message);
  };
  BucketTasks tasks({.kind = kind,
                     .ended = take,
                     .warn = warningsOf(command.name),
                     .waits = kind == rpc::bucket::TaskKind::RELEASE});
  for (const std::string& path : paths) {
    if (tasks.hasStopped()) break;
    if (Descriptor file = openForBucketCall(path))
      tasks.add(path, 0, bucketChannelOf(std::move(file)));
    else
      failures.add(path, errno);
  }
  tasks.finish();
  return failures.firstError();
}

int runHsmRequest(const Command& command, rpc::bucket::TaskKind kind, int argc, char** argv) {
  std::string list, mountPath, ignored;
  OptionTable table = {
      {"filelist", 'l', list}, {"mntpath", 'm', mountPath}, {"data", 'D', ignored}};
  if (kind == rpc::bucket::TaskKind::EXPORT) table.emplace_back("archive", 'a', ignored);
  CommandWords line = readCommandLine(command, argc, argv, table);
  if (line.exitStatus) return *line.exitStatus;
  if (line.words.empty() && list.empty()) return usageError(command.name, "FILE must be specified");
  return reportingFailures(command.name, [&] {
    if (!list.empty()) appendHsmList(list, line.words);
    for (std::string& path : line.words) {
      if (!mountPath.empty()) path = hsmPathOfFid(mountPath, path);
      struct stat status{};
      if (lstat(path.c_str(), &status) != 0) return pathFailure(command.name, path, errno);
      if (!S_ISREG(status.st_mode))
        return usageError(command.name,
                          "'" + path + "' is not a regular file; for trees, see 'tfs bucket'");
    }
    return submitHsmTasks(command, kind, line.words);
  });
}

int runHsmRestore(int argc, char** argv) {
  return runHsmRequest(kHsmRestore, rpc::bucket::TaskKind::RESTORE, argc, argv);
}

int runHsmRelease(int argc, char** argv) {
  return runHsmRequest(kHsmRelease, rpc::bucket::TaskKind::RELEASE, argc, argv);
}

int runHsmArchive(int argc, char** argv) {
  return runHsmRequest(kHsmArchive, rpc::bucket::TaskKind::EXPORT, argc, argv);
}

}  // namespace

const Command kHsmState = {"hsm_state", "show whether the data of files is here or in a bucket",
                           R"(Usage: tfs hsm_state [--json] FILE...
Prints the flags of each FILE, as lfs does. 'exists archived': the file comes from a bucket, or was
exported. 'released': its data is only there. 'dirty': it has changed since.

      --json             print one JSON object per file and line, with the bucket and the key

Example:
  tfs hsm_state /mnt/trainfs/corpus/*.tar
)",
                           runHsmState};

const Command kHsmRestore = {"hsm_restore", "start to download released files",
                             R"(Usage: tfs hsm_restore [OPTION]... [FILE]...
Queues the download of each released FILE, and returns without waiting, as lfs does.
'tfs bucket load' waits, reports failed downloads, and also takes directories.

  -l, --filelist LIST    also take the files in LIST, one on each line; - is standard input
  -m, --mntpath MOUNT    the files are FIDs of this file system (root only)
  -D, --data DATA        accepted for compatibility

Example:
  tfs hsm_restore /mnt/trainfs/corpus/*.tar
)",
                             runHsmRestore};

const Command kHsmRelease = {"hsm_release", "free the space of files that are in a bucket",
                             R"(Usage: tfs hsm_release [OPTION]... [FILE]...
Frees the space of each FILE whose bucket has the same data. The next read downloads it again.
'tfs bucket release' also takes directories.

  -l, --filelist LIST    also take the files in LIST, one on each line; - is standard input
  -m, --mntpath MOUNT    the files are FIDs of this file system (root only)
  -D, --data DATA        accepted for compatibility

Example:
  tfs hsm_release /mnt/trainfs/corpus/*.tar
)",
                             runHsmRelease};

const Command kHsmArchive = {"hsm_archive", "start to upload files to their bucket",
                             R"(Usage: tfs hsm_archive [OPTION]... [FILE]...
Queues the upload of each new or changed FILE in a linked directory. It waits up to 5 seconds for
an agent to start or refuse the uploads, and not for their end, as in lfs.
'tfs bucket export' waits, reports failed uploads, and also takes directories.

  -l, --filelist LIST    also take the files in LIST, one on each line; - is standard input
  -m, --mntpath MOUNT    the files are FIDs of this file system (root only)
  -a, --archive ID       accepted for compatibility; the file's link determines the bucket
  -D, --data DATA        accepted for compatibility

Example:
  tfs hsm_archive /mnt/trainfs/corpus/results/model.pt
)",
                             runHsmArchive};

}  // namespace trainfs::tfs
