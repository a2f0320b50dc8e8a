#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "oss/chain/resync_cursor.h"

namespace trainfs::oss::resync_cursor_test {

ResyncCursor cursorAt(uint64_t inode, uint32_t epoch, WorkerShare share) {
  return {.ost = 7, .epoch = epoch, .share = share, .isNew = true, .upTo = {.inode = {inode}}};
}

TEST_CASE("a stored resync cursor of version 1 is read, and only under its verifier") {
  using std::string_literals::operator""s;
  const std::string stored =
      "\x01\x09\0\0\0\0\0\0\0\x07\0\0\0\x05\0\0\0\x01\0\x04\0\x01\0\0\0"
      "\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\0"s;
  const ResyncCursor cursor = cursorAt(0x102, 5, {1, 4});
  CHECK(encodeCursor(9, cursor) == stored);
  CHECK(decodeCursor(9, stored) == cursor);
  CHECK(!decodeCursor(8, stored));
  CHECK(!decodeCursor(9, "\x02" + stored.substr(1)));
  CHECK(!decodeCursor(9, stored.substr(1)));
  CHECK(!decodeCursor(9, encodeCursor(9, cursorAt(1, 5, {4, 4}))));
}

TEST_CASE("the cursors of another number of workers count as far as all of them reach") {
  std::vector<ResyncCursor> cursors{cursorAt(50, 3, {0, 2}), cursorAt(40, 2, {0, 2})};
  CHECK(furthestCursor(cursors, {0, 2}) == cursors[0]);
  CHECK(!furthestCursor(cursors, {1, 2}));
  CHECK(!furthestCursor(cursors, {0, 1}));

  cursors.push_back(cursorAt(30, 4, {1, 2}));
  const auto common = furthestCursor(cursors, {2, 3}).value_or(ResyncCursor{});
  CHECK(common.upTo.inode.value == 30);
  CHECK(common.epoch == 3);
}

}  // namespace trainfs::oss::resync_cursor_test
