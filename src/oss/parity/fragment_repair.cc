// Finds out what is wrong with a fragment, and repairs single blocks.
#include "oss/parity/fragment_repair.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <map>
#include <random>
#include <system_error>
#include <utility>

#include "parity/coder.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// So many blocks are decoded to decide between two versions of one part of a table.
constexpr size_t kDisputedBlocksMax = 16;

}  // namespace

FragmentRepair::FragmentRepair(GroupMember& member, ChainEpoch& epoch, ObjectId fragment)
    : member_(member),
      epoch_(epoch),
      group_(epoch.row.id),
      fragment_(fragment),
      running_(epoch),
      gate_(member, fragment),
      sources_(member, epoch, fragment) {}

Status FragmentRepair::mayContinue() const {
  if (epoch_.ended) return Errno(ESTALE);
  if (gate_->destroyers > 0) return Errno(EAGAIN);
  return Done{};
}

// An error of this OST must not pass for a loss of data.
Errno FragmentRepair::localFailure(Errno error) const {
  const int code = error.code();
  if (epoch_.ended) return Errno(ESTALE);
  if (code == EMFILE || code == ENFILE || code == ENOMEM || code == EAGAIN) return Errno(EAGAIN);
  return Errno(code == ENOSPC ? ENOSPC : EROFS);
}

// Where a parity fragment stores the table.
uint64_t FragmentRepair::firstBlockOf(const ChecksumTable& table) const {
  return sources_.shape().tableOffset(table.blocks().first) / kBlockBytes;
}

// 0 if there is no file.
uint64_t FragmentRepair::fileBytes() const {
  std::error_code error;
  const uint64_t bytes = std::filesystem::file_size(member_.store.pathOf(fragment_), error);
  return error ? 0 : bytes;
}

// 0 if the object is missing or unusable. The store does not notice when an open file is removed or
// truncated. EROFS: the file cannot be examined, and may be intact.
Task<Result<uint64_t>> FragmentRepair::usableBytes() {
  if (!co_await member_.store.canOpen(fragment_)) co_return localFailure(Errno(EIO));
  const BlockRange none{.first = 0, .end = 0};
  const auto found = co_await member_.store.checksums(fragment_, none);
  if (!found && found.error() != Errno(EIO)) co_return localFailure(found.error());
  if (!found || found->sizeBytes == 0 || found->sizeBytes != fileBytes()) co_return uint64_t{0};
  const Status checked = co_await member_.store.checkRecord(fragment_);
  if (!checked && checked.error() != Errno(EIO)) co_return localFailure(checked.error());
  co_return checked ? found->sizeBytes : uint64_t{0};
}

Task<Result<bool>> FragmentRepair::isUsable() {
  if (auto status = mayContinue(); !status) co_return status.error();
  const auto sealed = member_.isSealed(group_, fragment_);
  if (!sealed) co_return localFailure(sealed.error());
  if (!*sealed) co_return false;
  const auto bytes = co_await usableBytes();
  if (bytes.errnoOrZero() == EROFS) co_return false;
  if (!bytes) co_return bytes.error();
  co_return FragmentShape::ofFragment(codeOf(group_), epoch_.fragment, *bytes).has_value();
}

// False: the whole fragment must be replaced.
Task<Result<bool>> FragmentRepair::findSourcesIfUsable() {
  const auto usable = co_await isUsable();
  if (!usable || !*usable) co_return usable;
  const Status found = co_await sources_.findForRepair();
  if (!found) co_return Errno(EAGAIN);
  co_return sources_.includesOwn();
}

Result<bool> FragmentRepair::outcome() const {
  if (isIncomplete_) return Errno(EAGAIN);
  if (lostBlocks_ > 0) return Errno(EIO);
  return isChanged_;
}

// The mark makes former members keep their copies.
Task<Result<bool>> FragmentRepair::conclude(bool hasCheckedAll) {
  const bool isDamaged = isIncomplete_ || lostBlocks_ > 0;
  if (isDamaged || hasCheckedAll) {
    const Status marked = co_await member_.marks.setDamaged(group_, fragment_, isDamaged);
    if (!marked) co_return localFailure(marked.error());
  }
  co_return outcome();
}

// Returns `error`, also if the mark cannot be stored: the next attempt stores it.
Task<Errno> FragmentRepair::failAsDamaged(Errno error) {
  (void)co_await member_.marks.setDamaged(group_, fragment_, true);
  co_return error;
}

