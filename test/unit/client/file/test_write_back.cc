// Writes that are answered from memory: when, and what waits for them.
#include <catch2/catch_get_random_seed.hpp>
#include <random>

#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::write_back_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

// Both objects are there.
struct Writing : FileFixture {
  Writing() {
    layout.components[0].exists = {true, true};
    tell();
    openToWrite();
  }
  ~Writing() { script.answerAll(); }

  // Whether it is answered at once.
  bool hold(uint64_t offset, std::string text) {
    auto kept = std::make_shared<std::string>(std::move(text));
    auto answered = std::make_shared<bool>(false);
    files.writes().write(inode, offset, std::as_bytes(std::span(*kept)), {.mayBeHeldBack = true},
                         [kept, answered](Result<size_t> written) { *answered = written.ok(); });
    return *answered;
  }
  int flush() {
    int error = EINPROGRESS;
    files.syncs().flush(inode, true, handle, [&](Status status) { error = status.errnoOrZero(); });
    script.answerAll();
    return error;
  }
};

constexpr auto kIgnored = [](auto) {};

TEST_CASE("small writes become one for each stripe, all at once") {
  Writing f;
  for (uint64_t at = 0; at < 4 * kBlockBytes; at += 1000)
    REQUIRE(f.hold(at, std::string(1000, 'x')));
  CHECK(f.script.asked().empty());
  CHECK(f.present().sizeBytes == 263'000);
  f.files.syncs().sync(f.inode, f.handle, kIgnored);
  CHECK(f.script.asked() == Names{"write", "write"});
  f.script.answer("write");
  CHECK(f.script.asked() == Names{"write"});
  f.script.answer("write");
  CHECK(f.script.asked() == Names{"sync"});
}

TEST_CASE("no server hears of a file before what is held of it is written") {
  Writing f;
  REQUIRE(f.hold(0, "held"));
  std::byte into[4];
  SECTION("read") {
    f.files.reads().read(f.inode, 0, into, kIgnored);
  }
  SECTION("seek") {
    f.files.reads().seek(f.inode, 0, Sought::kHole, kIgnored);
  }
  SECTION("punch") {
    f.files.changes().punch(f.inode, {0, 2}, false, kIgnored);
  }
  SECTION("extend") {
    f.files.changes().extend(f.inode, 100, kIgnored);
  }
  SECTION("truncate") {
    f.files.changes().setAttributes(f.inode, {}, {.inode = kFile, .mask = kSetSize}, kIgnored);
  }
  SECTION("recall") {
    f.files.reports().reportUrgently(f.inode, kIgnored);
  }
  SECTION("last close") {
    f.files.handles().close(f.inode, true);
  }
  SECTION("synchronous write") {
    f.files.writes().write(f.inode, 3, std::as_bytes(std::span("over")), {}, kIgnored);
  }
  CHECK(f.script.asked() == Names{"write"});
  f.script.answer("write");
  CHECK(innerState(*f.inode).held.empty());
  CHECK(f.script.asked().size() == 1);
  f.script.answerAll();
}

TEST_CASE("writes go through unless they are small, and the client is alone with the file") {
  Writing f;
  std::string text = "through";
  SECTION("large") {
    text.resize(WriteBack::kWriteBytesMax + 1);
  }
  SECTION("recalled") {
    f.inodes.recall({{Kept::kData, kFile}});
  }
  SECTION("others keep pages") {
    f.inodes.tellWrites(kFile);
  }
  SECTION("the term is over") {
    f.coherence.trustUntil(BootClock::time_point::min());
  }
  SECTION("no object yet") {
    f.layout.components[0].exists = {false, true};
    f.tell();
    f.inodes.takeLayout(*f.inode, f.mds.node);
  }
  CHECK(!f.hold(0, text));
  CHECK(f.script.asked() == Names{"write"});
}

TEST_CASE("a writer waits for OSTs that do not take what is held") {
  Writing f;
  uint64_t end = 0;
  while (end < 64 * kMiB && f.hold(end, std::string(kBlockBytes, 'x'))) end += kBlockBytes;
  CHECK(end > 8 * kMiB);
  CHECK(end <= WriteBack::kHeldOfFileMax * kHeldWindowBytes);
}

TEST_CASE("why an OST has refused what was held is told at close, once") {
  Writing f;
  REQUIRE(f.hold(0, "held"));
  f.data.error = ENOSPC;
  f.files.reports().reportInPassing(f.inode);
  f.script.answerAll();
  CHECK(!f.hold(4, "more"));
  CHECK(f.flush() == ENOSPC);
  CHECK(f.flush() == 0);
}

TEST_CASE("what was held in an evicted session is neither written nor reported") {
  Writing f;
  REQUIRE(f.hold(0, "late"));
  f.files.writeBack().lose(0);
  f.files.reports().reportInPassing(f.inode);
  CHECK(f.mds.executed.empty());
  f.files.reports().loseUnreported(0);
  CHECK(f.flush() == EIO);
  CHECK(f.flush() == 0);
  CHECK(f.data.objects.empty());
  REQUIRE(f.hold(0, "anew"));
  CHECK(f.flush() == 0);
  CHECK(f.read(0, 4) == "anew");
}

TEST_CASE("random writes that may be held back make the file that they would without") {
  Writing f;
  std::mt19937 random(Catch::getSeed());
  std::string expected(3 * kMiB, '\0');
  uint64_t at = 0, size = 0;
  for (int i = 0; i < 500; ++i) {
    std::string text(1 + random() % (1 << random() % 18), static_cast<char>(1 + i % 100));
    if (random() % 8 == 0 || at + text.size() > expected.size())
      at = random() % (expected.size() - text.size());
    expected.replace(at, text.size(), text);
    if (!f.hold(at, text)) f.script.answerAll();
    size = std::max(size, at += text.size());
  }
  REQUIRE(f.flush() == 0);
  CHECK((f.read(0, expected.size()) == expected.substr(0, size)));
}

}  // namespace trainfs::write_back_test
