// The times of local changes.
#include <catch2/catch_test_macros.hpp>

#include "client/dirops/change_clock.h"

namespace trainfs::client::change_clock_test {

TEST_CASE("a local change has the node's time if the MDS's clock may show it", "[client]") {
  using std::chrono::seconds;
  const auto sentAt = ChangeClock::Clock::now(), now = sentAt + seconds(5);
  ChangeClock clock;
  clock.note({{100, 0}, sentAt, sentAt + seconds(4)});  // so it shows 101 to 105 now
  CHECK(clock.next({90, 0}, now).seconds == 101);
  CHECK(clock.next({106, 0}, now).seconds == 101);
  CHECK(clock.next({104, 0}, now).seconds == 104);
  CHECK(clock.next({102, 0}, now).seconds == 104);
  clock.noteRetimed(now);
  CHECK(clock.next({104, 0}, now).seconds == 101);
}

}  // namespace trainfs::client::change_clock_test
