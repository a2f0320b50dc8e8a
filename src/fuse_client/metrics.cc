#include "fuse_client/metrics.h"

namespace trainfs::client {

void fillMetrics(MetricsPage& page, const std::string& mountPoint, const Statistics& statistics,
                 const Inodes::Figures& inodes, bool mayCache) {
  const MetricsPage::Labels mount{{"mount", mountPoint}};
  auto timer = [&](const std::string& name, const char* help, const char* kind,
                   std::string_view which, const Timer& timer) {
    auto labels = mount;
    labels[kind] = which;
    page.timer(name, help, labels, timer);
  };
  for (size_t i = 0; i < kRequestKinds; ++i)
    timer("trainfs_client_request", "Latency of FUSE requests from the kernel.", "request",
          kRequestNames[i], statistics.requests[i]);
  constexpr const char* kCallsHelp = "Latency of RPCs to the MDS.";
  timer("trainfs_client_mds_call", kCallsHelp, "kind", "question", statistics.mdsQuestions);
  timer("trainfs_client_mds_call", kCallsHelp, "kind", "change", statistics.mdsChanges);
  for (auto& [op, name] : kBulkOpNames)
    timer("trainfs_client_ost_request", "Latency of completed requests to OSTs.", "op", name,
          statistics.osts[static_cast<size_t>(op)]);

  auto counter = [&](const char* name, const char* help, uint64_t value) {
    page.counter(name, help, mount, value);
  };
  auto gauge = [&](const char* name, const char* help, size_t value) {
    page.gauge(name, help, mount, static_cast<double>(value));
  };
  counter("trainfs_client_read_bytes_total",
          "Bytes read through FUSE requests, excluding page cache hits.",
          statistics.requests[static_cast<size_t>(RequestKind::kRead)].bytes);
  counter("trainfs_client_written_bytes_total", "Bytes written through FUSE requests.",
          statistics.requests[static_cast<size_t>(RequestKind::kWrite)].bytes);
  counter("trainfs_client_local_read_bytes_total",
          "Bytes read directly from local OSTs, bypassing the OSS (short-circuit reads).",
          statistics.bytesReadLocally);
  counter("trainfs_client_read_ahead_bytes_total", "Bytes prefetched by the client's read-ahead.",
          statistics.bytesReadAhead);
  counter("trainfs_client_found_ahead_bytes_total",
          "Prefetched bytes that the kernel later requested (read-ahead hits).",
          statistics.bytesFoundAhead);
  counter("trainfs_client_streamed_bytes_total",
          "Bytes of large files that were read past the page cache.", statistics.bytesStreamed);
  counter("trainfs_client_fetched_bytes_total", "Bytes that the client has read from OSSs.",
          statistics.osts[static_cast<size_t>(BulkOp::kRead)].bytes);
  counter("trainfs_client_node_local_read_bytes_total",
          "Bytes read from OSTs on this node, including short-circuit reads.",
          statistics.bytesNodeLocal);
  counter("trainfs_client_rack_local_read_bytes_total",
          "Bytes read from OSTs on other nodes of this rack.", statistics.bytesRackLocal);
  counter("trainfs_client_remote_read_bytes_total",
          "Bytes read from OSTs that are neither on this node nor in this rack.",
          statistics.bytesRemote);
  counter("trainfs_client_memory_cache_hit_bytes_total", "Bytes read from the memory cache.",
          statistics.memoryCacheHitBytes);
  counter("trainfs_client_memory_cache_reclaimed_bytes_total",
          "Bytes that the memory cache has lost to the kernel under memory pressure.",
          statistics.memoryCacheReclaimedBytes);
  gauge("trainfs_client_memory_cache_bytes", "Size of the memory cache.",
        statistics.memoryCacheBytes);
  gauge("trainfs_client_memory_cache_limit_bytes", "Limit of the memory cache.",
        statistics.memoryCacheLimitBytes);
  gauge("trainfs_client_shared_buffer_bytes", "Memory that programs share with the client.",
        statistics.sharedBufferBytes);
  counter("trainfs_client_shared_buffer_read_bytes_total", "Bytes read into shared buffers.",
          statistics.sharedReadBytes);
  counter("trainfs_client_shared_buffer_written_bytes_total", "Bytes written from shared buffers.",
          statistics.sharedWrittenBytes);
  counter("trainfs_client_mds_connections_total", "MDS sessions opened or resumed.",
          statistics.mdsConnections);
  counter("trainfs_client_recalls_total", "Recalls of cached state received from the MDS.",
          statistics.recalls);
  counter("trainfs_client_lost_changes_total",
          "Writes and directory operations that had returned, and that the servers may lack.",
          statistics.lostChanges);
  counter("trainfs_client_all_names_forgotten_total",
          "Invalidations of all directory entries in the kernel's cache.",
          statistics.allNamesForgotten);
  counter("trainfs_client_mds_resent_total", "RPCs resent to the MDS.", statistics.mdsResent);
  counter("trainfs_client_ost_requests_total", "Requests sent to OSTs.", statistics.dataFrames);
  counter("trainfs_client_ost_resent_total", "Requests resent to OSTs.", statistics.dataRerouted);
  counter("trainfs_client_oss_connections_refused_total",
          "Connections that an OSS refused at its limit.", statistics.dataRefused);
  for (size_t i = 0; i < kReadMoveNames.size(); ++i) {
    auto labels = mount;
    labels["reason"] = kReadMoveNames[i];
    page.counter("trainfs_client_reads_moved_total",
                 "Reads of replicated data that were sent to another copy.", labels,
                 statistics.readsMoved[i]);
  }
  counter("trainfs_client_reads_referred_total",
          "Reads that a replica referred to the head of its chain.", statistics.readsReferred);
  counter("trainfs_client_changes_resent_total",
          "Writes, punches and syncs resent to the new head of a chain.",
          statistics.changesToNewHead);
  counter("trainfs_client_parity_fetched_bytes_total",
          "Bytes read from the fragments of erasure-coded files.", statistics.parityFetchedBytes);
  counter("trainfs_client_parity_decoded_bytes_total",
          "Bytes of erasure-coded files that were decoded from other fragments.",
          statistics.parityDecodedBytes);
  gauge("trainfs_client_oss_connections", "Connections to OSSs.", statistics.dataConnections);
  gauge("trainfs_client_may_cache",
        "1 while the client's MDS lease is valid and caching is enabled, otherwise 0.", mayCache);
  gauge("trainfs_client_inodes", "Inodes cached by the kernel or the client.", inodes.known);
  gauge("trainfs_client_open_files", "Open files and directories.", inodes.open);
  gauge("trainfs_client_unreported_files", "Files with changes not yet reported to the MDS.",
        inodes.unreported);
}

}  // namespace trainfs::client
