#include "oss/store/object_checksums.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

ObjectChecksums::ObjectChecksums(Reactor& reactor, StoreIo& io)
    : io_(io), scratchPermits_(reactor, kScratchMax) {
  for (uint32_t i = 0; i < kScratchMax; ++i)
    scratch_.push_back(std::make_unique_for_overwrite<std::byte[]>(kPieceBlocks * kBlockBytes));
}

Status ObjectChecksums::ensureChunks(ObjectState& object, uint64_t firstBlock, uint64_t endBlock) {
  for (uint64_t chunk = chunkOfBlock(firstBlock); chunk * kChunkBlocks < endBlock; ++chunk) {
    if (object.sums.has(chunk)) continue;
    auto sums = storedSums(object, chunk);
    if (!sums) return sums.error();
    object.sums.load(chunk, std::move(*sums), object.sizeBytes);
  }
  return Done{};
}

// None where the index has nothing, or nothing that counts.
Result<std::vector<uint64_t>> ObjectChecksums::storedSums(const ObjectState& object,
                                                          uint64_t chunk) {
  if (!object.hasRecord || (object.sums.allInDoubt() && !object.recovered))
    return std::vector<uint64_t>{};
  if (chunk != 0) return io_.reader().sums(object.id, chunk);
  auto found = io_.reader().find(object.id);
  if (!found) return found.error() == Errno(ENOENT) ? Errno(EIO) : found.error();
  return std::move(found->firstSums);
}

// If the stored list is unreadable, no block is proven.
Unproven ObjectChecksums::knownUnproven(const ObjectState& object) {
  Unproven known;
  if (object.hasRecord) {
    const auto list = io_.reader().sums(object.id, kUnprovenListChunk);
    if (!list) return {.blocks = BlockSet(BlockRange{}), .syncedBlocks = object.atRestBlocks};
    known = decodeUnprovenList(object.version, *list);
    if (known.blocks.empty()) known.syncedBlocks = object.atRestBlocks;
  }
  if (const auto found = unproven_.find(object.id); found != unproven_.end())
    for (const BlockRange range : found->second.ranges()) known.blocks.add(range);
  return known;
}

// Brings in the chunks in doubt that may hold something other than zeros, or do so in the index.
Status ObjectChecksums::findDoubtful(ObjectState& object) {
  constexpr uint64_t kChunkBytes = kChunkBlocks * kBlockBytes;
  auto bringIn = [&](uint64_t chunk) {
    return ensureChunks(object, chunk * kChunkBlocks, chunk * kChunkBlocks + 1);
  };
  for (uint64_t chunk = 0; object.hasRecord && chunk < chunksOf(object.sizeBytes);) {
    if (object.sums.isPartInDoubt(chunk))
      if (auto status = bringIn(chunk); !status) return status;
    auto next = io_.reader().nextChunk(object.id, chunk + 1);
    if (!next) return next.error();
    chunk = *next;
  }
  for (uint64_t at = 0; at < object.sizeBytes;) {
    off_t data = lseek(object.fd, static_cast<off_t>(at), SEEK_DATA);
    if (data < 0 && errno == ENXIO) break;
    if (data < 0) {
      spdlog::error("{}: object {}: cannot seek to data from offset {}: {}", io_.name(),
                    objectIdHex(object.id), at, strerror(errno));
      return Errno(EIO);
    }
    uint64_t chunk = data / kChunkBytes;
    if (chunk * kChunkBytes < object.sizeBytes && object.sums.isPartInDoubt(chunk))
      if (auto status = bringIn(chunk); !status) return status;
    at = (chunk + 1) * kChunkBytes;
  }
  if (object.sizeBytes % kBlockBytes == 0) return Done{};
  uint64_t last = object.sizeBytes / kBlockBytes;  // a short block of zeros has a sum of its own
  return ensureChunks(object, last, last + 1);
}

// Hands what the file has there to `use`, if it has that much.
template <typename Use>
Task<Status> ObjectChecksums::readPiece(ObjectState& object, uint64_t offsetBytes, size_t bytes,
                                        Use use) {
  co_await scratchPermits_.acquire();
  auto memory = std::move(scratch_.back());
  scratch_.pop_back();
  auto found = co_await io_.readFully(object.fd, offsetBytes, {memory.get(), bytes});
  bool whole = found && *found == bytes;
  if (whole) use(memory.get());
  scratch_.push_back(std::move(memory));
  scratchPermits_.release();
  if (whole) co_return Done{};
  spdlog::error("{}: object {}: cannot checksum {} bytes at offset {}: {}", io_.name(),
                objectIdHex(object.id), bytes, offsetBytes,
                found ? "file is too short" : strerror(found.error().code()));
  co_return Errno(EIO);
}

