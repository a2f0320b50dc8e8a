#include "client/cache/write_view.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "striping/layout.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

bool WriteView::hasBufferedWrites() const {
  const MutexLock lock(inode_.mutex);
  return !inode_.held.empty();
}

QuotaRooms::Verdict WriteView::takeRoom(FileRange range, QuotaRooms& rooms,
                                        QuotaRooms::Claim& claim) {
  const MutexLock lock(inode_.mutex);
  return rooms.take(inode_.taken, QuotaRooms::ownersOf(inode_.attributes),
                    inode_.allocation.neededBy(range, inode_.present().sizeBytes), claim);
}

bool WriteView::mayGrowFile(uint64_t endBytes) const {
  const MutexLock lock(inode_.mutex);
  return !inode_.isCached() || endBytes > inode_.present().sizeBytes;
}

// The present size leaves out a write that was sent before this client knew of a truncation, even
// if that truncation came first.
uint64_t WriteView::endOfWritten(uint64_t endBytes) const {
  const MutexLock lock(inode_.mutex);
  return inode_.overtaken() ? endBytes : std::min(endBytes, inode_.present().sizeBytes);
}

bool WriteView::beginOnMdt(const WriteOp& op) {
  const MutexLock lock(inode_.mutex);
  inode_.allocation.noteSeek(op.offsetBytes, inode_.present().sizeBytes);
  return op.killPrivileges && (inode_.attributes.mode & (S_ISUID | S_ISGID)) != 0;
}

uint64_t WriteView::storedBytesOnMdt(FileRange range) const {
  const MutexLock lock(inode_.mutex);
  const uint64_t size = inode_.present().sizeBytes;
  range.lengthBytes = std::min(range.lengthBytes, size - std::min(size, range.offsetBytes));
  if (inode_.layout) return striping::bytesOnMdt(*inode_.layout, range);
  return 0;
}

void WriteView::noteFailed(FileRange range) {
  const MutexLock lock(inode_.mutex);
  inode_.unsynced.noteFailure(range.endBytes() > inode_.present().sizeBytes);
}

LayoutGuard::Ticket WriteView::pause(std::function<void()> drained) {
  const MutexLock lock(inode_.mutex);
  // Otherwise the reply to a create may be on its way, and this inode may be dropped before that.
  if (inode_.isWrittenHere()) return inode_.layoutGuard.pause(std::move(drained));
  return nullptr;
}

WriteBasis WriteView::beginWrite(bool usesReserve, LayoutGuard::Ticket& ticket) {
  const MutexLock lock(inode_.mutex);
  ticket = inode_.layoutGuard.admit();
  return {.layout = inode_.layout,
          .settings = inode_.attributes.settings,
          .flags = inode_.attributes.flags,
          .mayExtend =
              !usesReserve && inode_.layoutGuard.extendAfter <= std::chrono::steady_clock::now(),
          .cutUnknown = inode_.cutUnknown};
}

UnsyncedObjects WriteView::takeUnsynced(std::shared_ptr<const Layout>& layout) {
  const MutexLock lock(inode_.mutex);
  layout = inode_.layout;
  return inode_.unsynced.take(inode_.id, layout.get());
}

bool WriteView::isNewAndEmpty() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.hasWriters() && inode_.present().sizeBytes == 0 && inode_.layout &&
         inode_.layout->generation <= 1;
}

StoredWrite WriteView::noteStored(const PlannedWrite& write, const Verifiers& verifiers,
                                  bool killPrivileges) {
  const MutexLock lock(inode_.mutex);
  const bool first = inode_.noteWrite(write);
  const bool privileged = killPrivileges && (inode_.attributes.mode & (S_ISUID | S_ISGID)) != 0;
  inode_.unreported.killPrivileges |= privileged;
  for (size_t i = 0; i < write.pieces.size(); ++i) {
    const ObjectExtent& extent = write.pieces[i].extent;
    if (!write.pieces[i].isDurable)
      inode_.noteUnsynced({extent.object, extent.chain}, verifiers[i]);
    inode_.noteExisting(extent.object);
  }
  return {.isFirstChange = first, .clearsPrivileges = privileged};
}

void WriteView::noteModified() {
  const MutexLock lock(inode_.mutex);
  inode_.noteModified();
}

std::optional<std::vector<ObjectRef>> WriteView::takeUnfenced() {
  const MutexLock lock(inode_.mutex);
  if (inode_.open.hasWriters() || !inode_.layout || !inode_.unsynced.takeUnfenced())
    return std::nullopt;
  return inode_.objects(/*onlyExisting=*/false);
}

void WriteView::noteSynced(const UnsyncedObjects& objects, const Result<Verifiers>& verifiers,
                           const Forgotten& forgotten) {
  const MutexLock lock(inode_.mutex);
  if (verifiers) inode_.unsynced.notePastKnown();
  size_t i = 0;
  for (auto& [object, change] : objects) {
    bool known = change.verifier != 0;  // else it was written before the inode was cached
    // Such an object may be among those that Forgotten had no space for.
    uint64_t expected = known ? change.verifier : forgotten.dropped(change.chain);
    if (!verifiers && known) {
      inode_.unsynced.putBack(object, change, inode_.losses);
    } else if (verifiers && expected != 0 && expected != (*verifiers)[i]) {
      spdlog::error("file {:x}: object {}: the OSS lost data that was written but not yet synced",
                    inode_.id.value, objectIdHex(object));
      inode_.losses.add();
    }
    ++i;
  }
}

}  // namespace trainfs::client
