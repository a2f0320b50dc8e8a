#include "admin/reports/top_rows.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>

#include "admin/cluster/file_systems.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "admin/services/activity_client.h"
#include "admin/services/quota_owner.h"

namespace trainfs::tfs {
namespace {

using namespace activity;

constexpr size_t kNameColumnMax = 40;

std::vector<TopRow> jobRows(TopBy by, const View& change, const View& now) {
  std::map<std::pair<std::string, uint32_t>, TopRow> rows;
  std::map<uint32_t, std::string> users;
  for (size_t i = 0; i < now.jobs.size(); ++i) {
    const JobUse& job = now.jobs[i];
    auto& user = users[job.key.uid];
    if (user.empty()) user = ownerName({QuotaKind::kUser, job.key.uid});
    TopRow& row = rows[{by == TopBy::kJob ? job.key.name : "", job.key.uid}];
    row.name = by == TopBy::kJob ? job.key.name : user;
    row.detail = by == TopBy::kJob ? user : std::to_string(job.key.uid);
    row.uid = job.key.uid;
    row.recent += change.jobs[i].usage;
    row.total += job.usage;
    row.mounts = std::max(row.mounts, job.mounts);
    row.threads += job.threads;
  }
  std::vector<TopRow> all;
  for (auto& [key, row] : rows) all.push_back(std::move(row));
  return all;
}

// A file's requests are not told apart, so they all count as reads or all as writes.
TopRow fileRow(const Mount& mount, const FileUse& file) {
  TopRow row{.name = displayPath(mount, file),
             .detail = file.job,
             .mounts = file.mounts,
             .threads = file.threads,
             .file = file};
  const bool reads = file.readBytes >= file.writtenBytes;
  row.recent[kReadBytes] = file.readBytes;
  row.recent[kWriteBytes] = file.writtenBytes;
  row.recent[reads ? kReads : kWrites] = file.requests;
  row.recent[reads ? kReadTime : kWriteTime] = file.microseconds;
  row.total = row.recent;
  return row;
}

double meanLatency(const Usage& usage) {
  return ratio(usage.microseconds(), usage.requests());
}

double sortValue(const TopTable& table, const TopRow& row, TopSort sort) {
  switch (sort) {
    case TopSort::kWait:
      return waitingOf(table, row);
    case TopSort::kBytes:
      return static_cast<double>(row.recent.bytes());
    case TopSort::kOps:
      return static_cast<double>(row.recent.requests());
    case TopSort::kLatency:
      return meanLatency(row.recent);
    case TopSort::kTotal:
      break;
  }
  return static_cast<double>(row.total.bytes());
}

// The columns between the rates and the name differ by view.
struct TopColumn {
  const char* title;
  std::string (*cell)(const TopTable& table, const TopRow& row);
};

std::string latencyCell(uint64_t microseconds, uint64_t requests) {
  return requests == 0 ? "-" : formatLatency(ratio(microseconds, requests));
}

template <Counter kPart>
std::string ostPartCell(const TopTable& /*table*/, const TopRow& row) {
  return latencyCell(row.recent[kPart], row.recent[kOstRequests]);
}

std::vector<TopColumn> columnsOf(TopBy by) {
  using Table = const TopTable&;
  using Row = const TopRow&;
  std::vector<TopColumn> columns = {
      {"READ", [](Table t, Row r) { return formatByteRate(t.perSecond(r.recent[kReadBytes])); }},
      {"WRITE", [](Table t, Row r) { return formatByteRate(t.perSecond(r.recent[kWriteBytes])); }},
      {"IOPS",
       [](Table t, Row r) {
         return formatCount(t.perSecond(r.recent[kReads] + r.recent[kWrites]));
       }},
      {"LATENCY",
       [](Table, Row r) { return latencyCell(r.recent.microseconds(), r.recent.requests()); }},
      {"WAIT", [](Table t, Row r) { return fmt::format("{:.2f}", waitingOf(t, r)); }}};
  if (by == TopBy::kFile) {
    columns.push_back({"MOUNTS", [](Table, Row r) { return std::to_string(r.mounts); }});
    columns.push_back({"STRIPES", [](Table, Row r) {
                         return r.file->stripes == 0 ? "-" : std::to_string(r.file->stripes);
                       }});
    return columns;
  }
  columns.insert(columns.begin() + 4, {"P99", [](Table, Row r) {
                                         const uint64_t bound = r.recent.latencyQuantile(0.99);
                                         return latencyCell(bound, bound == 0 ? 0 : 1);
                                       }});
  if (by == TopBy::kOst) {
    columns.push_back({"WIRE", ostPartCell<kWireTime>});
    columns.push_back({"SERVER", ostPartCell<kServerTime>});
    columns.push_back({"DISK", ostPartCell<kDiskTime>});
  } else {
    columns.insert(columns.begin() + 3, {"META/S", [](Table t, Row r) {
                                           return formatCount(t.perSecond(r.recent[kMetadataOps]));
                                         }});
    columns.push_back({"LIMITED", [](Table, Row r) {
                         return r.recent[kThrottledTime] == 0
                                    ? "-"
                                    : formatPercent(
                                          ratio(r.recent[kThrottledTime], r.recent.microseconds()));
                       }});
  }
  columns.push_back({"TOTAL READ", [](Table, Row r) { return formatBytes(r.total[kReadBytes]); }});
  columns.push_back({"WRITTEN", [](Table, Row r) { return formatBytes(r.total[kWriteBytes]); }});
  return columns;
}

std::string topName(const std::string& name) {
  const std::string text = printable(name);
  const std::string cut = cutToWidth(text, kNameColumnMax);
  return cut == text ? text : cutToWidth(text, kNameColumnMax - 3) + "...";
}

nlohmann::json rowJson(const TopTable& table, const TopRow& row) {
  const Usage& recent = row.recent;
  const auto mean = [&](Counter time, Counter count) { return ratio(recent[time], recent[count]); };
  nlohmann::json json = {{"read_bytes", row.total[kReadBytes]},
                         {"write_bytes", row.total[kWriteBytes]},
                         {"operations", row.total.requests()},
                         {"read_bytes_per_second", table.perSecond(recent[kReadBytes])},
                         {"write_bytes_per_second", table.perSecond(recent[kWriteBytes])},
                         {"operations_per_second", table.perSecond(recent.requests())},
                         {"latency_us", meanLatency(recent)},
                         {"waiting", waitingOf(table, row)}};
  if (row.file) return json;
  json["reads"] = row.total[kReads];
  json["writes"] = row.total[kWrites];
  json["read_latency_us"] = mean(kReadTime, kReads);
  json["write_latency_us"] = mean(kWriteTime, kWrites);
  json["p99_us"] = recent.latencyQuantile(0.99);
  if (table.by == TopBy::kOst && &row != &table.all) {
    json["queue_us"] = mean(kQueueTime, kOstRequests);
    json["wire_us"] = mean(kWireTime, kOstRequests);
    json["server_us"] = mean(kServerTime, kOstRequests);
    json["disk_us"] = mean(kDiskTime, kOstRequests);
    return json;
  }
  json["metadata_operations"] = row.total[kMetadataOps];
  json["metadata_operations_per_second"] = table.perSecond(recent[kMetadataOps]);
  json["metadata_latency_us"] = mean(kMetadataTime, kMetadataOps);
  json["limited_share"] = ratio(recent[kThrottledTime], recent.microseconds());
  return json;
}

}  // namespace

Query topQuery(TopBy by) {
  constexpr std::array<uint32_t, 5> kParts = {Query::kJobs, Query::kJobs, Query::kMounts,
                                              Query::kOsts, Query::kFiles};
  return {kParts.at(static_cast<size_t>(by))};
}

TopTable makeTopTable(const Mount& mount, TopBy by, TopSort sort, const View& before,
                      const View& now) {
  const View change = changeBetween(before, now);
  TopTable table{.by = by,
                 .seconds = static_cast<double>(change.uptimeMilliseconds) / 1000,
                 .complete = now.complete,
                 .all = {.recent = change.total, .total = now.total}};
  if (by == TopBy::kJob || by == TopBy::kUser) table.rows = jobRows(by, change, now);
  for (size_t i = 0; by == TopBy::kClient && i < now.mounts.size(); ++i)
    table.rows.push_back({.name = now.mounts[i].name,
                          .detail = now.mounts[i].node,
                          .recent = change.mounts[i].usage,
                          .total = now.mounts[i].usage});
  for (size_t i = 0; by == TopBy::kOst && i < now.osts.size(); ++i)
    table.rows.push_back({.name = targetLabel(mount.fsname, "OST", now.osts[i].index),
                          .recent = change.osts[i].usage,
                          .total = now.osts[i].usage});
  if (by == TopBy::kFile) {
    table.seconds = now.fileWindowMilliseconds / 1000.0;
    for (const auto& file : now.files) table.rows.push_back(fileRow(mount, file));
  }
  if (!now.complete || by == TopBy::kFile) {
    table.all.recent = {};
    for (const auto& row : table.rows) table.all.recent += row.recent;
  }
  if (!now.complete)
    for (const auto& row : table.rows) table.all.total += row.total;
  std::ranges::sort(table.rows, {}, [&](const TopRow& row) {
    return std::tuple(-sortValue(table, row, sort), ~row.recent.bytes(), ~row.total.bytes(),
                      std::string_view(row.name));
  });
  return table;
}

double waitingOf(const TopTable& table, const TopRow& row) {
  const uint64_t blocked = row.recent[kBlockedTime];
  return table.perSecond(blocked != 0 ? blocked : row.recent.microseconds()) / 1e6;
}

std::vector<std::string> topLines(const Mount& mount, const TopTable& table) {
  constexpr std::array<std::array<const char*, 2>, 5> kTitles = {
      {{"JOB", "USER"}, {"USER", "UID"}, {"CLIENT", "NODE"}, {"OST", ""}, {"JOB", ""}}};
  const auto [title, detailTitle] = kTitles.at(static_cast<size_t>(table.by));
  const bool hasDetail = *detailTitle != '\0', byFile = table.by == TopBy::kFile;
  const auto columns = columnsOf(table.by);
  std::vector<TableRow> cells = {{title}};
  if (hasDetail) cells[0].emplace_back(detailTitle);
  for (const auto& column : columns) cells[0].emplace_back(column.title);
  if (byFile) cells[0].emplace_back("FILE");
  for (const auto& row : table.rows) {
    if (row.isBlank()) continue;
    auto& line = cells.emplace_back(TableRow{topName(byFile ? row.detail : row.name)});
    if (hasDetail) line.push_back(topName(row.detail));
    for (const auto& column : columns) line.push_back(column.cell(table, row));
    if (byFile) line.push_back(row.name);
  }
  auto lines =
      layOutTable(cells, (hasDetail ? "ll" : "l") + std::string(columns.size(), 'r') + "l");
  const Usage& all = table.all.recent;
  std::string summary = printable(mount.fsname);
  if (!table.complete) summary += " (only your jobs)";
  if (byFile) summary += " (busiest files)";
  summary += fmt::format(": read {}, write {}, {} requests/s, {:.2f} waiting",
                         formatByteRate(table.perSecond(all[kReadBytes])),
                         formatByteRate(table.perSecond(all[kWriteBytes])),
                         formatCount(table.perSecond(all.requests())), waitingOf(table, table.all));
  lines.insert(lines.begin(), {summary, ""});
  return lines;
}

nlohmann::json topJson(const Mount& mount, const TopTable& table) {
  constexpr std::array<const char*, 5> kDetails = {"user", nullptr, "node", nullptr, "job"};
  const auto by = static_cast<size_t>(table.by);
  auto rows = nlohmann::json::array();
  for (const auto& row : table.rows) {
    auto& json = rows.emplace_back(rowJson(table, row));
    json["name"] = row.name;
    if (kDetails.at(by) != nullptr) json[kDetails.at(by)] = row.detail;
    if (row.uid) json["uid"] = *row.uid;
    if (row.uid || row.file) json["threads"] = row.threads;
    if (table.by == TopBy::kJob || row.file) json["mounts"] = row.mounts;
    if (!row.file) continue;
    json["fid"] = formatFid(row.file->inode);
    json["size_bytes"] = row.file->sizeBytes;
    json["stripes"] = row.file->stripes;
  }
  return {{"fsname", mount.fsname},
          {"by", kTopByNames.at(by)},
          {"seconds", table.seconds},
          {"complete", table.complete},
          {"total", rowJson(table, table.all)},
          {"rows", rows}};
}

}  // namespace trainfs::tfs
