#include "tfs/activity/profile_report.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

using namespace activity;

constexpr size_t kBurstsShownMax = 20, kFilesInTextMax = 10, kTimelineLinesMax = 12;

double secondsOf(uint64_t microseconds) {
  return static_cast<double>(microseconds) / 1e6;
}

double perSecond(const Profile& profile, uint64_t count) {
  return profile.seconds > 0 ? static_cast<double>(count) / profile.seconds : 0;
}

ByteShare shareOf(const char* key, const char* label, uint64_t bytes, uint64_t whole) {
  return {key, label, bytes, std::min(ratio(bytes, whole), 1.0)};
}

void appendTable(std::string& text, const char* title, const std::vector<TableRow>& rows,
                 const std::string& alignment) {
  if (rows.size() < 2) return;
  text += fmt::format("\n{}\n", title);
  for (const auto& line : layOutTable(rows, alignment)) text += "  " + line + "\n";
}

std::vector<TableRow> shareTable(const char* title, const std::vector<ByteShare>& shares) {
  std::vector<TableRow> rows = {{title, "Bytes", "Share"}};
  for (const auto& each : shares)
    rows.push_back({each.label, formatBytes(each.bytes), formatPercent(each.share)});
  return rows;
}

std::vector<TableRow> sizeTable(const Usage& usage) {
  std::vector<TableRow> rows = {{"Size", "Reads", "Writes"}};
  for (size_t size = 0; size < kSizeClasses.size(); ++size)
    rows.push_back({sizeClassLabel(size), std::to_string(usage[kFirstReadSize + size]),
                    std::to_string(usage[kFirstWriteSize + size])});
  return rows;
}

std::vector<TableRow> timelineTable(const std::vector<ProfileSpan>& timeline) {
  std::vector<TableRow> rows = {{"From", "Read", "Write", "Metadata/s", "Threads waiting"}};
  const size_t step = (timeline.size() + kTimelineLinesMax - 1) / kTimelineLinesMax;
  for (size_t first = 0; first < timeline.size(); first += step) {
    ProfileSpan span = timeline[first];
    for (size_t i = first + 1; i < std::min(first + step, timeline.size()); ++i)
      span.add(timeline[i]);
    rows.push_back({fmt::format("{:.0f} s", span.start),
                    formatByteRate(span.perSecond(span.readBytes)),
                    formatByteRate(span.perSecond(span.writtenBytes)),
                    formatCount(span.perSecond(span.metadataOps)),
                    fmt::format("{:.2f}", span.perSecond(span.blockedMicroseconds) / 1e6)});
  }
  return rows;
}

std::string wrapped(const std::string& paragraph) {
  constexpr size_t kWidth = 96;
  std::string text;
  for (size_t at = 0; at < paragraph.size();) {
    size_t end =
        paragraph.size() - at <= kWidth ? paragraph.size() : paragraph.rfind(' ', at + kWidth);
    if (end <= at || end == std::string::npos) end = paragraph.size();
    text += (at == 0 ? "* " : "  ") + paragraph.substr(at, end - at) + "\n";
    at = end + 1;
  }
  return text;
}

nlohmann::json spanJson(const ProfileSpan& span) {
  return {{"start_seconds", span.start},
          {"seconds", span.seconds},
          {"read_bytes", span.readBytes},
          {"write_bytes", span.writtenBytes},
          {"metadata_operations", span.metadataOps},
          {"blocked_seconds", secondsOf(span.blockedMicroseconds)}};
}

nlohmann::json sharesJson(const std::vector<ByteShare>& shares) {
  auto json = nlohmann::json::object();
  for (const auto& each : shares) json[each.key] = {{"bytes", each.bytes}, {"share", each.share}};
  return json;
}

nlohmann::json transfersJson(const Profile& profile, bool reads) {
  const Usage& usage = profile.usage;
  const uint64_t requests = usage[reads ? kReads : kWrites];
  const uint64_t sequential = usage[reads ? kSequentialReads : kSequentialWrites];
  auto sizes = nlohmann::json::array();
  for (size_t size = 0; size < kSizeClasses.size(); ++size)
    sizes.push_back({{"up_to_bytes", kSizeClasses.at(size)},
                     {"requests", usage[(reads ? kFirstReadSize : kFirstWriteSize) + size]}});
  return {{"requests", requests},
          {"bytes_per_second", perSecond(profile, usage[reads ? kReadBytes : kWriteBytes])},
          {"latency_us", ratio(usage[reads ? kReadTime : kWriteTime], requests)},
          {"sequential_share", ratio(sequential, requests)},
          {"random_share", ratio(requests - sequential, requests)},
          {"sizes", sizes}};
}

}  // namespace

