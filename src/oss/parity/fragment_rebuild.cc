#include "oss/parity/fragment_rebuild.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "oss/disk/set_aside.h"
#include "parity/coder.h"
#include "striping/rebuild_space.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// The fragment's lock is held meanwhile, and a purge may have to destroy that fragment.
constexpr std::chrono::seconds kRebuildAwaitsTrashMax{5};
constexpr std::byte kCorruptFiller{0xdb};

}  // namespace

FragmentRebuild::FragmentRebuild(OwnFragment& fragment)
    : fragment_(fragment),
      member_(fragment.member),
      epoch_(fragment.epoch),
      sources_(fragment.sources) {}

Task<Result<bool>> FragmentRebuild::run() {
  const auto hold = co_await fragment_.lock();
  const auto usable = co_await fragment_.isUsable();
  if (!usable) co_return usable;
  if (*usable) co_return false;
  co_return co_await replace();
}

// Nothing changes unless the sources have been found.
Task<Result<bool>> FragmentRebuild::replace() {
  const auto sealed = member_.isSealed(fragment_.group, fragment_.id);
  const auto underRepair = member_.isUnderRepair(fragment_.group, fragment_.id);
  if (!sealed || !underRepair) co_return fragment_.localFailure(Errno(EIO));
  const bool wasNeeded = *sealed || *underRepair;
  if (!wasNeeded && epoch_.serves()) {
    const auto encodes = co_await member_.isBeingEncoded(fragment_.group, fragment_.id);
    if (!encodes) co_return fragment_.localFailure(encodes.error());
    if (*encodes) co_return false;
  }
  // The file counts without its marks too, because the index may have lost them.
  const Status found = co_await sources_.findForRebuild(fragment_.fileBytes());
  if (auto status = fragment_.mayContinue(); !status) co_return status.error();
  if (found.errnoOrZero() == ENOENT) {
    // It may also be an unfinished encoding, or an object that is being destroyed.
    spdlog::log(wasNeeded ? spdlog::level::err : spdlog::level::info,
                "{}: group {}: fragment {} is not rebuilt, because too few other fragments exist",
                member_.name, chainName(fragment_.group), objectIdHex(fragment_.id));
    if (wasNeeded) co_return co_await fragment_.failAsDamaged(Errno(EIO));
    co_return false;
  }
  if (!found) co_return found.error();
  Status status = co_await prepareFile(*sealed);
  for (uint64_t first = 0; status && first < sources_.shape().blocks(); first += kSegmentBlocks)
    status = co_await writeSegment(segmentOf(sources_.shape(), first));
  if (status) status = fragment_.mayContinue();
  if (!status) co_return status.error();
  status =
      co_await member_.marks.setDamaged(fragment_.group, fragment_.id, fragment_.hasLostBlocks());
  if (status) status = co_await member_.seal(fragment_.group, fragment_.id);
  if (!status) co_return fragment_.localFailure(status.error());
  if (fragment_.hasLostBlocks()) member_.board.noteCorrupt(fragment_.id);
  fragment_.noteChanged();
  if (epoch_.serves())
    spdlog::warn("{}: group {}: fragment {} was missing or unusable, and has been rebuilt",
                 member_.name, chainName(fragment_.group), objectIdHex(fragment_.id));
  co_return fragment_.outcome();
}

// An earlier file may have blocks that the other fragments cannot reconstruct, and its record may
// have their only checksums. The store also returns EIO after transient errors, so only those
// fragments can make the file dispensable.
Task<Status> FragmentRebuild::prepareFile(bool isSealed) {
  const auto bytes = co_await fragment_.usableBytes();
  if (bytes.errnoOrZero() == EROFS) {
    const auto isDispensable = co_await canRecoverAll();
    if (!isDispensable) co_return isDispensable.error();
    if (!*isDispensable) co_return co_await postponed();
  } else if (!bytes) {
    co_return bytes.error();
  }
  keepsFile_ = bytes && *bytes == fragment_.lengthBytes();
  if (keepsFile_ && isSealed) co_return Errno(EAGAIN);  // The error has passed.
  Status status = co_await member_.unsealForRepair(fragment_.group, fragment_.id);
  if (!status) co_return fragment_.localFailure(status.error());
  if (!bytes) co_return co_await createFile();
  if (!keepsFile_) status = co_await replaceUnusableFile();
  // The kernel can keep pages that it could not write, also after a restart of the OSS. They would
  // pass the verification.
  if (status && keepsFile_) (void)co_await member_.store.evictPages(fragment_.id);
  co_return status;
}