void FragmentRepair::noteLost(uint64_t block) {
  ++member_.board.statistics.unrepairedBlocks;
  if (lostBlocks_++ > 0) return;
  spdlog::error("{}: group {}: fragment {}, block {}: too few other fragments have a good block",
                member_.name, chainName(group_), objectIdHex(fragment_), block);
}

// Reads the file's bytes, whatever checksums the index has for them. EIO: they are unreadable,
// although the disk can read other data.
Task<Result<ObjectStore::Slice>> FragmentRepair::readOwn(FileRange bytes,
                                                         std::span<std::byte> room) {
  auto slice = co_await member_.store.read(fragment_, bytes, room, ObjectStore::Reading::kCopied);
  if (slice) co_return slice;
  if (slice.error() != Errno(EIO)) co_return localFailure(slice.error());
  if (!co_await member_.store.disk().isReadable()) co_return Errno(EAGAIN);
  if (!co_await member_.store.canOpen(fragment_)) co_return Errno(EAGAIN);
  co_return Errno(EIO);
}

// Copies the wanted blocks of the file to `window`, whatever checksums the index has for them. The
// place of an unreadable block stays as it is.
Task<Result<FragmentRepair::OwnBlocks>> FragmentRepair::readOwnBlocks(const ChecksumTable& table,
                                                                      uint64_t first,
                                                                      BlockMask wanted,
                                                                      std::span<std::byte> window) {
  OwnBlocks own{.unreadable = wanted};
  std::vector<std::byte> room(wanted == 0 ? 0 : kBlockBytes);
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    if (!hasBlock(wanted, i)) continue;
    const FileRange bytes{(first + i) * kBlockBytes, kBlockBytes};
    const auto slice = co_await readOwn(bytes, room);
    if (!slice && slice.error() != Errno(EIO)) co_return slice.error();
    if (!slice || slice->data.size() != kBlockBytes) continue;
    own.unreadable &= ~(1U << i);
    std::ranges::copy(slice->data, &window[i * kBlockBytes]);
    const bool isRight = co_await isConfirmed(table, first + i, &window[i * kBlockBytes]);
    if (isRight) own.confirmed |= 1U << i;
  }
  co_return own;
}

// Whether the table or the other fragments confirm these bytes for that block of this fragment.
Task<bool> FragmentRepair::isConfirmed(const ChecksumTable& table, uint64_t block,
                                       const std::byte* data) {
  if (!isData()) co_return co_await sources_.dataConfirms(table, block, data);
  const uint64_t checksum = parity::contentChecksum(data);
  if (table.confirms(epoch_.fragment, block, checksum)) co_return true;
  co_return co_await sources_.parityConfirms(table, epoch_.fragment, block, checksum);
}

Task<Result<bool>> FragmentRepair::rebuild() {
  const auto hold = co_await gate_->locks.take(RangeLocks::Mode::kChange, {});
  const auto usable = co_await isUsable();
  if (!usable) co_return usable;
  if (*usable) co_return false;
  co_return co_await replace();
}

Task<Result<bool>> FragmentRepair::repair(std::vector<BlockRange> ranges) {
  const auto hold = co_await gate_->locks.take(RangeLocks::Mode::kChange, {});
  const auto usable = co_await findSourcesIfUsable();
  if (!usable) co_return usable;
  if (!*usable) co_return co_await replace();
  bool checksAll = false;
  for (BlockRange range : ranges) {
    checksAll = checksAll || (range.first == 0 && range.end >= blocksOf(lengthBytes()));
    range.end = std::min(range.end, blocksOf(lengthBytes()));
    for (uint64_t first = range.first / kFragmentWindowBlocks * kFragmentWindowBlocks;
         !range.empty() && first < range.end; first += kFragmentWindowBlocks) {
      const auto corrupt = co_await corruptBlocks(first, range);
      if (!corrupt) co_return corrupt.error();
      if (auto status = co_await repairWindow(first, *corrupt); !status) co_return status.error();
    }
  }
  co_return co_await conclude(checksAll);
}

