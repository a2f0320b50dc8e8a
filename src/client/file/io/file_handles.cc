#include "client/file/io/file_handles.h"

#include <utility>

#include "client/dirops/async_dirops.h"

namespace trainfs::client {

void FileHandles::open(InodePtr inode, bool writing, Answer<Done> answer) {
  if (auto* dirops = io_.mds.asyncDirops()) dirops->hurry(inode->id);
  if (writing) io_.writeBack.prepare(inode->id.birthMdt());
  io_.inodes.addHandle(inode, writing);
  auto opened = [=, this](Status status) {
    if (!status) close(inode, writing);
    answer(status);
  };
  // After the handle is there: either this open sees a removal, or the removal sees it.
  bool mayNeedNobody = removals_ == 0;
  {
    const MutexLock lock(inode->mutex);
    mayNeedNobody = mayNeedNobody && !writing && !inode->open.isReleasing() &&
                    io_.coherence.mayCache() && (!inode->known || inode->kept);
  }
  if (!mayNeedNobody) return openInTurn(inode, writing, opened);
  // A reader with a delegation sends no request. The MDS learns of the open when it recalls.
  attributes_.get(inode, [=, this](Result<Inodes::Taken> taken) {
    if (!taken) return opened(taken.error());
    if (removals_ == 0 && io_.isAlone(inode)) return needReadGrant(inode->id, opened);
    openInTurn(inode, writing, opened);
  });
}

// The grant proves the open to the MDS later, and a file must not open that cannot be read.
void FileHandles::needReadGrant(InodeId id, const Answer<Done>& answer) {
  if (reads_.mayRead(id)) return answer(Done{});
  io_.inodes.grants()->fetch(id, [=, this](Status fetched) {
    answer(fetched && !reads_.mayRead(id) ? Errno(EACCES) : fetched);
  });
}

// A writer waits for the last report of an earlier one. Only that report says that the writing has
// ended, and only it is sent under exclusive access.
void FileHandles::openInTurn(const InodePtr& inode, bool writing, Answer<Done> answer) {
  answer = layouts_.orAgain(inode, answer, [=, this] { openInTurn(inode, writing, answer); });
  auto tell = [=, this](Pass pass) {
    OpenFile file{inode->id, writing};
    {
      MutexLock lock(inode->mutex);
      file.executing = !writing && inode->open.isExecuting();
      if (writing && inode->open.told() == OpenState::Told::kMarked && inode->isLent() &&
          io_.coherence.mayCache()) {
        lock.unlock();
        return answer(Done{});
      }
    }
    auto askedAt = io_.inodes.now();
    io_.mds.open(file, [=, this, pass = pass](Result<Node> node) {
      if (node.errnoOrZero() == EINPROGRESS) return answer(node.error());  // it was not recorded
      {
        const MutexLock lock(inode->mutex);
        inode->open.raiseTo(writing ? OpenState::Told::kWriting : OpenState::Told::kOpen);
      }
      if (!node) return answer(node.error());
      io_.inodes.take(*inode, *node, askedAt);
      if (writing && node->shared) io_.inodes.tellGrowth(*inode);
      MutexLock lock(inode->mutex);
      if (writing) inode->open.raiseTo(OpenState::Told::kMarked);
      // If a recall has overtaken the reply, writes must still be timed after the recorded mtime.
      if (writing && !inode->known && node->attributes.ctime >= inode->attributes.ctime) {
        inode->attributes.mtime = node->attributes.mtime;
        inode->attributes.ctime = node->attributes.ctime;
      }
      if (writing) reports_.noteRoom(*inode, node->room);
      if (!inode->unreported.any()) inode->allocation.adopt(inode->attributes);
      lock.unlock();
      answer(Done{});
    });
  };
  if (writing)
    inode->access->exclusive(tell);
  else
    inode->access->shared(tell);
}

// The last report has to cover the write-backs that were answered early.
void FileHandles::close(InodePtr inode, bool writing) {
  if (!writing) return closeNow(inode, false);
  inode->writes.afterWriteBacks(PendingWrites::Stage::kStored,
                                [=, this] { closeNow(inode, true); });
}

void FileHandles::closeNow(const InodePtr& inode, bool writing) {
  auto left = io_.inodes.dropHandle(inode, writing);
  // Without the last report the MDS recovers the size, which changes the file's times. So a planned
  // restart waits for it.
  auto record = shareRecord(left.lastWriter ? inode->records : nullptr,
                            ChangeRecord{inode->id, ChangeRecord::Stage::kClosing});
  auto report = [=, this] {
    inode->access->exclusive([=, this](Pass pass) {
      reportLast(inode, std::make_shared<std::pair<Pass, Pass>>(record, std::move(pass)));
    });
  };
  if (left.lastWriter && io_.isAlone(inode) && !Inodes::isUnlinked(*inode))
    io_.mds.soon(report);
  else if (left.lastWriter)
    report();
  else if (left.last)
    releaseInTurn(inode);
}

// The last report may not be queued yet. It must come first, because it needs the open state.
void FileHandles::releaseInTurn(const InodePtr& inode) {
  {
    const MutexLock lock(inode->mutex);
    if (!inode->open.needsRelease()) return;
  }
  inode->access->exclusive([=, this](Pass pass) { reportLast(inode, std::move(pass)); });
}

void FileHandles::reportLast(const InodePtr& inode, Pass pass) {
  if (staysOpenForLateChanges(inode)) return;
  bool report;
  {
    const MutexLock lock(inode->mutex);
    if (inode->open.hasWriters()) return;  // opened again meanwhile
    // With nothing to report, the release ends the writing, but it waits for the readers. Each
    // fsync has reported the size. Only this report has the allocated bytes of a sparse file.
    report = inode->unreported.any() || (inode->open.told() >= OpenState::Told::kWriting &&
                                         (inode->open.hasHandles() || inode->isUnmeasured()));
  }
  if (!report) return releaseIfClosed(inode, std::move(pass));
  reports_.measure(inode, [=, this](Measured measured) {
    // One report after another: with the last one the right to send any is gone.
    inode->syncs->exclusive([=, this](Pass syncPass) {
      reports_.send(inode, false, measured, MdsClient::Urgency::kOrdinary,
                    [=, this](Status status) {
                      (void)syncPass;
                      if (!status) {
                        const MutexLock lock(inode->mutex);
                        // An fsync may have reported the changes while this waited.
                        if (inode->unreported.any()) inode->losses.addForHandles();
                      }
                      releaseIfClosed(inode, pass);
                    });
    });
  });
}

// A write or punch that has timed out on a `soft` mount can still reach its OST. The file stays
// open for writing until that is no longer possible, so that no client caches the data before.
bool FileHandles::staysOpenForLateChanges(const InodePtr& inode) {
  if (!io_.data.timesOutChanges()) return false;
  std::vector<ObjectRef> objects;
  {
    const MutexLock lock(inode->mutex);
    if (inode->open.hasWriters() || !inode->layout || !inode->unsynced.takeUnfenced()) return false;
    objects = objectRefsOf(*inode, /*onlyExisting=*/false);
  }
  io_.inodes.addHandle(inode, true);
  auto record =
      shareRecord(inode->records, ChangeRecord{inode->id, ChangeRecord::Stage::kInFlight});
  ++lateFences_;
  io_.data.fencePredecessor(std::move(objects), [this, inode, record = std::move(record)] {
    --lateFences_;
    io_.inodes.forgetData(inode->id);
    reports_.tellPages(inode, [this, inode, record](Status) { close(inode, true); });
  });
  return true;
}

void FileHandles::noteUnlinked(const InodePtr& inode) {
  {
    const MutexLock lock(inode->mutex);
    if (inode->attributes.links != 0) return;
    inode->open.setOrphan(true);
  }
  releaseInTurn(inode);  // it may have been closed while the unlink was in flight
}

void FileHandles::noteReplaced(InodeId id) {
  auto inode = io_.inodes.find(id);
  if (!inode) return;
  {
    const MutexLock lock(inode->mutex);
    inode->open.setOrphan(true);
    inode->invalidate(io_.inodes.tick());
  }
  releaseInTurn(inode);
}

// Tells the MDS that no handle is left, if it was told of one or keeps the unlinked file for this
// client. Under exclusive access until it is answered, so that it cannot undo the next open.
void FileHandles::releaseIfClosed(const InodePtr& inode, Pass pass) {
  {
    const MutexLock lock(inode->mutex);
    if (!inode->open.needsRelease()) return;
    inode->open.beginRelease();
    reports_.dropRoom(*inode);
  }
  // An open that has begun meanwhile waits for the pass, and then sends its request.
  io_.mds.release(inode->id, [this, inode, pass](Status) {
    // The MDS now removes an unlinked file without a recall. A process that has looked it up may
    // still be about to open it.
    if (io_.inodes.isUnlinked(*inode)) io_.inodes.forgetRemoved(inode->id);
    const MutexLock lock(inode->mutex);
    inode->open.endRelease();
  });
}

}  // namespace trainfs::client
