#include "client/file/io/file_sync.h"

#include <algorithm>

#include "base/status_of.h"
#include "client/cache/loss_view.h"
#include "client/cache/open_view.h"
#include "client/cache/write_view.h"
#include "striping/layout.h"

namespace trainfs::client {
namespace {

Status takeLosses(Inode& inode, const Losses::Mark& mark) {
  if (!mark) return Done{};
  return LossView(inode).take(mark);
}

}  // namespace

void FileSync::sync(InodePtr inode, Losses::Mark mark, Answer<Done> answer) {
  spawn(serveSync(std::move(inode), std::move(mark), std::move(answer)));
}

Task<> FileSync::serveSync(InodePtr inode, Losses::Mark mark, Answer<Done> answer) {
  co_await inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible);
  io_.writeBack.prepareSync(*inode);
  co_await io_.writeBack.flush(inode);
  const Access syncing = co_await inode->syncs->exclusive();
  Status status = co_await syncObjects(inode);
  if (status && Inodes::isUnreported(*inode)) {
    status = co_await awaitCallback<Status>([this, inode](auto done) {
      reports_.send(inode, true, {}, MdsClient::Urgency::kOrdinary, std::move(done));
    });
  }
  co_await awaitCallback(
      [this, id = inode->id](auto done) { io_.mds.afterLocalChanges(id, std::move(done)); });
  const Status whole = takeLosses(*inode, mark);
  answer(status ? whole : status);
}

Task<Status> FileSync::syncObjects(const InodePtr& inode) {
  std::shared_ptr<const Layout> layout;
  const UnsyncedObjects objects = WriteView(*inode).takeUnsynced(layout);
  std::vector<ObjectRef> refs;
  refs.reserve(objects.size());
  for (auto& [object, change] : objects) refs.push_back({object, change.chain});
  Result<Verifiers> verifiers = Verifiers{};
  if (!refs.empty()) {
    verifiers = co_await awaitCallback<Result<Verifiers>>(
        [&](auto done) { io_.data.sync(std::move(refs), std::move(done)); });
  }
  if (layout && (!verifiers || std::ranges::count(*verifiers, 0) != 0)) {
    // A mover syncs its copy before the old objects go.
    const auto moved = co_await layouts_.checkMoved(inode, *layout, layout->isShared());
    if (moved && *moved) co_return Done{};
  }
  WriteView(*inode).noteSynced(objects, verifiers, io_.inodes.forgotten());
  co_return statusOf(verifiers);
}

void FileSync::flush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer) {
  spawn(serveFlush(std::move(inode), writing, std::move(mark), std::move(answer)));
}

Task<> FileSync::serveFlush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer) {
  co_await inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible);
  co_await io_.writeBack.flush(inode);
  const Status whole = takeLosses(*inode, mark);
  const bool watched = OpenView(*inode).wasShared();
  if (!whole || !writing || (io_.isAlone(inode) && !watched)) co_return answer(whole);
  reports_.report(inode, std::move(answer));
}

void FileSync::pauseWrites(const InodePtr& inode, bool sync, std::function<void(bool)> done) {
  auto drained = [this, inode, sync, done] { spawn(finishPause(inode, sync, done)); };
  const LayoutGuard::Ticket former = WriteView(*inode).pause(std::move(drained));
  if (!former) done(false);
}

Task<> FileSync::finishPause(InodePtr inode, bool sync, std::function<void(bool)> done) {
  co_await io_.writeBack.flush(inode);
  Access syncing;
  if (sync) {
    // A later fsync could not tell that the old objects had lost a write before they were copied.
    syncing = co_await inode->syncs->exclusive();
    if (!co_await syncObjects(inode)) co_return done(false);
  }
  if (!Inodes::isUnreported(*inode)) co_return done(true);
  reports_.reportUrgently(inode, [done](Status reported) { done(reported.ok()); });
}

}  // namespace trainfs::client
