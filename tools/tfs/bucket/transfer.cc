#include "tfs/bucket/transfer.h"

#include <dirent.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/move/file_set.h"
#include "tfs/move/space_need.h"
#include "tree/layout_xattr.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

// From this fill on, agents with the default configuration release files.
constexpr uint64_t kUsualWatermarkPercent = 85;

// Thrown to leave a walk.
struct TransferStopped {};

// A file whose layout cannot be read gets a task, which reports the error.
bool needsBucketTask(rpc::bucket::TaskKind kind, const Result<Layout>& layout) {
  if (kind == rpc::bucket::TaskKind::EXPORT) return true;  // a released file may have a new name
  if (layout.errnoOrZero() == ENODATA) return kind != rpc::bucket::TaskKind::RESTORE;
  return !layout || layout->released == (kind == rpc::bucket::TaskKind::RESTORE);
}

// Whether agents may release files because of the load.
bool crossesWatermark(const ClusterStatus& status, const SpaceNeed& need) {
  uint64_t totalBytes = 0;
  for (const TargetStatus& ost : status.osts) totalBytes += ost.totalBytes;
  return need.spareBytes() < totalBytes / 100 * (100 - kUsualWatermarkPercent);
}

// Adds up the work, and refuses a load that would only push out what it has loaded. True: space is
// short nevertheless.
bool planTransfer(rpc::bucket::TaskKind kind, const FileSet& set, const BucketOptions& options,
                  BucketTransfer& transfer) {
  if (set.status().featureLevel < kLevelBuckets)
    throw Failure(EOPNOTSUPP, BucketReply(EOPNOTSUPP).errorText());
  const LayoutChange unchanged;
  SpaceNeed need(unchanged, set.status());
  const auto survey = [&](const FoundFile& file) {
    const auto layout = readLayout(file.reachable, file.isNamed);
    if (!needsBucketTask(kind, layout)) return;
    const uint64_t bytes = file.status.st_size;
    transfer.plan(1, bytes);
    if (layout && kind == rpc::bucket::TaskKind::RESTORE)
      need.add(*layout, *layout, {bytes, bytes});
  };
  set.walk(survey, nullptr);
  if (const auto shortage = need.shortage(); !shortage.empty() && !options.forces)
    throw loadDoesNotFit(shortage);
  return crossesWatermark(set.status(), need);
}

void checkStillLoaded(const FileSet& set, Failures& failures) {
  uint64_t released = 0;
  set.walk([&](const FoundFile& file) { released += isReleasedFile(file.reachable) ? 1 : 0; },
           nullptr);
  if (released != 0)
    failures.add(set.paths().size() == 1 ? set.paths().front() : set.mount().point, ENOSPC,
                 "it does not fit: the agents have released " + counted(released, "file") +
                     " again; see 'tfs df'");
}

// A file has one object, however many hard links it has.
struct ExportedName {
  std::string key;
  std::string path;  // of the name that has this key; empty: it is not in this tree
  bool isSameName = false;
  int error = 0;  // the agent has not said which name it is
};

// Only administrators can ask which directory is linked. But the export of a clean file uploads
// nothing, and returns the inode number of the directory with the exported name.
Result<std::string> askExportedDirectory(int file) {
  constexpr int kWaitsMax = 30, kWaitMilliseconds = 1000;
  uint64_t task = 0;
  for (int waits = 0; waits < kWaitsMax; ++waits) {
    const BucketReply reply = callBucket(file, [&](rpc::bucket::Request::Builder request) {
      auto submit = request.initSubmit();
      submit.setKind(rpc::bucket::TaskKind::EXPORT);
      submit.setTask(task);
      submit.setWaitMilliseconds(kWaitMilliseconds);
    });
    if (reply.error() == 0) return std::string(reply.get().getProgress().getSource().cStr());
    if (reply.error() != EINPROGRESS) return Errno(reply.error());
    task = reply.get().getTask();
  }
  return Errno(ETIMEDOUT);
}

