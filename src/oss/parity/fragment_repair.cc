#include "oss/parity/fragment_repair.h"

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "oss/parity/fragment_rebuild.h"
#include "parity/coder.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

FragmentRepair::FragmentRepair(OwnFragment& fragment)
    : fragment_(fragment),
      member_(fragment.member),
      epoch_(fragment.epoch),
      sources_(fragment.sources) {}

Task<Result<bool>> FragmentRepair::run(std::vector<BlockRange> ranges) {
  const auto hold = co_await fragment_.lock();
  const auto usable = co_await fragment_.findSourcesIfUsable();
  if (!usable) co_return usable;
  if (!*usable) {
    FragmentRebuild rebuild(fragment_);
    co_return co_await rebuild.replace();
  }
  bool checksAll = false;
  for (BlockRange range : ranges) {
    checksAll = checksAll || (range.first == 0 && range.end >= blocksOf(fragment_.lengthBytes()));
    range.end = std::min(range.end, blocksOf(fragment_.lengthBytes()));
    for (uint64_t first = range.first / kFragmentWindowBlocks * kFragmentWindowBlocks;
         !range.empty() && first < range.end; first += kFragmentWindowBlocks) {
      const auto corrupt = co_await corruptBlocks(first, range);
      if (!corrupt) co_return corrupt.error();
      if (auto status = co_await repairWindow(first, *corrupt); !status) co_return status.error();
    }
  }
  co_return co_await fragment_.conclude(checksAll);
}

// Of the window that begins with block `first`, within `range`.
Task<Result<BlockMask>> FragmentRepair::corruptBlocks(uint64_t first, BlockRange range) {
  std::vector<std::byte> room(kBlockBytes);
  BlockMask corrupt = 0;
  const uint64_t end = std::min(range.end, first + kFragmentWindowBlocks);
  for (uint64_t block = std::max(first, range.first); block < end; ++block) {
    const FileRange bytes{block * kBlockBytes, kBlockBytes};
    const auto slice =
        co_await member_.store.read(fragment_.id, bytes, room, ObjectStore::Reading::kVerified);
    if (!slice && slice.error() != Errno(EIO)) co_return fragment_.localFailure(slice.error());
    if (!slice) corrupt |= 1U << (block - first);
  }
  co_return corrupt;
}

// If this fails after overwrite() has unsealed the fragment, the next repair replaces all of it.
Task<Status> FragmentRepair::repairWindow(uint64_t first, BlockMask wanted) {
  Status status = fragment_.mayContinue();
  if (!status || wanted == 0) co_return status;
  if (first < sources_.shape().blocks()) {
    co_await fragment_.loadTable(first);
    co_await member_.windows.acquire();
    status = co_await repairUnits(first, wanted);
    member_.windows.release();
  } else {
    for (uint64_t i = 0; status && i < kFragmentWindowBlocks; ++i)
      if (hasBlock(wanted, i)) status = co_await repairTableBlock(first + i);
  }
  if (!status) co_return status;
  if (isUnsealed_) status = co_await member_.seal(fragment_.group, fragment_.id);
  if (!status) co_return fragment_.localFailure(status.error());
  isUnsealed_ = false;
  co_await sources_.pace();
  co_return Done{};
}

// A former member whose own rebuild has failed may have the last copy of a block. Copies the
// confirmed ones to `window`, and returns them.
Task<BlockMask> FragmentRepair::salvage(uint64_t first, BlockMask wanted,
                                        std::span<std::byte> window) {
  BlockMask got = 0;
  if (wanted == 0) co_return got;
  const auto files = co_await sources_.fetchUnverified(first, wanted);
  for (const FetchedBlocks& blocks : files) {
    for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
      const std::byte* data = hasBlock(wanted & ~got, i) ? blocks.at(i) : nullptr;
      // The zeros of an unfinished file would match a false hole.
      if (data == nullptr || parity::contentChecksum(data) == kNoDataChecksum) continue;
      const bool isRight = co_await fragment_.isConfirmed(fragment_.table(), first + i, data);
      if (!isRight) continue;
      std::memcpy(&window[i * kBlockBytes], data, kBlockBytes);
      got |= 1U << i;
    }
  }
  co_return got;
}

