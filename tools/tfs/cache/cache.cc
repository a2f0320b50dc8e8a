// tfs cache, tfs warmup and tfs ladvise: show, fill and empty the disk cache of a mount.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <nlohmann/json.hpp>
#include <optional>

#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "tfs/access/sources.h"
#include "tfs/cache/cache_job.h"
#include "tfs/cache/cache_status.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using client::CacheOp;

std::string percentOf(uint64_t part, uint64_t whole) {
  if (whole == 0) return {};
  return fmt::format(" ({}%)", static_cast<uint64_t>(100.0L * part / whole));
}

void printCacheStatus(const std::string& point, const CacheStatus& status) {
  if (status.state == "off") return fmt::print("{}: no disk cache (see -o cache_dir)\n", point);
  auto bytes = [&](const char* name) { return formatBytes(status.number(name)); };
  auto row = [](const char* name, const std::string& text) {
    fmt::print("  {:<10} {}\n", name, text);
  };
  const uint64_t limit = status.number("limit_bytes");
  const uint64_t hits = status.number("hit_bytes");
  fmt::print("{}:\n", point);
  row("directory", status.directory);
  row("state", status.reason.empty() ? status.state : status.state + ": " + status.reason);
  row("size", limit == status.number("capacity_bytes")
                  ? bytes("limit_bytes")
                  : fmt::format("{} ({} configured, but the disk lacks free space)",
                                bytes("limit_bytes"), bytes("capacity_bytes")));
  row("used", bytes("used_bytes") + percentOf(status.number("used_bytes"), limit));
  row("pinned", bytes("pinned_bytes"));
  row("hits", bytes("hit_bytes") + percentOf(hits, hits + status.number("miss_bytes")));
  row("misses", bytes("miss_bytes"));
  row("stored", fmt::format("{} ({} skipped because the disk was too slow)", bytes("stored_bytes"),
                            bytes("skipped_bytes")));
  row("evicted", bytes("evicted_bytes"));
  row("errors", fmt::format("{} checksum, {} I/O, {} timeouts", status.number("checksum_errors"),
                            status.number("io_errors"), status.number("timeouts")));
}

nlohmann::json cacheStatusJson(const std::string& point, const CacheStatus& status) {
  nlohmann::json json = {{"mounted_on", point}, {"state", status.state}};
  if (status.state == "off") return json;
  json["reason"] = status.reason;
  json["directory"] = status.directory;
  for (const auto& [name, value] : status.numbers)
    if (name != "clock") json[name] = value;
  return json;
}

int showMounts(const std::vector<std::string>& paths, bool json) {
  auto all = nlohmann::json::array();
  const int result = forEachMount(kCache.name, paths, [&](const Mount& mount) {
    const auto status = readCacheStatus(mount.point);
    if (const int code = status.errnoOrZero(); code != 0)
      return failure(kCache.name, mount.point + ": " + std::strerror(code), code);
    if (json)
      all.push_back(cacheStatusJson(mount.point, *status));
    else
      printCacheStatus(mount.point, *status);
    return 0;
  });
  if (json) printJson(all);
  return result;
}

int showFiles(CacheJob job, bool json) {
  int result = 0;
  auto all = nlohmann::json::array();
  for (const auto& path : std::exchange(job.paths, {})) {
    job.paths = {path};
    const auto totals = runCacheJob(job);
    if (result == 0) result = totals.code;
    if (totals.code != 0 && totals.files == 0) continue;
    all.push_back({{"path", path},
                   {"files", totals.files},
                   {"size_bytes", totals.sizeBytes},
                   {"cached_bytes", totals.bytes},
                   {"pinned_bytes", totals.pinnedBytes}});
    if (!json)
      fmt::print("{}: {} of {} cached{}, {} pinned, {} {}\n", printable(path),
                 formatBytes(totals.bytes), formatBytes(totals.sizeBytes),
                 percentOf(totals.bytes, totals.sizeBytes), formatBytes(totals.pinnedBytes),
                 totals.files, totals.files == 1 ? "file" : "files");
  }
  if (json) printJson(all);
  return result;
}

int release(CacheJob job, bool drops, bool all, bool json) {
  if (all)
    job.op = drops ? CacheOp::kDropAll : CacheOp::kUnpinAll;
  else
    job.op = drops ? CacheOp::kDrop : CacheOp::kUnpin;
  const auto totals = runCacheJob(job);
  const nlohmann::json result = {{"complete", totals.code == 0},
                                 {"files", totals.files},
                                 {"failures", totals.failures},
                                 {"bytes", totals.bytes}};
  if (json)
    printJson(result);
  else if (!job.quiet && (totals.code == 0 || totals.bytes != 0))
    fmt::print("{} {}\n", drops ? "dropped" : "unpinned", formatBytes(totals.bytes));
  return totals.code;
}

