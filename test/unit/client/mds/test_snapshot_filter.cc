// The client's own filter for the pages of an MDS that lists the directory of snapshots.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "client/mds/snapshot_filter.h"

namespace trainfs::client::snapshot_filter_test {
namespace {

constexpr uint64_t kNextStripe = 900;

// The cookie of a name is its length.
DirPage pageOf(const std::vector<std::string>& names, bool isPacked) {
  DirPage page{.next = kNextStripe};
  for (const auto& name : names) {
    if (isPacked)
      pack({.cookie = name.size(), .name = name}, page.names);
    else
      page.entries.push_back({name, name.size(), {}});
  }
  return page;
}

TEST_CASE("the filter removes only the name of the snapshots", "[client]") {
  const bool isPacked = GENERATE(false, true);
  auto page = pageOf({"a", ".snapshots", ".snapshots2"}, isPacked);
  REQUIRE(listsSnapshotsName(page));
  dropSnapshotsName(page);
  CHECK_FALSE(listsSnapshotsName(page));
  const auto wanted = pageOf({"a", ".snapshots2"}, isPacked);
  CHECK(page.names == wanted.names);
  CHECK(page.entries.size() == wanted.entries.size());
  CHECK(page.next == kNextStripe);
}

TEST_CASE("a page that the filter empties skips no entries", "[client]") {
  const bool isPacked = GENERATE(false, true);
  const bool isLast = GENERATE(false, true);
  auto page = pageOf({".snapshots"}, isPacked);
  page.end = isLast;
  dropSnapshotsName(page);
  CHECK(page.isEmpty());
  CHECK(page.next == (isLast ? kNextStripe : std::string(".snapshots").size()));
}

}  // namespace
}  // namespace trainfs::client::snapshot_filter_test
