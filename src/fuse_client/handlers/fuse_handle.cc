#include "fuse_client/handlers/fuse_handle.h"

#include <linux/fs.h>

#include "client/client.h"

namespace trainfs::client {

namespace {

// The cache mode is fixed at open. Readers use the page cache unless they are streamed, and keep
// what is in it; writers go past it, in parallel, which drops the pages they overlap. While another
// client writes the file, everything goes past it. What the kernel reads by itself has no pages
// there.
//
// A process that closes a file loses its record locks of it, and only a flush tells of that: what
// is opened once there are such locks is flushed. Readers of mounts without any are spared the
// request.
void setCacheMode(fuse_file_info& file, const OpenHandle& handle, Passthrough::Way way,
                  bool recordLocks) {
  bool direct = !handle.cached && !way.reads;
  file.backing_id = way.file;
  file.keep_cache = handle.cached || handle.streamed;
  file.direct_io = direct;
  file.parallel_direct_writes = direct;
  file.noflush = !handle.writing && !recordLocks;
}

}  // namespace

void giveHandle(const RequestPtr& request, const InodePtr& inode, fuse_file_info file, bool writing,
                const std::optional<Created>& created, const ObjectFile& object) {
  auto& client = request->client();
  if (writing && client.passthrough().isInUse()) {  // made writable past mount.trainfs(8)
    client.files().close(inode, writing);
    return request->error(EROFS);
  }
  auto handle = std::make_unique<OpenHandle>(inode, writing);
  {
    std::lock_guard lock(inode->mutex);
    handle->losses = inode->losses.newMark();
    handle->appendOnly = writing && (inode->attributes.flags & FS_APPEND_FL);
  }
  file.fh = reinterpret_cast<uint64_t>(handle.get());
  bool given;
  {
    Coherence::Answering answering(client.coherence());
    bool recordLocks = client.locks().hadRecordLocks();
    bool alone = client.files().isAlone(inode);
    auto way = client.passthrough().enter(*inode, alone ? object : nullptr);
    if (!writing && alone && way.file == 0) {
      // O_DIRECT goes past the cache by itself, and with all requests of a read at once.
      handle->streamed = !(file.flags & O_DIRECT) && client.kernelFeatures().mapsDirectIo &&
                         client.streaming().suits(*inode);
      handle->cached = !handle->streamed;
    }
    setCacheMode(file, *handle, way, recordLocks);
    given = created ? request->created(inode, created->taken, created->name, file, answering)
                    : request->opened(file);
  }
  if (given) {
    handle.release();
  } else {
    client.passthrough().leave(*inode);
    client.files().close(inode, writing);
  }
}

}  // namespace trainfs::client