// Each level is measured against the bytes that reach it.
std::vector<ByteShare> cacheShares(const Usage& usage) {
  const uint64_t read = usage[kReadBytes], inMemory = std::min(usage[kMemoryHitBytes], read);
  const uint64_t fetched = usage[kNodeBytes] + usage[kRackBytes] + usage[kRemoteBytes];
  return {
      shareOf("memory_cache", "memory cache", inMemory, read),
      shareOf("read_ahead", "read-ahead", usage[kPrefetchHitBytes], read - inMemory),
      shareOf("disk_cache", "disk cache", usage[kDiskHitBytes], usage[kDiskHitBytes] + fetched)};
}

std::vector<ByteShare> localityShares(const Usage& usage) {
  const uint64_t all = usage[kNodeBytes] + usage[kRackBytes] + usage[kRemoteBytes];
  return {shareOf("node", "this node", usage[kNodeBytes], all),
          shareOf("rack", "this rack", usage[kRackBytes], all),
          shareOf("remote", "remote", usage[kRemoteBytes], all)};
}

std::vector<TableRow> requestTable(const Profile& profile) {
  const Usage& usage = profile.usage;
  const auto row = [&](const char* kind, Counter count, Counter time) -> TableRow {
    return {kind, std::to_string(usage[count]),
            usage[count] == 0 ? "-" : formatLatency(ratio(usage[time], usage[count]))};
  };
  const auto transfers = [&](TableRow cells, Counter count, Counter bytes, Counter sequential) {
    const double share = ratio(usage[sequential], usage[count]);
    cells.insert(cells.end(),
                 {formatBytes(usage[bytes]), formatByteRate(perSecond(profile, usage[bytes])),
                  usage[count] == 0 ? "-" : formatPercent(share),
                  usage[count] == 0 ? "-" : formatPercent(1 - share)});
    return cells;
  };
  return {{"Kind", "Requests", "Latency", "Bytes", "Throughput", "Sequential", "Random"},
          transfers(row("read", kReads, kReadTime), kReads, kReadBytes, kSequentialReads),
          transfers(row("write", kWrites, kWriteTime), kWrites, kWriteBytes, kSequentialWrites),
          row("metadata", kMetadataOps, kMetadataTime),
          row("fsync, close", kSyncs, kSyncTime)};
}

std::vector<TableRow> burstTable(const Profile& profile) {
  auto bursts = writeBursts(profile.timeline);
  std::ranges::sort(bursts, std::greater{}, &ProfileSpan::writtenBytes);
  if (bursts.size() > kBurstsShownMax) bursts.resize(kBurstsShownMax);
  std::ranges::sort(bursts, {}, &ProfileSpan::start);
  std::vector<TableRow> rows = {{"From", "Length", "Written", "Throughput", "Blocked"}};
  for (const auto& burst : bursts)
    rows.push_back({fmt::format("{:.0f} s", burst.start), fmt::format("{:.0f} s", burst.seconds),
                    formatBytes(burst.writtenBytes),
                    formatByteRate(burst.perSecond(burst.writtenBytes)),
                    formatLatency(static_cast<double>(burst.blockedMicroseconds))});
  return rows;
}

std::vector<TableRow> slowFileTable(const Profile& profile) {
  std::vector<TableRow> rows = {{"Time", "Requests", "Read", "Written", "File"}};
  for (const auto& file : profile.files)
    rows.push_back({formatLatency(static_cast<double>(file.microseconds)),
                    std::to_string(file.requests), formatBytes(file.readBytes),
                    formatBytes(file.writtenBytes), file.path});
  return rows;
}

std::string sizeClassLabel(size_t sizeClass) {
  return fmt::format("up to {} KiB", kSizeClasses.at(sizeClass) >> 10);
}

std::string blockedSentence(const Profile& profile) {
  const Usage& usage = profile.usage;
  auto text = fmt::format(
      "Blocked on the file system for {:.2f} s, summed over threads: {:.2f} threads on average.",
      secondsOf(usage[kBlockedTime]), perSecond(profile, usage[kBlockedTime]) / 1e6);
  if (usage[kThrottledTime] != 0)
    text += fmt::format(" Limits (tfs qos) caused {} of the latency.",
                        formatPercent(ratio(usage[kThrottledTime], usage.microseconds())));
  return text;
}