// The file is needed, and cannot be used now. After EROFS a syncing member would resign, and its
// successor would lack those blocks for good.
Task<Errno> FragmentRebuild::postponed() {
  spdlog::error(
      "{}: group {}: fragment {} cannot be used, and the other fragments cannot reconstruct all "
      "its blocks; it stays as it is; check this OST's disk",
      member_.name, chainName(fragment_.group), objectIdHex(fragment_.id));
  member_.board.noteCorrupt(fragment_.id);
  return fragment_.failAsDamaged(Errno(epoch_.serves() ? EROFS : EAGAIN));
}

// Sets `keepsFile_` if the file has become usable after all.
Task<Status> FragmentRebuild::replaceUnusableFile() {
  ObjectStore& store = member_.store;
  std::error_code error;
  const uint64_t earlierBytes = std::filesystem::file_size(store.pathOf(fragment_.id), error);
  if (earlierBytes == 0 || error == std::errc::no_such_file_or_directory)
    co_return co_await createFile();
  // In a short parity fragment, the end of the table would pass for holes.
  const bool mayFit = error || earlierBytes == fragment_.lengthBytes() ||
                      (fragment_.isData() && earlierBytes < fragment_.lengthBytes());
  // After a failed sync a new file is better, because it may avoid a bad sector.
  if (mayFit && !store.hasLostWrites(fragment_.id)) {
    const Status reused = co_await reuseFile();
    if (reused.errnoOrZero() != EROFS) co_return reused;
  }
  const auto isDispensable = co_await canRecoverAll();
  if (!isDispensable) co_return isDispensable.error();
  if (*isDispensable) co_return co_await createFile();
  if (mayFit) {
    const Status reused = co_await reuseFile();
    if (reused.errnoOrZero() == EROFS) co_return co_await postponed();
    co_return reused;
  }
  if (const Status kept = co_await setFileAside(); !kept) co_return kept;
  co_return co_await createFile();
}

// Makes the earlier file usable at the right length, with whatever bytes it has.
Task<Status> FragmentRebuild::reuseFile() {
  Status status = co_await member_.store.dropRecord(fragment_.id);
  if (status && fragment_.fileBytes() > 0 && fragment_.fileBytes() < fragment_.lengthBytes() &&
      fragment_.isData())
    status = co_await member_.store.resize(fragment_.id, fragment_.lengthBytes(),
                                           Admission(epoch_.ended));
  if (auto stopped = fragment_.mayContinue(); !stopped) co_return stopped;
  if (!status) co_return fragment_.localFailure(status.error());
  const auto bytes = co_await fragment_.usableBytes();
  if (!bytes) co_return bytes.error();
  keepsFile_ = *bytes == fragment_.lengthBytes();
  co_return keepsFile_ ? Status(Done{}) : Errno(EROFS);
}

// Whether a rebuild needs nothing from this member's file. It reads as much as that rebuild.
Task<Result<bool>> FragmentRebuild::canRecoverAll() {
  std::vector<std::byte> window;
  bool hasAll = true;
  for (uint64_t first = 0; hasAll && first < sources_.shape().blocks();
       first += kFragmentWindowBlocks) {
    co_await fragment_.loadTable(first);
    BlockMask wanted = 0;
    for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
      hasAll = hasAll && fragment_.table().isKnown(first + i);
      const bool isHole = fragment_.table().isHole(epoch_.fragment, first + i);
      if (!isHole) wanted |= 1U << i;
      // A lost write leaves zeros in a table too. A parity fragment may have the right table.
      for (uint32_t data = 0; data < codeOf(fragment_.group).data; ++data)
        if (!fragment_.isData() || (isHole && data == epoch_.fragment))
          hasAll = hasAll && !fragment_.table().isUnconfirmed(data, first + i);
    }
    if (!hasAll || wanted == 0) continue;
    co_await member_.windows.acquire();
    window.resize(kFragmentWindowBlocks * kBlockBytes);
    hasAll = co_await sources_.recover(fragment_.table(), first, wanted, window) == wanted;
    member_.board.statistics.parityRebuildReadBytes += sources_.takeReadBytes();
    epoch_.lastProgress = std::chrono::steady_clock::now();
    co_await sources_.pace();
    member_.windows.release();
    if (auto status = fragment_.mayContinue(); !status) co_return status.error();
  }
  if (!hasAll && sources_.awaitsMember()) co_return Errno(EAGAIN);
  co_return hasAll;
}

