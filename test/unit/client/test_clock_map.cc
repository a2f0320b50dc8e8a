// What a full ClockMap keeps.
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>

#include "client/base/clock_map.h"
#include "trainfs/types.h"

namespace trainfs::client::clock_map_test {

constexpr size_t kLimit = 1000;

TEST_CASE("a full map evicts one element at a time, and not those in use", "[client]") {
  constexpr uint64_t kHot = 10;
  ClockMap<InodeId, int> map(kLimit);
  size_t hotMisses = 0, evictions = 0;
  for (uint64_t i = 0; i < 10 * kLimit; ++i) {
    int evicted = 0;
    hotMisses += map.use({i % kHot}, &evicted)++ == 0 ? 1 : 0;
    map.use({kHot + i}, &evicted) = 1;
    evictions += evicted != 0 ? 1 : 0;
    if (i >= kLimit) REQUIRE(map.size() == kLimit);
  }
  CHECK(hotMisses == kHot);
  CHECK(evictions == (9 * kLimit) + kHot);
}

TEST_CASE("a cycle that is a little too large still mostly hits", "[client]") {
  constexpr uint64_t kCycle = kLimit + (kLimit / 10);
  ClockMap<InodeId, int> map(kLimit);
  size_t misses = 0;
  for (uint64_t i = 0; i < 11 * kCycle; ++i) misses += map.use({i % kCycle})++ == 0 ? 1 : 0;
  CHECK(misses - kCycle < 10 * kCycle / 3);
}

}  // namespace trainfs::client::clock_map_test
