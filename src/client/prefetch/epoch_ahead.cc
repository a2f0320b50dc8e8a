#include "client/prefetch/epoch_ahead.h"

#include <sys/stat.h>

#include <vector>

#include "client/cache/inodes.h"
#include "client/file/io/file_reads.h"
#include "client/file/read_batch.h"
#include "striping/layout.h"

namespace trainfs::client {

static_assert(EpochTracker::kUnreadBytesMax <= PrefetchedFiles::kBytesMax);
static_assert(EpochTracker::kUnreadBytesMax / EpochTracker::kFileBytesLeast <=
              PrefetchedFiles::kFilesMax);

void EpochAhead::read(InodeId directory, InodeId file, uint64_t bytes) {
  if (bytes > kFileBytesLimit) return;
  const EpochTracker::Read read{.parent = inodes_.parentOf(directory),
                                .directory = directory,
                                .file = file,
                                .bytes = bytes,
                                .entries = inodes_.entries().countOf(directory)};
  std::unique_lock lock(mutex_);
  if (!tracker_.note(read) || *batches_ >= kBatchesInFlightMax) return;
  const auto files =
      tracker_.take(read, {.list =
                               [this](InodeId id) {
                                 return inodes_.entries().inodesOf(id, EpochTracker::kFilesMax / 2);
                               },
                           .bytesOf = [this](InodeId id) { return bytesToPrefetch(id); }});
  if (files.empty()) return;
  ++*batches_;
  lock.unlock();
  ReadBatch batch({nullptr, [batches = batches_](void*) { --*batches; }});
  for (const InodeId id : files) {
    batch.admit(id);
    fetch(id);
  }
}

void EpochAhead::fetch(InodeId file) {
  auto inode = inodes_.findCached(file);
  if (!inode) return;
  if (auto request = reads_.prefetched().begin(inode, statistics_)) {
    auto done = [&prefetched = reads_.prefetched(), request = *request](Result<size_t> bytes) {
      prefetched.arrived(request, bytes && *bytes == request.bytes);
    };
    reads_.read(inode, 0, {request->transfer->memory(), request->bytes}, std::move(done),
                request->transfer);
  }
  inode.reset();
  inodes_.dropIfUnused(file);  // later, if the kernel never looks it up
}

bool EpochAhead::has(InodeId file) {
  return reads_.prefetched().contains(file);
}

// An OST that is down must keep neither the memory from other files, nor writers from these.
void EpochAhead::tick() {
  for (const auto& late : reads_.prefetched().tick()) reads_.withdraw(late.inode, *late.transfer);
  std::lock_guard lock(mutex_);
  tracker_.tick();
}

// An open file is being read already. NamesAhead fetches data that is on the MDT.
uint64_t EpochAhead::bytesToPrefetch(InodeId file) {
  if (!reads_.mayRead(file)) return 0;
  auto inode = inodes_.findCached(file);
  if (!inode) return 0;
  MutexLock lock(inode->mutex);
  const uint64_t bytes = inode->attributes.sizeBytes;
  const bool suits = inode->isCached() && !inode->open.hasHandles() &&
                     S_ISREG(inode->attributes.mode) && bytes <= kFileBytesLimit && inode->layout &&
                     striping::anyExists(*inode->layout);
  lock.unlock();
  if (suits) return bytes;
  inode.reset();
  inodes_.dropIfUnused(file);
  return 0;
}

}  // namespace trainfs::client