Task<Status> FragmentRebuild::setFileAside() {
  ObjectStore& store = member_.store;
  const std::vector files{store.pathOf(fragment_.id)};
  const auto now = std::chrono::floor<std::chrono::seconds>(std::chrono::system_clock::now());
  auto linking = store.disk().call([&] { return setAside(store.directory(), files, now); });
  if (const int error = co_await linking; error != 0) {
    spdlog::error("{}: group {}: cannot set fragment {} aside, so it is not rebuilt: {}",
                  member_.name, chainName(fragment_.group), objectIdHex(fragment_.id),
                  std::strerror(error));
    co_return fragment_.localFailure(Errno(error));
  }
  spdlog::warn(
      "{}: group {}: setting aside fragment {} in {}{} for {} days, because it has a wrong length "
      "and the other fragments cannot reconstruct all its blocks; if `tfs scrub status` reports "
      "the fragment, save that copy",
      member_.name, chainName(fragment_.group), objectIdHex(fragment_.id), store.directory(),
      kSetAsideDirectory, kSetAsideFor.count());
  co_return Done{};
}

// Replaces any earlier file with an empty one of the right length.
Task<Status> FragmentRebuild::createFile() {
  ObjectStore& store = member_.store;
  const auto figures = co_await store.stat(fragment_.id);
  Status status = fragment_.mayContinue();
  if (!status) co_return status;
  if (!figures || figures->exists) status = co_await store.discard(fragment_.id);
  if (status)
    status = co_await store.resize(fragment_.id, fragment_.lengthBytes(), Admission(epoch_.ended));
  if (!status) co_return fragment_.localFailure(status.error());
  co_return Done{};
}

Task<Status> FragmentRebuild::writeSegment(BlockRange segment) {
  Status status = fragment_.mayContinue();
  if (!status) co_return status;
  const ChecksumTable table = co_await sources_.table(segment);
  std::vector<uint64_t> own;
  if (keepsFile_) {
    auto found = co_await member_.store.contentChecksums(fragment_.id, segment);
    if (!found && found.error() != Errno(EIO)) co_return fragment_.localFailure(found.error());
    // An unreadable sector has no checksum to offer, so each block may have data.
    own = found ? *found : std::vector<uint64_t>(segment.end - segment.first, kUnknownChecksum);
  }
  Permits finished(member_.reactor, 0);
  size_t started = 0;
  for (uint64_t first = segment.first; status && first < segment.end;
       first += kFragmentWindowBlocks) {
    BlockMask wanted = 0;
    for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
      const bool hasData = !own.empty() && own[first - segment.first + i] != kNoDataChecksum;
      if (hasData || !table.isHole(epoch_.fragment, first + i)) wanted |= 1U << i;
    }
    if (wanted == 0) continue;
    co_await member_.windows.acquire();
    ++started;
    spawn(runWindow(table, first, wanted, status, finished));
  }
  for (; started > 0; --started) co_await finished.acquire();
  if (status && !fragment_.isData()) status = co_await writeTable(table);
  member_.board.statistics.parityRebuildReadBytes += sources_.takeReadBytes();
  epoch_.lastProgress = std::chrono::steady_clock::now();
  co_return status;
}

// The caller has acquired a window. `status` keeps the first error.
Task<> FragmentRebuild::runWindow(const ChecksumTable& table, uint64_t first, BlockMask wanted,
                                  Status& status, Permits& finished) {
  Status written = fragment_.mayContinue();
  if (written && status) written = co_await writeWindow(table, first, wanted);
  if (status) status = written;
  member_.board.statistics.parityRebuildReadBytes += sources_.takeReadBytes();
  epoch_.lastProgress = std::chrono::steady_clock::now();
  co_await sources_.pace();
  member_.windows.release();
  finished.release();
}

