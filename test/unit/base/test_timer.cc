#include <catch2/catch_test_macros.hpp>

#include "trainfs/base/timer.h"

namespace trainfs::timer_test {

using namespace std::chrono_literals;

TEST_CASE("a timer counts in buckets of powers of two") {
  Timer timer;
  timer.add(500ns, false);
  timer.add(1us, false);
  timer.add(3us, true);
  timer.add(24h, false);
  timer.add(-1us, false);  // a clock that was set back
  CHECK(timer.count == 5);
  CHECK(timer.errors == 1);
  CHECK(timer.buckets[0] == 2);
  CHECK(timer.buckets[1] == 1);
  CHECK(timer.buckets[2] == 1);
  CHECK(timer.buckets[Timer::kBuckets - 1] == 1);
  CHECK(timer.longest == static_cast<uint64_t>(std::chrono::nanoseconds(24h).count()));
}

TEST_CASE("a timer tells the parts that are known, and no others") {
  Timer timer;
  timer.add(9us, false, {.queue = 1us, .wire = -1us, .disk = 5us});
  timer.add(9us, false, {.queue = 2us});
  std::string text;
  appendTimer(text, "read", timer);
  CHECK(text == "timer read 2 0 18000 9000 4:2 queue:3000 disk:5000\n");
}

}  // namespace trainfs::timer_test
