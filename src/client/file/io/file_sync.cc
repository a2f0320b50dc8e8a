#include "client/file/io/file_sync.h"

#include <algorithm>

#include "striping/layout.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {
namespace {

Status takeLosses(Inode& inode, const Losses::Mark& mark) {
  if (!mark) return Done{};
  const MutexLock lock(inode.mutex);
  return inode.losses.take(mark);
}

}  // namespace

void FileSync::sync(InodePtr inode, Losses::Mark mark, Answer<Done> answer) {
  auto synced = [=, this](Status status, Pass pass) {
    reportSynced(inode, mark, status, [answer, pass](Status done) { answer(done); });
  };
  inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible, [=, this] {
    io_.writeBack.flush(inode, [=, this] { syncObjects(inode, synced); });
  });
}

void FileSync::syncObjects(const InodePtr& inode, std::function<void(Status, Pass)> next) {
  inode->syncs->exclusive([=, this, next = std::move(next)](Pass pass) {
    UnsyncedObjects objects;
    std::shared_ptr<const Layout> layout;
    {
      const MutexLock lock(inode->mutex);
      objects = inode->unsynced.take(inode->id, inode->layout.get());
      layout = inode->layout;
    }
    std::vector<ObjectRef> refs;
    refs.reserve(objects.size());
    for (auto& [object, change] : objects) refs.push_back({object, change.chain});
    auto note = [=, this](Result<Verifiers> verifiers) {
      {
        const MutexLock lock(inode->mutex);
        noteSynced(*inode, objects, verifiers);
      }
      next(verifiers ? Status(Done{}) : Status(verifiers.error()), pass);
    };
    if (refs.empty()) return note(Verifiers{});
    io_.data.sync(std::move(refs), [=, this](Result<Verifiers> verifiers) {
      if (!layout || (verifiers && std::ranges::count(*verifiers, 0) == 0)) return note(verifiers);
      // A mover syncs its copy before the old objects go.
      layouts_.checkMoved(inode, layout, layout->isShared(), [=](Result<bool> moved) {
        if (moved && *moved) return next(Done{}, pass);
        note(verifiers);
      });
    });
  });
}

// `verifiers` are those of the sync of `objects`.
void FileSync::noteSynced(Inode& inode, const UnsyncedObjects& objects,
                          const Result<Verifiers>& verifiers) {
  if (verifiers) inode.unsynced.notePastKnown();
  size_t i = 0;
  for (auto& [object, change] : objects) {
    bool known = change.verifier != 0;  // else it was written before the inode was cached
    // Such an object may be among those that Forgotten had no space for.
    uint64_t expected = known ? change.verifier : io_.inodes.forgotten().dropped(change.chain);
    if (!verifiers && known) {
      inode.unsynced.putBack(object, change, inode.losses);
    } else if (verifiers && expected != 0 && expected != (*verifiers)[i]) {
      spdlog::error("file {:x}: object {}: the OSS lost data that was written but not yet synced",
                    inode.id.value, objectIdHex(object));
      inode.losses.add();
    }
    ++i;
  }
}

// The end of a sync: reports the size to the MDS, and lost writes to the handle.
void FileSync::reportSynced(const InodePtr& inode, Losses::Mark mark, Status synced,
                            Answer<Done> answer) {
  auto tell = [this, inode, mark = std::move(mark), answer = std::move(answer)](Status status) {
    io_.mds.afterLocalChanges(inode->id, [=] {
      auto whole = takeLosses(*inode, mark);
      answer(status ? whole : status);
    });
  };
  if (!synced || !Inodes::isUnreported(*inode)) return tell(synced);
  reports_.send(inode, true, {}, MdsClient::Urgency::kOrdinary, tell);
}

void FileSync::flush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer) {
  auto flushed = [=, this, answer = std::move(answer)] {
    auto whole = takeLosses(*inode, mark);
    MutexLock lock(inode->mutex);
    const bool watched = inode->open.wasShared();
    lock.unlock();
    if (!whole || !writing || (io_.isAlone(inode) && !watched)) return answer(whole);
    reports_.report(inode, answer);
  };
  inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible,
                                [=, this] { io_.writeBack.flush(inode, flushed); });
}

void FileSync::pauseWrites(const InodePtr& inode, bool sync, std::function<void(bool)> done) {
  auto report = [this, inode, done](Status synced) {
    if (!synced || !io_.inodes.isUnreported(*inode)) return done(synced.ok());
    reports_.reportUrgently(inode, [done](Status reported) { done(reported.ok()); });
  };
  auto drained = [this, inode, sync, report] {
    io_.writeBack.flush(inode, [this, inode, sync, report] {
      if (!sync) return report(Done{});
      // A later fsync could not tell that the old objects had lost a write before they were copied.
      syncObjects(inode, [report](Status synced, const Pass&) { report(synced); });
    });
  };
  LayoutGuard::Ticket former;
  {
    const MutexLock lock(inode->mutex);
    // Otherwise the reply to a create may be on its way, and this inode may be dropped before that.
    if (inode->isWrittenHere()) former = inode->layoutGuard.pause(std::move(drained));
  }
  if (!former) done(false);
}

}  // namespace trainfs::client
