#include <catch2/catch_test_macros.hpp>

#include "library/base/options.h"

namespace trainfs::options_test {

using namespace trainfs::library;

TEST_CASE("options of the library take ordinary spellings", "[library]") {
  Options options;
  REQUIRE(parseOptions(" a,b:7000:/fs/x//y/ ",
                       "RO, soft = True,noatime=off,,soft_timeout=2min,readahead_kb=16M,key=/K",
                       options)
              .empty());
  CHECK(options.source.servers.size() == 2);
  CHECK(options.mountPoint == "/mnt/fs/x/y");
  CHECK((options.readOnly && options.soft && options.updatesAtime));
  CHECK(options.softTimeoutSeconds == 120);
  CHECK(options.readaheadKib == 16384);
  CHECK(options.keyFile == "/K");
}

TEST_CASE("the data caches of the library are off unless options turn them on", "[library]") {
  Options options;
  REQUIRE(parseOptions("a:/fs", "", options).empty());
  CHECK((options.memoryCache.value == 0 && options.cacheDirectory.empty()));
  REQUIRE(parseOptions("a:/fs", "memory_cache=1G,cache_dir=/nvme,cache_size=2G", options).empty());
  CHECK((options.memoryCache.value == 1U << 30 && !options.memoryCache.isPercent));
  CHECK((options.cacheDirectory == "/nvme" && options.cacheBytes == 2U << 30));
}

TEST_CASE("an invalid option of the library is named", "[library]") {
  for (const std::string option :
       {"writeback", "soft=maybe", "data_workers=0", "data_workers", "key=", "mountpoint=mnt"}) {
    Options options;
    CAPTURE(option);
    CHECK(parseOptions("a:/fs", option, options).find(option.substr(0, option.find('='))) !=
          std::string::npos);
  }
  Options options;
  CHECK_FALSE(parseOptions("a:/fs/../other", "", options).empty());
}

}  // namespace trainfs::options_test
