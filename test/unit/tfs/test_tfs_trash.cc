// The parts of `tfs trash` that need no mount.
#include <catch2/catch_test_macros.hpp>
#include <filesystem>

#include "lib/cpp/temp_dir.h"
#include "tfs/trash/trash_lines.h"
#include "tfs/trash/trash_place.h"

namespace trainfs::tfs::trash_test {

TrashLine fileOf(uint64_t removal, uint64_t timeNs, const std::string& path) {
  TrashLine line;
  line.removal = removal;
  line.firstNs = line.lastNs = timeNs;
  line.counts.files = 1;
  line.path = path;
  return line;
}

TEST_CASE("an ID of the trash is a removal, its first digits, or a version") {
  const auto version = parseTrashId(formatEntryId(fileOf(0xab, 17, "a")));
  REQUIRE(version);
  CHECK(version->wholeRemoval() == uint64_t{0xab});
  CHECK(version->timeNs == uint64_t{17});
  const auto prefix = parseTrashId("0A");
  REQUIRE(prefix);
  CHECK(!prefix->wholeRemoval());
  CHECK(prefix->matches(0x0a00'0000'0000'0001));
  CHECK(!prefix->matches(0xa));
  for (const char* wrong :
       {"", ".1", "a.", "a.b", "0x1", "-1", "0000000000000000", "00000000000000001"})
    CHECK(!parseTrashId(wrong));
}

TEST_CASE("--since of the trash takes a moment or a duration") {
  constexpr uint64_t kSecond = 1'000'000'000, kNow = 10'000 * kSecond;
  CHECK(parseTrashTime("2h", kNow) == 2'800 * kSecond);
  CHECK(parseTrashTime("1w", kNow) == uint64_t{0});
  CHECK(parseTrashTime("@77", kNow) == 77 * kSecond);
  CHECK(parseTrashTime("@99999999999999", kNow) > kNow);
  CHECK(!parseTrashTime("20270103", kNow));
  CHECK(!parseTrashTime("yesterday", kNow));
}

TEST_CASE("lines of the trash are merged by removal, and a full table keeps the newest") {
  RemovalTable table(4);
  table.add(fileOf(1, 30, "runs/7/a"));
  table.add(fileOf(2, 20, "other"));
  table.add(fileOf(1, 10, "runs/7/b"));
  const auto lines = table.newestLast();
  REQUIRE(lines.size() == 2);
  CHECK(lines[1].path == "runs/7");
  CHECK(describeTrashCounts(lines[1].counts) == "2 files and 0 directories (0 B)");
  CHECK(table.isComplete());
  for (uint64_t removal = 3; removal < 20; ++removal) table.add(fileOf(removal, removal, "x"));
  CHECK(!table.isComplete());
  CHECK(table.newestLast().size() <= 4);
  CHECK(table.newestLast().back().removal == 1);
}

TEST_CASE("a notice of the trash counts once, and remaining data is no failure") {
  TrashNotices notices(2);
  for (const char* path : {"a", "b", "a"}) notices.add({TrashNotice::kStillShared, path});
  CHECK(notices.count() == 2);
  CHECK(!notices.hasFailure());
  notices.add({TrashNotice::kExists, "a"});
  CHECK(notices.count() == 3);
  CHECK(notices.first().size() == 2);
  CHECK(notices.hasFailure());
}

TEST_CASE("a removed path is resolved as far as it exists, except for its last name") {
  const test::TempDir temporary;
  const std::string top = std::filesystem::canonical(temporary.path()).string();
  std::filesystem::create_directory(top + "/real");
  std::filesystem::create_symlink("real/gone", top + "/link");
  std::filesystem::create_symlink(top + "/loop", top + "/loop");
  CHECK(resolveRemovedPath(top + "/link") == top + "/link");
  CHECK(resolveRemovedPath(top + "//link") == top + "/link");
  CHECK(resolveRemovedPath(top + "/link/") == top + "/real/gone");
  CHECK(resolveRemovedPath(top + "/link/.") == top + "/real/gone");
  CHECK(resolveRemovedPath(top + "/link/a/./b") == top + "/real/gone/a/b");
  CHECK(resolveRemovedPath(top + "/link/../c") == top + "/real/c");
  CHECK(resolveRemovedPath("/..") == "/");
  CHECK_THROWS_AS(resolveRemovedPath(top + "/loop/a"), Failure);
}

}  // namespace trainfs::tfs::trash_test
