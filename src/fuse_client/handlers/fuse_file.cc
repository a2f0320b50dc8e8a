// FUSE handlers for open files.
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>

#include "client/client.h"
#include "client/file/file_flags.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/receive_loop.h"
#include "striping/layout.h"

namespace trainfs::client {

namespace {

// Of the requests that one of the kernel's rings holds, at most five eighths are reads and writes,
// which may wait for an OST; with a quarter for those who wait for locks (fuse_locks.cc) there is
// room for others.
uint32_t transfersInRing(uint32_t depth) {
  return std::max(1u, depth * 5 / 8);
}

// The next one read may be another of that directory.
void noteRead(Client& client, Inode& inode) {
  InodeId directory;
  {
    std::lock_guard lock(inode.mutex);
    if (!inode.data && inode.layout && striping::bytesOnMdt(*inode.layout, {0, 1}) != 0)
      directory = inode.parent;
  }
  if (directory != kNoInode) client.namesAhead().openedOnMdt(directory);
}

void open(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  bool writing = isWriting(file->flags);
  auto start = [request, inode, info = *file, writing] {
    if (request->answered()) return;  // killed while it waited
    request->client().files().open(inode, writing, [=](Status status) {
      if (!status) return request->error(status.error().code());
      if (writing && !mayOpenToWrite(flagsOf(*inode), info.flags)) {
        request->client().files().close(inode, writing);
        return request->error(EPERM);
      }
      if (writing) return giveHandle(request, inode, info, writing);
      noteRead(request->client(), *inode);
      request->client().passthrough().borrow(inode, info.flags, [=](const ObjectFile& object) {
        giveHandle(request, inode, info, writing, {}, object);
      });
    });
  };
  // The file may be about to be unlinked by somebody who was killed; then the kernel looks again.
  if (writing)
    client.abandonedChanges().afterAll(start);
  else
    start();
}

void release(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req, false);
  std::unique_ptr<OpenHandle> handle(&handleOf(file));
  request->client().locks().ended(handle->inode->id, handle.get());
  request->client().passthrough().leave(*handle->inode);
  request->client().files().close(handle->inode, handle->writing);
  if (auto id = handle->inode->id; !request->client().inodes().isOpen(id))
    request->client().readAhead().drop(id);
  request->error(0);
}

void flush(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& handle = handleOf(file);
  // Of this process. Others are to find what was written under them.
  auto unlock = [request, inode = handle.inode->id, owner = file->lock_owner](Status flushed) {
    request->client().locks().closed(inode, owner,
                                     [request, flushed] { request->error(flushed.errnoOrZero()); });
  };
  request->client().files().flush(handle.inode, handle.writing, handle.losses, unlock);
}

void fsync(fuse_req_t req, fuse_ino_t, int, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& handle = handleOf(file);
  request->client().files().sync(handle.inode, handle.losses, [request](Status status) {
    request->error(status.errnoOrZero());
  });
}

// ---- data ----

// Requests in one of the kernel's rings, whose places go as they are answered. Each of libfuse's
// threads serves one.
Places& placesInRing(uint32_t depth) {
  thread_local auto places = std::make_shared<Places>(transfersInRing(depth));
  return *places;
}

// Room for what a request brings or asks for. Null: there is none, and it is answered. Pages of
// mappings cannot be refused, and the kernel has few of them under way.
Places::Place placeFor(const RequestPtr& request, bool mayBeRefused) {
  auto& client = request->client();
  auto take = [mayBeRefused](Places& places) {
    return mayBeRefused ? places.take() : places.takeAlways();
  };
  auto place = take(client.transfers());
  if (place && fuse_req_is_uring(request->raw())) {
    auto inRing = take(placesInRing(client.kernelFeatures().uringQueueDepth));
    if (!inRing) place.reset();
    request->keep(std::move(inRing));
  }
  if (!place) request->error(ENOBUFS);
  return place;
}

// If the caller is killed before the transfer is over.
void withdrawWhenGivenUp(const RequestPtr& request, const InodePtr& inode,
                         const TransferPtr& transfer, FileIo::Direction direction) {
  auto& files = request->client().files();
  request->onGiveUp([&files, inode, weak = std::weak_ptr(transfer), direction] {
    if (auto transfer = weak.lock()) files.withdraw(inode, *transfer, direction);
  });
}

// A handle that was opened when nobody else wrote the file goes on to fill the page cache when
// others do, and so do mappings: what the kernel reads for its pages has no owner. Writers have
// them recalled. If they cannot be told, pages are dropped as soon as they have been read: the
// invalidation waits for the answer, if it comes first.
void read(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto& handle = handleOf(file);
  auto inode = handle.inode;
  bool fills = handle.cached || file->lock_owner == 0;
  auto at = static_cast<uint64_t>(offset);
  auto place = placeFor(request, true);
  if (!place) return;
  auto transfer = std::make_shared<Transfer>(request->answerBuffer(), std::move(place));
  std::span into(transfer->memory(), std::min<size_t>(size, kRequestBytesMax));
  using enum ReadAhead::Reader;
  auto reader = file->flags & O_DIRECT ? kDirect : fills ? kCached : kUncached;
  if (handle.streamed && fills) client.streaming().noteMapped(*inode);
  if (handle.streamed && reader == kUncached) client.streaming().noteRead(handle, size);
  auto start = [=, &client, openFlags = file->flags](Result<bool> forget) {
    if (!forget) return request->error(forget.error().code());
    auto finish = [=, &client, forget = *forget](Result<ReadAhead::Parts> parts) {
      if (!parts) return request->error(parts.error().code());
      if (forget) client.invalidator().invalidatePages(inode->id);
      client.accessTimes().read(inode, openFlags);
      request->read(*parts);
    };
    client.readAhead().read(inode, at, into, reader, std::move(finish), transfer);
    if (reader == kCached) client.openAhead().read(*inode, size);
  };
  withdrawWhenGivenUp(request, inode, transfer, FileIo::Direction::kRead);
  if (!fills) return start(false);
  client.files().fill(inode, start);
}

// Its place is the end of the file, wherever the kernel takes that to be: then what it keeps of the
// pages there is old.
void append(const RequestPtr& request, const InodePtr& inode, std::span<const std::byte> data,
            uint64_t kernelsEnd, FileIo::Writer writer, Answer<size_t> finish,
            const TransferPtr& transfer) {
  auto appended = [request, inode, kernelsEnd,
                   finish = std::move(finish)](Result<FileIo::Appended> appended) {
    if (!appended) return finish(appended.error());
    if (appended->offsetBytes == kernelsEnd) return finish(appended->bytes);
    request->client().invalidator().invalidatePages(
        inode->id, [finish, bytes = appended->bytes] { finish(bytes); });
  };
  request->client().files().append(inode, data, writer, std::move(appended), transfer);
}

// What keeps the data of a write. In the kernel's ring nothing does: when a killed caller is
// answered it changes, and is not written then (DataClient::write). What is held back gets its sums
// too late for that.
BufferPool::Buffer keep(Request& request, std::span<const std::byte>& data, FileIo::Writer writer) {
  if (!fuse_req_is_uring(request.raw())) return ReceiveLoop::keep();
  if (!writer.mayBeHeldBack) return nullptr;
  auto buffer = request.client().buffers().take();
  std::memcpy(buffer.get(), data.data(), data.size());
  data = {buffer.get(), data.size()};
  return buffer;
}

// Write-back of a mapping is never given up, since its pages are not the caller's alone.
void write(fuse_req_t req, fuse_ino_t, const char* bytes, size_t size, off_t offset,
           fuse_file_info* file) {
  auto request = Request::begin(req, !file->writepage);
  auto& handle = handleOf(file);
  bool appends = (file->flags & O_APPEND) != 0 && !file->writepage;
  // fcntl(2) or a mapping would be ways out of that.
  if (handle.appendOnly && !appends) return request->error(EPERM);
  auto place = placeFor(request, !file->writepage);
  if (!place) return;
  auto& client = request->client();
  bool durable =
      (file->flags & (O_SYNC | O_DSYNC)) != 0 || (flagsOf(*handle.inode) & FS_SYNC_FL) != 0;
  bool through = durable || file->writepage || (file->flags & O_DIRECT) != 0 ||
                 size > WriteBack::kWriteBytesMax;
  FileIo::Writer writer{.killPrivileges = file->kill_suidgid != 0,
                        .ignoresQuotas = file->writepage || fuse_req_ctx(req)->uid == 0,
                        .mayBeHeldBack = client.writesBack() && !through};
  std::span data(reinterpret_cast<const std::byte*>(bytes), size);
  auto transfer = std::make_shared<Transfer>(keep(*request, data, writer), std::move(place));
  auto finish = [request, inode = handle.inode, losses = handle.losses,
                 durable](Result<size_t> written) {
    if (!written) return request->error(written.error().code());
    if (!durable) return request->written(*written);
    request->client().files().sync(inode, losses, [request, count = *written](Status status) {
      if (!status) return request->error(status.error().code());
      request->written(count);
    });
  };
  withdrawWhenGivenUp(request, handle.inode, transfer, FileIo::Direction::kWrite);
  auto at = static_cast<uint64_t>(offset);
  if (appends) return append(request, handle.inode, data, at, writer, std::move(finish), transfer);
  client.files().write(handle.inode, at, data, writer, std::move(finish), transfer);
}

}  // namespace

void addFileOps(fuse_lowlevel_ops& ops) {
  ops.open = open;
  ops.release = release;
  ops.flush = flush;
  ops.fsync = fsync;
  ops.read = read;
  ops.write = write;
}

}  // namespace trainfs::client
