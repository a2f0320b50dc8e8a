#include "mds/state/namespace/inode_numbers.h"

#include <algorithm>
#include <optional>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

// Of the keys from this number on the first.
std::optional<std::pair<InodeId, uint64_t>> jumpFrom(const View& view, InodeId from) {
  return view.first(numbersKey(from), kNumbersPrefix, [](auto key, auto value) {
    return std::pair(inodeOfNumbersKey(key), decodeNumber(key, value));
  });
}

constexpr uint64_t kNumbersPerMdt = uint64_t{1} << 48;

// 0 before 2026. Also from 2094 on, so that a wrong clock cannot use up the numbers of the MDT.
uint64_t numbersByClock(Time time) {
  constexpr int64_t kStartOf2026 = 1'767'225'600;
  constexpr int64_t kSecondsMax = kNumbersPerMdt / 2 / kInodesPerSecond;
  if (time.seconds < kStartOf2026 || time.seconds >= kStartOf2026 + kSecondsMax) return 0;
  return (static_cast<uint64_t>(time.seconds - kStartOf2026) * kInodesPerSecond) +
         (time.nanoseconds * kInodesPerSecond / kNanosecondsPerSecond);
}

// However often the clock is wrong, a quarter of the numbers remains for inodes.
uint64_t limitSkip(InodeId next, uint64_t count) {
  constexpr uint64_t kEnd = kNumbersPerMdt / 4 * 3;
  return std::min(count, kEnd - std::min(kEnd, next.value % kNumbersPerMdt));
}

}  // namespace

// Numbers that a wrong clock has put ahead keep their lead, so time still separates two copies.
InodeId leastInode(const View& view, Time now) {
  const InodeId next = nextInode(view);
  const uint64_t counter = next.value % kNumbersPerMdt;
  const uint64_t atLastCommand = numbersByClock(lastCommandTime(view));
  const uint64_t from = atLastCommand == 0 ? counter : std::min(counter, atLastCommand);
  return {next.value + limitSkip(next, std::max(numbersByClock(now), from) - from)};
}

// The step grows with the clock, so a second recovery from the same copy ends above the first.
void skipLostNumbers(Txn& txn, Time now) {
  const InodeId next = nextInode(txn);
  if (next.value % kNumbersPerMdt < numbersByClock(now) && lastCommandTime(txn) <= now) return;
  const uint64_t step = limitSkip(next, numbersByClock(now) + numbersByClock(lastCommandTime(txn)));
  if (step != 0) useNumber(txn, {next.value + step});
}

void beginNumbers(Txn& txn, InodeId next) {
  txn.put(kNextInodeKey, encodeNumber(next.value));
  txn.put(numbersKey(next), encodeNumber(next.value));
}

void useNumber(Txn& txn, InodeId inode) {
  auto next = nextInode(txn);
  if (inode < next) return;
  if (inode.value - next.value >= kInodesPerSecond)
    txn.put(numbersKey(inode), encodeNumber(next.value));
  txn.put(kNextInodeKey, encodeNumber(inode.value + 1));
}

void missNumber(Txn& txn, InodeId inode) {
  if (isAccountedFor(txn, inode))
    txn.put(numbersKey({inode.value + 1}), encodeNumber(inode.value));
}

bool isAccountedFor(const View& view, InodeId inode) {
  auto first = jumpFrom(view, {});
  if (!first || inode < first->first || inode >= nextInode(view)) return false;
  auto after = jumpFrom(view, {inode.value + 1});
  return !after || inode.value < after->second;
}

}  // namespace trainfs::mds
