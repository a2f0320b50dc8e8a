#include "client/oss/parity/unit_read.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <utility>

namespace trainfs::client {

UnitRead::UnitRead(EncodedCallPtr call, const UnitPiece& piece)
    : call_(std::move(call)),
      piece_(piece),
      code_(codeOf(piece.extent.chain)),
      place_(piece.place()) {
  const uint64_t start = place_.offsetBytes % kParityUnitBytes;
  const auto first = static_cast<uint32_t>(start / kBlockBytes);
  const auto last = static_cast<uint32_t>((start + piece.data.size() - 1) / kBlockBytes);
  left_ = blockRun(first, last - first + 1);
}

uint64_t UnitRead::costBytes() const {
  return uint64_t{code_.fragments()} * std::popcount(left_) * kBlockBytes;
}

void UnitRead::blocksFailed(uint32_t fragment, UnitBlocks blocks, int error) {
  if (error == EHOSTDOWN)
    failures_.down |= 1U << fragment;
  else
    (std::has_single_bit(blocks) ? failures_.bad : failures_.doubtful).at(fragment) |= blocks;
}

void UnitRead::tableFailed(uint32_t fragment, int error) {
  (error == EHOSTDOWN ? failures_.down : failures_.badTables) |= 1U << fragment;
}

void UnitRead::startNextAttempt() {
  ++attempt_;
  failures_ = {};
}

UnitRead::Overlap UnitRead::overlapWith(uint32_t block) const {
  const uint64_t start = place_.offsetBytes % kParityUnitBytes;
  const uint64_t blockStart = uint64_t{block} * kBlockBytes;
  const uint64_t from = std::max(start, blockStart);
  const uint64_t to = std::min<uint64_t>(start + piece_.data.size(), blockStart + kBlockBytes);
  return {.skipBytes = from - blockStart, .data = piece_.data.subspan(from - start, to - from)};
}

BlockColumn UnitRead::columnAt(uint32_t block, const CachedRow& row,
                               const GroupState& state) const {
  BlockColumn column{
      .code = code_, .wanted = place_.fragment, .failedWith = failures_.failedWith.at(block)};
  const UnitBlocks bit = 1U << block;
  for (uint32_t i = 0; i < code_.fragments(); ++i) {
    Supply member = state.at(i) == FragmentState::kReady ? Supply::kReady : Supply::kSuspect;
    if (state.at(i) == FragmentState::kDown || (failures_.down >> i & 1U) != 0)
      member = Supply::kDown;
    if (state.at(i) == FragmentState::kLost) member = Supply::kBad;

    const CachedRow::Unit& unit = row.units[i];
    Supply& supply = column.blocks.at(i) = member;
    if ((failures_.doubtful.at(i) & bit) != 0) supply = std::max(member, Supply::kDoubtful);
    if ((unit.coming & bit) != 0 && member < Supply::kDown) supply = Supply::kComing;
    if ((failures_.bad.at(i) & bit) != 0) supply = Supply::kBad;
    if (unit.blocks.at(block) != nullptr) supply = Supply::kPresent;

    Supply& table = column.tables.at(i) = member;
    if (unit.isTableComing && member < Supply::kDown) table = Supply::kComing;
    if ((failures_.badTables >> i & 1U) != 0) table = Supply::kBad;
    if (!unit.table.empty()) table = Supply::kPresent;
  }
  return column;
}

UnitRead::Delivery UnitRead::deliveryOf(uint32_t block, const CachedRow& row, bool decodes) const {
  Delivery delivery{.block = block};
  for (uint32_t i = 0; i < code_.fragments(); ++i) {
    const CachedRow::Unit& unit = row.units[i];
    delivery.have.at(i) = unit.blocks.at(block);
    if (decodes && !unit.table.empty())
      delivery.checksums.push_back(
          std::span(unit.table).subspan(size_t{block} * code_.data, code_.data));
  }
  return delivery;
}

UnitRead::Steps UnitRead::plan(const CachedRow& row, const GroupState& state,
                               RowCache& cache) const {
  Steps steps;
  for (UnitBlocks left = left_; left != 0; left &= left - 1) {
    const auto block = static_cast<uint32_t>(std::countr_zero(left));
    const BlockColumn column = columnAt(block, row, state);
    const BlockPlan plan = planBlock(column);
    steps.awaitsFetch |= plan.step == BlockPlan::Step::kFetch;
    steps.fails |= plan.step == BlockPlan::Step::kFail;
    steps.tables |= plan.tables;
    for (uint32_t i = 0; i < code_.fragments(); ++i) {
      if ((plan.blocks >> i & 1U) == 0) continue;
      (column.blocks.at(i) == Supply::kDoubtful ? steps.singles : steps.runs).at(i) |= 1U << block;
    }
    const bool decodes = plan.step == BlockPlan::Step::kDecode;
    if (!decodes && plan.step != BlockPlan::Step::kCopy) continue;
    Delivery& delivery = steps.deliveries.emplace_back(deliveryOf(block, row, decodes));
    delivery.present = column.present();
    if (decodes && overlapWith(block).data.size() < kBlockBytes)
      delivery.buffer = cache.allocate(1);
  }
  return steps;
}

void UnitRead::deliver(Delivery& delivery, parity::BlockRecovery& recovery) const {
  const auto [skipBytes, data] = overlapWith(delivery.block);
  const std::byte* block = delivery.have.at(place_.fragment);
  if (delivery.checksums.empty()) {
    delivery.isGood = true;
  } else {
    std::array<std::byte*, kFragmentsMax> wanted{};
    block = wanted.at(place_.fragment) =
        delivery.buffer.memory ? delivery.buffer.memory.get() : data.data();
    delivery.isGood =
        std::ranges::any_of(delivery.checksums, [&](std::span<const uint64_t> checksums) {
          return recovery.recover(std::span(delivery.have).first(code_.fragments()), checksums,
                                  std::span(wanted).first(code_.fragments()));
        });
  }
  if (delivery.isGood && block != data.data())
    std::memcpy(data.data(), block + skipBytes, data.size());
}

void UnitRead::noteDelivery(Delivery& delivery, CachedRow& row, RowCache& cache) {
  CachedRow::Unit& unit = row.units[place_.fragment];
  const std::byte*& cached = unit.blocks.at(delivery.block);
  if (delivery.isGood && delivery.buffer.memory && cached == nullptr) {
    cached = delivery.buffer.memory.get();
    row.buffers.push_back(std::move(delivery.buffer));
  } else {
    cache.giveBack(std::move(delivery.buffer));
  }
  if (!delivery.isGood) {
    failures_.failedWith.at(delivery.block) = delivery.present;
    return;
  }
  const UnitBlocks bit = 1U << delivery.block;
  left_ &= ~bit;
  const auto [skipBytes, data] = overlapWith(delivery.block);
  const bool endsObject =
      piece_.extent.objectOffsetBytes + piece_.data.size() == piece_.extent.encodedBytes;
  if (endsObject || skipBytes + data.size() == kBlockBytes) unit.unread &= ~bit;
}

}  // namespace trainfs::client
