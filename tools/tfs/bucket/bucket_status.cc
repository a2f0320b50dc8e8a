// tfs bucket status.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>

#include "admin/health/backup_health.h"
#include "admin/health/bucket_health.h"
#include "admin/health/health_report.h"
#include "admin/output/counts.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/bucket/bucket_admin.h"
#include "tfs/bucket/bucket_commands.h"

namespace trainfs::tfs {
namespace {

struct BucketReport {
  const std::string& name;
  const BucketActivity& activity;
  const LinkedBucket* link;
  std::string directory = {};  // empty: there is none
  std::optional<BucketTotals> totals = {};
};

void printBucketRow(const char* label, const std::string& text) {
  fmt::print("  {:<10} {}\n", label, printable(text));
}

void printBucketLink(const LinkedBucket& link, const std::string& directory) {
  printBucketRow("directory", link.isRemoved ? "removed" : directory);
  printBucketRow("source", link.source + (link.versioned ? " (versioned)" : " (no versioning)"));
  if (!link.endpoint.empty()) printBucketRow("endpoint", link.endpoint);
  printBucketRow("refreshed",
                 link.refreshedSeconds == 0
                     ? "never completely"
                     : fmt::format("{}; conflicts: {}, skipped keys: {}",
                                   utcText(link.refreshedSeconds), link.conflicts, link.skipped));
}

void printBucketReport(const BucketReport& report) {
  const BucketActivity& activity = report.activity;
  fmt::print("{}:\n", printable(report.name));
  if (report.link != nullptr)
    printBucketLink(*report.link, report.directory);
  else
    printBucketRow("directory", "not linked");
  if (activity.agents.empty()) printBucketRow("agent", "none");
  for (const auto& [agent, problem] : activity.agents)
    printBucketRow("agent", problem.empty() ? agent : fmt::format("{}: {}", agent, problem));
  printBucketRow("tasks", fmt::format("{} queued, {} running, {} failed", activity.queued,
                                      activity.running, activity.failures));
  if (activity.blockedFiles != 0)
    printBucketRow("waiting", fmt::format("applications wait for {}, for up to {}",
                                          counted(activity.blockedFiles, "file"),
                                          formatDuration(activity.longestWaitSeconds)));
  if (!report.totals) return;
  const BucketTotals& totals = *report.totals;
  printBucketRow("files", fmt::format("{} ({})", totals.files, formatBytes(totals.bytes)));
  printBucketRow("released",
                 fmt::format("{} ({}), {} of them in snapshots", totals.releasedFiles,
                             formatBytes(totals.releasedBytes), totals.sealedReleasedFiles));
  printBucketRow("dirty",
                 fmt::format("{} ({})", totals.dirtyFiles, formatBytes(totals.dirtyBytes)));
}

nlohmann::json bucketTimeJson(int64_t seconds) {
  return seconds == 0 ? nlohmann::json() : nlohmann::json(jsonTime({seconds, 0}));
}

nlohmann::json bucketReportJson(const BucketReport& report) {
  const BucketActivity& activity = report.activity;
  auto agents = nlohmann::json::array();
  for (const auto& [agent, problem] : activity.agents)
    agents.push_back({{"name", agent}, {"problem", textOrNull(problem)}});
  nlohmann::json json = {{"bucket", report.name},
                         {"link", nullptr},
                         {"agents", agents},
                         {"queued", activity.queued},
                         {"running", activity.running},
                         {"blocked_files", activity.blockedFiles},
                         {"longest_wait_seconds", activity.longestWaitSeconds},
                         {"failures", activity.failures},
                         {"last_failure", textOrNull(activity.lastFailure)},
                         {"totals", nullptr}};
  if (const LinkedBucket* link = report.link)
    json["link"] = {{"directory", textOrNull(report.directory)},
                    {"source", link->source},
                    {"endpoint", textOrNull(link->endpoint)},
                    {"versioned", link->versioned},
                    {"refreshed", bucketTimeJson(link->refreshedSeconds)},
                    {"conflicts", link->conflicts},
                    {"skipped", link->skipped}};
  if (const auto& totals = report.totals)
    json["totals"] = {{"files", totals->files},
                      {"bytes", totals->bytes},
                      {"released_files", totals->releasedFiles},
                      {"released_bytes", totals->releasedBytes},
                      {"released_files_in_snapshots", totals->sealedReleasedFiles},
                      {"dirty_files", totals->dirtyFiles},
                      {"dirty_bytes", totals->dirtyBytes}};
  return json;
}

// Those in snapshots are left out, because they cannot be exported.
void listDirtyFiles(BucketAdmin& admin, const std::string& name, bool json) {
  admin.scan(name, rpc::bucket::ScanList::DIRTY, [&](BucketAdmin::Files files) {
    for (const auto file : files) {
      const auto found = file.getSealed() ? std::nullopt : admin.pathOf({file.getInode()});
      if (!found) continue;
      const std::string path = admin.shownPathOf({file.getInode()}, found);
      hideProgress();
      if (json)
        printJsonLine({{"path", path},
                       {"bucket", name},
                       {"key", file.getOrigin().getKey().cStr()},
                       {"size_bytes", file.getSizeBytes()}});
      else
        std::puts(listedName(path).c_str());
    }
  });
}

}  // namespace

int showBuckets(const BucketChoice& choice, const BucketOptions& options) {
  BucketAdmin admin(choice.fileSystem);
  BucketSurvey survey = admin.survey(true);
  auto failedNewExports = survey.buckets.extract("");  // not a bucket; only a finding shows them
  if (const std::string name = admin.nameOf(choice, survey); !name.empty()) {
    // Files can have origins in a bucket that has neither a link nor an agent.
    if (!survey.buckets.contains(name) &&
        ((!options.scans && !options.listsDirty) ||
         admin.scan(name, rpc::bucket::ScanList::NONE).files == 0))
      throw unknownBucket(name);
    survey.buckets = {{name, survey.buckets[name]}};
  }
  if (options.listsDirty) {
    for (const auto& [name, activity] : survey.buckets) listDirtyFiles(admin, name, options.json);
    return 0;
  }
  for (LinkedBucket& link : survey.links) link.isRemoved = !admin.pathOf(link.directory);
  auto all = nlohmann::json::array();
  for (const auto& [name, activity] : survey.buckets) {
    BucketReport report{name, activity, survey.linkOf(name)};
    if (report.link != nullptr && !report.link->isRemoved)
      report.directory = admin.shownPathOf(report.link->directory);
    if (options.scans) report.totals = admin.scan(name, rpc::bucket::ScanList::NONE);
    if (options.json)
      all.push_back(bucketReportJson(report));
    else
      printBucketReport(report);
  }
  const bool hasBuckets = !survey.buckets.empty();
  survey.buckets.insert(std::move(failedNewExports));
  const auto findings = diagnoseBuckets(admin.fileSystem(), survey, std::time(nullptr));
  if (options.json) {
    printJson({{"buckets", all},
               {"new_file_exports", survey.unassignedExports},
               {"findings", findingsJson(findings)}});
    return 0;
  }
  if (!hasBuckets) std::puts("no bucket is linked, and no agent is running");
  if (survey.unassignedExports != 0)
    fmt::print("exports of new files, queued or running: {}\n", survey.unassignedExports);
  for (const HealthFinding& each : findings)
    fmt::print("\n{}: {}\n  effect: {}\n  remedy: {}\n", each.target, each.cause, each.effect,
               each.remedy);
  return 0;
}

}  // namespace trainfs::tfs
