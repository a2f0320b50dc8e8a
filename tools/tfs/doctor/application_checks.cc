// The checks of `tfs doctor` for what jobs do: access patterns and cache hits.
#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "tfs/doctor/examination.h"

namespace trainfs::tfs {
namespace {

using namespace activity;

constexpr double kStormOpsPerSecond = 500, kStormBytesPerOp = 512;
constexpr double kSmallReadsPerSecond = 50;

void checkMetadataStorm(Examination& exam, const std::string& job, const Usage& usage) {
  const Observation& seen = exam.seen;
  const double rate = seen.perSecond(usage[kMetadataOps]);
  const double share = ratio(usage[kMetadataOps], seen.change.total[kMetadataOps]);
  if (rate < kStormOpsPerSecond || share < 0.25 ||
      ratio(usage.bytes(), usage[kMetadataOps]) >= kStormBytesPerOp)
    return;
  const bool reachesMds = 50 * usage[kMdsRequests] >= usage[kMetadataOps];
  exam.findings.push_back(
      {{Rank::kMetadataStorm, "metadata", "metadata_storm", reachesMds ? "mds" : "fuse"},
       job,
       fmt::format("job {} causes a metadata storm: {} operations/s", job, formatCount(rate)),
       {fmt::format("that is {} of all metadata operations, and it moves only {}",
                    formatPercent(share), formatByteRate(seen.perSecond(usage.bytes()))),
        fmt::format("about {} requests/s reach the MDS",
                    formatCount(seen.perSecond(usage[kMdsRequests])))},
       fmt::format("tfs qos set --job {} --ops {:.0f} {}", shellWord(job),
                   std::min(rate / 4, 1000.0), exam.place),
       rate});
}

void checkSmallReads(Examination& exam, const std::string& job, const Usage& usage) {
  const Observation& seen = exam.seen;
  const double rate = seen.perSecond(usage[kSmallRandomReads]);
  const double share = ratio(usage[kSmallRandomReads], usage[kReads]);
  if (rate < kSmallReadsPerSecond || share < 0.6 ||
      (seen.concurrency(usage[kReadTime]) < 0.05 && rate < 2000))
    return;
  DoctorFinding finding{
      {Rank::kSmallReads, "access", "small_random_reads", "application"},
      job,
      fmt::format("job {} makes tiny random reads: {} per second", job, formatCount(rate)),
      {fmt::format("{} of its reads are random and at most 16 KiB; the average is {} and takes {}",
                   formatPercent(share), formatBytes(usage[kReadBytes] / usage[kReads]),
                   formatLatency(ratio(usage[kReadTime], usage[kReads]))),
       "it gets only " + formatByteRate(seen.perSecond(usage[kReadBytes]))},
      "read whole records of 256 KiB or more, or shuffle shards instead of samples; or fetch the "
      "file first: tfs warmup FILE",
      seen.concurrency(usage[kReadTime])};
  const auto file = std::ranges::find(seen.change.files, job, &FileUse::job);
  if (file != seen.change.files.end())
    finding.evidence.push_back("its busiest file is " + file->path);
  if (2 * usage[kDirectReadBytes] > usage[kReadBytes])
    finding.remedy = "do not use O_DIRECT, which bypasses the caches in memory; " + finding.remedy;
  exam.findings.push_back(std::move(finding));
}

void checkJobs(Examination& exam) {
  std::map<std::string, Usage> jobs;
  for (const auto& job : exam.seen.change.jobs)
    if (!job.usage.isEmpty()) jobs[job.key.name] += job.usage;
  for (const auto& [name, usage] : jobs) {
    const double limited = ratio(usage[kThrottledTime], usage.microseconds());
    if (limited < 0.5) {
      checkMetadataStorm(exam, name, usage);
      checkSmallReads(exam, name, usage);
      continue;
    }
    exam.findings.push_back({{Rank::kAdvice, "access", "job_limited", ""},
                             name,
                             fmt::format("job {} mostly waits for a limit", name),
                             {"limits cause " + formatPercent(limited) + " of its latency"},
                             "if that is not intended: tfs qos list " + exam.place,
                             1 + limited});
  }
  const Usage& all = exam.seen.change.total;
  exam.checks.push_back(
      {"access", all[kReads] == 0
                     ? "no reads"
                     : fmt::format("reads average {}, and {} are sequential",
                                   formatBytes(all[kReadBytes] / all[kReads]),
                                   formatPercent(ratio(all[kSequentialReads], all[kReads])))});
}

// Empty if a cache of the mount has room, so that the data must have been dropped for another
// reason, such as a change.
std::string whyCachesAreFull(const ObservedMount& mount) {
  const auto isFull = [&](const char* used, const char* limit) {
    return 4 * mount.fact(used) >= 3 * mount.fact(limit);
  };
  const uint64_t memory = mount.fact("memory_cache.limit_bytes"),
                 workingSet = mount.fact("working_set_bytes");
  if (mount.facts.contains("disk_cache.limit_bytes"))
    return isFull("disk_cache.bytes", "disk_cache.limit_bytes")
               ? "the disk cache is full at " + formatBytes(mount.fact("disk_cache.limit_bytes"))
               : "";
  if (memory == 0) return "the memory cache is off, and there is no disk cache";
  if (isFull("memory_cache.bytes", "memory_cache.limit_bytes") || workingSet > memory)
    return "the memory cache holds at most " + formatBytes(memory) + ", and there is no disk cache";
  if (mount.isLosingMemoryCache || mount.load.memoryAvailable.value_or(1) < 0.1)
    return "the node is short of memory for caches, and there is no disk cache";
  return {};
}

void checkCache(Examination& exam, const ObservedMount& mount) {
  const Observation& seen = exam.seen;
  const Usage& usage = mount.usage;
  const uint64_t uncacheable =
      mount.facts.contains("disk_cache.limit_bytes") ? 0 : usage[kDirectReadBytes];
  const uint64_t cacheable = usage[kReadBytes] - std::min(usage[kReadBytes], uncacheable);
  const uint64_t again = std::min(usage[kRereadBytes], cacheable);
  const uint64_t hits = std::min(usage[kMemoryHitBytes] + usage[kDiskHitBytes], again);
  // What an OST on the same node has in its page cache needs no other cache.
  const uint64_t missed = std::min(again - hits, usage[kOstBytes]);
  const std::string full = whyCachesAreFull(mount);
  if (seen.perSecond(missed) < kMiB || ratio(missed, cacheable) < 0.4 || full.empty()) return;
  const uint64_t workingSet = mount.fact("working_set_bytes");
  const uint64_t wantedMib = std::max<uint64_t>((workingSet + (workingSet / 4)) / kMiB, 64);
  const auto size =
      wantedMib < 4096 ? fmt::format("{}M", wantedMib) : fmt::format("{}G", (wantedMib / 1024) + 1);
  const std::string point = shellWord(mount.name.substr(mount.name.find(':') + 1));
  const bool fitsInMemory =
      !mount.facts.contains("disk_cache.limit_bytes") &&
      wantedMib * kMiB > mount.fact("memory_cache.limit_bytes") &&
      wantedMib * kMiB < mount.fact("memory.available_bytes") + mount.fact("memory_cache.bytes");
  exam.findings.push_back(
      {{Rank::kSmallCache, "cache", "cache_too_small", "memory"},
       mount.name,
       fmt::format("the cache of {} is too small for the {} that it keeps reading", mount.name,
                   formatBytes(workingSet)),
       {fmt::format("{} of its reads are repeats, but only {} of those hit a cache",
                    formatPercent(ratio(again, cacheable)), formatPercent(ratio(hits, again))),
        full, "it fetches " + formatByteRate(seen.perSecond(missed)) + " again"},
       fitsInMemory
           ? fmt::format("on {}: mount -o remount,memory_cache={} {}", mount.node, size, point)
           : fmt::format("on {}, mount {} again with -o cache_dir=LOCAL_DISK,cache_size={}",
                         mount.node, point, size),
       seen.perSecond(missed)});
}

void checkCaches(Examination& exam) {
  for (const auto& mount : exam.seen.mounts) checkCache(exam, mount);
  const Usage& all = exam.seen.change.total;
  const auto share = [&](Counter part) {
    return formatPercent(std::min(ratio(all[part], all[kReadBytes]), 1.0));
  };
  exam.checks.push_back(
      {"cache",
       all[kReadBytes] == 0
           ? "no reads"
           : fmt::format("{} of the reads are repeats; hits: memory {}, disk {}, read-ahead {}",
                         share(kRereadBytes), share(kMemoryHitBytes), share(kDiskHitBytes),
                         share(kPrefetchHitBytes))});
}

}  // namespace

void checkApplications(Examination& exam) {
  checkJobs(exam);
  checkHotFiles(exam);
  checkCaches(exam);
}

}  // namespace trainfs::tfs
