#include <catch2/catch_test_macros.hpp>
#include <vector>

#include "client/cache/pending_writes.h"

namespace trainfs::client::pending_writes_test {

struct WritesFixture {
  using enum PendingWrites::Source;
  PendingWrites writes;
  std::vector<int> started;

  PendingWrites::Ticket begin(int number, FileRange range, PendingWrites::Source source) {
    return writes.begin(range, source, makeWaiter([this, number] { started.push_back(number); }));
  }
  void read(int number, FileRange range, bool fillsPages) {
    writes.beforeRead(range, fillsPages, makeWaiter([this, number] { started.push_back(number); }));
  }
  void finish(PendingWrites::Ticket write) {
    writes.stored(write);
    writes.visible(write);
  }
  std::vector<FileRange> writtenBackOf(FileRange range) {
    const auto write = begin(0, range, kMapping);
    auto parts = write->parts;
    finish(write);
    return parts;
  }
};

TEST_CASE_METHOD(WritesFixture,
                 "pending writes: write-back and writes of one range keep their order",
                 "[client]") {
  const auto first = begin(1, {0, 4096}, kMapping);
  const auto second = begin(2, {10, 1}, kCall);
  const auto elsewhere = begin(3, {4096, 1}, kCall);
  read(4, {0, 4096}, true);
  CHECK(started == std::vector{1, 3});
  finish(first);
  CHECK(started == std::vector{1, 3, 2});
  finish(second);
  CHECK(started == std::vector{1, 3, 2, 4});
  finish(elsewhere);
  CHECK(writes.isIdle());
}

TEST_CASE_METHOD(WritesFixture, "pending writes: write-back spares a write until its page is read",
                 "[client]") {
  const FileRange page{0, 4096};
  finish(begin(1, {10, 5}, kShieldedCall));
  CHECK(writtenBackOf(page) == std::vector<FileRange>{{0, 10}, {15, 4081}});
  read(2, page, false);
  finish(begin(3, {10, 2}, kCall));
  CHECK(writtenBackOf(page) == std::vector<FileRange>{{0, 12}, {15, 4081}});
  read(4, page, true);
  CHECK(writtenBackOf(page) == std::vector{page});
  CHECK(writes.isIdle());
}

TEST_CASE_METHOD(WritesFixture, "pending writes: the oldest shields end at the limit", "[client]") {
  for (uint64_t at = 0; at <= 2 * PendingWrites::kShieldsMax; at += 2)
    finish(begin(1, {at, 1}, kShieldedCall));
  CHECK(writtenBackOf({0, 3}) == std::vector<FileRange>{{0, 2}});
}

TEST_CASE_METHOD(WritesFixture,
                 "pending writes: fsync waits for other clients, truncation does not", "[client]") {
  const auto write = begin(1, {0, 4096}, kMapping);
  writes.afterWriteBacks(PendingWrites::Stage::kVisible, [&] { started.push_back(3); });
  writes.afterWriteBacks(PendingWrites::Stage::kStored, [&] { started.push_back(2); });
  writes.markOverdue(write);
  CHECK(writes.anyOverdue());
  writes.stored(write);
  CHECK(started == std::vector{1, 2});
  CHECK_FALSE(writes.anyOverdue());
  writes.visible(write);
  CHECK(started == std::vector{1, 2, 3});
}

}  // namespace trainfs::client::pending_writes_test