OptionTable cacheJobOptions(CacheJob& job, bool& json) {
  const auto takeThreads = [&job](const std::string& text) -> std::string {
    const ValueRange range{1, kCacheThreadsMax};
    const auto threads = range.parse(text);
    if (!threads) return "--threads takes " + range.describe() + ", not '" + text + "'";
    job.threads = *threads;
    return {};
  };
  return {{"threads", 'j', takeThreads}, {"quiet", 'q', job.quiet}, {"json", 0, json}};
}

int fetchIntoCache(const CacheJob& job, const char* verb, bool json) {
  const auto totals = runCacheJob(job);
  if (json)
    printJson({{"complete", totals.code == 0},
               {"files", totals.files},
               {"failures", totals.failures},
               {"cached_bytes", totals.bytes},
               {"fetched_bytes", totals.fetchedBytes},
               {"seconds", totals.seconds}});
  else if (!job.quiet && (totals.code == 0 || totals.bytes != 0))
    fmt::print("{} {} of {} {} in {:.1f} s; fetched {}\n", verb, formatBytes(totals.bytes),
               totals.files, totals.files == 1 ? "file" : "files", totals.seconds,
               formatBytes(totals.fetchedBytes));
  return totals.code;
}

int runCache(int argc, char** argv) {
  const char* name = kCache.name;
  CacheJob job{name, CacheOp::kQuery};
  bool json = false, all = false, files = false;
  OptionTable table = cacheJobOptions(job, json);
  table.insert(table.end(), {{"all", 'a', all}, {"files", 'f', files}});
  auto [exitStatus, words] = readCommandLine(kCache, argc, argv, table);
  if (exitStatus) return *exitStatus;
  const std::string action = words.empty() ? "status" : words[0];
  if (!words.empty()) job.paths.assign(words.begin() + 1, words.end());
  const bool releases = action == "unpin" || action == "drop";
  if (!releases && action != "status" && action != "pin")
    return usageError(name, "unknown action '" + action + "': expected status, pin, unpin or drop");
  if (all && !releases) return usageError(name, "--all is only for unpin and drop");
  if (files && action != "status") return usageError(name, "--files is only for status");
  if (action == "status" && !files) return showMounts(job.paths, json);
  if (job.paths.empty())
    return usageError(name, all ? "a mount point is required" : "a file or directory is required");
  if (files) return showFiles(std::move(job), json);
  if (releases) return release(std::move(job), action == "drop", all, json);
  job.op = CacheOp::kPin;
  return fetchIntoCache(job, "pinned", json);
}

int runWarmup(int argc, char** argv) {
  CacheJob job{kWarmup.name, CacheOp::kWarm};
  bool json = false;
  auto [exitStatus, paths] = readCommandLine(kWarmup, argc, argv, cacheJobOptions(job, json));
  if (exitStatus) return *exitStatus;
  job.paths = std::move(paths);
  if (job.paths.empty()) return usageError(job.command, "a file or directory is required");
  return fetchIntoCache(job, "cached", json);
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

const Command kCache = {"cache", "show this node's disk cache; pin, unpin or drop files",
                        R"(Usage: tfs cache status [--json] [PATH]...
       tfs cache status --files [OPTION]... PATH...
       tfs cache pin [OPTION]... PATH...
       tfs cache unpin|drop [--all] [OPTION]... PATH...
Manages the disk cache of a mount with -o cache_dir. A directory stands for all files below it.

  status                 show the size, use and hit rate of the cache (default: all mounts)
  pin                    fetch files as tfs warmup does, and exempt them from eviction (root only)
  unpin                  let files be evicted again (root only)
  drop                   remove files from the cache (their owner or root)

  -f, --files            status: show how much of each PATH is cached
  -a, --all              unpin, drop: the whole cache of the mount, with deleted files (root only)
  -j, --threads N        use N threads, 1 to 64 (default: 16)
  -q, --quiet            print neither the progress nor the result of a change
      --json             print JSON

Examples:
  tfs cache status
  tfs cache status --files /mnt/trainfs/datasets/*
  tfs cache pin /mnt/trainfs/models/base
  tfs cache drop --all /mnt/trainfs
)",
                        runCache};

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
