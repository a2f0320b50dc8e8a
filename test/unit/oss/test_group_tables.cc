// What the members of a parity group do when their tables of checksums disagree.
#include <sys/resource.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <filesystem>
#include <vector>

#include "group_fixture.h"
#include "oss/parity/checksum_table.h"

namespace trainfs::oss::groups_test {

namespace {

ChecksumTable tableOf(const std::vector<uint64_t>& words) {
  ChecksumTable table(kGroupCode, {.first = 0, .end = 1});
  std::ranges::copy(words, table.words().begin());
  return table;
}

// While it exists, this process cannot make a file longer than that.
class FileSizeLimit {
 public:
  explicit FileSizeLimit(rlim_t bytes) : handler_(std::signal(SIGXFSZ, SIG_IGN)) {
    REQUIRE(getrlimit(RLIMIT_FSIZE, &before_) == 0);
    const rlimit limit{.rlim_cur = bytes, .rlim_max = before_.rlim_max};
    REQUIRE(setrlimit(RLIMIT_FSIZE, &limit) == 0);
  }
  FileSizeLimit(const FileSizeLimit&) = delete;
  FileSizeLimit& operator=(const FileSizeLimit&) = delete;
  ~FileSizeLimit() {
    setrlimit(RLIMIT_FSIZE, &before_);
    (void)std::signal(SIGXFSZ, handler_);
  }

