#include "mds/metrics.h"

namespace trainfs::mds {
namespace {

void fillChainMetrics(MetricsPage& page, const std::string& mdt, const Statistics& statistics) {
  const auto& chains = statistics.chains;
  auto inState = [&](const char* state, const Gauge& count) {
    page.gauge("trainfs_mds_chains", "Number of replication chains in each state.",
               {{"mdt", mdt}, {"state", state}}, static_cast<double>(count.value()));
  };
  inState("redundant", chains.redundant);
  inState("degraded", chains.degraded);
  inState("rebuilding", chains.rebuilding);
  inState("read-only", chains.readOnly);
  inState("unavailable", chains.unavailable);
  auto gauge = [&](const char* name, const char* help, const Gauge& value) {
    page.gauge(name, help, {{"mdt", mdt}}, static_cast<double>(value.value()));
  };
  gauge("trainfs_mds_chain_moves", "Number of chain members that are being copied to a new disk.",
        chains.moves);
  gauge("trainfs_mds_rebuild_objects", "Estimated number of objects in the running resyncs.",
        chains.objectsTotal);
  gauge("trainfs_mds_rebuild_objects_done",
        "Number of objects that the running resyncs have finished.", chains.objectsDone);
  page.counter("trainfs_mds_chain_transitions_total", "Number of stored changes of chains.",
               {{"mdt", mdt}}, statistics.chainTransitions.value());
}

void fillLogMetrics(MetricsPage& page, const std::string& mdt, const Statistics& statistics) {
  page.timer("trainfs_mds_log", "Time taken to make log entries durable.", {{"mdt", mdt}},
             statistics.storage.log);
  page.timer("trainfs_mds_store", "Time taken to apply log entries to the metadata store.",
             {{"mdt", mdt}}, statistics.storage.store);
  page.gauge("trainfs_mds_retained_log_bytes",
             "Size of the log that is retained for replicas that are behind.", {{"mdt", mdt}},
             static_cast<double>(statistics.retainedLogBytes.value()));
}

void fillReaderMetrics(MetricsPage& page, const std::string& mdt, const ReaderStatistics& readers) {
  auto inLane = [&](const char* lane, const Counter& count) {
    page.counter("trainfs_mds_reader_reads_total",
                 "Number of reads of the metadata store that reader threads have finished.",
                 {{"mdt", mdt}, {"lane", lane}}, count.value());
  };
  inLane("memory", readers.inMemory);
  inLane("disk", readers.onDisk);
  page.counter("trainfs_mds_reads_repeated_total",
               "Number of reads that the event loop repeated because of a concurrent mutation.",
               {{"mdt", mdt}}, readers.repeated.value());
  page.gauge("trainfs_mds_reads_waiting", "Number of reads that wait for the MDT's disk.",
             {{"mdt", mdt}}, static_cast<double>(readers.waitingForDisk.value()));
  page.counter("trainfs_mds_loop_major_faults_total",
               "Number of page faults for which the event loop waited for a disk.", {{"mdt", mdt}},
               readers.loopMajorFaults.value());
}

void fillBucketMetrics(MetricsPage& page, const std::string& mdt, const BucketStatistics& buckets) {
  auto inState = [&](const char* state, const Gauge& count) {
    page.gauge("trainfs_mds_bucket_tasks", "Number of tasks for bucket agents in each state.",
               {{"mdt", mdt}, {"state", state}}, static_cast<double>(count.value()));
  };
  inState("queued", buckets.queued);
  inState("running", buckets.running);
  auto gauge = [&](const char* name, const char* help, const Gauge& value) {
    page.gauge(name, help, {{"mdt", mdt}}, static_cast<double>(value.value()));
  };
  gauge("trainfs_mds_bucket_agents", "Number of bucket agents that take tasks.", buckets.agents);
  gauge("trainfs_mds_bucket_blocked_files", "Number of released files that applications wait for.",
        buckets.blockedFiles);
  gauge("trainfs_mds_bucket_longest_wait_seconds",
        "Longest time for which applications have been waiting for one released file.",
        buckets.longestWaitSeconds);
  auto counter = [&](const char* name, const char* help, const Counter& value) {
    page.counter(name, help, {{"mdt", mdt}}, value.value());
  };
  counter("trainfs_mds_bucket_restored_files_total", "Number of files restored from buckets.",
          buckets.restoredFiles);
  counter("trainfs_mds_bucket_restored_bytes_total", "Size of the files restored from buckets.",
          buckets.restoredBytes);
  counter("trainfs_mds_bucket_released_files_total", "Number of files whose data was released.",
          buckets.releasedFiles);
  counter("trainfs_mds_bucket_exported_files_total", "Number of files exported to buckets.",
          buckets.exportedFiles);
  counter("trainfs_mds_bucket_prefetches_total", "Number of files queued for prefetching.",
          buckets.prefetches);
  counter("trainfs_mds_bucket_task_retries_total",
          "Number of tasks that agents returned because a bucket was unreachable or throttled.",
          buckets.retries);
  counter("trainfs_mds_bucket_task_failures_total", "Number of tasks of bucket agents that failed.",
          buckets.failures);
}

void fillTrashMetrics(MetricsPage& page, const std::string& mdt, const TrashStatistics& trash) {
  auto gauge = [&](const char* name, const char* help, const Gauge& value) {
    page.gauge(name, help, {{"mdt", mdt}}, static_cast<double>(value.value()));
  };
  gauge("trainfs_mds_trash_entries", "Number of removed names in the trash.", trash.entries);
  gauge("trainfs_mds_trash_bytes", "Space that the trash takes on OSTs, in all copies.",
        trash.dataBytes);
  gauge("trainfs_mds_trash_metadata_bytes", "Space that the trash takes on the MDT.",
        trash.metadataBytes);
  gauge("trainfs_mds_trash_oldest_age_seconds", "Age of the oldest entry in the trash.",
        trash.oldestSeconds);
  page.counter("trainfs_mds_trash_expired_total", "Number of entries of the trash that expired.",
               {{"mdt", mdt}}, trash.expired.value());
  page.counter("trainfs_mds_trash_purged_early_total",
               "Number of entries of the trash that were purged for space, or to remove an OST.",
               {{"mdt", mdt}}, trash.purgedEarly.value());
}

}  // namespace

void fillMetrics(MetricsPage& page, const std::string& mdt, const Statistics& statistics,
                 const Space& space) {
  for (size_t i = 0; i < statistics.calls.size(); ++i)
    page.timer("trainfs_mds_request", "Latency of client requests.",
               {{"mdt", mdt}, {"call", kCallNames[i]}}, statistics.calls[i]);
  for (size_t i = 0; changeName(i) != nullptr; ++i)
    page.timer("trainfs_mds_change", "Latency of metadata mutations, until they are durable.",
               {{"mdt", mdt}, {"change", changeName(i)}}, statistics.changes[i]);
  fillLogMetrics(page, mdt, statistics);
  auto gauge = [&](const char* name, const char* help, double value) {
    page.gauge(name, help, {{"mdt", mdt}}, value);
  };
  auto number = [](const Gauge& value) { return static_cast<double>(value.value()); };
  gauge("trainfs_mds_leader", "1 on the replica that leads the MDT, otherwise 0.",
        statistics.leadingTerm.value() != 0 ? 1 : 0);
  gauge("trainfs_mds_leader_term", "Raft term in which this replica leads, or 0.",
        number(statistics.leadingTerm));
  gauge("trainfs_mds_applied_index", "Index of the last log entry that this replica has applied.",
        number(statistics.appliedIndex));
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
  gauge("trainfs_mds_delegations", "Number of directory delegations that clients hold.",
        number(statistics.delegations));
  gauge("trainfs_mds_contended_directories",
        "Number of directories that are not delegated because of contention.",
        number(statistics.contendedDirectories));
  auto counter = [&](const char* name, const char* help, uint64_t value) {
    page.counter(name, help, {{"mdt", mdt}}, value);
  };
  counter("trainfs_mds_contentions_total", "Number of times that a directory became contended.",
          statistics.contentions.value());
  counter("trainfs_mds_recalls_total", "Number of cached items recalled from clients.",
          statistics.recalls.value());
  counter("trainfs_mds_recall_calls_total", "Number of RPCs that carried recalls.",
          statistics.recallCalls.value());
  counter("trainfs_mds_unlogged_failures_total",
          "Number of mutations that failed without a recall or a log entry.",
          statistics.unloggedFailures.value());
  page.counter("trainfs_mds_stalled_seconds_total",
               "Time that did not count against client leases because the MDS was stopped or behind.",
               {{"mdt", mdt}}, std::chrono::milliseconds(statistics.stalledMilliseconds.value()));
  gauge("trainfs_mds_connections_without_key", "Number of connections that are not authenticated.",
        number(statistics.connectionsWithoutKey));
  gauge("trainfs_mds_handshakes_pending", "Number of connections that await authentication.",
        number(statistics.handshakesPending));
  counter("trainfs_mds_handshakes_total", "Number of connections that were authenticated.",
          statistics.handshakes.value());
  counter("trainfs_mds_handshakes_refused_total",
          "Number of connections that were refused for a bad or missing key.",
          statistics.handshakesRefused.value());
  counter("trainfs_mds_handshakes_dropped_total",
          "Number of handshakes that ended in a limit, a timeout or malformed input.",
          statistics.handshakesDropped.value());
  counter("trainfs_mds_access_denied_total", "Number of requests that the caller may not make.",
          statistics.accessDenied.value());
  gauge("trainfs_mds_osts", "Number of OSTs that are not lost.", number(statistics.osts));
  gauge("trainfs_mds_osts_serving", "Number of OSTs that are up.", number(statistics.ostsServing));
  fillChainMetrics(page, mdt, statistics);
  fillReaderMetrics(page, mdt, statistics.readers);
  fillBucketMetrics(page, mdt, statistics.buckets);
  fillTrashMetrics(page, mdt, statistics.trash);
  gauge("trainfs_mdt_capacity_bytes", "Size of the MDT's file system.",
        static_cast<double>(space.totalBytes));
  gauge("trainfs_mdt_available_bytes", "Free space available to the MDT.",
        static_cast<double>(space.availableBytes));
  gauge("trainfs_mdt_inodes_free", "Estimated number of files that can still be created.",
        static_cast<double>(space.freeFiles));
}

}  // namespace trainfs::mds
