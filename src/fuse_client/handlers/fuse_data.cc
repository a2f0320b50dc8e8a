// FUSE handlers for reads and writes.
#include <elf.h>
#include <fcntl.h>

#include <algorithm>
#include <cstring>
#include <memory>
#include <optional>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/ops/data_ops.h"
#include "fuse_client/handlers/fuse_counting.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/receive_loop.h"

namespace trainfs::client {

namespace {

using PageLock = PageUse::Lock::Kind;

// Reads and writes may wait for an OST, and may take five eighths of one of the kernel's rings.
// With a quarter for lock waits (fuse_locks.cc), that leaves room for other requests. Each of
// libfuse's threads serves one ring.
Places& placesInRing(uint32_t depth) {
  thread_local auto places = std::make_shared<Places>(std::max(1U, depth * 5 / 8));
  return *places;
}

// The kernel names the lock owner in all requests that bypass the page cache.
bool usesPageCache(const fuse_file_info& file) {
  return file.lock_owner == 0;
}

// ---- reads ----

struct KernelRead {
  RequestPtr request;
  ops::FileHandle file;
  ops::ReadRequest read;
  std::shared_ptr<PageUse> pages;
  std::weak_ptr<PageUse::Lock> fill;     // the request holds it
  std::optional<uint32_t> refreshedFor;  // settingsOf() at its last refresh of the size
};

// A short read corrects a size that is too large in the kernel, but only the first to finish among
// those in flight. So a read-ahead that lies beyond the end of the file fails, as does one that the
// kernel may ignore (InheritedSizes). The kernel asks again for the pages that it needs. A read of
// one page may be its last attempt, and never fails. True: the read gets an error.
bool failsForStaleSize(const KernelRead& started, size_t bytes) {
  const auto& request = started.request;
  auto& sizes = request->mount().inheritedSizes();
  if (!request->readsAhead() || bytes == started.read.buffer.size()) return false;
  if (sizes.mayBeTooLarge(*started.file.inode, request->receivedAt())) {
    sizes.afterTakeover([request] { request->error(ENODATA); });
    return true;
  }
  if (bytes == 0) request->error(ENODATA);
  return bytes == 0;
}

// The kernel's size may be too large if the file was truncated while open, and it is too large if
// the kernel reads a page beyond the end. True: the read is repeated after refreshSize().
bool needsSizeRefresh(KernelRead& started, size_t bytes) {
  const size_t missing = started.read.buffer.size() - bytes;
  auto& mount = started.request->mount();
  if (missing == 0 || mount.isSnapshot() || mount.sizeRefresh().isDenied()) return false;
  const uint32_t settings = settingsOf(*started.file.inode);
  if (started.refreshedFor &&
      (started.refreshedFor == settings || started.request->age() >= SizeRefresh::kTimeout))
    return false;
  if (missing < pageBytes() && started.pages->isSizeCurrent(settings)) return false;
  started.refreshedFor = settings;
  return true;
}

Task<> refreshSize(const KernelRead& started, size_t bytes) {
  auto& mount = started.request->mount();
  // An empty reply does not show where the file ends.
  const SizeRefresh::File file{.device = mount.records().mount().device,
                               .node = mount.client().inodes().nodeOf(started.file.inode->id),
                               .endBytes = bytes == 0 ? 0 : started.read.offsetBytes + bytes};
  started.read.transfer->rewind();  // so that it can be withdrawn meanwhile
  const bool isCurrent = co_await awaitCallback<bool>(
      [&](auto done) { mount.sizeRefresh().start(file, std::move(done)); });
  if (isCurrent) started.pages->noteSizeIsCurrent(*started.refreshedFor);
}

// The loader maps a program or a shared library, and faults most of a small one in, in no order.
// Each fault would wait for an OST. What stays unread must leave memory for other read-ahead.
void prefetchIfProgram(Client& client, const InodePtr& inode, ReadAhead::Parts start,
                       size_t bytes) {
  constexpr uint64_t kProgramBytesMax = 8 * kMiB;
  if (start.empty() || start.front().iov_len < SELFMAG ||
      std::memcmp(start.front().iov_base, ELFMAG, SELFMAG) != 0)
    return;
  const uint64_t sizeBytes = AttributeView(*inode).present().sizeBytes;
  if (bytes < sizeBytes && sizeBytes <= kProgramBytesMax && inode->hints.readsAtHand == 0 &&
      !client.readAhead().isHalfFull())
    client.readAhead().fetch(inode, {{bytes, sizeBytes - bytes}});
}

void failRead(const KernelRead& started, Errno error) {
  auto& request = *started.request;
  const FileRange range{started.read.offsetBytes, started.read.buffer.size()};
  if (!started.fill.expired() && range.lengthBytes > pageBytes() &&
      request.client().timesOutAfter(request.age()))
    started.pages->noteTimeout(range, PageUse::Clock::now());
  request.error(error.code());
}

// A read that fills the page cache is repeated until its data and the kernel's size are current.
Task<> serveRead(KernelRead started) {
  auto& request = *started.request;
  for (;;) {
    const auto parts = co_await ops::read(started.request, started.file, started.read);
    if (!parts) co_return failRead(started, parts.error());
    auto fill = started.fill.lock();
    if (!fill) co_return request.read(*parts);

    size_t bytes = 0;
    for (const auto& part : *parts) bytes += part.iov_len;
    if (failsForStaleSize(started, bytes)) co_return;
    if (needsSizeRefresh(started, bytes)) {
      fill.reset();
      co_await refreshSize(started, bytes);
      if (request.answered()) co_return;
      continue;
    }
    if (started.read.offsetBytes == 0)
      prefetchIfProgram(request.client(), started.file.inode, *parts, bytes);
    const bool current = started.pages->finishFill(*fill, PageUse::Clock::now());
    fill.reset();
    if (current) co_return request.read(*parts);
    started.read.transfer->rewind();
  }
}

void read(fuse_req_t req, fuse_ino_t, size_t size, off_t offset, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto* found = handleOf(*request, file);
  if (found == nullptr) return;
  auto& handle = *found;
  const FileRange range{static_cast<uint64_t>(offset), std::min<size_t>(size, kRequestBytesMax)};
  const bool fills = usesPageCache(*file);
  auto place = takeTransferSlot(*request);
  if (!place) return request->error(ENOBUFS);
  PageUse::Held fill;
  if (fills) {
    const auto now = PageUse::Clock::now();
    if (size <= pageBytes() && handle.pages->hasJustTimedOut(range, now))
      return request->error(EIO);
    fill = handle.pages->hold(PageLock::kFill, range, now);
    request->fillsPages(fill, size > pageBytes());
  }
  auto transfer = std::make_shared<Transfer>(request->answerBuffer(), std::move(place));
  if (fills || (file->flags & O_DIRECT) == 0) {
    if (const uint64_t bytes = request->mount().streaming().noteRead(handle, range, fills))
      request->client().statistics().bytesStreamed += bytes;
  }
  const std::span buffer(transfer->memory(), range.lengthBytes);
  spawn(serveRead({.request = request,
                   .file = handle.file,
                   .read = {.offsetBytes = range.offsetBytes,
                            .buffer = buffer,
                            .flags = file->flags,
                            .fillsPageCache = fills,
                            .transfer = std::move(transfer),
                            .retain = handle.retained},
                   .pages = handle.pages,
                   .fill = std::exchange(fill, nullptr)}));
}

// ---- writes ----

// Keeps the data of a write alive. The kernel's ring cannot be kept: its memory changes when a
// killed caller gets its reply, and is not written then (DataClient::write). A buffered write gets
// its checksums too late for that, so it is copied.
BufferPool::Buffer keep(Request& request, std::span<const std::byte>& data, bool mayBeBuffered) {
  if (!fuse_req_is_uring(request.raw())) return ReceiveLoop::keep();
  if (!mayBeBuffered) return nullptr;
  auto buffer = request.mount().buffers().take();
  std::memcpy(buffer.get(), data.data(), data.size());
  data = {buffer.get(), data.size()};
  return buffer;
}

void replyToWrite(Request& request, Result<size_t> written) {
  if (!written) return request.error(written.error().code());
  request.written(*written);
}

// `handle` is valid only until the first wait.
Task<> serveWrite(RequestPtr request, const KernelHandle& handle, PageUse::Write use,
                  ops::WriteRequest write) {
  auto& mount = request->mount();
  const InodePtr inode = handle.file.inode;
  const auto pages = handle.pages;
  const auto written = co_await ops::write(request, handle.file, std::move(write));
  use.failed = !written || *written < use.range.lengthBytes;
  // The kernel drops pages only after a write that it knows to have succeeded.
  const bool kernelDrops =
      mount.kernelFeatures().dropsWrittenPages && written && !request->answered();
  const bool isAlone = mount.client().files().context().isAlone(inode);
  if (const auto stale = pages->finishWrite(use, isAlone, kernelDrops)) {
    co_await untilReleased([&](const Waiter& next) {
      mount.invalidator().pages().invalidate(inode->id, *stale, next);
    });
  }
  replyToWrite(*request, written);
}

// A cached write has changed the pages already. The reply waits until they are dropped, unless that
// could fill a ring: the invalidation may need another request.
void refuseWrite(const RequestPtr& request, const KernelHandle& handle, PageUse::Write use,
                 int error) {
  if (!use.cached) return request->error(error);
  use.failed = true;
  const auto stale = handle.pages->finishWrite(use, /*alone=*/false, /*kernelDropsPages=*/false);
  const auto place = placeToWait(request->raw());
  const auto reply = makeWaiter([request, place, error] { request->error(error); });
  if (stale) {
    request->mount().invalidator().pages().invalidate(handle.file.inode->id, *stale,
                                                      place ? reply : nullptr);
  }
}

// Write-back of a mapping is never refused or given up, since its pages are not the caller's alone.
void write(fuse_req_t req, fuse_ino_t, const char* bytes, size_t size, off_t offset,
           fuse_file_info* file) {
  const bool fromMapping = file->writepage != 0;
  auto request = Request::begin(req, !fromMapping);
  auto* found = handleOf(*request, file);
  if (found == nullptr) return;
  auto& handle = *found;
  const ops::WriteSource source{.flags = file->flags,
                                .fromMapping = fromMapping,
                                .clearsPrivileges = file->kill_suidgid != 0};
  const auto mode = ops::chooseWriteMode(*request, handle.file, source, size);
  const FileRange range{static_cast<uint64_t>(offset), size};
  std::span data(reinterpret_cast<const std::byte*>(bytes), size);
  if (fromMapping) {
    if (!mode) return request->error(mode.error().code());
    if (handle.opener) request->chargeTo(handle.opener);
    request->locksPages(handle.pages->hold(PageLock::kWriteBack, range, PageUse::Clock::now()));
    return ops::write(request, handle.file, {range.offsetBytes, data, *mode},
                      [request](Result<size_t> written) { replyToWrite(*request, written); });
  }
  const auto write = handle.pages->beginWrite(range, handle.cached && usesPageCache(*file));
  const bool partial = range.endBytes() % pageBytes() != 0 || size < pageBytes();
  if (write.cached && partial) {
    request->locksPages(
        handle.pages->hold(PageLock::kLastPage, {range.endBytes() - 1, 1}, PageUse::Clock::now()));
  }
  if (!mode) return refuseWrite(request, handle, write, mode.error().code());
  auto place = takeTransferSlot(*request);
  if (!place) return refuseWrite(request, handle, write, ENOBUFS);
  auto transfer = std::make_shared<Transfer>(keep(*request, data, mode->writer.mayBeHeldBack),
                                             std::move(place));
  spawn(serveWrite(request, handle, write,
                   {range.offsetBytes, data, *mode, std::move(transfer), write.shields}));
}

}  // namespace

Places::Place takeTransferSlot(Request& request) {
  auto& mount = request.mount();
  auto place = mount.transfers().take();
  if (place && fuse_req_is_uring(request.raw())) {
    auto inRing = placesInRing(mount.kernelFeatures().uringQueueDepth).take();
    if (!inRing) place.reset();
    request.keep(std::move(inRing));
  }
  return place;
}

void addDataOps(fuse_lowlevel_ops& ops) {
  ops.read = read;
  ops.write = write;
}

}  // namespace trainfs::client
