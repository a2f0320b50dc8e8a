// Requests that return checksums to clients.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <vector>

#include "oss/store/object_store.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

// The stored checksum of a short last block covers only the bytes that the object has. In another
// layout the same data may be followed by zeros, so this one covers the block padded with zeros.
Task<Result<uint64_t>> ObjectStore::paddedChecksum(ObjectId id, uint64_t block) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kRead, {block, block + 1});
  const uint64_t begin = block * kBlockBytes;
  if (object->missing() || begin >= object->sizeBytes) co_return zeroBlockSum();
  co_return co_await checksums_.paddedChecksum(*object, block);
}

Task<Result<std::vector<uint64_t>>> ObjectStore::contentChecksums(ObjectId id, BlockRange blocks) {
  auto found = co_await checksums(id, blocks);
  if (!found) co_return found.error();
  if (found->lost) {
    spdlog::error("{}: object {} was lost with the former disk of this OST", io_.name(),
                  objectIdHex(id));
    co_return Errno(EIO);
  }
  std::vector<uint64_t> values = std::move(found->sums);
  if (!found->exists) co_return values;
  if (!values.empty() && (blocks.first + values.size()) * kBlockBytes > found->sizeBytes) {
    const auto padded = co_await paddedChecksum(id, blocks.first + values.size() - 1);
    if (!padded) co_return padded.error();
    values.back() = *padded;
  }
  // The two values trade places, so different checksums stay different.
  for (uint64_t& value : values) {
    if (value == zeroBlockSum())
      value = kNoDataChecksum;
    else if (value == kNoDataChecksum)
      value = zeroBlockSum();
  }
  values.resize(blocks.end - blocks.first, kNoDataChecksum);
  co_return values;
}

Task<Result<std::vector<uint64_t>>> ObjectStore::confirmedChecksums(ObjectId id,
                                                                    BlockRange blocks) {
  auto values = co_await contentChecksums(id, blocks);
  if (!values || std::ranges::count(*values, kNoDataChecksum) == 0) co_return values;
  if (auto status = co_await confirmZeros(id, blocks.first, *values); !status)
    co_return status.error();
  co_return values;
}

// A chunk that the index has lost stands for zeros. So this verifies each block without data that
// is no hole in the file.
Task<Status> ObjectStore::confirmZeros(ObjectId id, uint64_t firstBlock,
                                       std::span<const uint64_t> values) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  for (uint64_t block = firstBlock; block < firstBlock + values.size(); ++block) {
    if (values[block - firstBlock] != kNoDataChecksum) continue;
    if (object->missing()) break;
    const off_t data = lseek(object->fd, static_cast<off_t>(block * kBlockBytes), SEEK_DATA);
    if (data < 0 && errno == ENXIO) break;
    if (data >= 0) block = static_cast<uint64_t>(data) / kBlockBytes;
    if (block >= firstBlock + values.size() || values[block - firstBlock] != kNoDataChecksum)
      continue;
    if (const auto verified = co_await paddedChecksum(id, block); !verified)
      co_return verified.error();
  }
  co_return Done{};
}

// A hole that corruption has made must not pass for zeros. This checks the whole blocks within it.
// The index of a dirty object may still have the checksums of punched blocks.
Status ObjectStore::confirmHole(const Object& object, uint64_t beginBytes, uint64_t endBytes) {
  if (object.dirty || !object.hasRecord) return Done{};
  const uint64_t first = blocksOf(beginBytes);
  const uint64_t end = endBytes == object.sizeBytes ? blocksOf(endBytes) : endBytes / kBlockBytes;
  for (uint64_t chunk = chunkOfBlock(first); first < end && chunk <= chunkOfBlock(end - 1);) {
    const auto stored = checksums_.storedSums(object, chunk);
    if (!stored) return stored.error();
    const uint64_t base = chunk * kChunkBlocks, stop = std::min(end, base + stored->size());
    for (uint64_t block = std::max(first, base); block < stop; ++block) {
      const uint64_t bytes = std::min(kBlockBytes, object.sizeBytes - (block * kBlockBytes));
      const uint64_t ofZeros = bytes == kBlockBytes
                                   ? zeroBlockSum()
                                   : blockSum(std::vector<std::byte>(bytes).data(), bytes);
      if (auto same = checksums_.compare(object, block, ofZeros, (*stored)[block - base]); !same)
        return same;
    }
    const auto next = io_.reader().nextChunk(object.id, chunk + 1);
    if (!next) return next.error();
    chunk = *next;
  }
  return Done{};
}

// No lock: if something is being changed, the reader finds the sums wrong, and asks us.
Task<Result<Loan>> ObjectStore::lend(ObjectId id) {
  Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  if (object->missing()) co_return Errno(ENOENT);
  if (object->sizeBytes > kLoanBytesMax) co_return Errno(EFBIG);
  Loan loan{.file = Descriptor(open(pathOf(id).c_str(), O_RDONLY | O_CLOEXEC)),
            .sizeBytes = object->sizeBytes};
  if (!loan.file) co_return Errno(errno);
  uint64_t blocks = blocksOf(loan.sizeBytes);
  if (auto status = checksums_.ensureChunks(*object, 0, blocks); !status) co_return status.error();
  loan.sums.reserve(blocks);
  for (uint64_t block = 0; block < blocks; ++block)
    loan.sums.push_back(object->sums.get(block).value_or(kNoSum));
  co_return loan;
}

}  // namespace trainfs::oss
