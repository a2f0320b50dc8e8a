#include "tfs/bench/report.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <nlohmann/json.hpp>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "tfs/doctor/examination.h"

namespace trainfs::tfs::bench {
namespace {

constexpr size_t kLinesPerKindMax = 5, kSlowestNodes = 3;

std::string byteRateText(double rate) {
  return rate > 0 ? formatByteRate(rate) : "not measured";
}

std::string fileRateText(double rate) {
  return rate > 0 ? formatCount(rate) + "/s" : "not measured";
}

template <typename Item>
double medianBy(const std::vector<Item>& items, double Item::* figure) {
  std::vector<double> values;
  for (const Item& item : items) values.push_back(item.*figure);
  return medianRate(std::move(values));
}

std::string sampleText(size_t measured, size_t count) {
  if (count == 1) return "";
  return measured == count ? fmt::format(" (median of {})", count)
                           : fmt::format(" (median of {} out of {})", measured, count);
}

std::string ostLabel(const Report& report, uint32_t ost) {
  return targetLabel(report.measured.status.fsname, "OST", ost);
}

std::string diskLine(const Report& report, const Assessment& all) {
  const size_t count = std::ranges::count_if(
      all.disks, [](const DiskResult& disk) { return disk.writeRate + disk.readRate > 0; });
  if (count == 0) return "not measured";
  return fmt::format("each OST: write {}, read {}{}",
                     byteRateText(medianBy(all.disks, &DiskResult::writeRate)),
                     byteRateText(medianBy(all.disks, &DiskResult::readRate)),
                     sampleText(count, report.measured.osts.size()));
}

std::string linkLine(const Assessment& all) {
  if (all.isAllLocal) return "none: the OSTs are on this node";
  if (all.links.empty() && all.networkRate == 0) return "not measured";
  std::string together = "all at once: " + byteRateText(all.networkRate);
  if (all.links.empty()) return together;
  return fmt::format("each server: {}, round trip {}{}; {}",
                     formatByteRate(medianBy(all.links, &ServerLink::rate)),
                     formatLatency(medianBy(all.links, &ServerLink::roundTripUs)),
                     sampleText(all.links.size(), all.serverCount), together);
}

std::string mountLine(const Assessment& all) {
  std::string text = "write " + byteRateText(all.writeRate);
  if (all.writeRate > 0 && all.copies > 1.05)
    text += fmt::format(" ({:.2g} copies: {} to the OSTs)", all.copies,
                        formatByteRate(all.writeRate * all.copies));
  if (all.whyWarm.empty() || all.readRate == 0)
    return text + ", cold read " + byteRateText(all.readRate);
  return text + ", read " + byteRateText(all.readRate) + " (not cold: from the servers' memory)";
}

std::string nodeLine(const Assessment& all) {
  std::string text = "slowest:";
  for (size_t i = 0; i < std::min(all.nodes.size(), kSlowestNodes); ++i)
    text += fmt::format("{} {} (write {}, read {})", i == 0 ? "" : ",", all.nodes[i].name,
                        byteRateText(all.nodes[i].writeRate), byteRateText(all.nodes[i].readRate));
  return text;
}

std::string slowLine(const Report& report, const SlowPart& part) {
  std::string name = part.kind + " " + part.name;
  for (const TargetStatus& ost : report.measured.status.osts)
    if (part.kind == "ost" && ostLabel(report, ost.index) == part.name)
      name = part.name + " on " + ost.nodeName();
  return fmt::format("{}: {} {}, against {} for its peers", name, part.figure,
                     formatByteRate(part.rate), formatByteRate(part.usualRate));
}

std::string verdictLine(const char* direction, const Verdict& verdict) {
  static const std::map<std::string, const char*> kWords = {
      {"disks", "the disks"}, {"links", "the links"}, {"qos", "a QoS limit"},
      {"cpu", "CPU time"},    {"mount", "the mount"}, {"unknown", "cannot tell"}};
  return fmt::format("{}: {} ({})", direction, kWords.at(verdict.limit), verdict.reason);
}

void noteMissingOsts(const Report& report, const Assessment& all, std::vector<Problem>& problems) {
  const Measurements& measured = report.measured;
  std::map<std::string, std::vector<std::string>> ostsByReason;
  for (const DiskResult& disk : all.disks)
    if (!disk.whyNot.empty()) ostsByReason[disk.whyNot].push_back(ostLabel(report, disk.ost));
  for (const auto& [why, osts] : ostsByReason)
    problems.push_back({0, fmt::format("figures are missing for {}: {}", listSome(osts), why)});
  if (!all.whyWarm.empty() && !ostsByReason.contains(all.whyWarm))
    problems.push_back({0, "the mount's read was not cold: " + all.whyWarm});
  std::vector<std::string> down;
  for (const TargetStatus& ost : measured.status.osts)
    if (!ost.isWritable() && !isLost(measured.status, ost))
      down.push_back(ostLabel(report, ost.index));
  if (!down.empty())
    problems.push_back({0, "down or failed: " + listSome(down) + "; see 'tfs health'"});
  if (!all.disks.empty() && all.disks.size() < measured.osts.size())
    problems.push_back(
        {0, fmt::format("{} of {} OSTs were measured; more nodes or a longer --duration cover more",
                        all.disks.size(), measured.osts.size())});
}

nlohmann::json figureJson(double value) {
  return value > 0 ? nlohmann::json(value) : nlohmann::json();
}

nlohmann::json verdictJson(const Verdict& verdict) {
  return {{"limit", verdict.limit},
          {"reason", verdict.reason},
          {"disk_utilisation", figureJson(verdict.diskUse)},
          {"link_utilisation", figureJson(verdict.linkUse)}};
}

nlohmann::json disksJson(const Report& report, const Assessment& all) {
  auto osts = nlohmann::json::array();
  for (const DiskResult& disk : all.disks) {
    const TargetStatus* ost = findOst(report.measured.status, disk.ost);
    osts.push_back({{"name", ostLabel(report, disk.ost)},
                    {"server", textOrNull(ost == nullptr ? "" : ost->nodeName())},
                    {"write_bytes_per_second", figureJson(disk.writeRate)},
                    {"read_bytes_per_second", figureJson(disk.readRate)},
                    {"why_not", textOrNull(disk.whyNot)}});
  }
  return {{"write_bytes_per_second", figureJson(medianBy(all.disks, &DiskResult::writeRate))},
          {"read_bytes_per_second", figureJson(medianBy(all.disks, &DiskResult::readRate))},
          {"ost_count", report.measured.osts.size()},
          {"osts", osts}};
}

nlohmann::json linksJson(const Assessment& all) {
  auto servers = nlohmann::json::array();
  for (const ServerLink& link : all.links)
    servers.push_back({{"name", link.server},
                       {"to_node", link.node},
                       {"bytes_per_second", link.rate},
                       {"round_trip_us", link.roundTripUs}});
  return {{"all_local", all.isAllLocal},
          {"bytes_per_second", figureJson(medianBy(all.links, &ServerLink::rate))},
          {"round_trip_us", figureJson(medianBy(all.links, &ServerLink::roundTripUs))},
          {"total_bytes_per_second", figureJson(all.networkRate)},
          {"server_count", all.serverCount},
          {"servers", servers}};
}

}  // namespace

std::vector<Problem> allProblems(const Report& report, const Assessment& all) {
  std::vector<Problem> problems = report.problems;
  std::map<std::pair<std::string, int>, std::vector<std::string>> nodesByProblem;
  for (const RankResult& rank : report.measured.ranks)
    for (const Problem& problem : rank.problems) {
      auto& nodes = nodesByProblem[{problem.text, problem.code}];
      if (nodes.empty() || nodes.back() != rank.node) nodes.push_back(rank.node);
    }
  for (const auto& [problem, nodes] : nodesByProblem)
    problems.push_back(
        {problem.second,
         (all.nodes.size() > 1 ? "on " + listSome(nodes) + ": " : "") + problem.first});
  noteMissingOsts(report, all, problems);
  const auto& ranks = report.measured.ranks;
  const size_t complete = std::ranges::count_if(ranks, [](const RankResult& rank) {
    return rank.read.bytes.count != 0 && rank.readSmall.count != 0;
  });
  if (complete != 0 && complete < ranks.size())
    problems.push_back({0, fmt::format("only {} of {} ranks are in all totals of the mount",
                                       complete, ranks.size())});
  const bool hasTimedOut = std::ranges::count(problems, ETIMEDOUT, &Problem::code) != 0;
  for (const QosLimit& limit : report.measured.limits) {
    if (limit.operationsRate > 0)
      problems.push_back({0, fmt::format("a QoS limit gives {} only {} operations/s, and each "
                                         "small file takes several; see 'tfs qos'",
                                         limit.subject, formatCount(limit.operationsRate))});
    if (limit.bytesRate > 0 && hasTimedOut)
      problems.push_back({0, fmt::format("a QoS limit gives {} only {}, which can cause timeouts",
                                         limit.subject, formatByteRate(limit.bytesRate))});
  }
  return problems;
}

std::string reportText(const Report& report, const Assessment& all) {
  const Measurements& measured = report.measured;
  std::string text =
      printable(fmt::format(
          "{} in {}: {}, {} with {} and at most {} of files{}, {:.0f} s", measured.status.fsname,
          report.directory, counted(all.nodes.size(), "node"),
          counted(measured.ranks.size(), "rank"), counted(report.allowance.threads, "thread"),
          formatBytes(report.allowance.bytes), measured.ranks.size() > 1 ? " each" : "",
          report.seconds)) +
      "\n";
  const auto add = [&text](const char* label, const std::vector<std::string>& lines) {
    for (size_t i = 0; i < std::min(lines.size(), kLinesPerKindMax); ++i)
      text += fmt::format("{:<7}{}\n", label, printable(lines[i]));
    if (lines.size() > kLinesPerKindMax)
      text += fmt::format("{:<7}and {} more; see --json\n", label, lines.size() - kLinesPerKindMax);
  };
  add("disks", {diskLine(report, all)});
  add("links", {linkLine(all)});
  add("mount",
      {mountLine(all),
       fmt::format("small files: create {}, stat {}, read {}", fileRateText(all.createRate),
                   fileRateText(all.statRate), fileRateText(all.readSmallRate))});
  if (all.nodes.size() > 1) add("nodes", {nodeLine(all)});
  std::vector<std::string> slow, errors, notes;
  for (const SlowPart& part : all.slow) slow.push_back(slowLine(report, part));
  for (const Problem& problem : allProblems(report, all))
    (problem.code != 0 ? errors : notes).push_back(problem.text);
  add("slow", slow);
  add("limit", {verdictLine("writing", all.write), verdictLine("reading", all.read)});
  add("note", notes);
  add("error", errors);
  return text;
}

nlohmann::json reportJson(const Report& report, const Assessment& all) {
  auto nodes = nlohmann::json::array(), slow = nodes, errors = nodes, notes = nodes;
  for (const NodeTotals& node : all.nodes)
    nodes.push_back({{"name", node.name},
                     {"ranks", node.ranks},
                     {"write_bytes_per_second", figureJson(node.writeRate)},
                     {"read_bytes_per_second", figureJson(node.readRate)},
                     {"link_bytes_per_second", figureJson(node.networkRate)}});
  for (const SlowPart& part : all.slow)
    slow.push_back({{"kind", part.kind},
                    {"name", part.name},
                    {"figure", part.figure},
                    {"bytes_per_second", part.rate},
                    {"usual_bytes_per_second", part.usualRate}});
  for (const Problem& problem : allProblems(report, all))
    (problem.code != 0 ? errors : notes).push_back(problem.text);
  return {{"fsname", report.measured.status.fsname},
          {"directory", report.directory},
          {"seconds", report.seconds},
          {"ranks", report.measured.ranks.size()},
          {"threads", report.allowance.threads},
          {"size_bytes", report.allowance.bytes},
          {"disks", disksJson(report, all)},
          {"links", linksJson(all)},
          {"mount",
           {{"write_bytes_per_second", figureJson(all.writeRate)},
            {"copies", figureJson(all.copies)},
            {"read_bytes_per_second", figureJson(all.readRate)},
            {"read_is_cold", all.readRate > 0 && all.whyWarm.empty()},
            {"small_creates_per_second", figureJson(all.createRate)},
            {"small_stats_per_second", figureJson(all.statRate)},
            {"small_reads_per_second", figureJson(all.readSmallRate)}}},
          {"nodes", nodes},
          {"slow", slow},
          {"verdict", {{"write", verdictJson(all.write)}, {"read", verdictJson(all.read)}}},
          {"notes", notes},
          {"errors", errors}};
}

}  // namespace trainfs::tfs::bench
