#include "oss/metrics.h"

#include "trainfs/base/io_backend.h"
#include "trainfs/base/space.h"

namespace trainfs::oss {

namespace {

void fillOst(MetricsPage& page, const Ost& ost) {
  MetricsPage::Labels labels{{"ost", ost.name}};
  uint64_t registrations = 0;
  bool serving = ost.leases[0].registration() != 0;
  for (auto& lease : ost.leases) {
    registrations += lease.registration();
    serving &= lease.registration() == 0 || lease.holds();
  }
  page.gauge("trainfs_ost_serving", "1 while the OST holds a lease from every MDT, otherwise 0.",
             labels, serving);
  page.counter("trainfs_ost_registrations_total",
               "Number of times the OST has registered with an MDT.", labels,
               static_cast<double>(registrations));
  page.gauge("trainfs_ost_leftover_objects",
             "Number of dirty objects still to be recovered after an unclean shutdown.", labels,
             static_cast<double>(ost.leftovers));
  page.gauge("trainfs_ost_disk_failed",
             "1 while the OST's disk returns errors, is read-only or hangs, otherwise 0.", labels,
             ost.disk.failed);
  page.counter("trainfs_ost_disk_failures_total",
               "Number of times the OST was taken out of service because of its disk.", labels,
               static_cast<double>(ost.disk.failures));
  if (ost.disk.withdrawn) return;
  auto space = spaceOf(ost.directory);
  if (!space) return;
  page.gauge("trainfs_ost_capacity_bytes", "Size of the OST's file system.", labels,
             static_cast<double>(space->totalBytes));
  page.gauge("trainfs_ost_available_bytes", "Free space available for objects.", labels,
             static_cast<double>(space->availableBytes));
  page.gauge("trainfs_ost_files_free", "Number of objects that can still be created.", labels,
             static_cast<double>(space->freeFiles));
}

void fillChains(MetricsPage& page, const Ost& ost) {
  MetricsPage::Labels labels{{"ost", ost.name}};
  auto& counts = ost.chains.statistics;
  auto counter = [&](const char* name, const char* help, uint64_t value) {
    page.counter(name, help, labels, static_cast<double>(value));
  };
  counter("trainfs_ost_resync_sent_bytes_total", "Data sent to catch up or rebuild other OSTs.",
          counts.resyncSentBytes);
  counter("trainfs_ost_resync_received_bytes_total",
          "Data received to catch up or rebuild this OST.", counts.resyncReceivedBytes);
  counter("trainfs_ost_resync_objects_total", "Objects that this OST has resynced on other OSTs.",
          counts.resyncObjects);
  counter("trainfs_ost_resyncs_continued_total",
          "Times that a worker of this OST continued an interrupted resync of another OST.",
          counts.resyncsContinued);
  counter("trainfs_ost_parity_rebuild_read_bytes_total",
          "Data read from other OSTs to rebuild fragments of erasure-coded files.",
          counts.parityRebuildReadBytes);
  counter("trainfs_ost_parity_rebuild_written_bytes_total",
          "Data written to rebuild fragments of erasure-coded files.",
          counts.parityRebuildWrittenBytes);
  counter("trainfs_ost_repaired_blocks_total",
          "Corrupt blocks rewritten from another copy or from parity.",
          counts.repairedBlocks);
  counter("trainfs_ost_repair_failures_total",
          "Attempts to repair a corrupt block that found no good copy.", counts.unrepairedBlocks);
  counter("trainfs_ost_replica_mismatches_total",
          "Objects whose serving copies unexpectedly had different checksums.", counts.mismatches);
  counter("trainfs_ost_resignations_total",
          "Number of times the OST has left a chain because of a local error.",
          counts.resignations);
  page.gauge("trainfs_ost_open_objects",
             "Number of recently changed objects, in the chains that the OST heads, whose copies "
             "have not been compared yet.",
             labels, static_cast<double>(counts.openObjects));
}

void fillOperations(MetricsPage& page, MetricsPage::Labels labels,
                    const WorkerStatistics::Operations& operations) {
  page.counter("trainfs_oss_read_bytes_total", "Data sent to clients.", labels,
               operations[static_cast<size_t>(BulkOp::kRead)].timer.bytes);
  page.counter("trainfs_oss_written_bytes_total", "Data received from clients.", labels,
               operations[static_cast<size_t>(BulkOp::kWrite)].timer.bytes);
  for (auto& [op, name] : kBulkOpNames) {
    labels["op"] = name;
    auto& operation = operations[static_cast<size_t>(op)];
    page.timer("trainfs_oss_request", "Latency of executed requests.", labels, operation.timer);
    page.counter("trainfs_oss_requests_refused_total",
                 "Requests rejected because of an expired lease, a stale session or chain, or a "
                 "checksum mismatch.",
                 labels, operation.refused.value());
  }
}

void fillWorker(MetricsPage& page, const std::string& number, const WorkerStatistics& figures) {
  MetricsPage::Labels labels{{"worker", number}};
  page.gauge("trainfs_oss_connections", "Number of client connections.", labels,
             static_cast<double>(figures.connections.value()));
  page.gauge("trainfs_oss_connections_limit", "Maximum number of client connections.", labels,
             static_cast<double>(figures.connectionsMax.value()));
  page.counter("trainfs_oss_connections_refused_total",
               "Connections refused at the connection or descriptor limit.", labels,
               figures.refused.value());
  page.counter("trainfs_oss_connections_closed_idle_total",
               "Idle connections closed after the idle timeout or to make room.", labels,
               figures.closedIdle.value());
  page.gauge("trainfs_oss_requests_executing",
             "Number of requests that are executing or waiting for other requests.", labels,
             static_cast<double>(figures.executing.value()));
  page.counter("trainfs_oss_requests_forwarded_total",
               "Requests that the worker has received for objects of another worker.", labels,
               figures.forwarded.value());
  page.gauge("trainfs_oss_dirty_objects",
             "Number of objects whose checksums would be recomputed after a crash.", labels,
             static_cast<double>(figures.dirtyObjects.value()));
  page.gauge("trainfs_oss_open_descriptors", "Number of open object files.", labels,
             static_cast<double>(figures.openDescriptors.value()));
}

void fillKeys(MetricsPage& page, const std::string& number, const WorkerStatistics& figures) {
  MetricsPage::Labels labels{{"worker", number}};
  auto& handshakes = figures.handshakes;
  page.counter("trainfs_oss_requests_denied_total",
               "Requests that the key of their connection, or their grant, does not allow.", labels,
               figures.denied.value());
  page.gauge("trainfs_oss_handshakes_pending", "Number of connections not yet authenticated.",
             labels, static_cast<double>(handshakes.pending.value()));
  for (auto [result, count] : {std::pair("authenticated", handshakes.authenticated.value()),
                               std::pair("refused", handshakes.refused.value()),
                               std::pair("dropped", handshakes.dropped.value())}) {
    labels["result"] = result;
    page.counter("trainfs_oss_handshakes_total",
                 "Connections that were authenticated, refused for a bad or missing key, or "
                 "dropped for a limit, a timeout or malformed data.",
                 labels, count);
  }
}

}  // namespace

void fillMetrics(MetricsPage& page, std::span<const std::unique_ptr<Ost>> osts, Workers workers) {
  page.gauge("trainfs_oss_io_uring",
             "1 if all data workers use io_uring, 0 if any uses epoll and threads.", {},
             whyEpollBackend().empty() ? 1 : 0);
  for (auto& ost : osts) fillOst(page, *ost);
  for (auto& ost : osts) fillChains(page, *ost);
  for (size_t i = 0; i < workers.size(); ++i) {
    auto& figures = workers[i]->statistics();
    auto number = std::to_string(i);
    fillWorker(page, number, figures);
    fillKeys(page, number, figures);
    for (size_t ost = 0; ost < osts.size(); ++ost)
      fillOperations(page, {{"ost", osts[ost]->name}, {"worker", number}}, figures.osts[ost]);
  }
}

}  // namespace trainfs::oss