Task<Status> FragmentRepair::repairUnits(uint64_t first, BlockMask wanted) {
  std::vector<std::byte> window(kFragmentWindowBlocks * kBlockBytes);
  BlockMask got = co_await sources_.recover(fragment_.table(), first, wanted, window);
  const auto own = co_await fragment_.readBlocks(fragment_.table(), first, wanted & ~got, window);
  if (!own) co_return own.error();
  got |= own->confirmed;
  got |= co_await salvage(first, wanted & ~got, window);
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    if (!hasBlock(wanted, i)) continue;
    if (hasBlock(got, i)) {
      const auto data = std::span(window).subspan(i * kBlockBytes, kBlockBytes);
      if (auto status = co_await restore(first + i, data); !status) co_return status;
      continue;
    }
    // Zeros need no other fragment, if the block's own checksum confirms them.
    if (fragment_.table().isHole(epoch_.fragment, first + i)) {
      const auto wasZeros = co_await member_.store.scrubber().restoreBlock(fragment_.id, first + i,
                                                                           parity::blockOfZeros());
      if (wasZeros && *wasZeros) {
        fragment_.noteChanged();
        continue;
      }
    }
    if (auto status = co_await failIfContradicted(first + i); !status) co_return status;
    fragment_.noteUnrepaired(first + i);
  }
  co_return Done{};
}

Task<Status> FragmentRepair::repairTableBlock(uint64_t block) {
  co_await fragment_.loadTable(block);
  const uint64_t part = block - fragment_.firstBlockOf(fragment_.table());
  if (std::ranges::count(fragment_.table().part(part), kUnknownChecksum) == 0) {
    const auto words = co_await fragment_.chooseTablePart(fragment_.table(), part);
    if (!words) co_return words.error();
    if (!words->empty()) co_return co_await restore(block, std::as_bytes(std::span(*words)));
  }
  fragment_.noteUnrepaired(block);
  co_return Done{};
}

// `data` has been checked against the checksums from encoding.
Task<Status> FragmentRepair::restore(uint64_t block, std::span<const std::byte> data) {
  const auto restored = co_await member_.store.scrubber().restoreBlock(fragment_.id, block, data);
  if (!restored) co_return fragment_.localFailure(restored.error());
  if (!*restored) {
    const Status written = co_await overwrite(block, data, blockSum(data.data(), data.size()));
    if (!written) co_return written;
  }
  fragment_.noteChanged();
  ++member_.board.statistics.repairedBlocks;
  spdlog::warn("{}: group {}: fragment {}, block {}: repaired from other fragments", member_.name,
               chainName(fragment_.group), objectIdHex(fragment_.id), block);
  co_return Done{};
}

// Clients verify only the stored checksum. So a block that matches it and contradicts the table
// gets one that fails. The bytes stay, because further tables may yet confirm them.
Task<Status> FragmentRepair::failIfContradicted(uint64_t block) {
  if (!fragment_.isData()) co_return Done{};
  std::vector<std::byte> data(kBlockBytes);
  const FileRange bytes{block * kBlockBytes, kBlockBytes};
  const auto slice =
      co_await member_.store.read(fragment_.id, bytes, data, ObjectStore::Reading::kVerified);
  if (!slice && slice.error() != Errno(EIO)) co_return fragment_.localFailure(slice.error());
  if (!slice || slice->data.size() != kBlockBytes ||
      !fragment_.table().contradicts(epoch_.fragment, block, parity::contentChecksum(data.data())))
    co_return Done{};
  co_return co_await overwrite(block, data, kUnknownChecksum);
}

// It changes the stored checksum too. A crash must not leave the fragment sealed with a torn block
// and a fitting checksum.
Task<Status> FragmentRepair::overwrite(uint64_t block, std::span<const std::byte> data,
                                       uint64_t checksum) {
  Status status = Done{};
  if (!isUnsealed_) status = co_await member_.unsealForRepair(fragment_.group, fragment_.id);
  isUnsealed_ = true;
  if (status)
    status = co_await member_.store.write(fragment_.id, block * kBlockBytes, data, &checksum,
                                          Admission(epoch_.ended));
  if (!status) co_return fragment_.localFailure(status.error());
  co_return Done{};
}

}  // namespace trainfs::oss
