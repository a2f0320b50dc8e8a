#include "manager/monitor/health_metrics.h"

#include <algorithm>
#include <map>

#include "admin/cluster/file_systems.h"
#include "admin/health/replication.h"
#include "backup_formats/status.h"
#include "base/escape.h"
#include "trainfs/base/host_port.h"

namespace trainfs::manager {
namespace {

// Adds the label of the file system.
class FileSystemMetrics {
 public:
  FileSystemMetrics(MetricsPage& page, const std::string& fsname) : fsname(fsname), page_(page) {}

  template <typename Number>
  void gauge(const char* name, const char* help, MetricsPage::Labels labels, Number value) {
    labels["fs"] = fsname;
    page_.gauge(name, help, labels, static_cast<double>(value));
  }
  void counter(const char* name, const char* help, MetricsPage::Labels labels, uint64_t value) {
    labels["fs"] = fsname;
    page_.counter(name, help, labels, value);
  }

  const std::string& fsname;

 private:
  MetricsPage& page_;
};

void fillReplicas(FileSystemMetrics& out, const tfs::MdtSurvey& mdt) {
  const auto name = tfs::targetLabel(out.fsname, "MDT", mdt.index);
  const auto* leader = mdt.leader();
  out.gauge("trainfs_health_mdt_has_leader", "1 if a replica leads the MDT.", {{"mdt", name}},
            leader != nullptr);
  for (const auto& replica : mdt.replicas) {
    const MetricsPage::Labels labels = {{"mdt", name}, {"replica", hostPortText(replica.address)}};
    out.gauge("trainfs_health_replica_up", "1 if the MDT replica responds.", labels,
              replica.error.empty());
    out.gauge("trainfs_health_replica_leader", "1 if the MDT replica leads.", labels,
              &replica == leader);
    if (leader != nullptr && replica.error.empty())
      out.gauge("trainfs_health_replica_lag_entries",
                "Log entries that the replica has applied fewer than its leader.", labels,
                leader->appliedIndex - std::min(leader->appliedIndex, replica.appliedIndex));
  }
}

void fillTargets(FileSystemMetrics& out, const tfs::ClusterStatus& status) {
  for (const auto& ost : status.osts) {
    if (tfs::isLost(status, ost)) continue;
    const MetricsPage::Labels labels = {{"ost", tfs::targetLabel(out.fsname, "OST", ost.index)},
                                        {"node", ost.node},
                                        {"rack", ost.rack}};
    out.gauge("trainfs_health_ost_up", "1 if the OST is in contact with the MDS.", labels,
              ost.active);
    if (ost.totalBytes == 0) continue;
    out.gauge("trainfs_health_ost_capacity_bytes", "Size of the OST.", labels, ost.totalBytes);
    out.gauge("trainfs_health_ost_available_bytes", "Free space of the OST.", labels,
              ost.availableBytes);
    out.gauge("trainfs_health_ost_corrupt_objects", "Objects that the last scrub could not repair.",
              labels, ost.scrub.corrupt);
  }
  const auto summary = tfs::summarizeReplication(status);
  for (size_t health = 0; health < tfs::kChainHealthCount; ++health)
    out.gauge("trainfs_health_chains", "Replicated chains in each state.",
              {{"state", tfs::nameOf(static_cast<tfs::ChainHealth>(health))}},
              summary.chains.states.at(health).count);
  for (size_t health = 0; health < tfs::kChainHealthCount; ++health)
    out.gauge("trainfs_health_parity_groups", "Parity groups in each state.",
              {{"state", tfs::nameOf(static_cast<tfs::ChainHealth>(health))}},
              summary.parity.groups.states.at(health).count);
  if (const auto margin = summary.parity.leastMargin)
    out.gauge("trainfs_health_parity_margin",
              "Further fragments that the weakest parity group can lose.", {}, *margin);
  out.gauge("trainfs_health_clients", "Client sessions with MDT0000.", {}, status.sessionCount);
  out.gauge("trainfs_health_feature_level", "Feature level of the file system.", {},
            status.featureLevel);
}

void fillHealth(FileSystemMetrics& out, const HealthSnapshot& health) {
  const tfs::HealthReport& report = health.report;
  out.gauge("trainfs_health_state",
            "0 if the file system is healthy, 1 if degraded, 2 if unavailable.", {},
            report.state());
  out.gauge("trainfs_health_check_timestamp_seconds", "When the last health check ended.", {},
            WallClock::to_time_t(health.at));
  std::map<MetricsPage::Labels, size_t> findings;
  for (const auto& finding : report.findings)
    ++findings[{{"severity", tfs::kSeverityNames.at(static_cast<size_t>(finding.severity))},
                {"kind", finding.kind},
                {"target", escapeText(finding.target)}}];
  for (const auto& [labels, count] : findings)
    out.gauge("trainfs_health_findings", "Current findings of tfs health.", labels, count);
  for (const auto& mdt : report.survey.mdts) fillReplicas(out, mdt);
  if (report.survey.status.error.empty()) fillTargets(out, report.survey.status);
  for (const auto& job : backup::statusIn(report.survey.status.config)) {
    const MetricsPage::Labels labels = {{"class", job.className}, {"destination", job.destination}};
    out.gauge("trainfs_health_backup_good_timestamp_seconds",
              "When the last good backup began, or 0.", labels, job.good);
    out.gauge("trainfs_health_backup_proof_timestamp_seconds",
              "When the last proof of a backup succeeded, or 0.", labels, job.proved);
    out.gauge("trainfs_health_backups_held", "Backups that wait for tfs backup release.", labels,
              job.held);
  }
}

void fillLoad(FileSystemMetrics& out, const tfs::TopTable& table) {
  using namespace activity;
  const Usage& all = table.all.total;
  out.counter("trainfs_cluster_read_bytes_total", "Data that all mounts have read.", {},
              all[kReadBytes]);
  out.counter("trainfs_cluster_written_bytes_total", "Data that all mounts have written.", {},
              all[kWriteBytes]);
  const auto kind = [&](const char* name, Counter count, Counter time) {
    out.counter("trainfs_cluster_requests_total", "Requests of applications on all mounts.",
                {{"kind", name}}, all[count]);
    out.gauge("trainfs_cluster_latency_seconds", "Their mean latency since the previous check.",
              {{"kind", name}}, ratio(table.all.recent[time], table.all.recent[count]) / 1e6);
  };
  kind("read", kReads, kReadTime);
  kind("write", kWrites, kWriteTime);
  kind("metadata", kMetadataOps, kMetadataTime);
  std::map<MetricsPage::Labels, const tfs::TopRow*> jobs;  // different bytes can escape alike
  for (const auto& row : table.rows)
    jobs.insert({{{"name", escapeText(row.name)}, {"user", row.detail}}, &row});
  for (const auto& [labels, row] : jobs) {
    out.gauge("trainfs_job_bytes_per_second", "Throughput of one of the busiest jobs.", labels,
              table.perSecond(row->recent.bytes()));
    out.gauge("trainfs_job_metadata_operations_per_second", "Its metadata operations.", labels,
              table.perSecond(row->recent[kMetadataOps]));
    out.gauge("trainfs_job_waiting_threads",
              "Average number of its threads that wait for the file system.", labels,
              tfs::waitingOf(table, *row));
  }
}

}  // namespace

void fillHealthMetrics(MetricsPage& page, const std::string& fsname,
                       const WatchedState::View& view) {
  FileSystemMetrics out(page, fsname);
  if (view.health) fillHealth(out, *view.health);
  if (view.load && view.load->error.empty()) fillLoad(out, view.load->jobs);
}

}  // namespace trainfs::manager