// Sums the unknown blocks that lie together from `block` on, as many as one piece has. The caller
// keeps changes off them.
Task<Status> ObjectChecksums::sumPiece(ObjectState& object, uint64_t block) {
  uint64_t count = 1;
  while (count < kPieceBlocks && object.sums.nextUnknown(block + count) == block + count) ++count;
  uint64_t begin = block * kBlockBytes;
  size_t want = std::min(count * kBlockBytes, object.sizeBytes - begin);
  co_return co_await readPiece(object, begin, want, [&](const std::byte* data) {
    for (uint64_t i = 0; i < count; ++i) {
      // Somebody else may have summed it meanwhile, and let go of it.
      if (object.sums.nextUnknown(block + i) != block + i) continue;
      size_t at = i * kBlockBytes;
      uint64_t sum = blockSum(data + at, std::min<size_t>(kBlockBytes, want - at));
      bool asSynced = block + i < object.atRestBlocks && sum == object.sums.formerSum(block + i);
      if (object.recovered && !asSynced) unproven_[object.id].add({block + i, block + i + 1});
      object.sums.set(block + i, sum);
    }
  });
}

// Before a sync excludes changes, so that it does not do so for as long as it takes to read a large
// object. Goes over the object once: what changes behind it, and what fails, is the sync's.
Task<Status> ObjectChecksums::sumAhead(ObjectState& object) {
  if (object.sums.inDoubt())
    if (auto status = findDoubtful(object); !status) co_return status;
  for (auto block = object.sums.nextUnknown(0); block;
       block = object.sums.nextUnknown(*block + 1)) {
    auto hold =
        co_await object.locks.take(RangeLocks::Mode::kRead, {*block, *block + kPieceBlocks});
    if (object.missing()) break;  // destroyed meanwhile
    if (object.sums.nextUnknown(*block) != *block) continue;
    if (auto status = co_await sumPiece(object, *block); !status) co_return status;
  }
  co_return Done{};
}

// Goes round: a read beside may bring in a chunk of an object in doubt, with unknown sums, behind
// `from`.
static std::optional<uint64_t> nextUnknownAround(const BlockSums& sums, uint64_t from) {
  auto next = sums.nextUnknown(from);
  return next ? next : sums.nextUnknown(0);
}

// The caller excludes changes of the object.
Task<Status> ObjectChecksums::sumUnknown(ObjectState& object) {
  if (object.sums.inDoubt())
    if (auto status = findDoubtful(object); !status) co_return status;
  for (auto block = object.sums.nextUnknown(0); block;
       block = nextUnknownAround(object.sums, *block + 1))
    if (auto status = co_await sumPiece(object, *block); !status) co_return status;
  co_return Done{};
}

Status ObjectChecksums::compare(const ObjectState& object, uint64_t block, uint64_t found,
                                uint64_t known) const {
  if (found == known) return Done{};
  spdlog::error("{}: object {}, block {}: checksum mismatch on disk: got {:016x}, expected {:016x}",
                io_.name(), objectIdHex(object.id), block, found, known);
  return Errno(EIO);
}

// A change leaves the sum unknown, so a block is read once however small its changes are. A short
// last block that this process has just written is not read at all, which spares most appends.
Task<Status> ObjectChecksums::verifyBlock(ObjectState& object, uint64_t block) {
  if (auto status = ensureChunks(object, block, block + 1); !status) co_return status;
  auto state = object.sums.stateOf(block);
  bool isShort = (block + 1) * kBlockBytes > object.sizeBytes;
  if (state == BlockSums::State::kUnknown || (state == BlockSums::State::kFresh && isShort))
    co_return Done{};
  // A hole in a new object.
  if (!object.hasRecord && state == BlockSums::State::kStored) co_return Done{};
  uint64_t known = *object.sums.get(block), begin = block * kBlockBytes;
  size_t bytes = std::min(kBlockBytes, object.sizeBytes - begin);
  uint64_t found = 0;
  auto sum = [&](const std::byte* data) { found = blockSum(data, bytes); };
  if (auto status = co_await readPiece(object, begin, bytes, sum); !status) co_return status;
  co_return compare(object, block, found, known);
}

// A block that keeps some of its bytes will be summed from what its file holds then. If that was
// damaged at rest, it would be right ever after.
Task<Status> ObjectChecksums::verifyEdges(ObjectState& object, uint64_t offsetBytes,
                                          uint64_t endBytes) {
  uint64_t first = offsetBytes / kBlockBytes, last = endBytes / kBlockBytes;
  bool keepsBefore = offsetBytes % kBlockBytes != 0;
  bool keepsBehind = endBytes % kBlockBytes != 0 && endBytes < object.sizeBytes;
  if (keepsBefore)
    if (auto status = co_await verifyBlock(object, first); !status) co_return status;
  if (keepsBehind && !(keepsBefore && first == last)) co_return co_await verifyBlock(object, last);
  co_return Done{};
}

Task<Result<uint64_t>> ObjectChecksums::paddedChecksum(ObjectState& object, uint64_t block) {
  const uint64_t begin = block * kBlockBytes;
  if (auto status = ensureChunks(object, block, block + 1); !status) co_return status.error();
  const auto known = object.sums.get(block);
  const size_t bytes = std::min(kBlockBytes, object.sizeBytes - begin);
  uint64_t found = 0, padded = 0;
  Status status = co_await readPiece(object, begin, bytes, [&](std::byte* data) {
    found = blockSum(data, bytes);
    std::memset(data + bytes, 0, kBlockBytes - bytes);
    padded = blockSum(data, kBlockBytes);
  });
  if (status && known) status = compare(object, block, found, *known);
  if (!status) co_return status.error();
  co_return padded;
}

}  // namespace trainfs::oss
