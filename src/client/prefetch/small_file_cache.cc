#include "client/prefetch/small_file_cache.h"

#include <sys/stat.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "client/cache/data_validity.h"
#include "striping/layout.h"

namespace trainfs::client {

SmallFileCache::SmallFileCache(FileReads& reads, Inodes& inodes, Coherence& coherence,
                               Statistics& statistics)
    : reads_(reads), inodes_(inodes), coherence_(coherence), statistics_(statistics) {
  for (size_t i = 0; i < kBufferSizes; ++i)
    buffers_[i] = std::make_shared<BufferPool>(kFileBytesLeast << i);
}

// ---- reading ----

void SmallFileCache::read(InodePtr inode, uint64_t offset, std::span<std::byte> into,
                          Answer<size_t> answer, TransferPtr transfer) {
  TransferPtr source;
  size_t bytes = 0;
  if (countedBytes_ != 0) {
    File gone;  // freed without the lock
    Shard& shard = shards_.of(inode->id);
    const MutexLock lock(shard.mutex);
    if (const auto found = shard.files.find(inode->id); found != shard.files.end()) {
      File& file = found->second;
      if (!file.arrived) {
        file.waiting.emplace_back([=, this] { read(inode, offset, into, answer, transfer); });
        return;
      }
      const uint64_t sizeBytes = file.version.sizeBytes;
      const bool current = isCurrent(file, inode);
      if (current && offset < sizeBytes) {
        source = file.transfer;
        bytes = std::min<uint64_t>(into.size(), sizeBytes - offset);
        file.givenBytes += bytes;
      }
      if (!current || file.givenBytes >= sizeBytes) gone = remove(shard, found);
    }
  }
  if (!source)
    return below_->read(std::move(inode), offset, into, std::move(answer), std::move(transfer));
  if (!beginTransfer(transfer)) return answer(Errno(EINTR));
  std::memcpy(into.data(), source->memory() + offset, bytes);
  source.reset();
  statistics_.bytesFoundAhead += bytes;
  answer(bytes);
}

bool SmallFileCache::isCurrent(const File& file, const InodePtr& inode) const {
  Inode& state = *inode;
  const MutexLock lock(state.mutex);
  return file.inode == inode && cacheableVersion(state, coherence_) == file.version;
}

bool SmallFileCache::contains(InodeId file) {
  if (countedBytes_ == 0) return false;
  Shard& shard = shards_.of(file);
  const MutexLock lock(shard.mutex);
  return shard.files.contains(file);
}

// ---- fetching ----

// An open file is being read or written already. NamesAhead fetches data that is on the MDT.
std::optional<DataVersion> SmallFileCache::versionToPrefetch(Inode& inode) const {
  if (!reads_.mayRead(inode.id)) return std::nullopt;
  const MutexLock lock(inode.mutex);
  const auto version = cacheableVersion(inode, coherence_);
  if (!version || version->sizeBytes == 0 || version->sizeBytes > kFileBytesLimit ||
      inode.open.hasHandles() || inode.unreported.any() || !S_ISREG(inode.attributes.mode) ||
      !inode.layout || !striping::anyExists(*inode.layout))
    return std::nullopt;
  return version;
}

uint64_t SmallFileCache::bytesToPrefetch(InodeId file) {
  auto inode = contains(file) ? nullptr : inodes_.findCached(file);
  if (!inode) return 0;
  const auto version = versionToPrefetch(*inode);
  inode.reset();
  inodes_.dropIfUnused(file);
  return version ? version->sizeBytes : 0;
}

void SmallFileCache::prefetch(std::span<const InodeId> files,
                              const std::shared_ptr<void>& inFlight) {
  std::vector<Request> requests;
  for (const InodeId id : files) {
    auto inode = inodes_.findCached(id);
    if (!inode) continue;
    if (auto request = begin(inode, inFlight)) requests.push_back(*std::move(request));
    inode.reset();
    inodes_.dropIfUnused(id);  // later, if the kernel never looks it up
  }
  if (!requests.empty()) below_->readBatch(std::move(requests));
}

std::optional<DataSource::Request> SmallFileCache::begin(const InodePtr& inode,
                                                         const std::shared_ptr<void>& inFlight) {
  const auto version = versionToPrefetch(*inode);
  if (!version) return std::nullopt;
  const uint64_t bytes = version->sizeBytes;
  const uint64_t counted = std::max(bytes, kFileBytesLeast);
  Shard& shard = shards_.of(inode->id);
  const MutexLock lock(shard.mutex);
  if (shard.files.contains(inode->id)) return std::nullopt;
  if (countedBytes_.fetch_add(counted) + counted > kBytesMax) {
    countedBytes_ -= counted;
    return std::nullopt;
  }
  auto& pool = *buffers_.at(std::bit_width((counted - 1) / kFileBytesLeast));
  const auto transfer = std::make_shared<Transfer>(pool.take(), nullptr);
  shard.files.emplace(inode->id, File{inode, *version, transfer, inFlight});
  statistics_.bytesReadAhead += bytes;
  auto done = [this, id = inode->id, weak = std::weak_ptr(transfer), bytes](Result<size_t> got) {
    arrived(id, weak.lock(), got && *got == bytes);
  };
  return Request{inode, 0, {transfer->memory(), bytes}, std::move(done), transfer};
}

void SmallFileCache::arrived(InodeId id, const TransferPtr& transfer, bool good) {
  File gone;
  std::vector<std::function<void()>> waiting;
  {
    Shard& shard = shards_.of(id);
    const MutexLock lock(shard.mutex);
    const auto found = shard.files.find(id);
    if (found == shard.files.end() || found->second.transfer != transfer) return;
    found->second.arrived = true;
    found->second.inFlight.reset();
    waiting.swap(found->second.waiting);
    if (!good) gone = remove(shard, found);
  }
  for (const auto& retry : waiting) retry();
}

// ---- dropping ----

SmallFileCache::File SmallFileCache::remove(Shard& shard, Files::iterator file) {
  countedBytes_ -= std::max(file->second.version.sizeBytes, kFileBytesLeast);
  return std::move(shard.files.extract(file).mapped());
}

// An OST that is down must keep neither the memory from other files, nor writers from these.
void SmallFileCache::tick() {
  std::vector<File> gone;
  shards_.forEach([&](Shard& shard) {
    const MutexLock lock(shard.mutex);
    for (auto next = shard.files.begin(); next != shard.files.end();) {
      const auto file = next++;
      if (file->second.ticks++ >= (file->second.arrived ? kTicksMax : 1))
        gone.push_back(remove(shard, file));
    }
  });
  for (const File& file : gone) {
    if (!file.arrived) reads_.withdraw(file.inode, *file.transfer);
    for (const auto& retry : file.waiting) retry();
  }
  gone.clear();
  for (const auto& pool : buffers_) pool->trim();
}

}  // namespace trainfs::client
