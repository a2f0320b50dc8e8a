#include "oss/store/clone_step.h"

#include <algorithm>
#include <array>

#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

std::optional<CloneStep> CloneStep::read(ObjectIndex::Reader& index, const ObjectId& source,
                                         uint64_t offsetBytes) {
  constexpr uint64_t kChunkBytes = kChunkBlocks * kBlockBytes;
  const auto found = index.find(source);
  if (!found || found->record.dirty || found->record.unverified) return std::nullopt;
  const uint64_t sizeBytes = found->record.sizeBytes, chunks = chunksOf(sizeBytes);
  if (offsetBytes % kChunkBytes != 0 || offsetBytes > sizeBytes) return std::nullopt;
  uint64_t first = offsetBytes / kChunkBytes;
  if (first != 0) {
    const auto used = index.nextChunk(source, first);
    if (!used) return std::nullopt;
    first = std::min(*used, chunks);
  }
  const uint64_t end = std::min(first + kCloneStepChunks, chunks);
  const uint64_t fromBytes = std::min(first * kChunkBytes, sizeBytes);
  CloneStep step{.source = source,
                 .record = found->record,
                 .data = {fromBytes, std::min(end * kChunkBytes, sizeBytes) - fromBytes}};
  for (uint64_t chunk = first; chunk < end; ++chunk) {
    const auto stored =
        chunk == 0 ? Result<std::vector<uint64_t>>(found->firstSums) : index.sums(source, chunk);
    if (!stored) return std::nullopt;
    step.checksums.insert(step.checksums.end(), stored->begin(), stored->end());
    step.checksums.resize((chunk + 1 - first) * kChunkBlocks, zeroBlockSum());
  }
  step.checksums.resize(blocksOf(step.data.lengthBytes));
  return step;
}

bool CloneStep::isCurrent(ObjectIndex::Reader& index) const {
  const auto found = index.find(source);
  return found && !found->record.dirty && found->record.version == record.version;
}

uint64_t CloneStep::digest() const {
  const std::array<uint64_t, 4> words{
      record.sizeBytes, data.offsetBytes, data.lengthBytes,
      blockSum(checksums.data(), checksums.size() * sizeof(uint64_t))};
  return blockSum(words.data(), sizeof words) | 1;
}

}  // namespace trainfs::oss
