// FUSE handlers for open files.
#include "client/cache/layout_view.h"
#include "client/ops/key_access.h"
#include "client/ops/open_file.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

void open(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  auto request = Request::begin(req);
  if (declinesOpens(*request)) return;
  auto reply = [request, info = *file](Result<ops::FileHandle> opened) {
    if (!opened) return request->error(opened.error().code());
    giveHandle(request, std::move(*opened), info);
  };
  const InodeId inode = inodeOf(req, id);
  if (!ops::actsAsOtherUser(*request))
    return ops::open(request, inode, file->flags, std::move(reply));
  ops::checkKeyAccess(request, inode, ops::accessForOpen(file->flags),
                      [request, inode, flags = file->flags, reply](Status allowed) {
                        if (!allowed) return request->error(allowed.error().code());
                        ops::open(request, inode, flags, reply);
                      });
}

void release(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req, false);
  closeHandle(request->mount(), file->fh);
  request->error(0);
}

void flush(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req);
  if (auto* handle = handleOf(*request, file))
    ops::flush(request, handle->file, file->lock_owner, request->replyWithStatus());
}

void fsync(fuse_req_t req, fuse_ino_t, int, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto* handle = handleOf(*request, file);
  if (handle == nullptr) return;
  auto sync = [request, file = handle->file](const Result<Inodes::Taken>& known) {
    if (!known) return request->error(isGone(known.errnoOrZero()) ? EIO : known.error().code());
    ops::sync(request, file, request->replyWithStatus());
  };
  // A handle of an earlier process may not have been used yet.
  const auto inode = handle->file.inode;
  if (LayoutView(*inode).current()) return sync(Inodes::Taken{});
  request->client().files().attributes().get(inode, std::move(sync));
}

}  // namespace

void addFileOps(fuse_lowlevel_ops& ops) {
  ops.open = open;
  ops.release = release;
  ops.flush = flush;
  ops.fsync = fsync;
}

}  // namespace trainfs::client
