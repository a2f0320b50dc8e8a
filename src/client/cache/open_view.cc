#include "client/cache/open_view.h"

namespace trainfs::client {

bool OpenView::mayOpenWithoutRequest(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  return !inode_.open.isReleasing() && coherence.mayCache() && (!inode_.known || inode_.kept);
}

std::optional<OpenFile> OpenView::openRequest(bool writing, const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  OpenFile file{inode_.id, writing};
  file.executing = !writing && inode_.open.isExecuting();
  if (writing && inode_.open.told() == OpenState::Told::kMarked && inode_.isLent() &&
      coherence.mayCache())
    return std::nullopt;
  return file;
}

void OpenView::noteOpenSent(bool writing) {
  const MutexLock lock(inode_.mutex);
  inode_.open.raiseTo(writing ? OpenState::Told::kWriting : OpenState::Told::kOpen);
}

OpenFile OpenView::reportUse() {
  const MutexLock lock(inode_.mutex);
  return inode_.open.reportUse(inode_.id);
}

bool OpenView::needsRelease() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.needsRelease();
}

CloseStep OpenView::nextCloseStep() const {
  const MutexLock lock(inode_.mutex);
  if (inode_.open.hasWriters()) return CloseStep::kNone;  // opened again meanwhile
  // With nothing to report, the release ends the writing, but it waits for the readers. Each
  // fsync has reported the size. Only this report has the allocated bytes of a sparse file.
  const bool report =
      inode_.unreported.any() || (inode_.open.told() >= OpenState::Told::kWriting &&
                                  (inode_.open.hasHandles() || inode_.isUnmeasured()));
  return report ? CloseStep::kReport : CloseStep::kRelease;
}

bool OpenView::markOrphanIfUnlinked() {
  const MutexLock lock(inode_.mutex);
  if (inode_.attributes.links != 0) return false;
  inode_.open.setOrphan(true);
  return true;
}

void OpenView::endRelease() {
  const MutexLock lock(inode_.mutex);
  inode_.open.endRelease();
}

Instant OpenView::subscribedAt(OpenState::Event event) const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.since(event);
}

void OpenView::unsubscribe(OpenState::Event event, Instant since) {
  const MutexLock lock(inode_.mutex);
  inode_.open.unsubscribe(event, since);
}

bool OpenView::wasShared() const {
  const MutexLock lock(inode_.mutex);
  return inode_.open.wasShared();
}

void OpenView::noteOpened(bool writing, const Node& node, QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  if (writing) inode_.open.raiseTo(OpenState::Told::kMarked);
  // If a recall has overtaken the reply, writes must still be timed after the recorded mtime.
  if (writing && !inode_.known && node.attributes.ctime >= inode_.attributes.ctime) {
    inode_.attributes.mtime = node.attributes.mtime;
    inode_.attributes.ctime = node.attributes.ctime;
  }
  if (writing) inode_.noteRoom(rooms, node.room);
  if (!inode_.unreported.any()) inode_.allocation.adopt(inode_.attributes);
}

void OpenView::noteReplaced(Inodes& inodes) {
  const MutexLock lock(inode_.mutex);
  inode_.open.setOrphan(true);
  inode_.invalidate(inodes.tick());
}

bool OpenView::beginRelease(QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  if (!inode_.open.needsRelease()) return false;
  inode_.open.beginRelease();
  rooms.drop(inode_.taken);
  return true;
}

void OpenView::noteCreated(const CreateOp& op, const Outcome& outcome, QuotaRooms& rooms) {
  const MutexLock lock(inode_.mutex);
  inode_.parent = op.parent;
  inode_.unsynced.notePastKnown();
  inode_.open.noteCreated(op.opening == Opening::kWriting, op.unnamed, outcome.local);
  if (outcome.local)
    rooms.limit(QuotaRooms::ownersOf(inode_.attributes), outcome.node->room);
  else
    inode_.noteRoom(rooms, outcome.node->room);
}

}  // namespace trainfs::client
