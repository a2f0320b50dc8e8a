#include "oss/parity/own_fragment.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "parity/coder.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// So many blocks are decoded to decide between two versions of one part of a table.
constexpr size_t kDisputedBlocksMax = 16;

}  // namespace

OwnFragment::OwnFragment(GroupMember& groupMember, ChainEpoch& groupEpoch, ObjectId fragment)
    : member(groupMember),
      epoch(groupEpoch),
      group(epoch.row.id),
      id(fragment),
      sources(member, epoch, id),
      running_(epoch),
      gate_(member, id) {}

Status OwnFragment::mayContinue() const {
  if (epoch.ended) return Errno(ESTALE);
  if (gate_->destroyers > 0) return Errno(EAGAIN);
  return Done{};
}

// An error of this OST must not pass for a loss of data.
Errno OwnFragment::localFailure(Errno error) const {
  const int code = error.code();
  if (epoch.ended) return Errno(ESTALE);
  if (code == EMFILE || code == ENFILE || code == ENOMEM || code == EAGAIN) return Errno(EAGAIN);
  return Errno(code == ENOSPC ? ENOSPC : EROFS);
}

// Where a parity fragment stores the table.
uint64_t OwnFragment::firstBlockOf(const ChecksumTable& table) const {
  return sources.shape().tableOffset(table.blocks().first) / kBlockBytes;
}

// 0 if there is no file.
uint64_t OwnFragment::fileBytes() const {
  std::error_code error;
  const uint64_t bytes = std::filesystem::file_size(member.store.pathOf(id), error);
  return error ? 0 : bytes;
}

// 0 if the object is missing or unusable. The store does not notice when an open file is removed or
// truncated. EROFS: the file cannot be examined, and may be intact.
Task<Result<uint64_t>> OwnFragment::usableBytes() {
  if (!co_await member.store.canOpen(id)) co_return localFailure(Errno(EIO));
  const BlockRange none{.first = 0, .end = 0};
  const auto found = co_await member.store.checksums(id, none);
  if (!found && found.error() != Errno(EIO)) co_return localFailure(found.error());
  if (!found || found->sizeBytes == 0 || found->sizeBytes != fileBytes()) co_return uint64_t{0};
  const Status checked = co_await member.store.checkRecord(id);
  if (!checked && checked.error() != Errno(EIO)) co_return localFailure(checked.error());
  co_return checked ? found->sizeBytes : uint64_t{0};
}

Task<Result<bool>> OwnFragment::isUsable() {
  if (auto status = mayContinue(); !status) co_return status.error();
  const auto sealed = member.isSealed(group, id);
  if (!sealed) co_return localFailure(sealed.error());
  if (!*sealed) co_return false;
  const auto bytes = co_await usableBytes();
  if (bytes.errnoOrZero() == EROFS) co_return false;
  if (!bytes) co_return bytes.error();
  co_return FragmentShape::ofFragment(codeOf(group), epoch.fragment, *bytes).has_value();
}

// False: the whole fragment must be replaced.
Task<Result<bool>> OwnFragment::findSourcesIfUsable() {
  const auto usable = co_await isUsable();
  if (!usable || !*usable) co_return usable;
  const Status found = co_await sources.findForRepair();
  if (!found) co_return Errno(EAGAIN);
  co_return sources.includesOwn();
}

Result<bool> OwnFragment::outcome() const {
  if (isIncomplete_) return Errno(EAGAIN);
  if (lostBlocks_ > 0) return Errno(EIO);
  return isChanged_;
}

// The mark makes former members keep their copies.
Task<Result<bool>> OwnFragment::conclude(bool hasCheckedAll) {
  const bool isDamaged = isIncomplete_ || lostBlocks_ > 0;
  if (isDamaged || hasCheckedAll) {
    const Status marked = co_await member.marks.setDamaged(group, id, isDamaged);
    if (!marked) co_return localFailure(marked.error());
  }
  co_return outcome();
}

// Returns `error`, also if the mark cannot be stored: the next attempt stores it.
Task<Errno> OwnFragment::failAsDamaged(Errno error) {
  (void)co_await member.marks.setDamaged(group, id, true);
  co_return error;
}

