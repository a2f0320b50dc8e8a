#include "admin/reports/rebalance_format.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tiering/rules.h"

namespace trainfs::tfs {
namespace {

const char* stateName(RebalanceJob::State state) {
  constexpr std::array kNames = {"running", "done", "incomplete", "cancelled"};
  return kNames.at(static_cast<size_t>(state));
}

std::string tierName(const striping::FillGroup& group) {
  return group.tier ? tiering::nameOf(*group.tier) : "";
}

std::string secondsText(int64_t seconds) {
  const auto text = jsonTime({.seconds = seconds});
  return text.substr(0, text.find('.')) + "Z";
}

nlohmann::json groupJson(const std::string& fsname, const striping::FillGroup& group,
                         double threshold) {
  auto osts = nlohmann::json::array();
  for (const auto& ost : group.osts)
    osts.push_back({{"name", targetLabel(fsname, "OST", ost.index)},
                    {"index", ost.index},
                    {"used_bytes", ost.usedBytes},
                    {"capacity_bytes", ost.capacityBytes},
                    {"fill_percent", 100 * ost.fill()}});
  return {{"pool", textOrNull(group.pool)},
          {"tier", textOrNull(tierName(group))},
          {"mean_percent", 100 * group.meanFill()},
          {"least_bytes", group.leastBytes(threshold)},
          {"osts", osts}};
}

std::string groupText(const std::string& fsname, const striping::FillGroup& group,
                      double threshold) {
  const double mean = group.meanFill();
  const uint64_t least = group.leastBytes(threshold);
  auto text = fmt::format("{}{}: mean fill {:.1f}%, {}\n",
                          group.pool.empty() ? "OSTs in no pool" : "Pool " + printable(group.pool),
                          group.tier ? " (" + tierName(group) + ")" : "", 100 * mean,
                          least == 0 ? "balanced" : "at least " + formatBytes(least) + " to move");
  for (const auto& ost : group.osts) {
    const double offset = ost.fill() - mean;
    const char* verdict = offset > 0 ? "  too full" : "  too empty";
    text += fmt::format("  {:<20} {:>10} of {:>10} {:>6.1f}% {:>+6.1f}{}\n",
                        targetLabel(fsname, "OST", ost.index), formatBytes(ost.usedBytes),
                        formatBytes(ost.capacityBytes), 100 * ost.fill(), 100 * offset,
                        std::abs(offset) > threshold ? verdict : "");
  }
  return text;
}

nlohmann::json jobJson(const RebalanceJob& job) {
  if (job.id == 0) return {};
  return {{"id", job.id},
          {"state", stateName(job.state)},
          {"pool", textOrNull(job.pool)},
          {"threshold_percent", job.thresholdPercent},
          {"automatic", job.automatic},
          {"started", jsonTime({.seconds = job.startedSeconds})},
          {"ended", textOrNull(job.isRunning() ? "" : jsonTime({.seconds = job.endedSeconds}))},
          {"bytes_left", job.bytesLeft},
          {"bytes_moved", job.bytesMoved},
          {"files_moved", job.filesMoved},
          {"replicas_moved", job.membersMoved},
          {"message", textOrNull(job.message)}};
}

std::string jobText(const RebalanceJob& job) {
  if (job.id == 0) return "job:       none\n";
  auto text = fmt::format("job:       {} ({}, threshold {}%{})\n", job.id,
                          job.pool.empty() ? "all OSTs" : "pool " + printable(job.pool),
                          job.thresholdPercent, job.automatic ? ", automatic" : "");
  text += fmt::format("state:     {}{}\n", stateName(job.state),
                      job.message.empty() ? "" : ": " + printable(job.message));
  text += "started:   " + secondsText(job.startedSeconds) + "\n";
  if (!job.isRunning()) text += "ended:     " + secondsText(job.endedSeconds) + "\n";
  text += "moved:     " + formatRebalanceMoves(job) + "\n";
  if (job.bytesLeft != 0) text += "left:      about " + formatBytes(job.bytesLeft) + "\n";
  return text;
}

}  // namespace

std::string formatFillGroups(const std::string& fsname,
                             const std::vector<striping::FillGroup>& groups,
                             uint32_t thresholdPercent, bool json) {
  const double threshold = thresholdPercent / 100.0;
  auto list = nlohmann::json::array();
  std::string text;
  uint64_t least = 0;
  for (const auto& group : groups) {
    least += group.leastBytes(threshold);
    list.push_back(groupJson(fsname, group, threshold));
    text += groupText(fsname, group, threshold);
  }
  if (!json) return text.empty() ? "No OST is in service.\n" : text;
  return jsonBlock({{"fsname", fsname},
                    {"threshold_percent", thresholdPercent},
                    {"least_bytes", least},
                    {"groups", list}}) +
         "\n";
}

std::string formatRebalanceStatus(const std::string& fsname, const ManagerStatus& status,
                                  bool json) {
  if (json)
    return jsonBlock({{"fsname", fsname},
                      {"manager", textOrNull(status.active)},
                      {"standbys", status.standbys},
                      {"job", jobJson(status.rebalance)}}) +
           "\n";
  auto text = "manager:   " + (status.active.empty() ? "none" : printable(status.active)) + "\n";
  for (const auto& name : status.standbys) text += "standby:   " + printable(name) + "\n";
  return text + jobText(status.rebalance);
}

std::string formatRebalanceProgress(const RebalanceJob& job) {
  const uint64_t total = job.bytesMoved + job.bytesLeft;
  const double done = total == 0 ? 0 : 1.0 * job.bytesMoved / total;
  return fmt::format("{}  {} of about {}  {}", progressBar(done), formatBytes(job.bytesMoved),
                     formatBytes(total), printable(job.message));
}

std::string formatRebalanceMoves(const RebalanceJob& job) {
  return fmt::format("{} (files: {}, replicas: {})", formatBytes(job.bytesMoved), job.filesMoved,
                     job.membersMoved);
}

}  // namespace trainfs::tfs
