#include "client/file/io/file_handles.h"

#include <utility>

#include "client/cache/handle_view.h"
#include "client/cache/open_view.h"
#include "client/cache/report_view.h"
#include "client/cache/write_view.h"
#include "client/dirops/async_dirops.h"

namespace trainfs::client {

void FileHandles::open(InodePtr inode, bool writing, Answer<Done> answer) {
  spawn(runOpen(std::move(inode), writing, std::move(answer)));
}

Task<> FileHandles::runOpen(InodePtr inode, bool writing, Answer<Done> answer) {
  if (writing) io_.writeBack.prepare(inode->id.birthMdt());
  io_.inodes.addHandle(inode, writing);
  Access access;
  auto opening = writing ? openInTurn(inode, true, access) : openForReading(inode, access);
  const Status status = co_await opening;
  if (!status) close(inode, writing);
  answer(status);
}

// The handle comes first: either a closing process sees it, or this sees noteClosing().
Task<Status> FileHandles::adoptCreated(InodePtr inode, bool writing, Instant askedAt) {
  io_.inodes.addHandle(inode, writing);
  if (closingAt(inode->id) < askedAt) co_return Done{};
  Access access;
  co_return co_await openInTurn(inode, writing, access);
}

// After the handle is there: either this open sees a removal, or the removal sees it.
bool FileHandles::mayOpenWithoutRequest(Inode& inode) const {
  if (removals_ != 0) return false;
  return OpenView(inode).mayOpenWithoutRequest(io_.coherence);
}

// A reader with a delegation sends no request. The MDS learns of the open when it recalls.
Task<Status> FileHandles::openForReading(const InodePtr& inode, Access& access) {
  if (!mayOpenWithoutRequest(*inode)) co_return co_await openInTurn(inode, false, access);
  if (!attributes_.areValid(*inode)) {
    const auto taken = co_await attributes_.get(inode);
    if (!taken) co_return taken.error();
  }
  if (removals_ != 0 || !io_.isAlone(inode)) co_return co_await openInTurn(inode, false, access);

  // The grant proves the open to the MDS later, and a file must not open that cannot be read.
  if (reads_.mayRead(inode->id)) co_return Done{};
  const Status fetched = co_await awaitCallback<Status>(
      [&](auto done) { io_.inodes.grants()->fetch(inode->id, std::move(done)); });
  if (fetched && !reads_.mayRead(inode->id)) co_return Errno(EACCES);
  co_return fetched;
}

// A writer waits for the last report of an earlier one. Only that report says that the writing has
// ended, and only it is sent under exclusive access.
Task<Status> FileHandles::openInTurn(const InodePtr& inode, bool writing, Access& access) {
  if (auto* dirops = io_.mds.asyncDirops()) dirops->hurry(inode->id);
  for (;;) {
    if (writing)
      access = co_await inode->access->exclusive();
    else
      access = co_await inode->access->shared();
    const Status opened = co_await openAtMds(*inode, writing);
    const int error = opened.errnoOrZero();
    if (!FileLayouts::needsRetry(error)) co_return opened;

    access.reset();
    const Status ready = co_await awaitCallback<Status>(
        [this, inode, error](auto done) { layouts_.prepareRetry(inode, error, std::move(done)); });
    if (!ready) co_return ready;
  }
}

Task<Status> FileHandles::openAtMds(Inode& inode, bool writing) {
  const auto request = OpenView(inode).openRequest(writing, io_.coherence);
  if (!request) co_return Done{};
  const OpenFile file = *request;
  const Instant askedAt = io_.inodes.now();
  const auto node =
      co_await awaitCallback<Result<Node>>([&](auto done) { io_.mds.open(file, std::move(done)); });
  if (node.errnoOrZero() == EINPROGRESS) co_return node.error();  // it was not recorded
  OpenView(inode).noteOpenSent(writing);
  if (!node) co_return node.error();
  noteOpened(inode, writing, *node, askedAt);
  co_return Done{};
}

void FileHandles::noteOpened(Inode& inode, bool writing, const Node& node, Instant askedAt) {
  io_.inodes.take(inode, node, askedAt);
  if (writing && node.shared) io_.inodes.tellGrowth(inode);
  OpenView(inode).noteOpened(writing, node, reports_.rooms());
}

void FileHandles::close(InodePtr inode, bool writing) {
  if (writing) return spawn(closeWriter(std::move(inode)));
  if (io_.inodes.dropHandle(inode, false).last) releaseInTurn(inode);
}

Task<> FileHandles::closeWriter(InodePtr inode) {
  // The last report has to cover the write-backs that were answered early.
  co_await inode->writes.afterWriteBacks(PendingWrites::Stage::kStored);
  if (!io_.inodes.dropHandle(inode, true).lastWriter) co_return;
  // Without the last report the MDS recovers the size, which changes the file's times. So a planned
  // restart waits for it.
  const auto record =
      shareRecord(inode->records, ChangeRecord{inode->id, ChangeRecord::Stage::kClosing});
  if (io_.isAlone(inode) && !Inodes::isUnlinked(*inode))
    co_await awaitInsideCallback([this](auto done) { io_.mds.soon(std::move(done)); });
  co_await reportAndRelease(inode);
}

// The last report may not be queued yet. It must come first, because it needs the open state.
void FileHandles::releaseInTurn(const InodePtr& inode) {
  if (!OpenView(*inode).needsRelease()) return;
  spawn(reportAndRelease(inode));
}

Task<> FileHandles::reportAndRelease(InodePtr inode) {
  const Access access = co_await inode->access->exclusive();
  if (staysOpenForLateChanges(inode)) co_return;
  noteClosing(inode->id);
  const auto step = OpenView(*inode).nextCloseStep();
  if (step == CloseStep::kNone) co_return;
  if (step == CloseStep::kRelease) co_return co_await releaseIfClosed(*inode);

  const auto measured = co_await awaitCallback<Measured>(
      [this, inode](auto done) { reports_.measure(inode, std::move(done)); });
  // One report after another: with the last one the right to send any is gone.
  Access syncAccess = co_await inode->syncs->exclusive();
  const Status reported = co_await awaitCallback<Status>([this, inode, measured](auto done) {
    reports_.send(inode, false, measured, MdsClient::Urgency::kOrdinary, std::move(done));
  });
  if (!reported) ReportView(*inode).noteLastReportFailed();
  co_await releaseIfClosed(*inode, std::move(syncAccess));
}

void FileHandles::noteClosing(InodeId id) {
  const Instant now = io_.inodes.now();
  auto& latest = closingAt(id);
  // Another thread may store a later instant for an inode with the same hash.
  for (Instant seen = latest; seen < now;)
    if (latest.compare_exchange_weak(seen, now)) return;
}

// A write or punch that has timed out on a `soft` mount can still reach its OST. The file stays
// open for writing until that is no longer possible, so that no client caches the data before.
bool FileHandles::staysOpenForLateChanges(const InodePtr& inode) {
  if (!io_.data.timesOutChanges()) return false;
  auto objects = WriteView(*inode).takeUnfenced();
  if (!objects) return false;
  io_.inodes.addHandle(inode, true);
  auto record =
      shareRecord(inode->records, ChangeRecord{inode->id, ChangeRecord::Stage::kInFlight});
  ++lateFences_;
  io_.data.fencePredecessor(std::move(*objects), [this, inode, record = std::move(record)] {
    --lateFences_;
    io_.inodes.forgetData(inode->id);
    reports_.tellPages(inode, [this, inode, record](Status) { close(inode, true); });
  });
  return true;
}

void FileHandles::noteUnlinked(const InodePtr& inode) {
  if (!OpenView(*inode).markOrphanIfUnlinked()) return;
  releaseInTurn(inode);  // it may have been closed while the unlink was in flight
}

void FileHandles::noteReplaced(InodeId id) {
  auto inode = io_.inodes.find(id);
  if (!inode) return;
  OpenView(*inode).noteReplaced(io_.inodes);
  releaseInTurn(inode);
}

// Tells the MDS that no handle is left, if it was told of one or keeps the unlinked file for this
// client. Under exclusive access until it is answered, so that it cannot undo the next open.
Task<> FileHandles::releaseIfClosed(Inode& inode, Access syncAccess) {
  if (!OpenView(inode).beginRelease(reports_.rooms())) co_return;
  // An open that has begun meanwhile waits for access, and then sends its request.
  (void)co_await awaitCallback<Status>([&](auto done) {
    const Access untilQueued = std::move(syncAccess);
    io_.mds.release(inode.id, std::move(done));
  });
  // The MDS now removes an unlinked file without a recall. A process that has looked it up may
  // still be about to open it.
  if (Inodes::isUnlinked(inode)) io_.inodes.forgetRemoved(inode.id);
  OpenView(inode).endRelease();
}

}  // namespace trainfs::client
