#include "client/invariants.h"

#include <spdlog/spdlog.h>

#include <bit>

#include "client/client.h"
#include "client/dirops/async_dirops.h"

namespace trainfs::client {
namespace {

bool overtakesBuffer(const HeldWrite& write, const HeldWrite& earlier) {
  return write.state == HeldWrite::State::kSent && overlapInObject(write.extent, earlier.extent);
}

std::string_view brokenByBuffers(const Inode& inode, bool isRecorded) REQUIRES(inode.mutex) {
  if (inode.held.size() > WriteBack::kHeldOfFileMax) return "a file's buffers are limited";
  for (auto write = inode.held.begin(); write != inode.held.end(); ++write) {
    if (!*write->lost && !inode.unreported.any()) return "every buffered write is unreported";
    if (isRecorded && !write->record) return "every buffered write has a restart record";
    for (auto earlier = inode.held.begin(); earlier != write; ++earlier)
      if (earlier->number >= write->number || overtakesBuffer(*write, *earlier))
        return "overlapping writes keep their order";
  }
  return {};
}

}  // namespace

std::string_view brokenInvariant(Inode& inode) {
  const MutexLock lock(inode.mutex);
  const Unreported& unreported = inode.unreported;
  const bool isRecorded = inode.records != nullptr && inode.records->isComplete();
  if (unreported.reported > unreported.changes) return "a report covers only earlier changes";
  if (!unreported.any() && unreported.endBytes != 0) return "a local size is unreported";
  if (isRecorded && unreported.any() != static_cast<bool>(inode.unreportedRecord))
    return "exactly the unreported files have a restart record";
  if (isRecorded && inode.lookups != 0 && !inode.lookupRecord)
    return "every inode of the kernel has a restart record";
  if (inode.isCached() && !inode.isLent()) return "cached attributes have a delegation";
  if (inode.known && inode.attributes.inode != inode.id) return "attributes belong to their inode";
  if (inode.open.hasWriters() && !inode.open.hasHandles()) return "every writer has a handle";
  return brokenByBuffers(inode, isRecorded);
}

std::string_view brokenInvariant(Client& client) {
  for (const InodePtr& file : client.files().writeBack().bufferedFiles())
    if (const auto broken = brokenInvariant(*file); !broken.empty()) return broken;
  AsyncDirops* dirops = client.mds().asyncDirops();
  return dirops == nullptr ? std::string_view() : dirops->brokenInvariant();
}

void noteBrokenInvariant(Client& client, std::string_view invariant) {
  if (invariant.empty() || !std::has_single_bit(++client.statistics().invariantViolations)) return;
  spdlog::error("internal error: the invariant '{}' does not hold; please report this bug",
                invariant);
}

}  // namespace trainfs::client