// None unless the file has several names, and the bucket has its data.
std::optional<ExportedName> exportedNameOf(const std::string& path) {
  struct stat file{};
  if (stat(path.c_str(), &file) != 0 || file.st_nlink < 2) return std::nullopt;
  const Descriptor opened = openForBucketCall(path);
  if (!opened) return std::nullopt;
  const BucketReply reply = callBucket(*opened, [](auto request) { request.setState(); });
  const auto state = reply.get().getFile();
  if (state.getDirty() || state.getOrigin().getEtag().size() == 0) return std::nullopt;
  ExportedName name{.key = state.getOrigin().getKey().cStr(), .path = {}};
  std::error_code ignored;
  const auto real = std::filesystem::canonical(path, ignored);
  std::vector<std::filesystem::path> matches;  // the names that end like the key
  const auto tryName = [&](const std::filesystem::path& candidate) {
    struct stat other{};
    if (lstat(candidate.c_str(), &other) == 0 && other.st_dev == file.st_dev &&
        other.st_ino == file.st_ino)
      matches.push_back(candidate);
  };
  auto top = real;
  for (struct stat above{}; top.has_relative_path() &&
                            stat(top.parent_path().c_str(), &above) == 0 &&
                            above.st_dev == file.st_dev;) {
    top = top.parent_path();
    tryName(top / name.key);
  }
  // The mount may show only a part of the linked directory.
  for (size_t slash = name.key.find('/'); slash != std::string::npos;
       slash = name.key.find('/', slash + 1))
    tryName(top / name.key.substr(slash + 1));
  if (matches.empty()) return name;
  // Even a single match can be outside the linked directory.
  const auto directory = askExportedDirectory(*opened);
  name.error = directory.errnoOrZero();
  std::erase_if(matches, [&](const std::filesystem::path& match) {
    struct stat parent{};
    return !directory || stat(match.parent_path().c_str(), &parent) != 0 ||
           std::to_string(parent.st_ino) != *directory;
  });
  if (!matches.empty()) name.path = matches.front();
  name.isSameName = name.path == real.native();
  return name;
}

// Reports the names for which an export makes no object.
void checkExportedNames(const std::string& start, bool hasHardLinks, Failures& failures) {
  struct stat top{};
  if (stat(start.c_str(), &top) != 0) return;
  const auto check = [&](const std::string& path, const std::string& reachable, unsigned type) {
    if (type != DT_REG) {
      failures.add(path, EINVAL,
                   type == DT_LNK ? "not exported: it is a symbolic link; replace it with a copy"
                                  : "not exported: it is not a regular file");
    } else if (const auto name = hasHardLinks ? exportedNameOf(reachable) : std::nullopt;
               name && name->error != 0) {
      failures.add(path, name->error,
                   "cannot check which of its hard links has the object; export it again");
    } else if (name && !name->isSameName) {
      failures.add(path, EMLINK,
                   fmt::format("not exported: it is a hard link to the file with the key '{}', and "
                               "a file has only one object; replace it with a copy made by cat",
                               printable(name->key)));
    }
  };
  if (!S_ISDIR(top.st_mode)) {
    // A symbolic link from another file system only leads to the file.
    struct stat named{};
    const bool isLink =
        lstat(start.c_str(), &named) == 0 && S_ISLNK(named.st_mode) && named.st_dev == top.st_dev;
    return check(start, start, isLink ? DT_LNK : DT_REG);
  }
  const auto visit = [&](const Visit& entry) {
    if (struct stat status{}; entry.type == DT_DIR)
      return lstat(entry.reachable().c_str(), &status) == 0 && status.st_dev == top.st_dev;
    check(entry.path, entry.reachable(), entry.type);
    return false;
  };
  // The walk of the export has reported what cannot be read.
  TreeWalk(visit, [](const std::string&, int) {}).run(start.ends_with('/') ? start : start + "/");
}

}  // namespace

Failure loadDoesNotFit(const std::string& shortage) {
  return {ENOSPC, shortage +
                      "; nothing was loaded. Free some space, or add --force to have the agents "
                      "release other files"};
}

BucketTransfer::BucketTransfer(rpc::bucket::TaskKind kind, const BucketOptions& options,
                               Failures& failures)
    : kind_(kind),
      options_(options),
      failures_(failures),
      tasks_({.kind = kind,
              .ended = [this](const BucketTasks::Outcome& outcome) { take(outcome); },
              .warn = warningsOf(kBucketCommand),
              .idle = [this] { showBar(); }}) {}

void BucketTransfer::plan(uint64_t files, uint64_t bytes) {
  plannedFiles_ += files;
  plannedBytes_ += bytes;
  if (endedFiles_ == 0) startedAt_ = std::chrono::steady_clock::now();
}

void BucketTransfer::add(std::string path, uint64_t sizeBytes, BucketChannel channel) {
  tasks_.add(std::move(path), sizeBytes, std::move(channel));
}

