#include "mds/maintenance/buckets/resident_index.h"

#include <algorithm>
#include <bit>

namespace trainfs::mds {

void ResidentIndex::add(InodeId file) {
  const uint64_t number = file.value / kChunkInodes, bit = file.value % kChunkInodes;
  isFull_ = isFull_ || (chunks_.size() >= chunksMax_ && !chunks_.contains(number));
  if (!isFull_) chunks_[number][bit / kWordBits] |= uint64_t{1} << (bit % kWordBits);
}

void ResidentIndex::remove(InodeId file) {
  const auto found = chunks_.find(file.value / kChunkInodes);
  if (found == chunks_.end()) return;
  const uint64_t bit = file.value % kChunkInodes;
  found->second[bit / kWordBits] &= ~(uint64_t{1} << (bit % kWordBits));
  if (found->second == Chunk{}) chunks_.erase(found);
}

void ResidentIndex::cover(InodeId after, InodeId last) {
  if (after <= covered_) covered_ = std::max(covered_, last);
}

std::vector<InodeId> ResidentIndex::list(InodeId after, size_t most) const {
  std::vector<InodeId> files;
  for (auto each = chunks_.lower_bound(after.value / kChunkInodes); each != chunks_.end(); ++each) {
    uint64_t first = each->first * kChunkInodes;
    for (uint64_t word : each->second) {
      for (; word != 0; word &= word - 1) {
        const InodeId file{first + static_cast<uint64_t>(std::countr_zero(word))};
        if (file > covered() || files.size() == most) return files;
        if (file > after) files.push_back(file);
      }
      first += kWordBits;
    }
  }
  return files;
}

}  // namespace trainfs::mds
