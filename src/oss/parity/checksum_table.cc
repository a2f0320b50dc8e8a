#include "oss/parity/checksum_table.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

// Each witness that agrees counts 1, and each data fragment that does not counts -1.
int supportOf(std::span<const uint64_t> entry, uint64_t block,
              std::span<const ChecksumTable> tables, const ChecksumTable& stored) {
  int support = 0;
  for (const ChecksumTable& table : tables)
    if (std::ranges::equal(table.at(block), entry)) ++support;
  const auto own = stored.at(block);
  for (size_t i = 0; i < entry.size(); ++i)
    if (own[i] != kUnknownChecksum) support += own[i] == entry[i] ? 1 : -1;
  return support;
}

}  // namespace

bool hasOnlyHoles(std::span<const uint64_t> words) {
  return std::ranges::all_of(words, [](uint64_t word) { return word == kNoDataChecksum; });
}

BlockRange segmentOf(const FragmentShape& shape, uint64_t block) {
  const uint64_t segment = block < shape.blocks() ? block / kSegmentBlocks
                                                  : (block - shape.blocks()) / shape.code().data;
  return {.first = segment * kSegmentBlocks,
          .end = std::min((segment + 1) * kSegmentBlocks, shape.blocks())};
}

ChecksumTable::ChecksumTable(ParityCode code, BlockRange blocks)
    : code_(code),
      blocks_(blocks),
      words_((blocks.end - blocks.first) * code.data, kUnknownChecksum),
      unconfirmed_(words_.size()) {}

bool ChecksumTable::areUnanimous(std::span<const ChecksumTable> tables) {
  return tables.size() >= 2 && std::ranges::count(tables[0].words_, kUnknownChecksum) == 0 &&
         std::ranges::all_of(
             tables, [&](const ChecksumTable& table) { return table.words_ == tables[0].words_; });
}

ChecksumTable ChecksumTable::merge(std::span<const ChecksumTable> tables, ChecksumTable stored) {
  for (uint64_t block = stored.blocks_.first; block < stored.blocks_.end; ++block) {
    std::span<const uint64_t> best;
    int bestSupport = 0;
    for (const ChecksumTable& table : tables) {
      if (!table.isKnown(block) || std::ranges::equal(table.at(block), best)) continue;
      const int support = supportOf(table.at(block), block, tables, stored);
      if (support == bestSupport) best = {};  // a tie
      if (support <= bestSupport) continue;
      best = table.at(block);
      bestSupport = support;
    }
    for (uint32_t i = 0; i < best.size(); ++i) {
      const size_t word = stored.wordOf(i, block);
      const auto agreeing = std::ranges::count_if(
          tables, [&](const ChecksumTable& table) { return table.words_[word] == best[i]; });
      stored.unconfirmed_[word] = agreeing == 1 && stored.words_[word] != best[i];
      stored.words_[word] = best[i];
    }
  }
  for (const ChecksumTable& table : tables) stored.addCandidate(table);
  return stored;
}

void ChecksumTable::addCandidate(const ChecksumTable& table) {
  ChecksumTable candidate(code_, blocks_);
  std::ranges::transform(
      words_, table.words_, candidate.words_.begin(), [](uint64_t chosen, uint64_t offered) {
        return chosen == kUnknownChecksum && offered != kNoDataChecksum ? offered : chosen;
      });
  if (candidate.words_ != words_) candidates_.push_back(std::move(candidate));
}

size_t ChecksumTable::wordOf(uint32_t fragment, uint64_t block) const {
  return ((block - blocks_.first) * code_.data) + fragment;
}

std::span<const uint64_t> ChecksumTable::part(uint64_t index) const {
  const auto rest = words().subspan(index * kSegmentBlocks);
  return rest.first(std::min<size_t>(rest.size(), kSegmentBlocks));
}

std::span<uint64_t> ChecksumTable::at(uint64_t block) {
  return words().subspan(wordOf(0, block), code_.data);
}

std::span<const uint64_t> ChecksumTable::at(uint64_t block) const {
  return words().subspan(wordOf(0, block), code_.data);
}

bool ChecksumTable::isKnown(uint64_t block) const {
  return std::ranges::count(at(block), kUnknownChecksum) == 0;
}

bool ChecksumTable::isHole(uint32_t fragment, uint64_t block) const {
  if (fragment < code_.data) return at(block)[fragment] == kNoDataChecksum;
  return std::ranges::count(at(block), kNoDataChecksum) == code_.data;
}

bool ChecksumTable::contradicts(uint32_t fragment, uint64_t block, uint64_t checksum) const {
  if (fragment >= code_.data)
    return checksum == kNoDataChecksum && isKnown(block) && !isHole(fragment, block);
  return at(block)[fragment] != kUnknownChecksum && at(block)[fragment] != checksum;
}

bool ChecksumTable::isUnconfirmed(uint32_t fragment, uint64_t block) const {
  return unconfirmed_[wordOf(fragment, block)];
}

bool ChecksumTable::hasUnconfirmed(uint64_t part) const {
  for (size_t i = 0; i < this->part(part).size(); ++i)
    if (unconfirmed_[(part * kSegmentBlocks) + i]) return true;
  return false;
}

void ChecksumTable::overrule(uint32_t fragment, uint64_t block, uint64_t checksum) {
  const size_t word = wordOf(fragment, block);
  words_[word] = checksum;
  unconfirmed_[word] = false;
  for (ChecksumTable& candidate : candidates_) candidate.words_[word] = checksum;
}

bool ChecksumTable::confirms(uint32_t fragment, uint64_t block, uint64_t checksum) const {
  const auto hasIt = [&](const ChecksumTable& table) {
    return table.at(block)[fragment] == checksum;
  };
  return hasIt(*this) || std::ranges::any_of(candidates_, hasIt);
}

std::optional<ChecksumTable> ChecksumTable::rival(uint64_t part,
                                                  std::span<const uint64_t> own) const {
  std::optional<ChecksumTable> other;
  for (size_t i = 0; i < own.size(); ++i) {
    const size_t word = (part * kSegmentBlocks) + i;
    if (own[i] == words_[word] || own[i] == kUnknownChecksum) continue;
    if (!unconfirmed_[word]) return std::nullopt;
    if (!other) other = *this;
    other->words_[word] = own[i];
  }
  return other;
}

}  // namespace trainfs::oss