// The blocks of an earlier file that are worth keeping: data that matches the table, or any parity.
Task<Result<BlockMask>> FragmentRebuild::keptBlocks(const ChecksumTable& table, uint64_t first,
                                                    BlockMask wanted) {
  BlockMask kept = 0;
  if (!keepsFile_ || wanted == 0) co_return kept;
  PeerReply reply = co_await member_.readBlocks(fragment_.id, first, wanted);
  if (reply.error == EAGAIN) co_return Errno(EAGAIN);
  const auto own = FetchedBlocks::of(std::move(reply));
  for (uint64_t i = 0; own && i < kFragmentWindowBlocks; ++i) {
    if (own->at(i) == nullptr) continue;
    const uint64_t checksum = parity::contentChecksum(own->at(i));
    if (fragment_.isData() ? checksum == table.at(first + i)[epoch_.fragment]
                           : checksum != kNoDataChecksum)
      kept |= 1U << i;
  }
  co_return kept;
}

// A block that cannot be recovered gets a checksum that it does not match, so that reads fail. The
// bytes of an earlier file stay, because a table that returns may confirm them.
Task<Status> FragmentRebuild::writeWindow(const ChecksumTable& table, uint64_t first,
                                          BlockMask wanted) {
  const auto right = co_await keptBlocks(table, first, fragment_.isData() ? wanted : 0);
  if (!right) co_return right.error();
  wanted &= ~*right;
  if (wanted == 0) co_return Done{};
  std::vector<std::byte> window(kFragmentWindowBlocks * kBlockBytes);
  BlockMask got = co_await sources_.recover(table, first, wanted, window);
  if (auto status = fragment_.mayContinue(); !status) co_return status;
  const auto own =
      co_await fragment_.readBlocks(table, first, keepsFile_ ? wanted & ~got : 0, window);
  if (!own) co_return own.error();
  got |= own->confirmed;
  if (got != wanted && sources_.awaitsMember()) co_return Errno(EAGAIN);
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    if (!hasBlock(own->unreadable, i)) continue;
    fragment_.noteLost(first + i);
    if (auto status = co_await keepUnreadable(table, first + i); !status) co_return status;
  }
  wanted &= ~own->unreadable;
  // Only a decoding can tell whether parity is right, and each decoding checks it.
  const auto unchecked = co_await keptBlocks(table, first, fragment_.isData() ? 0 : wanted & ~got);
  if (!unchecked) co_return unchecked.error();
  wanted &= ~*unchecked;

  std::array<uint64_t, kFragmentWindowBlocks> checksums{};
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    if (!hasBlock(wanted, i)) continue;
    const auto block = std::span(window).subspan(i * kBlockBytes, kBlockBytes);
    if (hasBlock(got, i)) {
      checksums.at(i) = blockSum(block.data(), block.size());
      if (!keepsFile_ && checksums.at(i) == zeroBlockSum()) wanted &= ~(1U << i);
      continue;
    }
    fragment_.noteLost(first + i);
    if (!keepsFile_) std::ranges::fill(block, kCorruptFiller);
    checksums.at(i) = checksumOfLost(table, first + i);
  }
  while (wanted != 0) {
    const int index = std::countr_zero(wanted), count = std::countr_one(wanted >> index);
    const auto data = std::span(window).subspan(index * kBlockBytes, count * kBlockBytes);
    if (auto status = co_await write(first + index, data, &checksums.at(index)); !status)
      co_return status;
    wanted &= ~(((1U << count) - 1) << index);
  }
  co_return Done{};
}

// The other members take this checksum for a witness, so it must not repeat a single table. A
// repair would take that of a hole as the permission to write zeros.
uint64_t FragmentRebuild::checksumOfLost(const ChecksumTable& table, uint64_t block) const {
  const bool isKnown = fragment_.isData() && !table.isUnconfirmed(epoch_.fragment, block) &&
                       !table.isHole(epoch_.fragment, block);
  return isKnown ? table.at(block)[epoch_.fragment] : kUnknownChecksum;
}

