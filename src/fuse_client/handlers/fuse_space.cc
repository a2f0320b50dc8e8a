// FUSE handlers for what of a file takes space: fallocate(2), and lseek(2) for data and holes.
#include <fcntl.h>
#include <linux/falloc.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/client.h"
#include "client/file/file_flags.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

// Nothing is set aside, but who asks for more than there is hears of it now. What the file has
// already may be in the range.
void withRoomFor(const RequestPtr& request, const InodePtr& inode, uint64_t bytes,
                 std::function<void()> next) {
  request->client().mds().statfs([=, next = std::move(next)](Result<FsStats> stats) {
    if (!stats) return request->error(stats.error().code());
    uint64_t used;
    {
      std::lock_guard lock(inode->mutex);
      used = inode->present().usedBytes;
    }
    bool known = stats->totalBytes != 0;  // else no OST is there to say, as after a restart
    if (known && bytes > used && bytes - used > stats->availableBytes)
      return request->error(ENOSPC);
    next();
  });
}

// As before a write the set-user-ID and set-group-ID bits go. The kernel leaves that to the file
// system, and does not say here who may keep them (CAP_FSETID): root is taken to be the only one.
void withoutPrivileges(const RequestPtr& request, const InodePtr& inode,
                       std::function<void()> next) {
  uint32_t mode;
  {
    std::lock_guard lock(inode->mutex);
    mode = inode->attributes.mode;
  }
  if (request->identity().uid == 0 || !(mode & (S_ISUID | S_ISGID))) return next();
  request->changeAttributes(inode, {.inode = inode->id, .mask = kKillPrivileges}, std::move(next));
}

void fallocate(fuse_req_t req, fuse_ino_t node, int mode, off_t offset, off_t length,
               fuse_file_info*) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  if (!mayAllocate(flagsOf(*inode), mode)) return request->error(EPERM);
  FileRange range{static_cast<uint64_t>(offset), static_cast<uint64_t>(length)};
  bool keepsSize = mode & FALLOC_FL_KEEP_SIZE;
  int kind = mode & ~FALLOC_FL_KEEP_SIZE;
  bool clears = kind == FALLOC_FL_ZERO_RANGE || (kind == FALLOC_FL_PUNCH_HOLE && keepsSize);
  if (kind != 0 && !clears) return request->error(EOPNOTSUPP);
  auto change = [=, &files = request->client().files()] {
    auto done = [request](Status status) { request->error(status.errnoOrZero()); };
    if (clears) return files.punch(inode, range, !keepsSize, done);
    files.extend(inode, keepsSize ? 0 : range.endBytes(), done);
  };
  auto begin = [=] { withoutPrivileges(request, inode, change); };
  if (clears) return begin();
  withRoomFor(request, inode, range.lengthBytes, begin);
}

// The kernel asks for these two only. What a shared mapping has changed is in its pages alone, over
// what may be a hole to the OSTs: with writers about they are written back first.
void lseek(fuse_req_t req, fuse_ino_t node, off_t offset, int whence, fuse_file_info*) {
  auto request = Request::begin(req);
  if (whence != SEEK_DATA && whence != SEEK_HOLE) return request->error(EINVAL);
  if (offset < 0) return request->error(ENXIO);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, node));
  auto search = [=, sought = whence == SEEK_DATA ? Sought::kData : Sought::kHole] {
    auto& files = request->client().files();
    files.seek(inode, static_cast<uint64_t>(offset), sought, [request](Result<uint64_t> found) {
      if (!found) return request->error(found.error().code());
      request->found(*found);
    });
  };
  bool written;
  {
    std::lock_guard lock(inode->mutex);
    written = inode->writers != 0;
  }
  if (written)
    client.invalidator().invalidatePages(inode->id, search);
  else
    search();
}

}  // namespace

void addSpaceOps(fuse_lowlevel_ops& ops) {
  ops.fallocate = fallocate;
  ops.lseek = lseek;
}

}  // namespace trainfs::client
