// tfs warmup and tfs ladvise: fetch files into the disk cache of their mount.
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "admin/output/sizes.h"
#include "tfs/cache/cache_commands.h"
#include "tfs/cache/cache_job.h"
#include "tfs/cache/cache_status.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using client::CacheOp;

int runWarmup(int argc, char** argv) {
  CacheJob job{kWarmup.name, CacheOp::kWarm};
  bool json = false;
  auto [exitStatus, paths] = readCommandLine(kWarmup, argc, argv, cacheJobOptions(job, json));
  if (exitStatus) return *exitStatus;
  job.paths = std::move(paths);
  if (job.paths.empty()) return usageError(job.command, "a file or directory is required");
  const auto totals = runCacheJob(job);
  if (json || !job.quiet) printWarmup(totals, "cached", json);
  return totals.code;
}

struct Advice {
  std::string name;
  std::optional<uint64_t> start, end, length;
  bool background = false;
};

// Returns what is wrong, or an empty string.
std::string applyAdvice(const Advice& advice, CacheJob& job) {
  if (advice.name.empty()) return "an advice is required: -a willread or -a dontneed";
  if (advice.name == "lockahead" || advice.name == "locknoexpand")
    return "the advice " + advice.name + " is not supported: trainfs has no extent locks";
  if (advice.name != "willread" && advice.name != "dontneed")
    return "unknown advice '" + advice.name + "': expected willread or dontneed";
  if (advice.end && advice.length) return "--end and --length cannot be combined";
  job.op = advice.name == "willread" ? CacheOp::kWarm : CacheOp::kDrop;
  job.startBytes = advice.start.value_or(0);
  job.endBytes = advice.end.value_or(UINT64_MAX);
  if (advice.length)
    job.endBytes = job.startBytes + std::min(*advice.length, UINT64_MAX - job.startBytes);
  if (job.endBytes <= job.startBytes) return "the range is empty: its end must be after its start";
  if (job.startBytes > INT64_MAX) return "--start is beyond the largest file size";
  return job.paths.empty() ? "a file or directory is required" : "";
}

// Scripts that were written for Lustre give advice on any mount, so a missing cache is no failure.
int dropUncachedPaths(CacheJob& job) {
  int code = 0;
  bool warned = false;
  std::erase_if(job.paths, [&](const std::string& path) {
    const auto status = readCacheStatus(path);
    if (!status) {
      const int error = status.error().code();
      if (code == 0) code = error;
      warning(job.command, path + ": " +
                               (error == ENOTTY ? "not on a mounted trainfs file system"
                                                : std::strerror(error)));
      return true;
    }
    if (status->obstacle().empty()) return false;
    if (!warned) warning(job.command, "the advice has no effect: " + status->obstacle());
    warned = true;
    return true;
  });
  return code;
}

int runLadvise(int argc, char** argv) {
  CacheJob job{kLadvise.name, CacheOp::kWarm};
  Advice advice;
  const auto into = [](std::optional<uint64_t>& bytes) {
    return [&bytes](const std::string& text) {
      return parseBytes(text, bytes.emplace()) ? "" : "'" + text + "' is not a size, such as 4M";
    };
  };
  const auto noLocks = refusal("--mode and --unset are not supported: trainfs has no extent locks");
  const OptionTable table = {
      {"advice", 'a', advice.name},         {"background", 'b', advice.background},
      {"start", 's', into(advice.start)},   {"end", 'e', into(advice.end)},
      {"length", 'l', into(advice.length)}, {"mode", 'm', noLocks},
      {"unset", 'u', noLocks, no_argument}};
  auto [exitStatus, paths] = readCommandLine(kLadvise, argc, argv, table);
  if (exitStatus) return *exitStatus;
  advice.name = lowerCase(advice.name);
  job.paths = std::move(paths);
  if (const auto wrong = applyAdvice(advice, job); !wrong.empty())
    return usageError(job.command, wrong);
  const int code = dropUncachedPaths(job);
  if (job.paths.empty()) return code;
  if (advice.background) {
    const pid_t child = fork();
    if (child > 0) return code;
    if (const int error = child < 0 || daemon(1, 0) != 0 ? errno : 0; error != 0)
      return failure(job.command, std::string("cannot fork: ") + std::strerror(error), error);
  }
  const int later = runCacheJob(job).code;
  return code != 0 ? code : later;
}

}  // namespace

const Command kWarmup = {"warmup", "fetch files into this node's disk cache",
                         R"(Usage: tfs warmup [-j N] [-q] [--json] PATH...
Fetches files, and all files below directories, into the disk cache of their mount, which needs
-o cache_dir. It fetches only what is missing, and stops with ENOSPC if the data does not fit.

  -j, --threads N        fetch with N threads, 1 to 64 (default: 16)
  -q, --quiet            print neither the progress bar nor the result
      --json             print JSON: complete, files, failures, cached_bytes, fetched_bytes, seconds

Examples:
  tfs warmup /mnt/trainfs/datasets/imagenet
  srun --ntasks-per-node=1 tfs warmup -q /mnt/trainfs/datasets/c4/*.tar
)",
                         runWarmup};

const Command kLadvise = {
    "ladvise", "say which data will be read, or is no longer needed",
    R"(Usage: tfs ladvise -a ADVICE [-b] [-s START] [-e END | -l LENGTH] PATH...
Gives advice about files, or all files below directories, to the disk cache of their mount. Unlike
in Lustre, the advice concerns this node and not the servers. Sizes take units, as in 4M.

  -a, --advice ADVICE    willread: as tfs warmup; dontneed: as tfs cache drop
  -b, --background       return at once, and continue in the background
  -s, --start START      first byte of the range in each file (default: 0)
  -e, --end END          first byte after the range (default: the end of the file)
  -l, --length LENGTH    length of the range

Examples:
  tfs ladvise -a willread /mnt/trainfs/tokens.bin
  tfs ladvise -a willread -b -s 1G -l 512M /mnt/trainfs/tokens.bin
)",
    runLadvise};

}  // namespace trainfs::tfs