Task<Result<bool>> FragmentRepair::compare() {
  const auto hold = co_await gate_->locks.take(RangeLocks::Mode::kChange, {});
  const auto usable = co_await findSourcesIfUsable();
  if (!usable) co_return usable;
  if (!*usable) co_return co_await replace();
  if (!sources_.isConfirmed() && sources_.isBeingEncoded()) co_return Errno(EINPROGRESS);
  if (sources_.isConfirmed()) co_return co_await compareBlocks();
  // Clients read a data fragment without the others, and a remaining table may contradict it.
  if (isData()) {
    // A failure of this step must not hide that the object is lost.
    (void)co_await compareBlocks();
    if (auto status = mayContinue(); !status) co_return status.error();
  }
  if (sources_.awaitsMember()) co_return Errno(EAGAIN);
  co_return co_await failAsDamaged(Errno(EIO));
}

// A rebuild keeps the parity that it cannot decode, also after the loss of its checksums. Those
// blocks are unproven until a comparison with all other fragments has covered them.
Task<Result<bool>> FragmentRepair::compareBlocks() {
  Unproven unproven;
  if (!isData()) unproven = co_await member_.store.unproven(fragment_);
  bool provesAll = !unproven.blocks.empty() && !unproven.isPartial && sources_.includesAll();
  for (uint64_t first = 0; first < sources_.shape().blocks(); first += kSegmentBlocks) {
    if (auto status = mayContinue(); !status) co_return status.error();
    co_await loadTable(first);
    auto blocks = co_await differingBlocks();
    if (!blocks) co_return blocks.error();
    const auto isDecoded = co_await addWrongParity(unproven.blocks, *blocks);
    if (!isDecoded) co_return isDecoded.error();
    provesAll =
        provesAll && *isDecoded && std::ranges::count(table_->words(), kUnknownChecksum) == 0;
    if (!blocks->empty()) ++member_.board.statistics.mismatches;
    std::map<uint64_t, BlockMask> windows;
    for (const uint64_t block : *blocks)
      windows[block / kFragmentWindowBlocks] |= 1U << (block % kFragmentWindowBlocks);
    for (const auto& window : windows) {
      const Status status =
          co_await repairWindow(window.first * kFragmentWindowBlocks, window.second);
      if (!status) co_return status.error();
    }
    co_await sources_.pace();
  }
  if (provesAll && outcome().ok() && !sources_.awaitsMember()) {
    const Status proven = co_await member_.store.setProven(fragment_);
    if (!proven) co_return localFailure(proven.error());
  }
  const bool hasCheckedAll = co_await hasHealed();
  co_return co_await conclude(hasCheckedAll);
}

// Whether the fragment is marked as damaged, but is whole now. Repairs of single blocks cannot
// tell.
Task<bool> FragmentRepair::hasHealed() {
  const auto isMarked = member_.marks.has(Mark::kDamaged, group_, fragment_);
  if (!isMarked || !*isMarked || !outcome() || !sources_.isConfirmed()) co_return false;
  const BlockRange all{.first = 0, .end = blocksOf(lengthBytes())};
  for (uint64_t first = 0; first < all.end; first += kFragmentWindowBlocks) {
    const auto corrupt = co_await corruptBlocks(first, all);
    if (!corrupt || *corrupt != 0 || !mayContinue()) co_return false;
  }
  co_return true;
}

// Of the window that begins with block `first`, within `range`.
Task<Result<BlockMask>> FragmentRepair::corruptBlocks(uint64_t first, BlockRange range) {
  std::vector<std::byte> room(kBlockBytes);
  BlockMask corrupt = 0;
  const uint64_t end = std::min(range.end, first + kFragmentWindowBlocks);
  for (uint64_t block = std::max(first, range.first); block < end; ++block) {
    const FileRange bytes{block * kBlockBytes, kBlockBytes};
    const auto slice =
        co_await member_.store.read(fragment_, bytes, room, ObjectStore::Reading::kVerified);
    if (!slice && slice.error() != Errno(EIO)) co_return localFailure(slice.error());
    if (!slice) corrupt |= 1U << (block - first);
  }
  co_return corrupt;
}

