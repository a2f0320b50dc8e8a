#include "backup_formats/sorted_index.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace trainfs::backup {
namespace {

constexpr uint64_t kPairsPerBlock = 4096;

[[noreturn]] void failIndex() {
  throw std::runtime_error("cannot read the index of the last backup");
}

}  // namespace

std::string SortedIndex::encode(std::vector<Pair>& pairs) {
  std::ranges::sort(pairs, {}, &Pair::key);
  pairs.erase(std::ranges::unique(pairs, {}, &Pair::key).begin(), pairs.end());
  return {reinterpret_cast<const char*>(pairs.data()), pairs.size() * sizeof(Pair)};
}

SortedIndex::SortedIndex(Descriptor file) : file_(std::move(file)) {
  struct stat status{};
  if (!file_ || fstat(*file_, &status) != 0 || status.st_size % sizeof(Pair) != 0) failIndex();
  count_ = status.st_size / sizeof(Pair);
}

std::optional<uint64_t> SortedIndex::find(uint64_t key) {
  for (uint64_t first = 0, end = count_; first < end;) {
    const uint64_t middle = first + ((end - first) / 2);
    const Pair& pair = at(middle);
    if (pair.key == key) return pair.value;
    if (pair.key < key)
      first = middle + 1;
    else
      end = middle;
  }
  return std::nullopt;
}

const SortedIndex::Pair& SortedIndex::at(uint64_t position) {
  const uint64_t first = position - (position % kPairsPerBlock);
  auto& block = blocks_[first];
  if (block.empty()) {
    std::vector<Pair> read(std::min(kPairsPerBlock, count_ - first));
    const size_t bytes = read.size() * sizeof(Pair);
    const auto offset = static_cast<off_t>(first * sizeof(Pair));
    if (std::cmp_not_equal(pread(*file_, read.data(), bytes, offset), bytes)) failIndex();
    block = std::move(read);
  }
  return block[position - first];
}

}  // namespace trainfs::backup
