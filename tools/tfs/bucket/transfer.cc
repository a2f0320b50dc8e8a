#include "tfs/bucket/transfer.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/move/file_set.h"
#include "tfs/move/migration_report.h"
#include "tfs/move/space_need.h"
#include "tree/layout_xattr.h"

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
                 "it does not fit: the agents have released " + countedFiles(released) +
                     " again; see 'tfs df'");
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
    std::puts(listedName(outcome.path).c_str());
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
                           countedFiles(plannedFiles_),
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
  fmt::print("{} {} ({})", verb, countedFiles(doneFiles_), formatBytes(doneBytes_));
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
  bool isSpaceShort = false;
  for (const FileSet& set : sets) isSpaceShort |= planTransfer(kind, set, options, transfer);
  const auto visit = [&](const FoundFile& found) {
    if (transfer.hasStopped()) throw TransferStopped();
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
  transfer.printSummary();
  return failures.firstError();
}

}  // namespace trainfs::tfs
