#include "client/disk_cache/disk_cache.h"

#include <algorithm>
#include <cstring>
#include <random>
#include <utility>

#include "client/cache/read_view.h"
#include "client/file/read_batch.h"

namespace trainfs::client {

namespace {

constexpr TimedQueue::Limits kReaderLimits{16, 4096, std::chrono::seconds(2)};
// The kernel throttles buffered writes, and no reader waits for them.
constexpr TimedQueue::Limits kWriterLimits{4, 8192, std::chrono::seconds(30)};
constexpr TimedQueue::Limits kUpkeepLimits{1, 4, std::chrono::seconds(60)};

// One thread looks up so many files of a batch, and their misses go to the OSTs together.
constexpr size_t kLookupsTogetherMax = 16;

constexpr uint64_t kChargedBytesMax = 32 * kMiB;
constexpr uint64_t kPooledBytes = kMiB + (2 * disk::kCacheBlockBytes);
constexpr uint64_t kHeapBytesMax = 256 * kKiB;

bool isPooledSize(uint64_t bytes) {
  return bytes > kHeapBytesMax && bytes <= kPooledBytes;
}

TimedQueue::CompletesOn answeringThreads(const disk::CacheOptions& options) {
  using enum TimedQueue::CompletesOn;
  return options.answersOnDiskThreads ? kAnyThread : kNoDiskThread;
}

uint64_t randomProcessTag() {
  std::random_device random;
  return std::uniform_int_distribution<uint64_t>()(random);
}

}  // namespace

struct DiskCache::Read {
  InodePtr inode;
  uint64_t offset;
  std::span<std::byte> into;
  Answer<size_t> answer;
  TransferPtr transfer;
  size_t bytes = 0;  // up to the end of the file

