// The start numbers by which an MDT recognizes an older copy of an OST (docs/formats/ost.md). The
// low bits are a counter that grows by a random step at each start. The highest bit is set, and the
// others are random. Pure.
#pragma once

#include <cstdint>

namespace trainfs {

inline constexpr uint64_t kStartCounterMask = (uint64_t{1} << 44) - 1;

// `accepted`: the last start that the MDT has accepted, or 0.
constexpr uint64_t nextStartNumber(uint64_t accepted, uint64_t random) {
  constexpr uint64_t kStepMax = 1 << 14;
  const uint64_t counter = accepted == 0 ? random : accepted + 1 + (random % kStepMax);
  return (uint64_t{1} << 63) | (random & ~kStartCounterMask) | (counter & kStartCounterMask);
}

// What a recovered MDT keeps of a start: the OST may have had later ones.
constexpr uint64_t lowerBoundOfStart(uint64_t start) {
  constexpr uint64_t kTag = uint64_t{0x7b0d1} << 44;
  return kTag | (start & kStartCounterMask);
}
// Older programs store 0.
constexpr bool isLowerBoundOfStart(uint64_t stored) {
  return stored == 0 || stored == lowerBoundOfStart(stored);
}

// Whether the OST has certainly missed the start that `bound` was made from. Older programs choose
// all bits at random, so only a counter that is close behind counts: about 16,000 starts.
constexpr bool isBeforeStart(uint64_t bound, uint64_t accepted, uint64_t offered) {
  constexpr uint64_t kBehindMax = 1 << 27;
  const uint64_t behind = (bound - accepted) & kStartCounterMask;
  return bound != lowerBoundOfStart(offered) && behind != 0 && behind <= kBehindMax;
}

}  // namespace trainfs
