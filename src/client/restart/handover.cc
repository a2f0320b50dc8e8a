#include "client/restart/handover.h"

#include <spdlog/spdlog.h>

#include "client/dirops/async_dirops.h"
#include "client/heat/read_heat.h"

namespace trainfs::client {

namespace {

// It ends by itself, in case the restart is refused.
constexpr std::chrono::milliseconds kHoldsSuspendedFor{500};

}  // namespace

// Urgent reports do not queue behind an fsync.
void flushForHandover(Client& client) {
  client.mds().hurry();
  for (const auto& inode : client.inodes().unreported())
    client.files().reports().reportUrgently(inode, [](Status) {});
  if (auto* dirops = client.mds().asyncDirops()) dirops->suspend(kHoldsSuspendedFor);
  client.accessTimes().tell();
  client.heat().flush();
}

std::string unfinishedWork(Client& client) {
  RecordFile& records = *client.records();
  if (records.count(RecordKind::kMove) != 0)
    return "files are being moved or verified by 'tfs migrate' or 'tfs mirror'";
  if (const size_t count = records.count(RecordKind::kBusySlot); count != 0)
    return fmt::format("changes are waiting for an MDS ({} in all)", count);
  // The successor repeats the fences, which wait for as long as an OST is down.
  const size_t changes = records.count(RecordKind::kChange),
               fences = client.files().handles().lateFences();
  if (changes > fences)
    return fmt::format("writes or size reports are waiting for a server ({} in all)",
                       changes - fences);
  if (records.count(RecordKind::kHold) != 0)
    return "asynchronous creates and unlinks are waiting for an MDS";
  return {};
}

// A recall in progress has already taken the leases of its inodes, so the successor invalidates
// them. The same goes for files on a chain that is down: the successor could not tell whether that
// has returned with other data. After a mutation in flight, it drops all caches.
bool handOver(Client& client) {
  client.mds().freeze();
  for (const InodeId file : client.inodes().filesOn(client.dataTags().unavailable()))
    client.inodes().forgetRemoved(file);
  client.inodes().recordLeases();
  return client.coherence().mayCache() && client.inheritedCaches().isEmpty() &&
         client.records()->count(RecordKind::kBusySlot) == 0;
}

}  // namespace trainfs::client
