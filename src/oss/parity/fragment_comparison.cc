#include "oss/parity/fragment_comparison.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <random>
#include <utility>

#include "oss/parity/fragment_rebuild.h"
#include "parity/coder.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

FragmentComparison::FragmentComparison(OwnFragment& fragment)
    : fragment_(fragment),
      member_(fragment.member),
      epoch_(fragment.epoch),
      sources_(fragment.sources),
      repair_(fragment) {}

Task<Result<bool>> FragmentComparison::run() {
  const auto hold = co_await fragment_.lock();
  const auto usable = co_await fragment_.findSourcesIfUsable();
  if (!usable) co_return usable;
  if (!*usable) {
    FragmentRebuild rebuild(fragment_);
    co_return co_await rebuild.replace();
  }
  if (!sources_.isConfirmed() && sources_.isBeingEncoded()) co_return Errno(EINPROGRESS);
  if (sources_.isConfirmed()) co_return co_await compareBlocks();
  // Clients read a data fragment without the others, and a remaining table may contradict it.
  if (fragment_.isData()) {
    // A failure of this step must not hide that the object is lost.
    (void)co_await compareBlocks();
    if (auto status = fragment_.mayContinue(); !status) co_return status.error();
  }
  if (sources_.awaitsMember()) co_return Errno(EAGAIN);
  co_return co_await fragment_.failAsDamaged(Errno(EIO));
}

// A rebuild keeps the parity that it cannot decode, also after the loss of its checksums. Those
// blocks are unproven until a comparison with all other fragments has covered them.
Task<Result<bool>> FragmentComparison::compareBlocks() {
  Unproven unproven;
  if (!fragment_.isData()) unproven = co_await member_.store.unproven(fragment_.id);
  bool provesAll = !unproven.blocks.empty() && !unproven.isPartial && sources_.includesAll();
  for (uint64_t first = 0; first < sources_.shape().blocks(); first += kSegmentBlocks) {
    if (auto status = fragment_.mayContinue(); !status) co_return status.error();
    co_await fragment_.loadTable(first);
    auto blocks = co_await differingBlocks();
    if (!blocks) co_return blocks.error();
    const auto isDecoded = co_await addWrongParity(unproven.blocks, *blocks);
    if (!isDecoded) co_return isDecoded.error();
    provesAll = provesAll && *isDecoded &&
                std::ranges::count(fragment_.table().words(), kUnknownChecksum) == 0;
    if (!blocks->empty()) ++member_.board.statistics.mismatches;
    std::map<uint64_t, BlockMask> windows;
    for (const uint64_t block : *blocks)
      windows[block / kFragmentWindowBlocks] |= 1U << (block % kFragmentWindowBlocks);
    for (const auto& window : windows) {
      const Status status =
          co_await repair_.repairWindow(window.first * kFragmentWindowBlocks, window.second);
      if (!status) co_return status.error();
    }
    co_await sources_.pace();
  }
  if (provesAll && fragment_.outcome().ok() && !sources_.awaitsMember()) {
    const Status proven = co_await member_.store.setProven(fragment_.id);
    if (!proven) co_return fragment_.localFailure(proven.error());
  }
  const bool hasCheckedAll = co_await hasHealed();
  co_return co_await fragment_.conclude(hasCheckedAll);
}

// Whether the fragment is marked as damaged, but is whole now. Repairs of single blocks cannot
// tell.
Task<bool> FragmentComparison::hasHealed() {
  const auto isMarked = member_.marks.has(Mark::kDamaged, fragment_.group, fragment_.id);
  if (!isMarked || !*isMarked || !fragment_.outcome() || !sources_.isConfirmed()) co_return false;
  const BlockRange all{.first = 0, .end = blocksOf(fragment_.lengthBytes())};
  for (uint64_t first = 0; first < all.end; first += kFragmentWindowBlocks) {
    const auto corrupt = co_await repair_.corruptBlocks(first, all);
    if (!corrupt || *corrupt != 0 || !fragment_.mayContinue()) co_return false;
  }
  co_return true;
}

// The blocks of this fragment that contradict the loaded table.
Task<Result<std::vector<uint64_t>>> FragmentComparison::differingBlocks() {
  const BlockRange segment = fragment_.table().blocks();
  std::vector<uint64_t> blocks;
  if (fragment_.isData()) {
    const auto own = co_await member_.store.contentChecksums(fragment_.id, segment);
    if (!own || own->empty()) co_return Errno(EAGAIN);
    for (uint64_t block = segment.first; block < segment.end; ++block)
      if (fragment_.table().contradicts(epoch_.fragment, block, (*own)[block - segment.first]))
        blocks.push_back(block);
    co_return blocks;
  }
  const uint64_t first = fragment_.firstBlockOf(fragment_.table());
  const uint64_t count = fragment_.table().parts();
  const auto own =
      FetchedBlocks::of(co_await member_.readBlocks(fragment_.id, first, (1U << count) - 1));
  if (!own) co_return Errno(EAGAIN);
  for (uint64_t i = 0; i < count; ++i) {
    const auto part = fragment_.table().part(i);
    // The scrubber has dealt with unreadable blocks already.
    if (own->at(i) != nullptr && std::memcmp(own->at(i), part.data(), part.size_bytes()) != 0 &&
        std::ranges::count(part, kUnknownChecksum) == 0)
      blocks.push_back(first + i);
  }
  co_return blocks;
}

// Computing parity again reads K times as much. So it does that for the suspect blocks and one
// random block of the segment, and for the others only if one of those is wrong. Returns whether it
// could decode each of them.
Task<Result<bool>> FragmentComparison::addWrongParity(const BlockSet& unproven,
                                                      std::vector<uint64_t>& blocks) {
  if (fragment_.isData()) co_return false;
  const BlockRange segment = fragment_.table().blocks();
  const auto own = co_await member_.store.contentChecksums(fragment_.id, segment);
  if (!own || own->empty()) co_return Errno(EAGAIN);
  std::vector<uint64_t> candidates;
  for (uint64_t block = segment.first; block < segment.end; ++block)
    if ((*own)[block - segment.first] != kNoDataChecksum ||
        !fragment_.table().isHole(epoch_.fragment, block))
      candidates.push_back(block);
  const auto others = std::partition(candidates.begin(), candidates.end(), [&](uint64_t block) {
    return unproven.overlaps({block, block + 1}) ||
           fragment_.table().contradicts(epoch_.fragment, block, (*own)[block - segment.first]);
  });
  size_t checked = others - candidates.begin();
  if (const size_t left = candidates.size() - checked; left > 0) {
    std::swap(*others, candidates[checked + (std::random_device()() % left)]);
    ++checked;
  }
  std::vector<std::byte> decoded(kBlockBytes);
  bool isDecoded = true;
  for (size_t i = 0; i < checked; ++i) {
    const uint64_t block = candidates[i];
    if (auto status = fragment_.mayContinue(); !status) co_return status.error();
    const BlockMask got =
        co_await sources_.decode(fragment_.table(), block, 1, decoded, /*withFormer=*/false);
    co_await sources_.pace();
    isDecoded = isDecoded && got != 0;
    if (got == 0 || parity::contentChecksum(decoded.data()) == (*own)[block - segment.first])
      continue;
    blocks.push_back(block);
    checked = candidates.size();
  }
  co_return isDecoded;
}

}  // namespace trainfs::oss
