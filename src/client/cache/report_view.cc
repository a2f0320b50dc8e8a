#include "client/cache/report_view.h"

#include <algorithm>
#include <utility>

#include "striping/layout.h"

namespace trainfs::client {

void ReportView::noteLastReportFailed() {
  const MutexLock lock(inode_.mutex);
  // An fsync may have reported the changes while this waited.
  if (inode_.unreported.any()) inode_.losses.addForHandles();
}

ReportOp ReportView::current() const {
  const MutexLock lock(inode_.mutex);
  return inode_.report();
}

void ReportView::addCreatedObjects(ReportOp& report) {
  const MutexLock lock(inode_.mutex);
  if (!inode_.layout || inode_.layout->generation != report.generation) return;
  for (const auto& object : inode_.unreported.exists)
    if (std::ranges::count(report.exists, object) == 0) report.exists.push_back(object);
}

bool ReportView::beginPeriodic() {
  const MutexLock lock(inode_.mutex);
  return !std::exchange(inode_.reporting, true);
}

void ReportView::endPeriodic() {
  const MutexLock lock(inode_.mutex);
  inode_.reporting = false;
}

LocalUse ReportView::measureLocally() const {
  const MutexLock lock(inode_.mutex);
  LocalUse use;
  use.measured.changes = inode_.unreported.changes;
  use.measured.takenUpTo = inode_.taken.totalBytes;
  use.measured.settings = inode_.attributes.settings;
  if (inode_.allocation.isDense() || !inode_.layout || inode_.isReleased()) {
    use.measured.usedBytes = roundUpToAllocation(inode_.present().sizeBytes);
  } else {
    auto onMdt = striping::bytesOnMdt(*inode_.layout, {0, inode_.present().sizeBytes});
    use.measured.usedBytes = roundUpToAllocation(onMdt);
    use.isSparse = true;
  }
  return use;
}

ReportBasis ReportView::beginReport(bool stillWriting, Measured measured, ReportOp& op) {
  const MutexLock lock(inode_.mutex);
  ReportBasis basis;
  basis.stillWriting = stillWriting;
  basis.marked = inode_.open.told() == OpenState::Told::kMarked;
  if (!stillWriting) inode_.open.lowerTo(OpenState::Told::kWriting);
  op = inode_.report();
  if (!inode_.held.empty()) basis.lost = inode_.held.front().lost;
  basis.upTo = inode_.unreported.changes;
  basis.hadChanges = inode_.unreported.any();
  // Writes, truncations and other reports go on while a measurement waits for its turn. The MDS
  // would grant the space of those writes again, so they stay taken unless a newer usage has them.
  const bool hasNewer = measured.takenUpTo < inode_.taken.sentUpTo ||
                        (op.usedBytes != 0 && measured.changes != basis.upTo);
  const bool isOutdated = hasNewer || measured.settings != inode_.attributes.settings;
  if (measured.usedBytes != 0 && !(stillWriting && isOutdated)) {
    op.usedBytes = measured.usedBytes;
    basis.takenUpTo = measured.takenUpTo;
  } else if (op.usedBytes != 0) {
    basis.takenUpTo = inode_.taken.totalBytes;
  }
  inode_.taken.sentUpTo = std::max(inode_.taken.sentUpTo, basis.takenUpTo);
  return basis;
}

bool ReportView::isOvertaken() const {
  const MutexLock lock(inode_.mutex);
  return inode_.overtaken();
}

Status ReportView::endReport(const ReportBasis& basis, Measured measured,
                             const Result<Outcome>& outcome, Inodes& inodes, QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  const bool gone = !outcome;
  // With a writer it cannot be gone: the MDS does not know of this writer, and will not be
  // told the size.
  // But that writer may be a new open, after the mark has ended in order: the last report can
  // overtake an urgent one, and a resumption omits a closed file that has nothing to report.
  const bool isCovered =
      inode_.unreported.reported >= basis.upTo && (basis.hadChanges || !basis.stillWriting);
  const bool wasOvertaken = basis.stillWriting && inode_.open.told() != OpenState::Told::kMarked;
  const bool unknown =
      gone && basis.marked && inode_.open.hasWriters() && !isCovered && !wasOvertaken;
  if (unknown) inode_.losses.add();
  inode_.unreported.noteReported(basis.upTo);
  inode_.recordUnreported();
  if (outcome && outcome->node) {
    // takeChange() has ignored this reply, which may come from a leader whose clock is behind.
    if (outcome->node->attributes.ctime < inode_.attributes.ctime) inode_.known = false;
    // It does not count where others have set the size meanwhile.
    if (outcome->node->attributes.usedBytes == measured.usedBytes)
      inode_.allocation.noteMeasured(measured.changes);
    inode_.noteRoom(rooms, outcome->node->room, basis.takenUpTo);
  }
  // Not earlier: a restarted MDS must learn of every writer whose last report it may lack.
  if (!basis.stillWriting) inode_.open.lowerTo(OpenState::Told::kOpen);
  // During a truncation the reply has no size.
  if (gone || !outcome->node) inode_.invalidate(inodes.tick());
  if (unknown) return Errno(EIO);
  return Done{};
}

bool ReportView::loseSession(QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  inode_.open.setOrphan(false);
  rooms.drop(inode_.taken);
  auto& unreported = inode_.unreported;
  if (!unreported.any()) return false;
  inode_.losses.addForHandles();  // the MDS recovers the size from the OSTs
  unreported = {.changes = unreported.changes, .reported = unreported.changes};
  inode_.recordUnreported();
  return true;
}

}  // namespace trainfs::client
