#include "client/disk_cache/reuse_tracker.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

namespace trainfs::client::disk {

namespace {

// Runs for every block that is read, so it is cheaper than XXH3.
uint64_t scrambleBlock(uint64_t stamp, uint64_t block) {
  constexpr uint64_t kOdd = 0x9e3779b97f4a7c15U;
  uint64_t value = stamp + (block * kOdd);
  value = (value ^ (value >> 32)) * kOdd;
  value = (value ^ (value >> 29)) * kOdd;
  return value ^ (value >> 32);
}

// The low bits of a sampled block are all zero.
size_t slotOfSample(uint64_t block) {
  return (block >> 40) % kSamplesMax;
}

}  // namespace

ReuseTracker::ReuseTracker(uint64_t capacityBytes, uint64_t clock,
                           const std::vector<ReuseSample>& samples)
    : capacityBytes_(capacityBytes),
      sampleMask_(std::bit_floor((capacityBytes / kCacheBlockBytes / kSamplesPerCapacity) | 1) - 1),
      clock_(clock),
      slots_(kSamplesMax) {
  for (const auto& sample : samples) slots_[slotOfSample(sample.block)] = sample;
}

void ReuseTracker::note(const FileVersion& file, FileRange range, Access access) {
  const uint64_t first = range.offsetBytes / kCacheBlockBytes;
  const uint64_t end = blocksIn(range.endBytes());
  clock_ += (end - first) * kCacheBlockBytes;
  for (uint64_t block = first; block < end; ++block)
    if (const uint64_t hash = scrambleBlock(file.stamp[0], block); (hash & sampleMask_) == 0)
      noteSample(hash, access);
}

void ReuseTracker::noteSample(uint64_t block, Access access) {
  const std::lock_guard lock(mutex_);
  auto& slot = slots_[slotOfSample(block)];
  const uint64_t time = now();
  uint64_t distance = slot.block == block ? time - slot.readAt : 0;
  slot = {block, time};
  // Data that returns this soon is no epoch, and LRU serves it well.
  if (distance < capacityBytes_ / 4) distance = 0;
  if (access == Access::kWarmup || (access == Access::kHit && distance == 0)) return;
  repeats_ <<= 1;
  repeats_[0] = distance != 0;
  if (++samplesInPeriod_ % kSamplesPerCapacity == 0) longestBefore_ = std::exchange(longest_, 0);
  longest_ = std::max(longest_, distance);
  // In shuffled epochs the longest distance so far is less than the longest idle time. The latest
  // samples alone would not do, because they may all be of one large file.
  horizon_ = repeats_.count() < kRepeatsMin ? 0 : std::max(longest_, longestBefore_) / 2 * 3;
}

uint64_t ReuseTracker::evictBefore() const {
  const uint64_t horizon = horizon_;
  const uint64_t time = now();
  return horizon == 0 ? kAnyEntry : time - std::min(time, horizon);
}

std::vector<ReuseSample> ReuseTracker::samples() const {
  const std::lock_guard lock(mutex_);
  std::vector<ReuseSample> used;
  std::ranges::copy_if(slots_, std::back_inserter(used),
                       [](const ReuseSample& sample) { return sample.block != 0; });
  return used;
}

}  // namespace trainfs::client::disk
