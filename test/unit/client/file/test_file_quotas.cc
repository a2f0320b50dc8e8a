// Writers and the room that quotas leave them.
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

// Thirty open files had thirty times the room.
TEST_CASE("all files of the same owners share their room", "[client]") {
  QuotaRooms rooms;
  QuotaRooms::Owners ada{.uid = 1000}, other{.uid = 1001};
  QuotaRooms::Taken one, two, foreign;
  CHECK(rooms.take(one, ada, 1'000'000));
  rooms.told(one, ada, 0, 100);
  CHECK(rooms.take(one, ada, 60));
  CHECK(rooms.take(two, ada, 40));
  CHECK(!rooms.take(two, ada, 1));
  CHECK(rooms.take(foreign, other, 1'000'000));

  auto reported = one.bytes;
  rooms.told(one, ada, reported, 50);  // of which the other file's 40 are not known there
  CHECK(rooms.take(one, ada, 10));
  CHECK(!rooms.take(one, ada, 1));
  rooms.drop(two);
  CHECK(rooms.take(one, ada, 40));
  CHECK(!rooms.take(one, ada, 1));
  rooms.told(two, ada, 0, UINT64_MAX);
  CHECK(rooms.take(one, ada, 1'000'000));
}

}  // namespace trainfs::file_quotas_test
