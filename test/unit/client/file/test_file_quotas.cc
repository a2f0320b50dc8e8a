// Writers and the room that quotas leave them.
#include <catch2/generators/catch_generators.hpp>
#include <map>

#include "client/cache/report_view.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::file_quotas_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

// Null: it waits for something.
std::optional<Result<size_t>> tryToWrite(FileFixture& f, uint64_t offset, std::string_view text,
                                         FileWrites::Writer writer = {}) {
  auto written = std::make_shared<std::optional<Result<size_t>>>();
  f.files.writes().write(f.inode, offset, std::as_bytes(std::span(text)), writer,
                         [written](Result<size_t> result) { *written = result; });
  f.script.answer("write");
  return *written;
}

TEST_CASE("a writer asks when his room is used up, and no sooner", "[client]") {
  FileFixture f;
  f.mds.node.room = 8192;
  f.openToWrite();
  f.write(0, "12345");
  f.write(0, "54321");  // over what is there already
  f.write(5, "67890");
  f.write(10, std::string(8182, 'x'));
  CHECK(f.script.asked().empty());

  CHECK(!tryToWrite(f, 8192, "x"));
  REQUIRE(f.script.asked() == Names{"report"});
  CHECK(f.lastReport().sizeBytes == 8192);
  CHECK(f.lastReport().stillWriting);
  f.mds.node.attributes.sizeBytes = f.mds.node.attributes.usedBytes = 8192;
  f.mds.node.room = 4096;
  f.script.answer("report");
  CHECK(f.script.answer("write"));
  f.write(8193, "yz");
}

TEST_CASE("a write without room is EDQUOT, unless quotas do not concern it", "[client]") {
  FileFixture f;
  f.mds.node.room = 0;
  f.openToWrite();
  Result<size_t> written(Errno(EINPROGRESS));
  f.files.writes().write(f.inode, 0, std::as_bytes(std::span("x", 1)), {},
                         [&](Result<size_t> result) { written = result; });
  REQUIRE(f.script.answer("report"));
  CHECK(written.errnoOrZero() == EDQUOT);
  CHECK(f.script.asked().empty());
  auto byRoot = tryToWrite(f, 0, "x", {.ignoresQuotas = true});
  REQUIRE(byRoot);
  CHECK(byRoot->ok());
}