// The sector may become readable again, so the block keeps its bytes. It needs a checksum, because
// the sync cannot compute one. The table has none for a parity fragment, so a stored one stays.
Task<Status> FragmentRebuild::keepUnreadable(const ChecksumTable& table, uint64_t block) {
  if (!fragment_.isData()) {
    const BlockRange range{.first = block, .end = block + 1};
    const auto stored = co_await member_.store.checksums(fragment_.id, range);
    if (stored) co_return Done{};
    if (stored.error() != Errno(EIO)) co_return fragment_.localFailure(stored.error());
  }
  const Status status = co_await member_.store.setChecksum(
      fragment_.id, block, checksumOfLost(table, block), Admission(epoch_.ended));
  if (!status) co_return fragment_.localFailure(status.error());
  co_return Done{};
}

// `table` may rest on one witness, so a proven block stays. The scrubber decides between the two.
Task<Status> FragmentRebuild::writeTable(const ChecksumTable& table) {
  const uint64_t first = fragment_.firstBlockOf(table);
  const BlockRange blocks{.first = first, .end = first + table.parts()};
  std::vector<uint64_t> own(table.parts(), kNoDataChecksum);
  if (keepsFile_) {
    // A block without a usable checksum is overwritten like any other.
    const auto found = co_await member_.store.confirmedChecksums(fragment_.id, blocks);
    own = found && !found->empty() ? *found : std::vector<uint64_t>(own.size(), kUnknownChecksum);
  }
  const auto readable = co_await keptBlocks(table, first, (1U << own.size()) - 1);
  if (!readable) co_return readable.error();
  Unproven unproven;
  if (*readable != 0) unproven = co_await member_.store.unproven(fragment_.id);
  for (size_t i = 0; i < own.size(); ++i) {
    const bool isProven =
        !unproven.isPartial && !unproven.blocks.overlaps({first + i, first + i + 1});
    if (hasBlock(*readable, i) && isProven) continue;
    const auto part = table.part(i);
    const bool hasGaps = std::ranges::count(part, kUnknownChecksum) > 0;
    if (hasGaps && sources_.awaitsMember()) co_return Errno(EAGAIN);
    if (own[i] == kNoDataChecksum ? hasOnlyHoles(part) : hasGaps) continue;
    const auto words = co_await fragment_.chooseTablePart(table, i);
    if (!words) co_return words.error();
    if (words->empty()) {
      if (sources_.awaitsMember()) co_return Errno(EAGAIN);
      fragment_.noteLost(first + i);
      if (auto status = co_await keepUnreadable(table, first + i); !status) co_return status;
      continue;
    }
    const auto bytes = std::as_bytes(std::span(*words));
    const uint64_t checksum = blockSum(bytes.data(), bytes.size());
    if (auto status = co_await write(first + i, bytes, &checksum); !status) co_return status;
  }
  co_return Done{};
}

Task<bool> FragmentRebuild::hasSpace(uint64_t inFlightBytes) {
  if (epoch_.margin <= 0) co_return true;  // the next failure would lose data
  for (Backoff backoff(member_.reactor);;) {
    // If the disk has failed, the write finds that out.
    const auto found = member_.space();
    if (!found ||
        hasSpaceForRebuild(found->totalBytes,
                           std::max(found->availableBytes, inFlightBytes) - inFlightBytes))
      co_return true;
    if (!fragment_.mayContinue() || backoff.waited() >= kRebuildAwaitsTrashMax ||
        !member_.awaitsTrash || !member_.awaitsTrash())
      co_return false;
    co_await backoff.wait();
  }
}

Task<Status> FragmentRebuild::write(uint64_t block, std::span<const std::byte> data,
                                    const uint64_t* checksums) {
  ChainBoard& board = member_.board;
  const bool fits = co_await hasSpace(board.rebuildingBytes.fetch_add(data.size()));
  Status status = Errno(ENOSPC);
  if (fits)
    status = co_await member_.store.write(fragment_.id, block * kBlockBytes, data, checksums,
                                          Admission(epoch_.ended));
  board.rebuildingBytes -= data.size();
  if (auto stopped = fragment_.mayContinue(); !stopped) co_return stopped;
  if (!status) co_return fragment_.localFailure(status.error());
  board.statistics.parityRebuildWrittenBytes += data.size();
  if (epoch_.serves())
    board.statistics.repairedBlocks += blocksOf(data.size());
  else
    epoch_.bytesSent += data.size();
  co_return Done{};
}

}  // namespace trainfs::oss
