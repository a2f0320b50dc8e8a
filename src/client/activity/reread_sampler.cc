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
  const uint64_t mask = mask_.load(std::memory_order_relaxed);
  const uint64_t first = (range.offsetBytes + kSpacingBytes - 1) / kSpacingBytes * kSpacingBytes;
  for (uint64_t at = first; at < range.endBytes(); at += kSpacingBytes) {
    // A position stands for the bytes up to the next one. Only a small file ends before that.
    const uint64_t bytes = at == 0 ? std::min(range.lengthBytes, kSpacingBytes) : kSpacingBytes;
    if (const uint64_t hash = hashOfPosition(file, at); (hash & mask) == 0) note(hash, bytes, now);
  }
}

void RereadSampler::note(uint64_t hash, uint32_t bytes, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  if ((hash & mask_) != 0) return;
  const auto [sample, isNew] = samples_.try_emplace(hash);
  sample->second = {now, bytes, !isNew};
  if (!isNew) rereadBytes_ += bytes * (mask_ + 1);
  while (samples_.size() > kSamplesMax) {
    const uint64_t mask = mask_ = (mask_ * 2) + 1;
    std::erase_if(samples_, [mask](const auto& each) { return (each.first & mask) != 0; });
  }
}

uint64_t RereadSampler::workingSetBytes(Clock::time_point since, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  std::erase_if(samples_, [now](const auto& each) { return now - each.second.readAt > kLifetime; });
  uint64_t bytes = 0;
  for (const auto& [hash, sample] : samples_)
    if (sample.isRepeated && sample.readAt >= since) bytes += sample.bytes;
  bytes *= mask_ + 1;
  if (samples_.size() < kSamplesMax / 16) mask_ = mask_ / 2;
  return bytes;
}

}  // namespace trainfs::client
