// FUSE handlers for open files.
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>

#include "client/ops/data_ops.h"
#include "client/ops/open_file.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/receive_loop.h"

namespace trainfs::client {

namespace {

// Of the requests that one of the kernel's rings holds, at most five eighths are reads and writes,
// which may wait for an OST; with a quarter for those who wait for locks (fuse_locks.cc) there is
// room for others.
uint32_t transfersInRing(uint32_t depth) {
  return std::max(1u, depth * 5 / 8);
}

void open(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto reply = [request, info = *file](Result<ops::FileHandle> opened) {
    if (!opened) return request->error(opened.error().code());
    if (opened->writing) return giveHandle(request, std::move(*opened), info);
    request->mount().passthrough().borrow(opened->inode, info.flags, [=](const ObjectFile& object) {
      giveHandle(request, *opened, info, nullptr, object);
    });
  };
  ops::open(request, inodeOf(req, id), file->flags, std::move(reply));
}

void release(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req, false);
  std::unique_ptr<KernelHandle> handle(&handleOf(file));
  request->mount().passthrough().leave(*handle->file.inode);
  ops::close(request->client(), handle->file);
  request->error(0);
}

void flush(fuse_req_t req, fuse_ino_t, fuse_file_info* file) {
  auto request = Request::begin(req);
  ops::flush(request, handleOf(file).file, file->lock_owner, request->replyWithStatus());
}

void fsync(fuse_req_t req, fuse_ino_t, int, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& handle = handleOf(file).file;
  request->client().files().sync(handle.inode, handle.losses, request->replyWithStatus());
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
  auto& mount = request->mount();
  auto take = [mayBeRefused](Places& places) {
    return mayBeRefused ? places.take() : places.takeAlways();
  };
  auto place = take(mount.transfers());
  if (place && fuse_req_is_uring(request->raw())) {
    auto inRing = take(placesInRing(mount.kernelFeatures().uringQueueDepth));
    if (!inRing) place.reset();
    request->keep(std::move(inRing));
  }
  if (!place) request->error(ENOBUFS);
  return place;
}

void read(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& handle = handleOf(file);
  // The kernel's reads for a mapping have no lock owner.
  bool fills = handle.cached || file->lock_owner == 0;
  auto place = placeFor(request, true);
  if (!place) return;
  auto transfer = std::make_shared<Transfer>(request->answerBuffer(), std::move(place));
  auto& streaming = request->mount().streaming();
  if (fills) ++handle.file.inode->pageFills;
  if (handle.streamed && fills) streaming.noteMapped(*handle.file.inode);
  if (handle.streamed && !fills && !(file->flags & O_DIRECT)) streaming.noteRead(handle, size);
  ops::read(request, handle.file,
            {.offsetBytes = static_cast<uint64_t>(offset),
             .buffer = {transfer->memory(), std::min<size_t>(size, kRequestBytesMax)},
             .flags = file->flags,
             .fillsPageCache = fills,
             .transfer = transfer},
            [request](Result<ReadAhead::Parts> parts) {
              if (!parts) return request->error(parts.error().code());
              request->read(*parts);
            });
}

// What keeps the data of a write. In the kernel's ring nothing does: when a killed caller is
// answered it changes, and is not written then (DataClient::write). What is held back gets its sums
// too late for that.
BufferPool::Buffer keep(Request& request, std::span<const std::byte>& data, FileIo::Writer writer) {
  if (!fuse_req_is_uring(request.raw())) return ReceiveLoop::keep();
  if (!writer.mayBeHeldBack) return nullptr;
  auto buffer = request.mount().buffers().take();
  std::memcpy(buffer.get(), data.data(), data.size());
  data = {buffer.get(), data.size()};
  return buffer;
}

// Before Linux 6.6 a write that bypasses the page cache leaves the old pages there. Before 6.19 the
// kernel drops them only before the write, so a concurrent read can bring them back.
Answer<size_t> afterDroppingPages(FuseMount& mount, const KernelHandle& handle, FileRange range,
                                  Answer<size_t> answer) {
  return [&mount, inode = handle.file.inode, fillsAtOpen = handle.pageFillsAtOpen, range,
          answer = std::move(answer)](Result<size_t> written) {
    if (inode->pageFills == fillsAtOpen) return answer(written);
    mount.invalidator().invalidateRange(inode->id, range, [answer, written] { answer(written); });
  };
}

// Write-back of a mapping is never given up, since its pages are not the caller's alone.
void write(fuse_req_t req, fuse_ino_t, const char* bytes, size_t size, off_t offset,
           fuse_file_info* file) {
  auto request = Request::begin(req, !file->writepage);
  auto& handle = handleOf(file).file;
  ops::WriteSource source{.flags = file->flags,
                          .fromMapping = file->writepage != 0,
                          .clearsPrivileges = file->kill_suidgid != 0};
  auto mode = ops::chooseWriteMode(*request, handle, source, size);
  if (!mode) return request->error(mode.error().code());
  auto place = placeFor(request, !file->writepage);
  if (!place) return;
  std::span data(reinterpret_cast<const std::byte*>(bytes), size);
  auto transfer = std::make_shared<Transfer>(keep(*request, data, mode->writer), std::move(place));
  Answer<size_t> reply = [request](Result<size_t> written) {
    if (!written) return request->error(written.error().code());
    request->written(*written);
  };
  const FileRange range{static_cast<uint64_t>(offset), size};
  if (!file->writepage && !request->mount().kernelFeatures().dropsWrittenPages)
    reply = afterDroppingPages(request->mount(), handleOf(file), range, std::move(reply));
  ops::write(request, handle, {range.offsetBytes, data, *mode, std::move(transfer)},
             std::move(reply));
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