// The blocks of this fragment that contradict `table_`.
Task<Result<std::vector<uint64_t>>> FragmentRepair::differingBlocks() {
  const BlockRange segment = table_->blocks();
  std::vector<uint64_t> blocks;
  if (isData()) {
    const auto own = co_await member_.store.contentChecksums(fragment_, segment);
    if (!own || own->empty()) co_return Errno(EAGAIN);
    for (uint64_t block = segment.first; block < segment.end; ++block)
      if (table_->contradicts(epoch_.fragment, block, (*own)[block - segment.first]))
        blocks.push_back(block);
    co_return blocks;
  }
  const uint64_t first = firstBlockOf(*table_), count = table_->parts();
  const auto own =
      FetchedBlocks::of(co_await member_.readBlocks(fragment_, first, (1U << count) - 1));
  if (!own) co_return Errno(EAGAIN);
  for (uint64_t i = 0; i < count; ++i) {
    const auto part = table_->part(i);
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
Task<Result<bool>> FragmentRepair::addWrongParity(const BlockSet& unproven,
                                                  std::vector<uint64_t>& blocks) {
  if (isData()) co_return false;
  const BlockRange segment = table_->blocks();
  const auto own = co_await member_.store.contentChecksums(fragment_, segment);
  if (!own || own->empty()) co_return Errno(EAGAIN);
  std::vector<uint64_t> candidates;
  for (uint64_t block = segment.first; block < segment.end; ++block)
    if ((*own)[block - segment.first] != kNoDataChecksum || !table_->isHole(epoch_.fragment, block))
      candidates.push_back(block);
  const auto others = std::partition(candidates.begin(), candidates.end(), [&](uint64_t block) {
    return unproven.overlaps({block, block + 1}) ||
           table_->contradicts(epoch_.fragment, block, (*own)[block - segment.first]);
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
    if (auto status = mayContinue(); !status) co_return status.error();
    const BlockMask got =
        co_await sources_.decode(*table_, block, 1, decoded, /*withFormer=*/false);
    co_await sources_.pace();
    isDecoded = isDecoded && got != 0;
    if (got == 0 || parity::contentChecksum(decoded.data()) == (*own)[block - segment.first])
      continue;
    blocks.push_back(block);
    checked = candidates.size();
  }
  co_return isDecoded;
}

Task<> FragmentRepair::loadTable(uint64_t block) {
  const BlockRange segment = segmentOf(sources_.shape(), block);
  if (!table_ || table_->blocks() != segment) table_ = co_await sources_.table(segment);
}

// If this fails after overwrite() has unsealed the fragment, the next repair replaces all of it.
Task<Status> FragmentRepair::repairWindow(uint64_t first, BlockMask wanted) {
  Status status = mayContinue();
  if (!status || wanted == 0) co_return status;
  if (first < sources_.shape().blocks()) {
    co_await loadTable(first);
    co_await member_.windows.acquire();
    status = co_await repairUnits(first, wanted);
    member_.windows.release();
  } else {
    for (uint64_t i = 0; status && i < kFragmentWindowBlocks; ++i)
      if (hasBlock(wanted, i)) status = co_await repairTableBlock(first + i);
  }
  if (!status) co_return status;
  if (isUnsealed_) status = co_await member_.seal(group_, fragment_);
  if (!status) co_return localFailure(status.error());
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
      const bool isRight = co_await isConfirmed(*table_, first + i, data);
      if (!isRight) continue;
      std::memcpy(&window[i * kBlockBytes], data, kBlockBytes);
      got |= 1U << i;
    }
  }
  co_return got;
}

Task<Status> FragmentRepair::repairUnits(uint64_t first, BlockMask wanted) {
  std::vector<std::byte> window(kFragmentWindowBlocks * kBlockBytes);
  BlockMask got = co_await sources_.recover(*table_, first, wanted, window);
  const auto own = co_await readOwnBlocks(*table_, first, wanted & ~got, window);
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
    if (table_->isHole(epoch_.fragment, first + i)) {
      const auto wasZeros = co_await member_.store.scrubber().restoreBlock(fragment_, first + i,
                                                                           parity::blockOfZeros());
      if (wasZeros && *wasZeros) {
        isChanged_ = true;
        continue;
      }
    }
    if (auto status = co_await failIfContradicted(first + i); !status) co_return status;
    if (sources_.awaitsMember())
      isIncomplete_ = true;
    else
      noteLost(first + i);
  }
  co_return Done{};
}

