#include "mds/metrics.h"

namespace trainfs::mds {

void fillMetrics(MetricsPage& page, const std::string& mdt, const Statistics& statistics,
                 const Space& space) {
  for (size_t i = 0; i < statistics.calls.size(); ++i)
    page.timer("trainfs_mds_request", "Latency of client requests.",
               {{"mdt", mdt}, {"call", kCallNames[i]}}, statistics.calls[i]);
  for (size_t i = 0; changeName(i) != nullptr; ++i)
    page.timer("trainfs_mds_change", "Latency of metadata mutations, until they are durable.",
               {{"mdt", mdt}, {"change", changeName(i)}}, statistics.changes[i]);
  page.timer("trainfs_mds_log", "Time taken to make log entries durable.", {{"mdt", mdt}},
             statistics.storage.log);
  page.timer("trainfs_mds_store", "Time taken to apply log entries to the metadata store.",
             {{"mdt", mdt}}, statistics.storage.store);
  auto gauge = [&](const char* name, const char* help, double value) {
    page.gauge(name, help, {{"mdt", mdt}}, value);
  };
  auto number = [](const Gauge& value) { return static_cast<double>(value.value()); };
  gauge("trainfs_mds_sessions", "Number of client sessions.", number(statistics.sessions));
  gauge("trainfs_mds_connections", "Number of connections from clients, OSTs and tools.",
        number(statistics.connections));
  gauge("trainfs_mds_connections_limit", "Number of connections at which new clients are refused.",
        number(statistics.connectionsLimit));
  page.counter("trainfs_mds_connections_refused_total", "Number of refused connections.",
               {{"mdt", mdt}}, statistics.connectionsRefused.value());
  gauge("trainfs_mds_messages_queued", "Number of received messages that wait for their turn.",
        number(statistics.queuedMessages));
  gauge("trainfs_mds_requests_executing", "Number of requests that are executing or waiting.",
        number(statistics.executing));
  gauge("trainfs_mds_locks", "Number of locked file ranges (flock, fcntl).",
        number(statistics.locks));
  gauge("trainfs_mds_lock_waits", "Number of requests waiting for a file lock.",
        number(statistics.lockWaits));
  gauge("trainfs_mds_osts", "Number of OSTs in the cluster map.", number(statistics.osts));
  gauge("trainfs_mds_osts_serving", "Number of OSTs that are up.", number(statistics.ostsServing));
  gauge("trainfs_mdt_capacity_bytes", "Size of the MDT's file system.",
        static_cast<double>(space.totalBytes));
  gauge("trainfs_mdt_available_bytes", "Free space available to the MDT.",
        static_cast<double>(space.availableBytes));
  gauge("trainfs_mdt_inodes_free", "Estimated number of files that can still be created.",
        static_cast<double>(space.freeFiles));
}

}  // namespace trainfs::mds
