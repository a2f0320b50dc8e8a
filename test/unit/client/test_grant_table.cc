// The table of grants: pins, its bound, and shared requests.
#include <catch2/catch_test_macros.hpp>

#include <cerrno>
#include <functional>
#include <utility>
#include <vector>

#include "client/base/grant_table.h"

namespace trainfs::grant_table_test {

using namespace trainfs::client;

constexpr InodeId kGrantedFile{77};
constexpr auth::Grant kToRead = 0x100 | auth::kGrantRead;
constexpr auth::Grant kToReadAndWrite = 0x200 | auth::kGrantRead | auth::kGrantWrite;

TEST_CASE("an object grant serves one generation, and replaces the file grant for writes",
          "[client]") {
  constexpr auth::Grant kObjectsToWrite = 0x400 | auth::kGrantWrite;
  const ObjectId first{kGrantedFile, 1}, second{kGrantedFile, 2};
  GrantTable table;
  table.addObjects({kGrantedFile, 1, auth::kGrantRead}, kToRead);
  CHECK(table.find(first, auth::kGrantRead) == kToRead);
  CHECK(table.find(second, auth::kGrantRead) == 0);
  table.add(kGrantedFile, kToReadAndWrite);
  CHECK(table.find(second, auth::kGrantWrite) == kToReadAndWrite);
  table.addObjects({kGrantedFile, 1, auth::kGrantWrite}, kObjectsToWrite);
  CHECK(table.find(first, auth::kGrantWrite) == kObjectsToWrite);
  CHECK(table.find(second, auth::kGrantWrite) == 0);
  CHECK(table.find(second, auth::kGrantRead) == kToReadAndWrite);
  table.forget(0);
  CHECK(table.find(first, auth::kGrantRead) == 0);
  CHECK(table.find(first, auth::kGrantWrite) == 0);
}

TEST_CASE("only a pinned file keeps its grant after a chmod", "[client]") {
  GrantTable table;
  table.add(kGrantedFile, kToRead);
  table.pin(kGrantedFile);
  table.pin(kGrantedFile);
  CHECK(table.find(kGrantedFile) == kToRead);
  table.add(kGrantedFile, kToReadAndWrite);
  table.unpin(kGrantedFile);
  table.add(kGrantedFile, kToRead);
  table.add(kGrantedFile, 0);
  CHECK(table.find(kGrantedFile) == kToReadAndWrite);
  table.unpin(kGrantedFile);
  CHECK(table.find(kGrantedFile) == kToReadAndWrite);
  table.add(kGrantedFile, 0);
  CHECK(table.find(kGrantedFile) == 0);
}

TEST_CASE("a new session voids the grants of its MDT, but not the pins", "[client]") {
  GrantTable table;
  table.pin(kGrantedFile);
  table.add(kGrantedFile, kToReadAndWrite);
  table.forget(kGrantedFile.birthMdt() + 1);
  CHECK(table.find(kGrantedFile) == kToReadAndWrite);
  table.forget(kGrantedFile.birthMdt());
  CHECK(table.find(kGrantedFile) == 0);
  table.add(kGrantedFile, kToRead);
  table.add(kGrantedFile, 0);
  CHECK(table.find(kGrantedFile) == kToRead);
}

TEST_CASE("a full table evicts only grants that are not pinned", "[client]") {
  constexpr uint64_t kFirst = 1000, kAdded = 2'200'000;
  GrantTable table;
  table.pin(kGrantedFile);
  table.add(kGrantedFile, kToRead);
  for (uint64_t i = 0; i < kAdded; ++i) table.add({kFirst + i}, kToRead);
  uint64_t kept = 0;
  for (uint64_t i = 0; i < kAdded; ++i) kept += table.find({kFirst + i}) != 0 ? 1 : 0;
  CHECK(kept == uint64_t{2} << 20);
  CHECK(table.find(kGrantedFile) == kToRead);
}

TEST_CASE("fetches of one grant share a request and its result", "[client]") {
  GrantTable table;
  std::vector<int> errors;
  const auto fetch = [&] {
    table.fetch(kGrantedFile, [&](Status status) { errors.push_back(status.errnoOrZero()); });
  };
  fetch();  // there is no MDS
  std::vector<std::function<void(Result<FetchedGrants>)>> requests;
  table.setSource(
      [&](const auto& /*wanted*/, auto answer) { requests.push_back(std::move(answer)); });
  fetch();
  requests.at(0)(FetchedGrants{});
  fetch();
  requests.at(1)(Errno(EIO));
  fetch();
  fetch();
  REQUIRE(requests.size() == 3);
  requests.at(2)(FetchedGrants{kToRead});
  CHECK(errors == std::vector{EACCES, EACCES, EIO, 0, 0});
  CHECK(table.find(kGrantedFile) == kToRead);
}

}  // namespace trainfs::grant_table_test