std::vector<std::string> profileNotes(const Profile& profile) {
  const Usage& usage = profile.usage;
  std::vector<std::string> notes;
  if (usage.requests() == 0)
    notes.emplace_back(fmt::format(
        "No request was seen. The processes must use {} on a mount with a current client, and keep "
        "the variable {}.",
        printable(profile.fsname), kProfileVariable));
  notes.emplace_back(fmt::format(
      "The kernel's page cache hides its hits, so a read() or a mapping that finds its data there "
      "is not counted. Its misses appear in the kernel's request sizes, including its read-ahead; "
      "they were {} of the bytes read.",
      formatPercent(ratio(usage[kPageCacheFillBytes], usage[kReadBytes]))));
  if (profile.systemCallReadBytes)
    notes.emplace_back(fmt::format(
        "For comparison, the command's read() calls on this node returned {} from all file "
        "systems and pipes.",
        formatBytes(*profile.systemCallReadBytes)));
  if (const double own = ratio(usage[kReadBytes], usage[kMountReadBytes]); own != 0 && own < 0.99)
    notes.emplace_back(fmt::format(
        "Cache hits and locality are estimates: they are counted per mount, and this job caused "
        "{} of its mounts' reads.",
        formatPercent(own)));
  if (profile.hasGap)
    notes.emplace_back(
        "The leader of MDT0000 changed, so up to two reports of each mount are missing.");
  return notes;
}

std::string profileText(const Profile& profile) {
  std::string text = fmt::format("I/O profile of {}\n{:.1f} s on {}; mounts: {}, threads: {}",
                                 printable(profile.title), profile.seconds,
                                 printable(profile.fsname), profile.mounts, profile.threads);
  if (profile.exitStatus) text += fmt::format(", exit status: {}", *profile.exitStatus);
  text += "\n" + blockedSentence(profile) + "\n";
  appendTable(text, "Requests", requestTable(profile), "lrrrrrr");
  appendTable(text, "Over time", timelineTable(profile.timeline), "rrrrr");
  appendTable(text, "Request sizes", sizeTable(profile.usage), "lrr");
  appendTable(text, "Cache hits", shareTable("Level", cacheShares(profile.usage)), "lrr");
  appendTable(text, "Read from OSTs", shareTable("Place", localityShares(profile.usage)), "lrr");
  appendTable(text, "Write bursts, such as checkpoints", burstTable(profile), "rrrrr");
  auto files = slowFileTable(profile);
  files.resize(std::min(files.size(), kFilesInTextMax + 1));
  appendTable(text, "Slowest files", files, "rrrrl");
  text += "\n";
  for (const auto& note : profileNotes(profile)) text += wrapped(note);
  return text;
}

nlohmann::json profileJson(const Profile& profile) {
  const Usage& usage = profile.usage;
  auto timeline = nlohmann::json::array(), bursts = timeline, files = timeline;
  for (const auto& span : profile.timeline) timeline.push_back(spanJson(span));
  for (const auto& burst : writeBursts(profile.timeline)) bursts.push_back(spanJson(burst));
  for (const auto& file : profile.files)
    files.push_back({{"path", file.path},
                     {"fid", formatFid(file.inode)},
                     {"seconds", secondsOf(file.microseconds)},
                     {"requests", file.requests},
                     {"read_bytes", file.readBytes},
                     {"write_bytes", file.writtenBytes}});
  const auto orNull = [](const auto& value) {
    return value ? nlohmann::json(*value) : nlohmann::json();
  };
  return {{"fsname", profile.fsname},
          {"name", profile.title},
          {"seconds", profile.seconds},
          {"exit_status", orNull(profile.exitStatus)},
          {"complete", !profile.hasGap},
          {"mounts", profile.mounts},
          {"threads", profile.threads},
          {"read_bytes", usage[kReadBytes]},
          {"write_bytes", usage[kWriteBytes]},
          {"page_cache_fill_bytes", usage[kPageCacheFillBytes]},
          {"direct_read_bytes", usage[kDirectReadBytes]},
          {"system_call_read_bytes", orNull(profile.systemCallReadBytes)},
          {"blocked_seconds", secondsOf(usage[kBlockedTime])},
          {"limited_seconds", secondsOf(usage[kThrottledTime])},
          {"p99_us", usage.latencyQuantile(0.99)},
          {"read", transfersJson(profile, true)},
          {"write", transfersJson(profile, false)},
          {"metadata",
           {{"requests", usage[kMetadataOps]},
            {"latency_us", ratio(usage[kMetadataTime], usage[kMetadataOps])}}},
          {"sync",
           {{"requests", usage[kSyncs]}, {"latency_us", ratio(usage[kSyncTime], usage[kSyncs])}}},
          {"cache_hits", sharesJson(cacheShares(usage))},
          {"locality", sharesJson(localityShares(usage))},
          {"timeline", timeline},
          {"write_bursts", bursts},
          {"slowest_files", files},
          {"notes", profileNotes(profile)}};
}

}  // namespace trainfs::tfs
