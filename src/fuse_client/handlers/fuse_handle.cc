#include "fuse_client/handlers/fuse_handle.h"

#include <fcntl.h>

#include "fuse_client/handlers/fuse_mount.h"

namespace trainfs::client {

namespace {

// The cache mode is fixed at open. Readers use the page cache unless they are streamed, and keep
// what is in it; writers go past it, in parallel, and the pages they overlap are dropped. While
// another client writes the file, everything goes past it. What the kernel reads by itself has no
// pages there.
//
// A process that closes a file loses its record locks of it, and only a flush tells of that: what
// is opened once there are such locks is flushed. Readers of mounts without any are spared the
// request.
void setCacheMode(fuse_file_info& file, const KernelHandle& handle, Passthrough::Way way,
                  bool recordLocks) {
  bool direct = !handle.cached && !way.reads;
  file.backing_id = way.file;
  file.keep_cache = handle.cached || handle.streamed;
  file.direct_io = direct;
  file.parallel_direct_writes = direct;
  file.noflush = !handle.file.writing && !recordLocks;
}

}  // namespace

void giveHandle(const RequestPtr& request, ops::FileHandle opened, fuse_file_info file,
                const ops::Entry* created, const ObjectFile& object) {
  auto& mount = request->mount();
  auto& client = request->client();
  const auto inode = opened.inode;
  const bool writing = opened.writing;
  if (writing && mount.passthrough().isInUse()) {  // made writable past mount.trainfs(8)
    ops::close(client, opened);
    return request->error(EROFS);
  }
  auto handle = std::make_unique<KernelHandle>(std::move(opened));
  handle->pageFillsAtOpen = inode->pageFills;
  file.fh = reinterpret_cast<uint64_t>(handle.get());
  bool given;
  {
    Coherence::Answering answering(client.coherence());
    bool recordLocks = client.locks().hadRecordLocks();
    bool alone = client.files().isAlone(inode);
    auto way = mount.passthrough().enter(*inode, alone ? object : nullptr);
    if (!writing && alone && way.file == 0) {
      // O_DIRECT goes past the cache by itself, and with all requests of a read at once.
      handle->streamed = !(file.flags & O_DIRECT) && mount.kernelFeatures().mapsDirectIo &&
                         mount.streaming().suits(*inode);
      handle->cached = !handle->streamed;
    }
    setCacheMode(file, *handle, way, recordLocks);
    given = created ? request->created(*created, file, answering) : request->opened(file);
  }
  if (given) {
    handle.release();
  } else {
    mount.passthrough().leave(*inode);
    ops::close(client, handle->file);
  }
}

}  // namespace trainfs::client
