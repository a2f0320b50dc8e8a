#include "mds/maintenance/trash/trash_victims.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "protocol/space_reserve.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kOstMarginBaseBytes = 16 * kGiB;  // twice the largest reserve
constexpr uint64_t kOstMarginInodesMax = 262'144;
constexpr uint64_t kMdtMarginBytesMax = 16 * kGiB;
// More than a full store needs before it accepts everything again, with the default reserve.
constexpr uint64_t kFullStoreNeedBytes = 32 * kMiB;
// Users who hold the same take turns, and lose this part in each.
constexpr uint64_t kTurnDivisor = 16;

uint64_t missingFrom(uint64_t wanted, uint64_t present) {
  return wanted - std::min(wanted, present);
}

struct HoldingUser {
  uint64_t amount = 0;
  const TrashHolding* oldest = nullptr;  // of those that are purgeable
};

}  // namespace

OstNeed needOfOst(const Space& space, bool isRefusing) {
  const uint64_t reserve = spillReserveBytes(space.totalBytes);
  uint64_t margin = std::min(space.totalBytes / 5, kOstMarginBaseBytes + (space.totalBytes / 100));
  // The margin of a tiny OST can be smaller than one write.
  if (isRefusing)
    margin = std::max(
        margin, std::min(reserve + (2 * uint64_t{kBulkPayloadBytesMax}), space.totalBytes / 2));
  if (space.availableBytes < margin) return {.amount = margin - space.availableBytes};
  return {.amount = missingFrom(std::min(space.files / 10, kOstMarginInodesMax), space.freeFiles),
          .countsObjects = true};
}

MdtNeed needOfMdt(const Space& disk, const StoreFill& store) {
  if (disk.totalBytes == 0 || store.mapBytes == 0) return {};
  const uint64_t margin =
      std::min(std::min(disk.totalBytes, store.mapBytes) / 5, kMdtMarginBytesMax);
  const uint64_t freeBytes =
      std::min(disk.availableBytes, missingFrom(store.mapBytes, store.fileBytes)) +
      store.unusedBytes;
  return {.bytes = std::max(missingFrom(margin, freeBytes), store.isFull ? kFullStoreNeedBytes : 0),
          .isCritical = store.isFull || freeBytes < margin / 2};
}

std::optional<TrashVictim> chooseTrashVictim(std::span<const TrashHolding> holdings,
                                             uint64_t needed, bool skipsBlocked) {
  std::map<uint32_t, HoldingUser> users;
  for (const TrashHolding& holding : holdings) {
    HoldingUser& user = users[holding.uid];
    user.amount += holding.amount;
    if (holding.purgeable != 0 &&
        (user.oldest == nullptr || std::tie(holding.oldestNs, holding.mdt) <
                                       std::tie(user.oldest->oldestNs, user.oldest->mdt)))
      user.oldest = &holding;
  }
  HoldingUser first;
  uint64_t secondAmount = 0;
  for (const auto& [uid, user] : users) {
    if (skipsBlocked && user.oldest == nullptr) continue;
    secondAmount = std::max(secondAmount, std::min(first.amount, user.amount));
    if (user.amount > first.amount || (user.amount == first.amount && first.oldest == nullptr))
      first = user;
  }
  if (needed == 0 || first.oldest == nullptr) return std::nullopt;
  const uint64_t turn = std::max(first.amount - secondAmount, (first.amount / kTurnDivisor) + 1);
  return TrashVictim{.mdt = first.oldest->mdt,
                     .uid = first.oldest->uid,
                     .amount = std::min({needed, turn, first.oldest->purgeable})};
}

}  // namespace trainfs::mds
