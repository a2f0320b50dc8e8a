// tfs warmup and tfs ladvise: fetch files into the disk cache of their mount.
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <optional>

#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "tfs/cache/cache_commands.h"
#include "tfs/cache/cache_job.h"
#include "tfs/cache/cache_status.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using client::CacheOp;

int runWarmup(int argc, char** argv) {
  constexpr option kLongOptions[] = {{"threads", required_argument, nullptr, 'j'},
                                     {"quiet", no_argument, nullptr, 'q'},
                                     {"json", no_argument, nullptr, kLongJson},
                                     {"help", no_argument, nullptr, kLongHelp},
                                     {nullptr, 0, nullptr, 0}};
  CacheJob job{kWarmup.name, CacheOp::kWarm};
  bool json = false;
  OptionReader reader(argc, argv, ":hj:q", kLongOptions);
  for (int option = 0; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(job.command, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kWarmup.help, stdout), 0;
    json |= option == kLongJson;
    job.quiet |= option == 'q';
    if (option != 'j') continue;
    if (const auto wrong = parseCacheThreads(reader.argument(), job); !wrong.empty())
      return usageError(job.command, wrong);
  }
  job.paths.assign(argv + reader.firstPositional(), argv + argc);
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
      warning(job.command, printable(path) + ": " +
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
  constexpr option kLongOptions[] = {{"advice", required_argument, nullptr, 'a'},
                                     {"background", no_argument, nullptr, 'b'},
                                     {"start", required_argument, nullptr, 's'},
                                     {"end", required_argument, nullptr, 'e'},
                                     {"length", required_argument, nullptr, 'l'},
                                     {"mode", required_argument, nullptr, 'm'},
                                     {"unset", no_argument, nullptr, 'u'},
                                     {"help", no_argument, nullptr, kLongHelp},
                                     {nullptr, 0, nullptr, 0}};
  CacheJob job{kLadvise.name, CacheOp::kWarm};
  Advice advice;
  OptionReader reader(argc, argv, ":a:be:hl:m:s:u", kLongOptions);
  for (int option = 0; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(job.command, reader.complaint(option));
    if (option == 'h' || option == kLongHelp) return std::fputs(kLadvise.help, stdout), 0;
    if (option == 'm' || option == 'u')
      return usageError(job.command,
                        "--mode and --unset are not supported: trainfs has no extent locks");
    if (option == 'a') advice.name = lowerCase(reader.argument());
    advice.background |= option == 'b';
    if (option == 'a' || option == 'b') continue;
    uint64_t bytes = 0;
    if (!parseBytes(reader.argument(), bytes))
      return usageError(job.command, "'" + reader.argument() + "' is not a size, such as 4M");
    (option == 's' ? advice.start : option == 'e' ? advice.end : advice.length) = bytes;
  }
  job.paths.assign(argv + reader.firstPositional(), argv + argc);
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
