#include <catch2/catch_test_macros.hpp>

#include "trainfs/base/host_port.h"
#include "trainfs/base/values.h"

namespace trainfs::values_test {

TEST_CASE("booleans have four spellings in any letter case", "[values]") {
  for (const char* text : {"on", "YES", "True", "1"}) CHECK(parseBoolean(text) == true);
  for (const char* text : {"OFF", "no", "false", "0"}) CHECK(parseBoolean(text) == false);
  for (const char* text : {"", "2", "of", "nope"}) CHECK_FALSE(parseBoolean(text).has_value());
}

TEST_CASE("a leading zero does not mean octal", "[values]") {
  CHECK(parseUnsigned("010") == 10U);
  CHECK(parseUnsigned("0008") == 8U);
  CHECK(parseUnsigned("0x10") == 16U);
  CHECK(parseSize("010G") == uint64_t{10} << 30);
  CHECK(parseQuantity("010m", ValueUnit::kSeconds) == 600U);
  for (const char* text : {"", "0x", "-1", "1 0", "1,000", "1e3", "18446744073709551616"})
    CHECK_FALSE(parseUnsigned(text));
}

TEST_CASE("a quantity is converted to the option's unit and never rounded", "[values]") {
  CHECK(parseQuantity("4096", ValueUnit::kKibibytes) == 4096U);
  for (const char* text : {"4M", "4m", "4MB", "4Mi", "4 MiB", "4096k"})
    CHECK(parseQuantity(text, ValueUnit::kKibibytes) == 4096U);
  CHECK(parseQuantity("1.5T", ValueUnit::kGibibytes) == 1536U);
  for (const char* text : {"90", "90s", "1.5m", "1m30s", "1 min 30 sec", "90000ms"})
    CHECK(parseQuantity(text, ValueUnit::kSeconds) == 90U);
  CHECK(parseQuantity("2w", ValueUnit::kDays) == 14U);
  for (const char* text : {"500ms", "1.5", "1M", "1m30", "s", "4G", "99999999999w"})
    CHECK_FALSE(parseQuantity(text, ValueUnit::kSeconds));
  for (const char* text : {"1.5k", "2048.0", "10s", "16E"})
    CHECK_FALSE(parseQuantity(text, ValueUnit::kKibibytes));
  CHECK_FALSE(parseQuantity("4k", ValueUnit::kNone));
}

TEST_CASE("a listen address without a host means all addresses", "[values]") {
  HostPort at;
  REQUIRE(parseListenAddress(":9100", 1, at));
  CHECK(hostPortText(at) == "*:9100");
  REQUIRE(parseListenAddress("::1", 1, at));
  CHECK(hostPortText(at) == "[::1]:1");
  CHECK_FALSE(parseListenAddress(":", 1, at));
}

}  // namespace trainfs::values_test