void OwnFragment::noteLost(uint64_t block) {
  ++member.board.statistics.unrepairedBlocks;
  if (lostBlocks_++ > 0) return;
  spdlog::error("{}: group {}: fragment {}, block {}: too few other fragments have a good block",
                member.name, chainName(group), objectIdHex(id), block);
}

void OwnFragment::noteUnrepaired(uint64_t block) {
  if (sources.awaitsMember())
    isIncomplete_ = true;
  else
    noteLost(block);
}

// Reads the file's bytes, whatever checksums the index has for them. EIO: they are unreadable,
// although the disk can read other data.
Task<Result<ObjectStore::Slice>> OwnFragment::read(FileRange bytes, std::span<std::byte> room) {
  auto slice = co_await member.store.read(id, bytes, room, ObjectStore::Reading::kCopied);
  if (slice) co_return slice;
  if (slice.error() != Errno(EIO)) co_return localFailure(slice.error());
  if (!co_await member.store.disk().isReadable()) co_return Errno(EAGAIN);
  if (!co_await member.store.canOpen(id)) co_return Errno(EAGAIN);
  co_return Errno(EIO);
}

// Copies the wanted blocks of the file to `window`, whatever checksums the index has for them. The
// place of an unreadable block stays as it is.
Task<Result<OwnFragment::Blocks>> OwnFragment::readBlocks(const ChecksumTable& table,
                                                          uint64_t first, BlockMask wanted,
                                                          std::span<std::byte> window) {
  Blocks own{.unreadable = wanted};
  std::vector<std::byte> room(wanted == 0 ? 0 : kBlockBytes);
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    if (!hasBlock(wanted, i)) continue;
    const FileRange bytes{(first + i) * kBlockBytes, kBlockBytes};
    const auto slice = co_await read(bytes, room);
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
Task<bool> OwnFragment::isConfirmed(const ChecksumTable& table, uint64_t block,
                                    const std::byte* data) {
  if (!isData()) co_return co_await sources.dataConfirms(table, block, data);
  const uint64_t checksum = parity::contentChecksum(data);
  if (table.confirms(epoch.fragment, block, checksum)) co_return true;
  co_return co_await sources.parityConfirms(table, epoch.fragment, block, checksum);
}

// The words to store for that part of the table. If only one other table contradicts this file's,
// either may be the corrupt one, whatever checksums the index has. A decoding then decides. The
// result is empty if none succeeds, or if this file's is unreadable now.
Task<Result<std::vector<uint64_t>>> OwnFragment::chooseTablePart(const ChecksumTable& table,
                                                                 uint64_t part) {
  const auto wordsOf = [part](const ChecksumTable& chosen) {
    return std::vector(chosen.part(part).begin(), chosen.part(part).end());
  };
  const uint64_t place = firstBlockOf(table) + part;
  const FileRange bytes{place * kBlockBytes, table.part(part).size_bytes()};
  std::vector<std::byte> room(kBlockBytes);
  const auto slice = co_await read(bytes, room);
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
  const auto stored = co_await member.store.checksums(id, range);
  if (stored && stored->sums.size() == 1 &&
      stored->sums[0] == blockSum(table.part(part).data(), bytes.lengthBytes))
    co_return wordsOf(table);
  if (!rival) co_return std::vector<uint64_t>{};

  size_t disputed = 0, won = 0;
  for (uint64_t block = table.blocks().first; block < table.blocks().end; ++block) {
    if (std::ranges::equal(table.at(block), rival->at(block))) continue;
    if (++disputed > kDisputedBlocksMax) break;
    if (co_await sources.decode(table, block, 1, room) != 0) co_return wordsOf(table);
    if (co_await sources.decode(*rival, block, 1, room) != 0) ++won;
  }
  const bool hasWon = won == std::min(disputed, kDisputedBlocksMax);
  co_return hasWon ? wordsOf(*rival) : std::vector<uint64_t>{};
}

Task<> OwnFragment::loadTable(uint64_t block) {
  const BlockRange segment = segmentOf(sources.shape(), block);
  if (!table_ || table_->blocks() != segment) table_ = co_await sources.table(segment);
}

}  // namespace trainfs::oss