TEST_CASE("bytes in a sparse file take whole blocks", "[client]") {
  FileFixture f;
  f.mds.node.room = 8192;
  f.openToWrite();
  f.write(100'000, "x");
  f.write(50'000, "x");
  CHECK(!tryToWrite(f, 0, "x"));
}

TEST_CASE("writers that wait for a grant together get the remaining quota once", "[client]") {
  FileFixture f;
  f.mds.node.room = 0;
  f.openToWrite();
  const uint64_t start = GENERATE(0, kBlockBytes);  // a file with a hole is measured on the OSTs
  const int freeBlocks = GENERATE(1, 2, 3);
  const std::string block(kAllocationBytes, 'x');
  REQUIRE(tryToWrite(f, start, block, {.ignoresQuotas = true}));
  f.layout.components[0].exists[start / kBlockBytes] = true;
  f.tell();
  std::map<int, int> errors;
  for (const uint64_t number : {1, 2, 3})
    f.files.writes().write(f.inode, start + (number * kAllocationBytes),
                           std::as_bytes(std::span(block)), {},
                           [&](Result<size_t> result) { ++errors[result.errnoOrZero()]; });
  const auto measure = [&] {
    f.data.objectUsedBytes = (1 + errors[0]) * kAllocationBytes;
    while (f.script.answer("stat")) continue;
  };
  measure();

  // Each grant is one block.
  const uint64_t limit = (1 + freeBlocks) * kAllocationBytes;
  Attributes& recorded = f.mds.node.attributes;
  while (!f.script.asked().empty()) {
    recorded.sizeBytes = std::max(recorded.sizeBytes, f.lastReport().sizeBytes);
    recorded.usedBytes = f.lastReport().usedBytes;
    f.mds.node.room = recorded.usedBytes < limit ? kAllocationBytes : 0;
    REQUIRE(f.script.answer("report"));
    f.script.answer("write");
    measure();
  }
  CHECK(errors[0] == freeBlocks);
  CHECK(errors[EDQUOT] == 3 - freeBlocks);
}

TEST_CASE("small writes cannot starve a write that needs the whole grant", "[client]") {
  using Verdict = QuotaRooms::Verdict;
  constexpr uint64_t kGrant = 100;
  const QuotaRooms::Owners owners{.uid = 1000};
  QuotaRooms rooms;
  QuotaRooms::Taken busy, waiting;
  const auto renewAndTakeSome = [&] {
    rooms.told(waiting, owners, waiting.totalBytes, kGrant);
    rooms.told(busy, owners, busy.totalBytes, kGrant);
    QuotaRooms::Claim small;
    REQUIRE(rooms.take(busy, owners, 1, small) == Verdict::kTaken);
  };
  QuotaRooms::Claim first, second;
  for (uint32_t round = 0; round <= QuotaRooms::kLostGrantsMax; ++round) {
    renewAndTakeSome();
    REQUIRE(rooms.take(waiting, owners, kGrant, first) == Verdict::kAskMds);
    REQUIRE(rooms.take(waiting, owners, kGrant, second) == Verdict::kAskMds);
  }
  renewAndTakeSome();
  CHECK(rooms.take(waiting, owners, kGrant, first) == Verdict::kTaken);
  CHECK(rooms.take(waiting, owners, kGrant, second) == Verdict::kAskMds);
  renewAndTakeSome();
  CHECK(rooms.take(waiting, owners, kGrant, second) == Verdict::kTaken);
}

TEST_CASE("a write waits for a grant that a write in flight holds, but not for ever", "[client]") {
  using Verdict = QuotaRooms::Verdict;
  constexpr uint64_t kGrant = 100;
  const QuotaRooms::Owners owners{.uid = 1000};
  QuotaRooms rooms;
  QuotaRooms::Taken slow, waiting;
  QuotaRooms::Claim inFlight, claim;
  rooms.told(slow, owners, 0, kGrant);
  REQUIRE(rooms.take(slow, owners, kGrant, inFlight) == Verdict::kTaken);
  std::chrono::milliseconds waited{};
  for (uint32_t round = 0; round <= QuotaRooms::kIdleRoundsMax; ++round) {
    REQUIRE(rooms.take(waiting, owners, 1, claim) == Verdict::kAskMds);
    waited += claim.pause();
    rooms.told(waiting, owners, 0, kGrant);
  }
  CHECK(std::chrono::round<std::chrono::seconds>(waited).count() == 1);

  SECTION("that write has used up the quota") {
    rooms.told(slow, owners, slow.totalBytes, 0);
    CHECK(rooms.take(waiting, owners, 1, claim) == Verdict::kExceeded);
  }
  SECTION("that write is stuck") {
    CHECK(rooms.take(waiting, owners, 1, claim) == Verdict::kTaken);
  }
  SECTION("another write overdraws the grant first") {
    QuotaRooms::Claim other = claim;
    REQUIRE(rooms.take(slow, owners, 1, other) == Verdict::kTaken);
    REQUIRE(rooms.take(waiting, owners, 1, claim) == Verdict::kAskMds);
    CHECK(claim.pause().count() == 0);
    CHECK(rooms.take(waiting, owners, 1, claim) == Verdict::kTaken);
  }
}

TEST_CASE("a withdrawn write asks for no further grant", "[client]") {
  FileFixture f;
  f.mds.node.room = 0;
  f.openToWrite();
  const std::string block(kAllocationBytes, 'x');
  const auto transfer = std::make_shared<Transfer>(nullptr, nullptr);
  std::map<int, int> errors;
  const auto count = [&](Result<size_t> result) { ++errors[result.errnoOrZero()]; };
  f.files.writes().write(f.inode, 0, std::as_bytes(std::span(block)), {}, count);
  f.files.writes().write(f.inode, 0, std::as_bytes(std::span(block)), {}, count, transfer);
  f.files.writes().withdraw(f.inode, *transfer);

  f.mds.node.room = kAllocationBytes;
  REQUIRE(f.script.answer("report"));
  REQUIRE(f.script.answer("report"));
  CHECK(errors[EINTR] == 1);
  CHECK(f.script.asked() == Names{"write"});
  f.script.answerAll();
  CHECK(errors[0] == 1);
}

TEST_CASE("a report leaves out a measurement that is outdated", "[client]") {
  FileFixture f;
  f.mds.node.room = kBlockBytes;
  f.openToWrite();
  const std::string block(kAllocationBytes, 'x');
  const auto measure = [&](uint64_t usedBytes) {
    Measured measured = ReportView(*f.inode).measureLocally().measured;
    measured.usedBytes = usedBytes;
    return measured;
  };
  const auto sentWith = [&](Measured measured) {
    f.files.reports().send(f.inode, true, measured, MdsClient::Urgency::kUrgent, [](Status) {});
    return f.lastReport().usedBytes;
  };
  f.write(0, block);
  const Measured early = measure(kAllocationBytes);

  SECTION("because a file without holes has grown") {
    f.write(kAllocationBytes, block);
    CHECK(sentWith(early) == 2 * kAllocationBytes);
  }
  SECTION("because a later one is on its way") {
    f.write(2 * kAllocationBytes, block);
    CHECK(sentWith(early) == kAllocationBytes);
    CHECK(sentWith(measure(2 * kAllocationBytes)) == 2 * kAllocationBytes);
    CHECK(sentWith(early) == 0);
  }
  SECTION("because the size was set") {
    f.write(2 * kAllocationBytes, block);
    ++f.mds.node.attributes.settings;
    f.inodes.take(*f.inode, f.mds.node, f.inodes.now());
    CHECK(sentWith(early) != kAllocationBytes);
  }
  f.script.answerAll();
}

// Thirty open files had thirty times the room.
TEST_CASE("all files of the same owners share their room", "[client]") {
  QuotaRooms rooms;
  QuotaRooms::Owners ada{.uid = 1000}, other{.uid = 1001};
  QuotaRooms::Taken one, two, foreign;
  const auto take = [&](QuotaRooms::Taken& file, const QuotaRooms::Owners& owners, uint64_t bytes) {
    QuotaRooms::Claim claim;
    return rooms.take(file, owners, bytes, claim) == QuotaRooms::Verdict::kTaken;
  };
  CHECK(take(one, ada, 1'000'000));
  rooms.told(one, ada, 0, 100);
  CHECK(take(one, ada, 60));
  CHECK(take(two, ada, 40));
  CHECK(!take(two, ada, 1));
  CHECK(take(foreign, other, 1'000'000));

  rooms.told(one, ada, one.totalBytes, 50);  // of which the other file's 40 are not known there
  CHECK(take(one, ada, 10));
  CHECK(!take(one, ada, 1));
  rooms.drop(two);
  CHECK(take(one, ada, 40));
  CHECK(!take(one, ada, 1));
  rooms.told(two, ada, 0, UINT64_MAX);
  CHECK(take(one, ada, 1'000'000));
}

}  // namespace trainfs::file_quotas_test
