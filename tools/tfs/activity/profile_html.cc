// The report of `tfs profile` as one HTML page with plots.
#include <spdlog/fmt/fmt.h>

#include "admin/output/html.h"
#include "admin/output/sizes.h"
#include "tfs/activity/profile_report.h"

namespace trainfs::tfs {
namespace {

using namespace activity;

Html textTable(const std::vector<TableRow>& rows, const std::string& alignment) {
  if (rows.size() < 2) return Html::element("p", {{"class", "dim"}}, "None.");
  std::vector<std::vector<Html>> cells;
  for (const auto& row : rows) cells.emplace_back(row.begin(), row.end()).resize(alignment.size());
  return htmlTable(cells, alignment);
}

Html shareBars(const char* title, const std::vector<ByteShare>& shares) {
  std::vector<std::vector<Html>> cells = {{title, "Bytes", "Share", ""}};
  for (const auto& each : shares)
    cells.push_back(
        {each.label, formatBytes(each.bytes), formatPercent(each.share), htmlBar(each.share)});
  return htmlTable(cells, "lrrl");
}

Html sizeBars(const Usage& usage) {
  std::vector<std::vector<Html>> cells = {{"Size", "Reads", "", "Writes", ""}};
  for (size_t size = 0; size < kSizeClasses.size(); ++size) {
    const uint64_t reads = usage[kFirstReadSize + size], writes = usage[kFirstWriteSize + size];
    cells.push_back({sizeClassLabel(size), std::to_string(reads),
                     htmlBar(ratio(reads, usage[kReads])), std::to_string(writes),
                     htmlBar(ratio(writes, usage[kWrites]))});
  }
  return htmlTable(cells, "lrlrl");
}

// Each span is a step.
ChartSeries seriesOf(const Profile& profile, const char* name, uint64_t ProfileSpan::* count,
                     double unit = 1) {
  ChartSeries series{name, {}};
  for (const auto& span : profile.timeline)
    for (const double time : {span.start, span.start + span.seconds})
      series.points.emplace_back(time, span.perSecond(span.*count) / unit);
  return series;
}

Html timelineCharts(const Profile& profile) {
  if (profile.timeline.empty()) return {};
  const auto section = [&](const char* id, Chart chart) {
    chart.lastX = profile.timeline.back().start + profile.timeline.back().seconds;
    chart.formatX = [](double seconds) {
      return seconds < 100 ? fmt::format("{:.2g} s", seconds) : fmt::format("{:.0f} s", seconds);
    };
    return htmlSection(id, chart.title, htmlChart(chart));
  };
  const auto plain = [](double value) {
    return value < 100 ? fmt::format("{:.3g}", value) : formatCount(value);
  };
  return section("throughput",
                 {.title = "Throughput",
                  .formatY = formatByteRate,
                  .isBinary = true,
                  .series = {seriesOf(profile, "read", &ProfileSpan::readBytes),
                             seriesOf(profile, "write", &ProfileSpan::writtenBytes)}}) +
         section(
             "blocked",
             {.title = "Threads blocked on the file system",
              .formatY = plain,
              .series = {seriesOf(profile, "threads", &ProfileSpan::blockedMicroseconds, 1e6)}}) +
         section("metadata",
                 {.title = "Metadata operations",
                  .formatY = plain,
                  .series = {seriesOf(profile, "per second", &ProfileSpan::metadataOps)}});
}

}  // namespace

std::string profileHtml(const Profile& profile) {
  const Usage& usage = profile.usage;
  const Html summary =
      htmlFigures({{fmt::format("{:.1f} s", profile.seconds), "duration"},
                   {formatBytes(usage[kReadBytes]), "read"},
                   {formatBytes(usage[kWriteBytes]), "written"},
                   {formatCount(static_cast<double>(usage[kMetadataOps])), "metadata operations"},
                   {std::to_string(profile.mounts), "mounts"},
                   {std::to_string(profile.threads), "threads"}}) +
      Html::element("p", blockedSentence(profile)) + textTable(requestTable(profile), "lrrrrrr");
  Html notes;
  for (const auto& note : profileNotes(profile)) notes += Html::element("p", note);
  const Html sections =
      htmlSection("summary", "Summary", summary, true) + timelineCharts(profile) +
      htmlSection("sizes", "Request sizes", sizeBars(usage)) +
      htmlSection("caches", "Cache hits", shareBars("Level", cacheShares(usage))) +
      htmlSection("locality", "Read from OSTs", shareBars("Place", localityShares(usage))) +
      htmlSection("bursts", "Write bursts, such as checkpoints",
                  textTable(burstTable(profile), "rrrrr")) +
      htmlSection("notes", "What this report does not see", notes) +
      htmlSection("files", "Slowest files", textTable(slowFileTable(profile), "rrrrl"), true);
  return Html::page("I/O profile of " + profile.title,
                    Html::element("h1", "I/O profile on " + profile.fsname) +
                        Html::element("p", Html::element("code", profile.title)) +
                        Html::element("main", sections));
}

}  // namespace trainfs::tfs
