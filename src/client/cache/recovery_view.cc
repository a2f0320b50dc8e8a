#include "client/cache/recovery_view.h"

#include "client/base/realtime.h"

namespace trainfs::client {

void RecoveryView::forgetSize() {
  const MutexLock lock(inode_.mutex);
  inode_.unreported.overtakenUpTo = ++inode_.unreported.changes;
  inode_.recordUnreported();
}

void RecoveryView::noteModified() {
  const MutexLock lock(inode_.mutex);
  inode_.unreported.add(inode_.attributes.settings, 0, realtime());
  inode_.recordUnreported();
}

void RecoveryView::noteBufferLost() {
  const MutexLock lock(inode_.mutex);
  inode_.losses.add();
}

void RecoveryView::inheritWriter(LayoutGuard::Ticket& ticket) {
  const MutexLock lock(inode_.mutex);
  ticket = inode_.layoutGuard.admit();
  inode_.layoutGuard.doubt();
  inode_.allocation.noteHole();
  inode_.unsynced.noteFailure(true);  // a write that has timed out can still reach its OST
  inode_.open.raiseTo(OpenState::Told::kWriting);
}

void RecoveryView::adoptAllocation() {
  const MutexLock lock(inode_.mutex);
  inode_.allocation.adopt(inode_.attributes);
}

void RecoveryView::inheritLoss(const LossRecord& record) {
  const MutexLock lock(inode_.mutex);
  inode_.losses.inherit(record);
}

void RecoveryView::inheritUnsynced(const UnsyncedRecord& record) {
  const MutexLock lock(inode_.mutex);
  const ObjectId object{record.inode, record.generation, static_cast<uint8_t>(record.component),
                        record.stripe};
  inode_.noteUnsynced({object, record.chain}, record.verifier);
}

}  // namespace trainfs::client
