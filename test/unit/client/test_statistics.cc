#include <catch2/catch_test_macros.hpp>

#include "client/base/statistics.h"

namespace trainfs::statistics_test {

using namespace trainfs::client;
using namespace std::chrono_literals;

TEST_CASE("the text of the statistics names every kind of request") {
  Statistics statistics;
  statistics.of(RequestKind::kRead).add(3us, true);
  statistics.of(RequestKind::kRead).bytes += 7;
  auto text = statistics.text();
  CHECK(text.find("counter bytes.read 7\n") != text.npos);
  CHECK(text.find("timer request.read 1 1 3000 3000 2:1 bytes:7\n") != text.npos);
  for (auto name : kMdsCallNames) CHECK(!name.empty());
  for (auto name : kRequestNames) {
    INFO(name);
    CHECK(!name.empty());
    CHECK(text.find("timer request." + std::string(name) + " ") != text.npos);
  }
}

}  // namespace trainfs::statistics_test
