// Requests that return checksums to clients.
#include <fcntl.h>
#include <unistd.h>

#include <cstring>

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
