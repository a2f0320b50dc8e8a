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
  if (inode_.allocation.isDense() || !inode_.layout || inode_.isReleased()) {
    use.measured.usedBytes = roundUpToAllocation(inode_.present().sizeBytes);
  } else {
    auto onMdt = striping::bytesOnMdt(*inode_.layout, {0, inode_.present().sizeBytes});
    use.measured.usedBytes = roundUpToAllocation(onMdt);
    use.isSparse = true;
  }
  return use;
}

ReportBasis ReportView::beginReport(bool stillWriting, ReportOp& op) {
  const MutexLock lock(inode_.mutex);
  ReportBasis basis;
  basis.marked = inode_.open.told() == OpenState::Told::kMarked;
  if (!stillWriting) inode_.open.lowerTo(OpenState::Told::kWriting);
  op = inode_.report();
  if (!inode_.held.empty()) basis.lost = inode_.held.front().lost;
  basis.upTo = inode_.unreported.changes;
  basis.hadChanges = inode_.unreported.any();
  basis.takenBytes = inode_.taken.bytes;
  return basis;
}

bool ReportView::isOvertaken() const {
  const MutexLock lock(inode_.mutex);
  return inode_.overtaken();
}

}  // namespace trainfs::client
