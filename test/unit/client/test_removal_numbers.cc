// The numbers that group removals in the trash.
#include <catch2/catch_test_macros.hpp>

#include "client/base/removal_numbers.h"

namespace trainfs::client::removal_numbers_test {

using std::chrono::minutes;
constexpr BootClock::time_point kStart{};

TEST_CASE("each process and user has a removal number until it pauses", "[client]") {
  RemovalNumbers numbers;
  const uint64_t first = numbers.numberOf({7, 1000}, kStart, true);
  CHECK(first != 0);
  CHECK(numbers.numberOf({8, 1000}, kStart, true) != first);
  CHECK(numbers.numberOf({7, 1001}, kStart, true) != first);
  CHECK(numbers.numberOf({7, 1000}, kStart + minutes(4), true) == first);
  CHECK(numbers.numberOf({7, 1000}, kStart + minutes(8), true) == first);
  CHECK(numbers.numberOf({7, 1000}, kStart + minutes(13), true) != first);
}

TEST_CASE("a rename that replaces nothing does not prolong a removal", "[client]") {
  RemovalNumbers numbers;
  const uint64_t first = numbers.numberOf({}, kStart, true);
  CHECK(numbers.numberOf({}, kStart + minutes(4), false) == first);
  CHECK(numbers.numberOf({}, kStart + minutes(6), true) != first);
}

TEST_CASE("a busy process keeps its removal number among many short ones", "[client]") {
  RemovalNumbers numbers;
  const uint64_t first = numbers.numberOf({1, 0}, kStart, true);
  bool isKept = true;
  for (size_t i = 0; i < 3 * RemovalNumbers::kProcessesMax; ++i) {
    numbers.numberOf({static_cast<int>(i) + 2, 0}, kStart, true);
    isKept = isKept && numbers.numberOf({1, 0}, kStart, true) == first;
  }
  CHECK(isKept);
}

}  // namespace trainfs::client::removal_numbers_test
