// trainfs-manager: drains and rebalances OSTs, moves files between tiers, and watches the file
// system. Wiring only.
#include <kj/async-io.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "manager/backup_schedule.h"
#include "manager/core/lease_loop.h"
#include "manager/core/source.h"
#include "manager/monitor/alert_sender.h"
#include "manager/monitor/monitor.h"
#include "manager/snapshot_policy.h"
#include "trainfs/base/config.h"
#include "trainfs/base/host_name.h"
#include "trainfs/base/logging.h"
#include "trainfs/process/metrics.h"
#include "trainfs/process/server_process.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::manager {
namespace {

constexpr uint32_t kMoversMax = 64;
constexpr size_t kManagerNameBytesMax = 128;

struct Config {
  std::string source, name, metricsListen, key, backupPolicy;
  std::optional<uint32_t> movers;
  MonitorConfig monitor;
};

std::string checkManagerName(const std::string& name) {
  const bool plain =
      std::ranges::all_of(name, [](unsigned char c) { return c > ' ' && c != 0x7f; });
  return plain && name.size() <= kManagerNameBytesMax
             ? ""
             : "must be at most 128 bytes, without whitespace";
}

void declare(ProgramOptions& options, Config& config) {
  options.addForDaemon();
  options.add("name", config.name, "name of this manager in the status (default: the host name)",
              checkManagerName);
  options.add("key", config.key,
              "file with an admin key (default: /etc/trainfs/FSNAME.admin.key or FSNAME.key)");
  options.add("movers", config.movers,
              "number of files that are moved at the same time (default: 4 for each OST)", 1,
              kMoversMax);
  options.add("metrics-listen", config.metricsListen,
              "serve Prometheus metrics over HTTP on HOST:PORT (default: off)",
              checkMetricsAddress);
  options.add("backup-policy", config.backupPolicy,
              "make backups and recovery checkpoints by this file; see trainfs-backup(5)",
              checkBackupPolicy);
  config.monitor.declare(options);
  options.add("source", config.source,
              "the file system, as for mount: HOST[:PORT][,HOST[:PORT]...]:/FSNAME (required)",
              checkSource);
}

std::vector<std::unique_ptr<Policy>> makePolicies(const ServerDirectory& directory,
                                                  TfsRuns& snapshotRuns) {
  std::vector<std::unique_ptr<Policy>> policies;
  policies.push_back(makeDrainPolicy());
  policies.push_back(makeRebalancePolicy());
  policies.push_back(makeTieringPolicy());
  policies.push_back(makeParityPolicy());
  policies.push_back(makeSnapshotPolicy(directory, snapshotRuns));
  return policies;
}

void fillMetrics(MetricsPage& page, const Counters& counters) {
  page.gauge("trainfs_manager_connected", "1 if the manager reaches the leader of MDT0000", {},
             counters.connected ? 1 : 0);
  page.gauge("trainfs_manager_active", "1 if this manager has the lease, 0 for a standby", {},
             counters.active ? 1 : 0);
  page.gauge("trainfs_manager_moves_running", "Files that are being moved", {},
             counters.movesRunning);
  for (const auto& [policy, counts] : counters.policies()) {
    const MetricsPage::Labels labels{{"policy", policy}};
    page.counter("trainfs_manager_moved_files_total", "Files that were moved", labels,
                 counts.filesMoved);
    page.counter("trainfs_manager_copied_bytes_total",
                 "Bytes that file moves have copied, including moves that failed", labels,
                 counts.bytesCopied);
    page.counter("trainfs_manager_failed_moves_total", "File moves that failed", labels,
                 counts.movesFailed);
    page.counter("trainfs_manager_policy_errors_total",
                 "Times that a policy started over because a request to an MDS failed", labels,
                 counts.errors);
  }
}

int serve(ServerProcess& process, const Config& config) {
  Source source;
  if (const auto wrong = parseSource(config.source, source); !wrong.empty()) {
    spdlog::critical("source {}", wrong);
    return kExitUsage;
  }
  const std::string name = config.name.empty() ? ownHostName() : config.name;
  if (config.monitor.alerts.isTest)
    return sendTestAlerts(config.monitor.alerts, source.fsname, name);
  auto keyring = std::make_shared<auth::Keyring>(auth::Keyring::Options{
      .fsname = source.fsname, .file = config.key, .use = auth::Keyring::Use::kAdmin});
  if (!keyring->credential() && !mayBindReservedPort())
    throw std::runtime_error(
        "without a key, the MDS accepts a manager only from a port below 1024; give it an admin "
        "key with --key, or run it as root, or with CAP_NET_BIND_SERVICE");
  ServerDirectory directory(source.fsname, source.servers, keyring);
  Counters counters;
  StopSignal stop;
  Monitor monitor(config.monitor, {config.source, name, keyring, counters, stop});
  const auto metrics = serveMetrics(config.metricsListen, [&](MetricsPage& page) {
    fillMetrics(page, counters);
    monitor.fillMetrics(page);
  });
  auto io = kj::setupAsyncIo();
  process.serving("started for " + source.fsname);

  monitor.start();
  BackupSchedule backups({config.backupPolicy, config.key}, counters, stop);
  TfsRuns snapshotRuns(stop);
  std::thread lease([&] {
    const ServerProcess::KjLog kjLog;
    LeaseLoop({.name = name,
               .movers = config.movers,
               .makePolicies = [&] { return makePolicies(directory, snapshotRuns); },
               .onRole = [&](const std::string& role) { process.serving(role); }},
              directory, counters, stop)
        .run();
  });
  process.asksToStop(io.unixEventPort).wait(io.waitScope);
  monitor.stopAlerts();
  stop.raise();
  lease.join();
  backups.finish();
  snapshotRuns.finish();
  const bool isIdle = monitor.finish();
  spdlog::info("stopped");
  if (isIdle) return 0;
  spdlog::default_logger()->flush();
  std::quick_exit(0);
}

}  // namespace
}  // namespace trainfs::manager

int main(int argc, char** argv) {
  trainfs::manager::Config config;
  trainfs::ProgramOptions options(
      "trainfs-manager",
      "Drains and rebalances the OSTs of a trainfs file system, and moves files between tiers.\n"
      "It also makes scheduled snapshots and backups, serves a web page, and sends alerts.");
  trainfs::manager::declare(options, config);
  options.addExamples(
      "  trainfs-manager --source=mds1,mds2,mds3:/trainfs\n"
      "  trainfs-manager --check-config --config=/etc/trainfs/manager.toml\n"
      "  trainfs-manager --test-alerts --config=/etc/trainfs/manager.toml\n");
  return trainfs::runServer(options, argc, argv, [&](trainfs::ServerProcess& process) {
    return trainfs::manager::serve(process, config);
  });
}
