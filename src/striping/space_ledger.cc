#include "striping/space_ledger.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "protocol/space_reserve.h"

namespace trainfs::striping {
namespace {

// Reduces `amount` as far as possible, and returns the rest of `by`.
uint64_t deduct(uint64_t& amount, uint64_t by) {
  const uint64_t taken = std::min(amount, by);
  amount -= taken;
  return by - taken;
}

}  // namespace

SpaceLedger::Account& SpaceLedger::update(const OstSpace& ost, Instant now) {
  Account& account = accounts_[ost.index];
  if (ost.availableBytes < account.availableBytes) {
    uint64_t unwritten = account.promisedBytes - account.writtenBytes;
    deduct(account.estimatedBytes, deduct(unwritten, account.availableBytes - ost.availableBytes));
    account.writtenBytes = account.promisedBytes - unwritten;
  }
  account.availableBytes = ost.availableBytes;

  // abs(): the clock may have been set back.
  const auto halvings = std::chrono::abs(now - account.decayedAt) / kEstimateHalfLife;
  if (halvings > 0) {
    account.estimatedBytes >>= std::min<int64_t>(halvings, 63);
    account.decayedAt = now;
  }
  return account;
}

Headroom SpaceLedger::headroomOf(const OstSpace& ost, const Account& account) {
  if (account.refutedReport == ost.report) return {};
  Headroom room{.reported = ost.availableBytes};
  deduct(room.reported, spillReserveBytes(ost.totalBytes));
  room.unpromised = room.reported;
  deduct(room.unpromised, account.promisedBytes - account.writtenBytes);
  room.expected = room.unpromised - std::min(account.estimatedBytes, room.unpromised / 2);
  return room;
}

Headroom SpaceLedger::headroom(const OstSpace& ost, Instant now) {
  return headroomOf(ost, update(ost, now));
}

void SpaceLedger::noteUse(const OstSpace& ost, Account& account, uint64_t expectedBefore) {
  const uint64_t expected = headroomOf(ost, account).expected;
  account.unnoticedBytes += expectedBefore - expected;
  if (++objects_ < accounts_.size() / 4 || account.unnoticedBytes <= expected / 16) return;
  account.unnoticedBytes = 0;
  objects_ = 0;
  ++version_;
}

void SpaceLedger::expectObject(const OstSpace& ost, uint64_t bytesMax, Instant now) {
  Account& account = update(ost, now);
  const Headroom before = headroomOf(ost, account);
  const uint64_t bytes = std::min({bytesMax, kNewObjectBytes, ost.totalBytes / 16});
  account.estimatedBytes = std::min(account.estimatedBytes + bytes, before.unpromised / 2);
  noteUse(ost, account, before.expected);
}

void SpaceLedger::promise(InodeId file, const OstSpace& ost, uint64_t bytes, Instant now) {
  Account& account = update(ost, now);
  const Headroom before = headroomOf(ost, account);
  account.promisedBytes += bytes;
  Promise& promise = promises_[file];
  promise.madeAt = now;
  promise.bytes[ost.index] += bytes;
  noteUse(ost, account, before.expected);
}

// What the move has written since the last report counts as an estimate until the next one.
void SpaceLedger::release(InodeId file) {
  const auto found = promises_.find(file);
  if (found == promises_.end()) return;
  for (const auto& [ost, bytes] : found->second.bytes) {
    Account& account = accounts_.at(ost);
    account.promisedBytes -= bytes;
    account.estimatedBytes += deduct(account.writtenBytes, bytes);
  }
  promises_.erase(found);
}

void SpaceLedger::releaseEnded(const std::function<bool(InodeId)>& isMoving, Instant now) {
  std::vector<InodeId> ended;
  for (const auto& [file, promise] : promises_)
    if (std::chrono::abs(now - promise.madeAt) >= kPromiseMin && !isMoving(file))
      ended.push_back(file);
  for (const InodeId file : ended) release(file);
}

void SpaceLedger::noteFull(const OstSpace& ost, Instant now) {
  Account& account = update(ost, now);
  if (std::exchange(account.refutedReport, ost.report) != ost.report) ++version_;
}

}  // namespace trainfs::striping