void BucketTransfer::finish() {
  tasks_.finish();
  hideProgress();
}

void BucketTransfer::take(const BucketTasks::Outcome& outcome) {
  ++endedFiles_;
  endedBytes_ += outcome.sizeBytes;
  if (outcome.error.code == ENODATA && !outcome.wasNeeded &&
      kind_ == rpc::bucket::TaskKind::RELEASE) {
    ++localFiles_;
  } else if (outcome.error) {
    failures_.add(outcome.path, outcome.error.code, outcome.error.message);
  } else if (!outcome.wasNeeded) {
    ++skippedFiles_;
  } else {
    ++doneFiles_;
    doneBytes_ += outcome.sizeBytes;
    if (!options_.verbose || options_.json) return;
    hideProgress();
    const auto name =
        kind_ == rpc::bucket::TaskKind::EXPORT ? exportedNameOf(outcome.path) : std::nullopt;
    const bool isOtherName = name && !name->isSameName && !name->path.empty();
    std::puts(listedName(isOtherName ? name->path : outcome.path).c_str());
  }
}

double BucketTransfer::seconds() const {
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - startedAt_).count();
}

void BucketTransfer::showBar() const {
  if (options_.quiet || plannedBytes_ == 0) return;
  const uint64_t partial = tasks_.partialBytes();
  const double share = std::min(1.0, static_cast<double>(endedBytes_ + partial) / plannedBytes_);
  showProgress(fmt::format("{} {}/{}{}", progressBar(share), endedFiles_,
                           counted(plannedFiles_, "file"),
                           progressRate(share, doneBytes_ + partial, seconds())));
}

void BucketTransfer::printSummary() const {
  if (options_.json) {
    printJsonLine({{"complete", failures_.count() == 0},
                   {"files", doneFiles_},
                   {"bytes", doneBytes_},
                   {"files_skipped", skippedFiles_},
                   {"files_not_in_bucket", localFiles_},
                   {"failures", failures_.count()},
                   {"seconds", std::round(seconds() * 1000) / 1000}});
    return;
  }
  if (options_.quiet) return;
  const char* verb = kind_ == rpc::bucket::TaskKind::RESTORE   ? "loaded"
                     : kind_ == rpc::bucket::TaskKind::RELEASE ? "released"
                                                               : "exported";
  fmt::print("{} {} ({})", verb, counted(doneFiles_, "file"), formatBytes(doneBytes_));
  if (skippedFiles_ != 0) fmt::print(", nothing to do for {}", skippedFiles_);
  if (localFiles_ != 0) fmt::print(", {} not in a bucket", localFiles_);
  if (failures_.count() != 0) fmt::print(", {} failed", failures_.count());
  std::puts(hasStopped() ? "; stopped before the end" : "");
}

int transferTrees(rpc::bucket::TaskKind kind, const BucketWords& paths,
                  const BucketOptions& options) {
  Failures failures(kBucketCommand);
  const auto sets = FileSet::of(paths, failures);
  if (sets.empty()) return failures.firstError();
  BucketTransfer transfer(kind, options, failures);
  bool isSpaceShort = false, hasHardLinks = false;
  for (const FileSet& set : sets) isSpaceShort |= planTransfer(kind, set, options, transfer);
  const auto visit = [&](const FoundFile& found) {
    if (transfer.hasStopped()) throw TransferStopped();
    hasHardLinks |= found.status.st_nlink > 1;
    if (!needsBucketTask(kind, readLayout(found.reachable, found.isNamed))) return transfer.skip();
    auto file = found.open();
    if (file)
      transfer.add(found.path, found.status.st_size, bucketChannelOf(*std::move(file)));
    else if (found.isNamed || file.error() != Errno(ENOENT))
      failures.add(found.path, file.error().code());
  };
  try {
    for (const FileSet& set : sets) set.walk(visit, &failures);
    transfer.finish();
  } catch (const TransferStopped&) {
    hideProgress();
  }
  if (isSpaceShort && failures.count() == 0)
    for (const FileSet& set : sets) checkStillLoaded(set, failures);
  if (kind == rpc::bucket::TaskKind::EXPORT && !transfer.hasStopped())
    for (const FileSet& set : sets)
      for (const std::string& path : set.paths()) checkExportedNames(path, hasHardLinks, failures);
  transfer.printSummary();
  return failures.firstError();
}

}  // namespace trainfs::tfs
