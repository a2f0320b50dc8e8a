// tfs cache: shows the disk cache of a mount, and pins, unpins or drops its data.
#include <spdlog/fmt/fmt.h>

#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/cluster/mounts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "tfs/cache/cache_commands.h"
#include "tfs/cache/cache_job.h"
#include "tfs/cache/cache_status.h"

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
  const auto mounts = trainfsMounts();
  int result = 0;
  auto fail = [&](const std::string& what, int code) {
    warning(kCache.name, what);
    if (result == 0) result = code;
  };
  std::vector<std::string> points;
  for (const auto& path : paths) {
    const Mount* mount = mountOf(mounts, path);
    if (mount == nullptr)
      fail("'" + path + "' is not on a mounted trainfs file system", ENOTTY);
    else if (std::ranges::find(points, mount->point) == points.end())
      points.push_back(mount->point);
  }
  if (paths.empty()) {
    for (const auto& mount : mounts) points.push_back(mount.point);
    if (points.empty()) fail("no trainfs file system is mounted", ENODEV);
  }
  auto all = nlohmann::json::array();
  for (const auto& point : points) {
    const auto status = readCacheStatus(point);
    if (!status)
      fail(point + ": " + std::strerror(status.error().code()), status.error().code());
    else if (json)
      all.push_back(cacheStatusJson(point, *status));
    else
      printCacheStatus(point, *status);
  }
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
  const auto totals = runCacheJob(job);
  if (json || !job.quiet) printWarmup(totals, "pinned", json);
  return totals.code;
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

}  // namespace trainfs::tfs
