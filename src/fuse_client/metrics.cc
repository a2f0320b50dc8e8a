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
    timer("trainfs_client_request", "Requests of the kernel, by how long they took.", "request",
          kRequestNames[i], statistics.requests[i]);
  constexpr const char* kCallsHelp = "Calls to the MDS, by how long they took.";
  timer("trainfs_client_mds_call", kCallsHelp, "kind", "question", statistics.mdsQuestions);
  timer("trainfs_client_mds_call", kCallsHelp, "kind", "change", statistics.mdsChanges);
  for (auto& [op, name] : kBulkOpNames)
    timer("trainfs_client_ost_request", "Requests that OSTs have answered, by how long they took.",
          "op", name, statistics.osts[static_cast<size_t>(op)]);

  auto counter = [&](const char* name, const char* help, uint64_t value) {
    page.counter(name, help, mount, value);
  };
  auto gauge = [&](const char* name, const char* help, size_t value) {
    page.gauge(name, help, mount, static_cast<double>(value));
  };
  counter("trainfs_client_read_bytes_total", "Read by the kernel; not what its cache had.",
          statistics.requests[static_cast<size_t>(RequestKind::kRead)].bytes);
  counter("trainfs_client_written_bytes_total", "Written by the kernel.",
          statistics.requests[static_cast<size_t>(RequestKind::kWrite)].bytes);
  counter("trainfs_client_local_read_bytes_total",
          "Read from OSTs on this machine without their OSS.", statistics.bytesReadLocally);
  counter("trainfs_client_read_ahead_bytes_total", "Read before the kernel has asked for them.",
          statistics.bytesReadAhead);
  counter("trainfs_client_found_ahead_bytes_total", "Of those, what it did ask for.",
          statistics.bytesFoundAhead);
  counter("trainfs_client_mds_connections_total", "Times that a session was opened or resumed.",
          statistics.mdsConnections);
  counter("trainfs_client_recalls_total",
          "Times that the MDS has asked for something that was kept, for others to change it.",
          statistics.recalls);
  counter("trainfs_client_all_names_forgotten_total",
          "Times that the kernel had to look every name up again.", statistics.allNamesForgotten);
  counter("trainfs_client_mds_resent_total", "Calls to the MDS that were sent again.",
          statistics.mdsResent);
  counter("trainfs_client_ost_requests_total", "Requests to OSTs.", statistics.dataFrames);
  counter("trainfs_client_ost_resent_total", "Requests to OSTs that were sent again.",
          statistics.dataRerouted);
  gauge("trainfs_client_may_cache",
        "1 while this client may rely on its caches: the MDS has answered lately.", mayCache);
  gauge("trainfs_client_inodes", "Inodes that the kernel or this client remembers.", inodes.known);
  gauge("trainfs_client_open_files", "Files and directories that are open.", inodes.open);
  gauge("trainfs_client_unreported_files", "Files with changes that the MDS was not told yet.",
        inodes.unreported);
}

}  // namespace trainfs::client