// The words to store for that part of the table. If only one other table contradicts this file's,
// either may be the corrupt one, whatever checksums the index has. A decoding then decides. The
// result is empty if none succeeds, or if this file's is unreadable now.
Task<Result<std::vector<uint64_t>>> FragmentRepair::chooseTablePart(const ChecksumTable& table,
                                                                    uint64_t part) {
  const auto wordsOf = [part](const ChecksumTable& chosen) {
    return std::vector(chosen.part(part).begin(), chosen.part(part).end());
  };
  const uint64_t place = firstBlockOf(table) + part;
  const FileRange bytes{place * kBlockBytes, table.part(part).size_bytes()};
  std::vector<std::byte> room(kBlockBytes);
  const auto slice = co_await readOwn(bytes, room);
  if (!slice && slice.error() != Errno(EIO)) co_return slice.error();
  std::optional<ChecksumTable> rival;
  if (slice && slice->data.size() == bytes.lengthBytes) {
    std::vector<uint64_t> own(table.part(part).size());
    std::memcpy(own.data(), slice->data.data(), bytes.lengthBytes);
    if (!hasOnlyHoles(own)) rival = table.rival(part, own);
  }
  if (slice ? !rival : !table.hasUnconfirmed(part)) co_return wordsOf(table);
  // The stored checksum is a second witness, if it is that of the other table.
  const BlockRange range{.first = place, .end = place + 1};
  const auto stored = co_await member_.store.checksums(fragment_, range);
  if (stored && stored->sums.size() == 1 &&
      stored->sums[0] == blockSum(table.part(part).data(), bytes.lengthBytes))
    co_return wordsOf(table);
  if (!rival) co_return std::vector<uint64_t>{};

  size_t disputed = 0, won = 0;
  for (uint64_t block = table.blocks().first; block < table.blocks().end; ++block) {
    if (std::ranges::equal(table.at(block), rival->at(block))) continue;
    if (++disputed > kDisputedBlocksMax) break;
    if (co_await sources_.decode(table, block, 1, room) != 0) co_return wordsOf(table);
    if (co_await sources_.decode(*rival, block, 1, room) != 0) ++won;
  }
  const bool hasWon = won == std::min(disputed, kDisputedBlocksMax);
  co_return hasWon ? wordsOf(*rival) : std::vector<uint64_t>{};
}

Task<Status> FragmentRepair::repairTableBlock(uint64_t block) {
  co_await loadTable(block);
  const uint64_t part = block - firstBlockOf(*table_);
  if (std::ranges::count(table_->part(part), kUnknownChecksum) == 0) {
    const auto words = co_await chooseTablePart(*table_, part);
    if (!words) co_return words.error();
    if (!words->empty()) co_return co_await restore(block, std::as_bytes(std::span(*words)));
  }
  if (sources_.awaitsMember())
    isIncomplete_ = true;
  else
    noteLost(block);
  co_return Done{};
}

// `data` has been checked against the checksums from encoding.
Task<Status> FragmentRepair::restore(uint64_t block, std::span<const std::byte> data) {
  const auto restored = co_await member_.store.scrubber().restoreBlock(fragment_, block, data);
  if (!restored) co_return localFailure(restored.error());
  if (!*restored) {
    const Status written = co_await overwrite(block, data, blockSum(data.data(), data.size()));
    if (!written) co_return written;
  }
  isChanged_ = true;
  ++member_.board.statistics.repairedBlocks;
  spdlog::warn("{}: group {}: fragment {}, block {}: repaired from other fragments", member_.name,
               chainName(group_), objectIdHex(fragment_), block);
  co_return Done{};
}

// Clients verify only the stored checksum. So a block that matches it and contradicts the table
// gets one that fails. The bytes stay, because further tables may yet confirm them.
Task<Status> FragmentRepair::failIfContradicted(uint64_t block) {
  if (!isData()) co_return Done{};
  std::vector<std::byte> data(kBlockBytes);
  const FileRange bytes{block * kBlockBytes, kBlockBytes};
  const auto slice =
      co_await member_.store.read(fragment_, bytes, data, ObjectStore::Reading::kVerified);
  if (!slice && slice.error() != Errno(EIO)) co_return localFailure(slice.error());
  if (!slice || slice->data.size() != kBlockBytes ||
      !table_->contradicts(epoch_.fragment, block, parity::contentChecksum(data.data())))
    co_return Done{};
  co_return co_await overwrite(block, data, kUnknownChecksum);
}

// It changes the stored checksum too. A crash must not leave the fragment sealed with a torn block
// and a fitting checksum.
Task<Status> FragmentRepair::overwrite(uint64_t block, std::span<const std::byte> data,
                                       uint64_t checksum) {
  Status status = Done{};
  if (!isUnsealed_) status = co_await member_.unsealForRepair(group_, fragment_);
  isUnsealed_ = true;
  if (status)
    status = co_await member_.store.write(fragment_, block * kBlockBytes, data, &checksum,
                                          Admission(epoch_.ended));
  if (!status) co_return localFailure(status.error());
  co_return Done{};
}

}  // namespace trainfs::oss
