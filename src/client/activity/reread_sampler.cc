#include "client/activity/reread_sampler.h"

#include <algorithm>

namespace trainfs::client {
namespace {

// The finalizer of SplitMix64.
uint64_t hashOfPosition(InodeId file, uint64_t offset) {
  uint64_t bits = (file.value * 0x9e3779b97f4a7c15) + offset;
  bits = (bits ^ (bits >> 30)) * 0xbf58476d1ce4e5b9;
  bits = (bits ^ (bits >> 27)) * 0x94d049bb133111eb;
  return bits ^ (bits >> 31);
}

}  // namespace

void RereadSampler::read(InodeId file, FileRange range, Clock::time_point now) {
  constexpr int kMaskBits = 56;
  const uint64_t first = (range.offsetBytes + kSpacingBytes - 1) / kSpacingBytes * kSpacingBytes;
  for (uint64_t at = first; at < range.endBytes(); at += kSpacingBytes) {
    // A position stands for the bytes up to the next one. Only a small file ends before that.
    const uint64_t bytes = at == 0 ? std::min(range.lengthBytes, kSpacingBytes) : kSpacingBytes;
    const uint64_t hash = hashOfPosition(file, at);
    Shard& shard = shards_.at(hash >> kMaskBits);
    if ((hash & shard.mask.load(std::memory_order_relaxed)) == 0) note(shard, hash, bytes, now);
  }
}

void RereadSampler::note(Shard& shard, uint64_t hash, uint32_t bytes, Clock::time_point now) {
  const MutexLock lock(shard.mutex);
  if ((hash & shard.mask) != 0) return;
  const auto [sample, isNew] = shard.samples.try_emplace(hash);
  sample->second = {now, bytes, !isNew};
  if (!isNew) rereadBytes_ += bytes * (shard.mask + 1);
  while (shard.samples.size() > kShardSamplesMax) {
    const uint64_t mask = shard.mask = (shard.mask * 2) + 1;
    std::erase_if(shard.samples, [mask](const auto& each) { return (each.first & mask) != 0; });
  }
}

uint64_t RereadSampler::workingSetBytes(Clock::time_point since, Clock::time_point now) {
  uint64_t bytes = 0;
  shards_.forEach([&](Shard& shard) {
    const MutexLock lock(shard.mutex);
    std::erase_if(shard.samples,
                  [now](const auto& each) { return now - each.second.readAt > kLifetime; });
    for (const auto& [hash, sample] : shard.samples)
      if (sample.isRepeated && sample.readAt >= since) bytes += sample.bytes * (shard.mask + 1);
    if (shard.samples.size() < kShardSamplesMax / 16) shard.mask = shard.mask / 2;
  });
  return bytes;
}

}  // namespace trainfs::client