 private:
  sighandler_t handler_;
  rlimit before_{};
};

// Only fragment 4 offers a table, and it is wrong. Fragment 5 has the right one, but no seal.
void sealWrongTable(GroupFixture& f, uint64_t block = 0) {
  f.writeWrongTable(4, kWrongChecksum, block);
  f.sealAll();
  f.loseSeal(5, /*isOpenAgain=*/false);
}

void checkHeals(GroupFixture& f) {
  for (int pass = 0; pass < 3; ++pass) {
    for (uint32_t i = 0; i < kSpareOst; ++i) {
      (void)f.repair(i);
      (void)f.compare(i);
    }
  }
  for (uint32_t i = 0; i < kSpareOst; ++i) CHECK(f.readsRight(i, i));
}

}  // namespace

TEST_CASE("the data fragments decide between tables that differ", "[oss][parity]") {
  const auto right = tableOf({1, 2, 3, 4}), zeros = tableOf({0, 0, 0, 0});
  const auto stored = tableOf({1, 2, 3, kUnknownChecksum});
  CHECK(ChecksumTable::merge(std::vector{zeros, right}, stored).at(0)[3] == 4);
  CHECK_FALSE(ChecksumTable::merge(std::vector{zeros}, stored).isKnown(0));
  CHECK_FALSE(ChecksumTable::merge(std::vector{right, tableOf({1, 2, 3, 5})}, stored).isKnown(0));
  CHECK(ChecksumTable::merge(std::vector{right}, tableOf({9, 2, 3, 4})).at(0)[0] == 1);
}

TEST_CASE("a checksum from a single table is unconfirmed", "[oss][parity]") {
  const auto table = tableOf({1, 2, 3, 4}), stored = tableOf({9, 2, 3, kUnknownChecksum});
  const auto merged = ChecksumTable::merge(std::vector{table}, stored);
  CHECK(merged.isUnconfirmed(0, 0));
  CHECK_FALSE(merged.isUnconfirmed(1, 0));
  CHECK(merged.isUnconfirmed(3, 0));
  CHECK_FALSE(ChecksumTable::merge(std::vector{table, table}, stored).isUnconfirmed(3, 0));
  const auto rival = merged.rival(0, tableOf({kUnknownChecksum, 2, 3, 5}).words());
  CHECK((rival && std::ranges::equal(rival->words(), tableOf({1, 2, 3, 5}).words())));
  CHECK_FALSE(merged.rival(0, tableOf({1, 7, 3, 5}).words()));
}

TEST_CASE("a block decides between tables that tie, unless it is zeros", "[oss][parity]") {
  const std::vector tables{tableOf({1, 2, 3, 4}), tableOf({1, 2, 3, kNoDataChecksum})};
  const auto tie = ChecksumTable::merge(tables, tableOf({1, 2, 3, kUnknownChecksum}));
  CHECK(tie.confirms(3, 0, 4));
  CHECK_FALSE(tie.confirms(3, 0, kNoDataChecksum));
  CHECK_FALSE(ChecksumTable::merge(tables, tableOf({1, 2, 3, kNoDataChecksum})).confirms(3, 0, 4));
}

TEST_CASE("a rebuild replaces a table only if its own checksum is no proof", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.corrupt(4, kTableBlock);
  f.corruptRecord(4);
  SECTION("the wrong table has got a new checksum") {
    f.loseSeal(5, /*isOpenAgain=*/false);
    f.loseChecksums(0);  // so the data fragments cannot replace it
    (void)f.repair(4);
    REQUIRE_FALSE(f.hasRightFile(4));
    (void)f.repair(5);
    REQUIRE(f.hasRightFile(5));
  }
  SECTION("a first rebuild of the wrong table is interrupted") {
    f.destroy(0);
    f.loseSeal(4, /*isOpenAgain=*/false);
    REQUIRE(f.wait(f.holder(4).store.dropRecord(GroupFixture::id(4))).ok());
    REQUIRE(f.wait(f.holder(4).store.sync(GroupFixture::id(4))).ok());
    f.restart(4);
    CHECK(f.repair(4).ok());
    REQUIRE(f.hasRightFile(4));
  }
  for (const uint32_t i : {0, 4}) {
    CHECK(f.repair(i).ok());
    CHECK(f.compare(i).ok());
  }
  for (uint32_t i = 0; i < kSpareOst; ++i) CHECK(f.readsRight(i, i));
}

TEST_CASE("a block that a wrong table has failed returns with a right table", "[oss][parity]") {
  GroupFixture f;
  sealWrongTable(f);
  f.corrupt(1, 0);  // so the parity cannot decide
  SECTION("after a scrub") {
    CHECK(f.compare(0).errnoOrZero() == EIO);
  }
  SECTION("after a rebuild in place") {
    f.corruptRecord(0);
    CHECK(f.repair(0).errnoOrZero() == EIO);
  }
  SECTION("after a rebuild without a file") {
    f.destroy(0);
    CHECK(f.repair(0).errnoOrZero() == EIO);
  }
  REQUIRE(f.readBlock(0, 0).errnoOrZero() == EIO);
  (void)f.repair(5);
  (void)f.compare(5);
  CHECK(f.hasRightFile(5));
  checkHeals(f);
}

TEST_CASE("the bytes of a failed block decide between tables without a decoding", "[oss][parity]") {
  GroupFixture f;
  sealWrongTable(f);
  f.corrupt(1, 0);
  REQUIRE(f.compare(0).errnoOrZero() == EIO);
  (void)f.repair(5);
  f.setState({1, 2}, MemberState::kOffline);
  (void)f.repair(0);
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a single table replaces another only after a decoding", "[oss][parity]") {
  GroupFixture f;
  sealWrongTable(f);
  f.corruptRecord(0);
  const bool hasCorruptRecord = GENERATE(false, true), canDecode = GENERATE(false, true);
  CAPTURE(hasCorruptRecord, canDecode);
  if (hasCorruptRecord)
    f.corruptRecord(5);
  else
    f.loseChecksums(5);
  if (!canDecode) f.destroy(1);
  (void)f.repair(5);
  CHECK(f.hasRightFile(5));
  // Other members read no block that fails its stored checksum.
  if (canDecode || hasCorruptRecord) checkHeals(f);
}

TEST_CASE("a single table does not replace a hole in another", "[oss][parity]") {
  GroupFixture f;
  sealWrongTable(f, /*block=*/9);
  f.corruptRecord(5);
  (void)f.repair(5);
  CHECK(f.hasRightFile(5));
  checkHeals(f);
}

TEST_CASE("a false hole in the tables zeroes no block", "[oss][parity]") {
  GroupFixture f;
  f.writeWrongTable(4, kNoDataChecksum);
  const bool isInBoth = GENERATE(false, true), canDecode = GENERATE(false, true);
  CAPTURE(isInBoth, canDecode);
  if (isInBoth) f.writeWrongTable(5, kNoDataChecksum);
  f.sealAll();
  if (!canDecode)
    for (const uint32_t i : {1, 2}) f.corrupt(i, 0);
  for (const uint32_t i : {0, 4, 5}) f.corruptRecord(i);
  for (const uint32_t i : {4, 5, 0, 4, 5, 0}) {
    (void)f.repair(i);
    (void)f.compare(i);
  }
  CHECK(f.hasRightFile(0));
  if (!canDecode)
    for (const uint32_t i : {1, 2}) f.corrupt(i, 0);  // as they were
  checkHeals(f);
}

TEST_CASE("the parity and a data block together overrule all tables", "[oss][parity]") {
  GroupFixture f;
  const uint64_t checksum = GENERATE(as<uint64_t>{}, kWrongChecksum, kNoDataChecksum);
  for (const uint32_t i : {4, 5}) f.writeWrongTable(i, checksum);
  f.sealAll();
  CHECK(f.compare(0).ok());
  CHECK(f.readsRight(0, 0));
  checkHeals(f);
}

TEST_CASE("wrong data blocks do not outvote equal tables", "[oss][parity]") {
  GroupFixture f;
  for (const uint32_t i : {0, 1, 2}) REQUIRE(f.write(i, Bytes(kBlockBytes, std::byte{1})) == 0);
  f.sealAll();
  for (const uint32_t i : {4, 5, 0}) (void)f.compare(i);
  CHECK(f.hasRightFile(4));
  CHECK(f.hasRightFile(5));
  CHECK(f.readBlock(0, 0).errnoOrZero() == EIO);
}

TEST_CASE("a short data fragment keeps the blocks that nothing else can give", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  std::filesystem::resize_file(f.pathOf(0), (4 * kBlockBytes) + 1);
  for (const uint32_t i : {1, 2}) f.corrupt(i, 0);
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a short data fragment stays while it cannot be extended", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  std::filesystem::resize_file(f.pathOf(0), (4 * kBlockBytes) + 1);
  for (const uint32_t i : {1, 2}) f.corrupt(i, 0);
  const Bytes before = f.fileOf(0);
  {
    const FileSizeLimit limit(f.fragments[0].size() - 1);
    CHECK(f.repair(0).errnoOrZero() == EROFS);
  }
  const bool isUnchanged = f.fileOf(0) == before;
  CHECK(isUnchanged);
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a stored checksum confirms the table that repairs its block", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.corrupt(4, kTableBlock);
  f.setState({0, 1}, MemberState::kOffline);
  (void)f.repair(4);
  CHECK(f.readsRight(4, 4));
}

}  // namespace trainfs::oss::groups_test
