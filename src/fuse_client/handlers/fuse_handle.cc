#include "fuse_client/handlers/fuse_handle.h"

#include <fcntl.h>

#include "client/cache/attribute_view.h"
#include "client/cache/handle_view.h"
#include "client/cache/loss_view.h"
#include "fuse_client/handlers/fuse_mount.h"

namespace trainfs::client {

namespace {

// Handles other than the new one may have read a corrupt download; see EarlyReads.
bool hasFailedHandles(Inode& inode) {
  if (inode.failedChecks == 0) return false;
  return HandleView(inode).hasSeveralHandles();
}

// The kernel fixes the cache mode at open. docs/design/fuse.md has the table and the reasons.
void chooseCacheMode(FuseMount& mount, KernelHandle& handle, int flags, bool alone) {
  const auto& file = handle.file;
  if (!file.mappable || (file.writing && (flags & O_APPEND) != 0)) return;
  if (!mount.kernelFeatures().mapsDirectIo || file.executing) {
    handle.cached = true;
  } else if (hasFailedHandles(*file.inode)) {
    handle.cached = false;  // or those would read its pages, and miss their error
  } else if (!alone) {
    handle.cached = Streaming::wantsPages(*file.inode);
  } else if (file.writing) {
    handle.cached = (flags & O_DIRECT) == 0;
  } else if ((flags & O_DIRECT) != 0 && seemsReleased(*file.inode)) {
    // Otherwise one long read would take all of the kernel's background requests while it waits.
    handle.cached = false;
  } else {
    // O_DIRECT goes past the cache by itself, and with all requests of a read at once.
    if ((flags & O_DIRECT) == 0) mount.streaming().choose(handle);
    handle.cached = !handle.streamed;
  }
}

// A process that closes a file loses its record locks of it, and only a flush tells of that: what
// is opened once there are such locks is flushed. Readers of mounts without any are spared the
// request.
void setCacheMode(fuse_file_info& file, const KernelHandle& handle, bool recordLocks) {
  bool direct = !handle.cached;
  file.direct_io = direct;
  file.parallel_direct_writes = direct;
  file.noflush = !handle.file.writing && !recordLocks;
}

Recorded<HandleRecord> recordOf(Request& request, const KernelHandle& handle,
                                const fuse_file_info& file) {
  auto& client = request.client();
  auto& inode = *handle.file.inode;
  const auto grant = client.inodes().grants()->find(inode.id);
  const auto basis = HandleView(inode).recordBasis(handle.file.losses);
  return {client.records(),
          {.handle = file.fh,
           .inode = inode.id,
           .request = request.number(),
           .lossMark = basis.lossMark,
           .grant = grant,
           .openFlags = file.flags,
           .inodeFlags = basis.flags,
           .cached = handle.cached,
           .streamed = handle.streamed,
           .retained = handle.retained,
           .appendOnly = handle.file.appendOnly,
           .settings = static_cast<uint32_t>(basis.settings)}};
}

// Another client can truncate the file between its lookup and its open.
void noteSizeUnlessShrunk(Inode& inode, PageUse& pages) {
  AttributeView(inode).confirmShownSize(
      [&](uint64_t settings) { pages.noteSizeIsCurrent(static_cast<uint32_t>(settings)); });
}

void replyWithHandle(const RequestPtr& request, ops::FileHandle opened, fuse_file_info file,
                     const ops::Entry* created) {
  auto& mount = request->mount();
  auto& client = request->client();
  const auto inode = opened.inode;
  auto handle = std::make_unique<KernelHandle>(std::move(opened));
  handle->openFlags = file.flags;
  if (handle->dirtiesPages()) handle->opener = request->chargedCaller();
  bool first = false;
  handle->pages = mount.invalidator().pages().open(inode->id, first);
  file.fh = mount.handles().nextNumber();
  {
    Coherence::Answering answering(client.coherence());
    bool recordLocks = client.locks().hadRecordLocks();
    bool alone = client.files().context().isAlone(inode);
    chooseCacheMode(mount, *handle, file.flags, alone);
    setCacheMode(file, *handle, recordLocks);
    // Dropping the pages of other handles would wait for their reads, uninterruptibly.
    file.keep_cache = !first || (alone && handle->file.mappable);
    handle->pages->opened(handle->dirtiesPages(), first && file.keep_cache == 0);
    auto record = recordOf(*request, *handle, file);
    if (first) noteSizeUnlessShrunk(*inode, *handle->pages);
    mount.handles().add(file.fh, {std::move(record), std::move(handle)});
    if (created ? request->created(*created, file, answering) : request->opened(file)) return;
  }
  closeHandle(mount, file.fh);
}

}  // namespace

void giveHandle(const RequestPtr& request, ops::FileHandle opened, fuse_file_info file,
                const ops::Entry* created) {
  auto& mount = request->mount();
  // The file may have grown since the lookup, and a mapping would not ask.
  const uint64_t sizeBytes =
      created == nullptr && opened.mappable ? AttributeView(*opened.inode).unseenSize() : 0;
  if (sizeBytes == 0) return replyWithHandle(request, std::move(opened), file, created);
  opened.inode->shownSizeBytes = sizeBytes;
  mount.invalidator().extend(opened.inode->id, sizeBytes,
                             [=] { replyWithHandle(request, opened, file, nullptr); });
}

// With root squash, the key's rights depend on the caller. Cached pages do not, so only an open can
// check them.
bool declinesOpens(Request& request) {
  if (!request.mount().isSnapshot() || request.client().key().needsGroups()) return false;
  request.error(ENOSYS);
  return true;
}

bool isImplicit(Request& request, const fuse_file_info& file) {
  return file.fh == 0 && request.mount().isSnapshot();
}

KernelHandle* handleOf(Request& request, const fuse_file_info* file) {
  if (isImplicit(request, *file)) {
    const auto handle = request.mount().implicitHandles().file(request.inode(), file->flags);
    request.uses(handle);
    return handle.get();
  }
  auto* handle = request.mount().handles().file(file->fh);
  if (handle == nullptr) request.error(EBADF);
  return handle;
}

void updateHandleRecords(FuseMount& mount, bool marks) {
  auto& grants = *mount.client().inodes().grants();
  mount.handles().updateRecords([&](const HandleTable::Entry& entry) {
    HandleRecord& record = *entry.record;
    if (entry.directory && marks) record.lossMark = entry.directory->lossMark();
    if (!entry.file) return;
    const auto& handle = *entry.file;
    if (const auto grant = grants.find(record.inode); grant != 0) record.grant = grant;
    if (marks) record.lossMark = LossView(*handle.file.inode).valueOf(handle.file.losses);
  });
}

// The record goes last, so that a successor repeats all of this.
void closeHandle(FuseMount& mount, uint64_t number) {
  const auto entry = mount.handles().take(number);
  if (!entry.file) return;
  const auto& handle = *entry.file;
  mount.client().locks().ended(handle.file.inode->id, lockHandleOf(number));
  if (handle.hasMoveJob) mount.moveJobs().release(&handle);
  handle.pages->closed(handle.dirtiesPages());
  mount.invalidator().pages().close(handle.file.inode->id);
  ops::close(mount.client(), handle.file);
}

uint32_t settingsOf(Inode& inode) {
  return static_cast<uint32_t>(AttributeView(inode).lastKnown().settings);
}

}  // namespace trainfs::client
