#include <catch2/catch_test_macros.hpp>

#include "trainfs/base/spinner.h"

namespace trainfs::spinner_test {

using namespace std::chrono_literals;

struct Clock : std::chrono::steady_clock {
  static inline time_point present{1h};
  static time_point now() { return present; }
};

struct Spun {
  int found = 0;
  Clock::duration time{};
};

// Work comes a thousand times, each so long after the last; a look takes `look`.
Spun spin(Spinner<Clock>& spinner, Clock::duration gap, Clock::duration look = 20us) {
  Spun spun;
  for (int i = 0; i < 1000; ++i) {
    auto begun = Clock::present, comes = begun + gap;
    auto isThere = [&] { return std::exchange(Clock::present, Clock::present + look) >= comes; };
    spun.found += spinner.begins() && spinner.until(isThere);
    spun.time += Clock::present - begun;
    Clock::present = std::max(Clock::present, comes);
  }
  return spun;
}

TEST_CASE("a thread does not sleep between requests that follow each other closely") {
  Spinner<Clock> spinner(100), off(0);
  CHECK(spin(spinner, 40us).found == 999);
  CHECK(spin(off, 40us).time == 0s);
}

TEST_CASE("a thread that has little to do does not spin") {
  Spinner<Clock> spinner(100);
  CHECK(spin(spinner, 2ms).time == 0s);
}

TEST_CASE("spinning in vain takes little time, and is tried again") {
  Spinner<Clock> spinner(100);
  CHECK(spin(spinner, 500us).time < 500ms / 25);
  CHECK(spin(spinner, 40us).found > 900);
}

TEST_CASE("a thread that loses its processor when it spins sleeps instead") {
  Spinner<Clock> spinner(100);
  CHECK(spin(spinner, 40us, 3ms).time == 3ms);
}

TEST_CASE("nobody spins between large transfers") {
  Spinner<Clock> spinner(100);
  spin(spinner, 40us);
  spinner.moved(4096);
  CHECK(spinner.begins());
  spinner.moved(1 << 20);
  CHECK(!spinner.begins());
}

}  // namespace trainfs::spinner_test