  void deliver(const Blocks& blocks) const {
    std::memcpy(into.data(), blocks.at(offset), bytes);
    answer(bytes);
  }
};

DiskCache::DiskCache(FileIo& files, Coherence& coherence, const DataTags& tags, Alarms& alarms,
                     disk::CacheOptions options)
    : files_(files),
      coherence_(coherence),
      tags_(tags),
      processTag_(randomProcessTag()),
      alarms_(alarms),
      options_(std::move(options)),
      buffers_(std::make_shared<BufferPool>(kPooledBytes)),
      readers_(alarms, kReaderLimits, answeringThreads(options_)),
      writers_(alarms, kWriterLimits, answeringThreads(options_)),
      upkeep_(alarms, kUpkeepLimits) {}

FileRange DiskCache::Blocks::cacheable(FileRange part) const {
  const uint64_t begin = std::max(part.offsetBytes, snapshot.firstByte);
  return {begin, std::max(begin, part.endBytes()) - begin};
}

void DiskCache::Blocks::load(BufferPool& pool, disk::EntryStore::Purpose purpose) {
  buffer = takeBuffer(pool, range.lengthBytes);
  const FileRange part = cacheable(range);
  loaded = store->load(snapshot.file, part, at(part.offsetBytes), purpose);
  if (part == range) return;
  const uint64_t end = std::max(part.offsetBytes, loaded.missing.endBytes());
  loaded.missing = {range.offsetBytes, end - range.offsetBytes};
}

BufferPool::Buffer DiskCache::takeBuffer(BufferPool& pool, uint64_t bytes) {
  if (isPooledSize(bytes)) return pool.take();
  return {new std::byte[bytes], std::default_delete<std::byte[]>()};
}

DiskCache::Charge DiskCache::charge(uint64_t bytes) {
  bytes = isPooledSize(bytes) ? kMiB : roundUpToAllocation(bytes);
  const bool fits = chargedBytes_->fetch_add(bytes) + bytes <= kChargedBytesMax;
  Charge taken(chargedBytes_.get(), [total = chargedBytes_, bytes](void*) { *total -= bytes; });
  return fits ? taken : nullptr;
}

// The stamp of an entry outlives the version. It changes only when writes are reported, so a file
// that this client writes has none.
std::optional<DiskCache::Snapshot> DiskCache::snapshotOf(Inode& inode) const {
  const auto basis = ReadView(inode).stampBasis(coherence_, tags_);
  if (!basis) return std::nullopt;
  // Without the servers' tags, an entry lasts only as long as this process holds the delegation.
  const uint64_t tag = basis->tag.value_or(processTag_ + basis->changedAt);
  return Snapshot{
      disk::makeFileVersion(options_.fileSystem ^ tag, basis->attributes, basis->layoutGeneration),
      basis->changedAt, disk::blocksIn(basis->bytesOnMdt) * disk::kCacheBlockBytes};
}

void DiskCache::read(InodePtr inode, uint64_t offset, std::span<std::byte> into,
                     Answer<size_t> answer, TransferPtr transfer) {
  const auto read = std::make_shared<Read>(
      Read{std::move(inode), offset, into, std::move(answer), std::move(transfer)});
  if (!ReadView(*read->inode).needsAttributesForStamp()) return lookUp(read);
  files_.attributes().get(read->inode, [this, read](Result<Inodes::Taken> taken) {
    if (!taken) return read->answer(taken.error());
    lookUp(read);
  });
}

void DiskCache::bypass(const ReadPtr& read) {
  files_.reads().read(read->inode, read->offset, read->into, std::move(read->answer),
                      read->transfer);
}

DiskCache::BlocksPtr DiskCache::blocksFor(Read& read) const {
  auto store = usableStore();
  const auto snapshot = store ? snapshotOf(*read.inode) : std::nullopt;
  if (!snapshot) return nullptr;
  const uint64_t size = snapshot->file.sizeBytes;
  const uint64_t end = std::min(read.offset + read.into.size(), size);
  if (end <= std::max(read.offset, snapshot->firstByte)) return nullptr;
  read.bytes = end - read.offset;
  const uint64_t first = read.offset / disk::kCacheBlockBytes * disk::kCacheBlockBytes;
  const FileRange range{first,
                        std::min(disk::blocksIn(end) * disk::kCacheBlockBytes, size) - first};
  return std::make_shared<Blocks>(Blocks{std::move(store), *snapshot, range});
}

void DiskCache::lookUp(const ReadPtr& read) {
  const auto blocks = blocksFor(*read);
  if (!blocks) return bypass(read);
  readers_.submit(
      [blocks, pool = buffers_] { blocks->load(*pool, disk::EntryStore::Purpose::kRead); },
      [this, read, blocks](End how) { lookedUp(read, blocks, how); });
}

void DiskCache::readBatch(std::vector<Request> requests) {
  ReadBatch bypassing;
  std::vector<ReadPtr> reads;
  std::vector<BlocksPtr> blocks;
  for (auto& request : requests) {
    auto read =
        std::make_shared<Read>(Read{std::move(request.inode), request.offsetBytes, request.into,
                                    std::move(request.answer), std::move(request.transfer)});
    if (auto found = blocksFor(*read)) {
      reads.push_back(std::move(read));
      blocks.push_back(std::move(found));
    } else {
      bypassing.admit(read->transfer);
      bypass(read);
    }
    if (reads.size() == kLookupsTogetherMax)
      lookUpTogether(std::exchange(reads, {}), std::exchange(blocks, {}));
  }
  if (!reads.empty()) lookUpTogether(std::move(reads), std::move(blocks));
}

void DiskCache::lookUpTogether(std::vector<ReadPtr> reads, std::vector<BlocksPtr> blocks) {
  auto load = [blocks, pool = buffers_] {
    for (const auto& each : blocks) each->load(*pool, disk::EntryStore::Purpose::kRead);
  };
  auto loaded = [this, reads = std::move(reads), blocks = std::move(blocks)](End how) {
    ReadBatch misses;
    for (size_t i = 0; i < reads.size(); ++i) {
      misses.admit(reads[i]->transfer);
      lookedUp(reads[i], blocks[i], how);
    }
  };
  readers_.submit(std::move(load), std::move(loaded));
}

// The caller's memory is first touched here, because its transfer can be withdrawn until it begins.
void DiskCache::lookedUp(const ReadPtr& read, const BlocksPtr& blocks, End how) {
  if (!hasFinished(how)) {
    counters_->missBytes += read->bytes;
    return bypass(read);
  }
  if (snapshotOf(*read->inode) != blocks->snapshot) return bypass(read);
  const FileRange missing = blocks->loaded.missing;
  if (missing.lengthBytes == 0) {
    if (read->transfer && !read->transfer->begin()) return read->answer(Errno(EINTR));
    counters_->hitBytes += read->bytes;
    read->inode->hints.readsAtHand = 0;  // a disk has a latency that read-ahead can hide
    return read->deliver(*blocks);
  }
  auto& store = *blocks->store;
  const bool stores = blocks->loaded.repairs ||
                      store.shards().mayAdmit(missing.lengthBytes, store.reuse().evictBefore());
  const bool inPlace = blocks->range == FileRange{read->offset, read->bytes} &&
                       !(read->transfer && read->transfer->isShared());
  if (missing != blocks->range || (stores && !inPlace)) {
    blocks->charge = charge(blocks->range.lengthBytes);
    if (blocks->charge) return fetchMissing(read, blocks, stores);
  }
  counters_->missBytes += read->bytes;
  blocks->buffer.reset();
  if (stores && inPlace) return fetchInPlace(read, blocks);
  bypass(read);
}

// The usual miss. It holds none of the cache's memory while it waits for the OSTs.
void DiskCache::fetchInPlace(const ReadPtr& read, const BlocksPtr& blocks) {
  auto fetched = [this, read, blocks](Result<size_t> bytes) {
    if (bytes && *bytes == read->bytes && snapshotOf(*read->inode) == blocks->snapshot) {
      blocks->charge = charge(*bytes);
      if (blocks->charge) {
        blocks->buffer = takeBuffer(*buffers_, *bytes);
        std::memcpy(blocks->buffer.get(), read->into.data(), *bytes);
        storeLater(blocks);
      } else {
        counters_->skippedBytes += *bytes;
      }
    }
    read->answer(bytes);
  };
  files_.reads().read(read->inode, read->offset, read->into, std::move(fetched), read->transfer);
}

// Completes the blocks in the cache's own buffer. They must not mix two versions of the file.
void DiskCache::fetchMissing(const ReadPtr& read, const BlocksPtr& blocks, bool stores) {
  const FileRange missing = blocks->loaded.missing;
  auto fetched = [this, read, blocks, missing, stores](Result<size_t> bytes) {
    if (!bytes) return read->answer(bytes);
    if (*bytes != missing.lengthBytes || snapshotOf(*read->inode) != blocks->snapshot) {
      if (read->transfer) read->transfer->rewind();
      return bypass(read);
    }
    const uint64_t end = read->offset + read->bytes;
    const uint64_t missed =
        std::min(end, missing.endBytes()) - std::max(read->offset, missing.offsetBytes);
    counters_->hitBytes += read->bytes - missed;
    counters_->missBytes += missed;
    if (stores) storeLater(blocks);
    read->deliver(*blocks);
  };
  files_.reads().read(read->inode, missing.offsetBytes,
                      {blocks->at(missing.offsetBytes), missing.lengthBytes}, std::move(fetched),
                      read->transfer);
}

void DiskCache::storeLater(const BlocksPtr& blocks) {
  const FileRange range = blocks->cacheable(blocks->loaded.missing);
  if (range.lengthBytes == 0) return;
  auto work = [blocks, range] {
    auto& store = *blocks->store;
    const uint64_t before = blocks->loaded.repairs ? disk::kAnyEntry : store.reuse().evictBefore();
    (void)store.store(blocks->snapshot.file, range, blocks->at(range.offsetBytes), before,
                      disk::EntryStore::Purpose::kRead);
  };
  writers_.submit(std::move(work), [this, range](End how) {
    if (!hasFinished(how)) counters_->skippedBytes += range.lengthBytes;
  });
}

}  // namespace trainfs::client
