#include "manager/monitor/status_page.h"

#include <spdlog/fmt/chrono.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/health/replication.h"
#include "admin/health/trash_summary.h"
#include "admin/output/html.h"
#include "admin/output/json_text.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "admin/reports/rebalance_format.h"
#include "striping/fill_groups.h"
#include "tiering/rules.h"
#include "trainfs/base/host_port.h"

namespace trainfs::manager {
namespace {

using tfs::Html;
using HtmlRows = std::vector<std::vector<Html>>;

constexpr int kRefreshSeconds = 5;
constexpr size_t kPageFindingsMax = 50;
constexpr std::array<const char*, 3> kStateClasses = {"ok", "warn", "bad"};

Html styled(const char* style, const Html& content, const char* element = "span") {
  return Html::element(element, {{"class", style}}, content);
}

Html healthSection(const tfs::HealthReport& report) {
  const auto& status = report.survey.status;
  size_t replicas = 0, replicasUp = 0;
  for (const auto& mdt : report.survey.mdts) {
    replicas += mdt.replicas.size();
    replicasUp += mdt.upCount();
  }
  const auto outOf = [](size_t part, size_t all) { return fmt::format("{} of {}", part, all); };
  std::vector<std::pair<std::string, std::string>> figures = {
      {outOf(replicasUp, replicas), "MDT replicas up"}};
  if (status.error.empty()) {
    figures.emplace_back(outOf(std::ranges::count_if(status.osts, &tfs::TargetStatus::isWritable),
                               status.osts.size()),
                         "OSTs up");
    const auto addHealthy = [&](const tfs::StateTallies& all, const char* name) {
      if (all.total != 0)
        figures.emplace_back(outOf(all.of(tfs::ChainHealth::kHealthy).count, all.total), name);
    };
    const auto summary = tfs::summarizeReplication(status);
    addHealthy(summary.chains, "healthy chains");
    addHealthy(summary.parity.groups, "healthy parity groups");
    if (const auto margin = summary.parity.leastMargin)
      figures.emplace_back(std::to_string(*margin), "least parity margin");
    figures.emplace_back(std::to_string(status.sessionCount), "clients");
  }
  HtmlRows rows = {{"Severity", "Target", "Cause and effect", "Remedy"}};
  for (const auto& finding : report.findings) {
    const auto severity = static_cast<size_t>(finding.severity);
    if (rows.size() > kPageFindingsMax) {
      rows.push_back({"", "", fmt::format("and {} more", report.findings.size() - kPageFindingsMax),
                      "tfs health"});
      break;
    }
    rows.push_back({styled(severity == 0 ? "dim" : kStateClasses.at(severity),
                           tfs::kSeverityNames.at(severity)),
                    styled("name", finding.target),
                    styled("prose", finding.cause, "div") + styled("dim", finding.effect, "div"),
                    Html::element("code", finding.remedy)});
  }
  return tfs::htmlSection(
      "health", "Health",
      tfs::htmlFigures(figures) + (rows.size() > 1 ? tfs::htmlTable(rows, "llll") : Html()), true);
}

Html capacitySection(const tfs::ClusterStatus& status) {
  HtmlRows rows = {{"", "OSTs up", "Used", "Size", "Full", ""}};
  const auto add = [&](const std::string& name, const std::set<uint32_t>& members) {
    uint64_t used = 0, size = 0, up = 0;
    for (const auto& ost : status.osts) {
      if (!members.contains(ost.index) || !ost.active) continue;
      const auto fill = striping::OstFill::of(ost.index, ost);
      used += fill.usedBytes;
      size += fill.capacityBytes;
      ++up;
    }
    const double share = activity::ratio(used, size);
    rows.push_back({name, fmt::format("{} of {}", up, members.size()), tfs::formatBytes(used),
                    tfs::formatBytes(size), tfs::formatPercent(share), tfs::htmlBar(share)});
  };
  std::set<uint32_t> all;
  for (const auto& ost : status.osts) all.insert(ost.index);
  add("all OSTs", all);
  std::map<Tier, std::set<uint32_t>> tiers;
  for (const auto& pool : status.config.pools) {
    add("pool " + pool.name, {pool.osts.begin(), pool.osts.end()});
    const auto tiered = std::ranges::find(status.config.tiers, pool.name, &PoolTier::pool);
    if (tiered != status.config.tiers.end())
      tiers[tiered->tier].insert(pool.osts.begin(), pool.osts.end());
  }
  for (const auto& [tier, members] : tiers)
    add(std::string("tier ") + tiering::nameOf(tier), members);
  Html content = tfs::htmlTable(rows, "lrrrrl");
  if (tfs::usesTrash(status)) content += styled("dim", tfs::describeTrashSummary(status), "p");
  return tfs::htmlSection("capacity", "Capacity", content);
}

Html ostTile(const tfs::ClusterStatus& status, const tfs::TargetStatus& ost, bool isSyncing) {
  std::pair<const char*, const char*> state = {"up", "ok"};
  if (tfs::isLost(status, ost))
    state = {"lost", "bad"};
  else if (!ost.diskFault.empty())
    state = {"disk failed", "bad"};
  else if (!ost.active)
    state = {tfs::isInMaintenance(status, ost.index) ? "maintenance" : "down", "bad"};
  else if (isSyncing)
    state = {"rebuilding", "warn"};
  else if (status.config.isDraining(ost.index))
    state = {"draining", "warn"};
  const auto fill = striping::OstFill::of(ost.index, ost);
  return Html::element("div",
                       {{"class", std::string("tile ") + state.second},
                        {"id", fmt::format("ost{}", ost.index)},
                        {"title", fmt::format("{} of {} used", tfs::formatBytes(fill.usedBytes),
                                              tfs::formatBytes(fill.capacityBytes))}},
                       Html(fmt::format("OST{:04x} {}", ost.index, state.first)) +
                           tfs::htmlBar(activity::ratio(fill.usedBytes, fill.capacityBytes)));
}

Html mapSection(const tfs::ClusterSurvey& survey) {
  const auto& status = survey.status;
  const auto box = [](const std::string& title, const Html& content) {
    return styled("box", styled("dim", title, "div") + styled("flow", content, "div"), "div");
  };
  Html boxes;
  for (const auto& mdt : survey.mdts) {
    Html tiles;
    for (const auto& replica : mdt.replicas) {
      const bool isUp = replica.error.empty();
      const char* role = &replica == mdt.leader() ? "leader" : (isUp ? "follower" : "down");
      tiles +=
          styled(isUp ? "tile ok" : "tile bad", hostPortText(replica.address) + " " + role, "div");
    }
    boxes += box(fmt::format("MDT{:04x}", mdt.index), tiles);
  }
  std::set<uint32_t> syncing;
  for (const auto& chain : status.chains)
    for (const auto& member : chain.members)
      if (member.state == MemberState::kSyncing) syncing.insert(member.ost);
  std::map<std::string, std::map<std::string, Html>> racks;
  for (const auto& ost : status.osts)
    racks[ost.rack][ost.nodeName()] += ostTile(status, ost, syncing.contains(ost.index));
  for (const auto& [rack, nodes] : racks) {
    Html inRack;
    for (const auto& [node, tiles] : nodes) inRack += box(node, tiles);
    boxes += box(rack.empty() ? "no rack" : "rack " + rack, inRack);
  }
  return tfs::htmlSection("map", "Racks, nodes and targets", styled("flow", boxes, "div"), true);
}

// The axis grows with the history, so that the first minutes are not a speck.
Html historySections(const std::deque<LoadPoint>& history,
                     std::chrono::steady_clock::time_point now) {
  const auto minutesAgo = [now](const LoadPoint& point) {
    return std::chrono::duration<double, std::ratio<60>>(now - point.at).count();
  };
  const double oldest = history.empty() ? 0 : minutesAgo(history.front());
  const double span = oldest <= 2 ? 2 : (oldest <= 8 ? 8 : (oldest <= 20 ? 20 : 60));
  const auto series = [&](const char* name, double LoadPoint::* value) {
    tfs::ChartSeries line{name, {}};
    for (const auto& point : history) line.points.emplace_back(-minutesAgo(point), point.*value);
    return line;
  };
  const auto section = [&](const char* id, tfs::Chart chart) {
    chart.firstX = -span;
    chart.formatX = [](double minutes) {
      return minutes == 0 ? "now" : fmt::format("{:g} min", minutes);
    };
    return tfs::htmlSection(id, chart.title, tfs::htmlChart(chart));
  };
  return section("throughput", {.title = "Throughput",
                                .formatY = tfs::formatByteRate,
                                .isBinary = true,
                                .series = {series("read", &LoadPoint::readBytes),
                                           series("write", &LoadPoint::writtenBytes)}}) +
         section("latency", {.title = "Mean latency",
                             .formatY = tfs::formatLatency,
                             .series = {series("read", &LoadPoint::readLatency),
                                        series("write", &LoadPoint::writeLatency),
                                        series("metadata", &LoadPoint::metadataLatency)}});
}

Html jobsSection(const LoadSnapshot* load) {
  using namespace activity;
  HtmlRows rows = {{"Job", "User", "Mounts", "Read", "Write", "Metadata/s", "Latency",
                    "Threads waiting", "Total read", "Total written"}};
  for (const auto& row : load != nullptr ? load->jobs.rows : std::vector<tfs::TopRow>()) {
    if (row.isBlank()) continue;
    const tfs::TopTable& table = load->jobs;
    const Usage& recent = row.recent;
    rows.push_back({row.name, row.detail, std::to_string(row.mounts),
                    tfs::formatByteRate(table.perSecond(recent[kReadBytes])),
                    tfs::formatByteRate(table.perSecond(recent[kWriteBytes])),
                    tfs::formatCount(table.perSecond(recent[kMetadataOps])),
                    recent.requests() == 0
                        ? "-"
                        : tfs::formatLatency(ratio(recent.microseconds(), recent.requests())),
                    fmt::format("{:.2f}", tfs::waitingOf(table, row)),
                    tfs::formatBytes(row.total[kReadBytes]),
                    tfs::formatBytes(row.total[kWriteBytes])});
  }
  const std::string nothing = load != nullptr && !load->error.empty()
                                  ? load->error
                                  : "No job has done I/O in the last 10 minutes.";
  return tfs::htmlSection(
      "jobs", "Top jobs",
      rows.size() > 1 ? tfs::htmlTable(rows, "llrrrrrrrr") : styled("dim", nothing, "p"), true);
}

Html workSection(const HealthSnapshot& health) {
  const auto summary = tfs::summarizeReplication(health.report.survey.status);
  HtmlRows rows = {{"Work", "Progress", ""}};
  const auto bar = [](uint64_t done, uint64_t all) {
    return tfs::htmlBar(activity::ratio(done, all));
  };
  for (const bool ofGroups : {false, true}) {
    const auto& all = ofGroups ? summary.parity.groups : summary.chains;
    const size_t count =
        all.of(tfs::ChainHealth::kRebuilding).count + all.of(tfs::ChainHealth::kMoving).count;
    if (count == 0) continue;
    const auto progress = tfs::progressOf(health.report.survey.status, ofGroups);
    rows.push_back({fmt::format("rebuild of {} {}", count, ofGroups ? "parity groups" : "chains"),
                    progress.objectsTotal == 0 ? "starting" : progress.describe(),
                    bar(progress.objectsDone, progress.objectsTotal)});
  }
  const ManagerStatus managers = health.managers.value_or(ManagerStatus());
  if (const auto& job = managers.rebalance; job.isRunning())
    rows.push_back({job.pool.empty() ? "rebalance" : "rebalance of pool " + job.pool,
                    tfs::formatRebalanceProgress(job),
                    bar(job.bytesMoved, job.bytesMoved + job.bytesLeft)});
  for (const auto& each : managers.activities) {
    if (each.filesLeft == 0 && each.policy != kDrainPolicy) continue;
    rows.push_back({each.policy == kDrainPolicy ? "drain of OST " + each.subject
                                                : each.policy + " " + each.subject,
                    fmt::format("{}: {} files ({}) left, {} moved{}", each.state, each.filesLeft,
                                tfs::formatBytes(each.bytesLeft), each.filesMoved,
                                each.problems.empty() ? "" : "; " + each.problems.front()),
                    bar(each.bytesMoved, each.bytesMoved + each.bytesLeft)});
  }
  return tfs::htmlSection(
      "work", "Rebuilds and moves",
      rows.size() > 1 ? tfs::htmlTable(rows, "lll") : styled("dim", "None is running.", "p"));
}

}  // namespace

std::string statusPage(const tfs::Mount& source, const std::string& manager,
                       const WatchedState::View& view, std::chrono::steady_clock::time_point now) {
  if (!view.health)
    return Html::page(source.fsname,
                      Html::element("h1", source.fsname + ": the first check is running"), 1);
  const tfs::HealthReport& report = view.health->report;
  const char* state = tfs::kStateNames.at(report.state());
  Html sections = healthSection(report) + mapSection(report.survey);
  if (report.survey.status.error.empty())
    sections += workSection(*view.health) + capacitySection(report.survey.status);
  sections += historySections(view.history, now) + jobsSection(view.load.get());
  const auto checked = fmt::format("Checked at {:%Y-%m-%d %H:%M:%S} UTC by the manager {}",
                                   fmt::gmtime(WallClock::to_time_t(view.health->at)), manager);
  return Html::page(source.fsname + ": " + state,
                    Html::element("h1", Html(source.fsname + " is ") +
                                            styled(kStateClasses.at(report.state()), state)) +
                        styled("dim", checked, "p") + Html::element("main", sections),
                    kRefreshSeconds);
}

std::string statusJson(const tfs::Mount& source, const WatchedState::View& view) {
  const bool hasLoad = view.load && view.load->error.empty();
  return tfs::jsonLine(
             {{"checked", view.health ? nlohmann::json(tfs::jsonTime(
                                            {WallClock::to_time_t(view.health->at), 0}))
                                      : nlohmann::json()},
              {"health",
               view.health ? tfs::healthJson(source, view.health->report) : nlohmann::json()},
              {"top", hasLoad ? tfs::topJson(source, view.load->jobs) : nlohmann::json()}}) +
         "\n";
}

}  // namespace trainfs::manager
