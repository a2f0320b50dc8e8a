// FUSE handlers for what of a file takes space: fallocate(2), and lseek(2) for data and holes.
#include <fcntl.h>
#include <unistd.h>

#include "client/ops/data_ops.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

void fallocate(fuse_req_t req, fuse_ino_t node, int mode, off_t offset, off_t length,
               fuse_file_info*) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  FileRange range{static_cast<uint64_t>(offset), static_cast<uint64_t>(length)};
  const Resizes::Call call{inode->id, request->caller(), request->receivedAt()};
  if ((mode & FALLOC_FL_KEEP_SIZE) == 0) {
    request->mount().resizes().begin(call);
    request->mount().invalidator().invalidateAcls(inode->id);  // and the size, as for a truncation
  }
  ops::allocate(request, inode, mode, range, [request, call](Status status) {
    request->error(status.errnoOrZero());
    request->mount().resizes().replied(call, Resizes::Clock::now());
  });
}

// The kernel asks for these two only.
void lseek(fuse_req_t req, fuse_ino_t node, off_t offset, int whence, fuse_file_info*) {
  auto request = Request::begin(req);
  if (whence != SEEK_DATA && whence != SEEK_HOLE) return request->error(EINVAL);
  if (offset < 0) return request->error(ENXIO);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  ops::seek(request, inode, static_cast<uint64_t>(offset),
            whence == SEEK_DATA ? Sought::kData : Sought::kHole,
            request->replyWith(&Request::found));
}

}  // namespace

void addSpaceOps(fuse_lowlevel_ops& ops) {
  ops.fallocate = fallocate;
  ops.lseek = lseek;
}

}  // namespace trainfs::client
