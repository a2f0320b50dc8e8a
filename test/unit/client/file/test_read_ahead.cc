// What is expected to be read next, and when what was read ahead counts.
#include <catch2/catch_get_random_seed.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <random>

#include "client/prefetch/file_order.h"
#include "client/prefetch/read_ahead.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::read_ahead_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

struct Watched {
  ReadPattern pattern;
  std::vector<FileRange> expected;
  uint64_t readBytes = 0, expectedBytes = 0, foundBytes = 0;

  // As the kernel asks for it: whole pages, a megabyte at a time.
  void read(uint64_t offset, uint64_t bytes) {
    uint64_t end = (offset + bytes + 4095) / 4096 * 4096;
    for (uint64_t at = offset / 4096 * 4096; at < end; at += kMiB)
      note({at, std::min(kMiB, end - at)});
  }
  void note(FileRange read) {
    auto covers = [&](FileRange range) {
      return range.offsetBytes <= read.offsetBytes && read.endBytes() <= range.endBytes();
    };
    readBytes += read.lengthBytes;
    if (std::ranges::any_of(expected, covers)) foundBytes += read.lengthBytes;
    for (auto next : pattern.note(read, {16 * kMiB, 16 * kMiB})) {
      expected.push_back(next.range);
      expectedBytes += next.range.lengthBytes;
    }
  }
};

// "old" is on its way.
struct Ahead : FileFixture {
  Statistics statistics;
  ReadAhead ahead{files.reads(), coherence, statistics};
  std::string got;
  std::byte into[3];
  bool retain = false;

  Ahead() {
    ahead.setWindow(256 * kKiB);
    openToWrite();
    write(0, "old");
    write(8 * kMiB, "end");
    ahead.fetch(inode, {{0, 3}});
  }
  ~Ahead() { script.answerAll(); }

  // Whether a server was asked for it.
  bool asks(ReadAhead::Reader reader = ReadAhead::Reader::kCached) {
    size_t before = script.asked().size();
    auto done = [this](Result<ReadAhead::Parts> parts) {
      if (parts) got.assign(static_cast<char*>(parts->front().iov_base), parts->front().iov_len);
    };
    ahead.read(inode, 0, into, reader, done, {}, retain);
    return script.asked().size() > before;
  }
};

TEST_CASE("records at equal distances are expected, whoever else reads") {
  auto [bytes, stride] = GENERATE(table<int64_t, int64_t>({{4096, 8192},
                                                           {65536, 1 << 20},
                                                           {65536, -(1 << 20)},
                                                           {100'000, 1'234'567},
                                                           {3'000'000, 10'000'000}}));
  uint64_t readers = GENERATE(1, 3, 8);
  CAPTURE(bytes, stride, readers);
  Watched file;
  for (int64_t n = 0; n < 100; ++n)
    for (uint64_t reader = 1; reader <= readers; ++reader)
      file.read(reader * reader * kGiB + n * stride, bytes);
  CHECK(file.foundBytes > file.readBytes * 9 / 10);
  CHECK(file.expectedBytes < file.readBytes * 2);
}

TEST_CASE("a run goes on although its requests overtake each other") {
  Watched file;
  for (uint64_t n = 0; n < 200; ++n) file.read((n ^ 1) * kMiB, kMiB);
  CHECK(file.foundBytes > 180 * kMiB);
  CHECK(file.expected.back().endBytes() == 216 * kMiB);
  CHECK(file.expectedBytes <= 216 * kMiB);
}

TEST_CASE("next to nothing is expected of a random reader") {
  std::mt19937 random(Catch::getSeed());
  uint64_t bytes = GENERATE(4 * kKiB, 128 * kKiB, 4 * kMiB);
  Watched file;
  for (int n = 0; n < 1000; ++n) file.read(random() % 16384 * bytes, bytes);
  CHECK(file.expectedBytes < file.readBytes / 50);
}

TEST_CASE("read-ahead for the page cache stops at what another reader has read") {
  ReadPattern pattern;
  const ReadPattern::Reach reach{.sequentialBytes = 16 * kMiB, .readerCaches = true};
  pattern.note({10 * kMiB, kMiB}, reach);
  uint64_t end = 0;
  for (uint64_t n = 0; n < 9; ++n)
    for (auto next : pattern.note({n * kMiB, kMiB}, reach)) end = next.range.endBytes();
  CHECK(end == 10 * kMiB);
}

TEST_CASE("files are expected in the order of the listing, of names, and of numbers") {
  std::mt19937 random(Catch::getSeed());
  std::vector<FileOrder::File> files;
  for (uint64_t n = 2; n < 502; ++n) files.push_back({InodeId{n}, std::to_string(n)});
  auto numbered = files;
  std::ranges::shuffle(files, random);
  FileOrder order(files);
  auto expected = [&](const std::vector<FileOrder::File>& reads) {
    std::unordered_set<InodeId> ahead;
    size_t found = 0;
    for (auto& file : reads) {
      found += ahead.contains(file.inode);
      for (auto& next : order.note(file.inode)) ahead.insert(next.inode);
    }
    return found;
  };
  SECTION("listing") {
    CHECK(expected(files) == 496);
  }
  SECTION("numbers") {
    CHECK(expected(numbered) == 496);
  }
  SECTION("names") {
    std::ranges::sort(files, {}, &FileOrder::File::name);
    CHECK(expected(files) == 496);
  }
  SECTION("none") {
    std::ranges::shuffle(files, random);
    CHECK(expected(files) < 50);
  }
}

TEST_CASE("what was read ahead is given once, also to who comes before it is there") {
  Ahead f;
  if (GENERATE(false, true)) f.script.answer("read");
  CHECK(!f.asks());
  f.script.answerAll();
  CHECK(f.got == "old");
  CHECK(f.asks());
}

TEST_CASE("what was read ahead or retained does not outlive a change") {
  Ahead f;
  f.script.answer("read");
  if (GENERATE(false, true)) {
    f.ahead.drop(kFile);
    f.ahead.setMemoryCache(64 * kMiB);
    f.retain = true;
    CHECK(f.asks(ReadAhead::Reader::kUncached));
    CHECK(!f.asks());  // it waits for the same request
    f.script.answerAll();
    f.ahead.drop(kFile);
    f.got.clear();
    CHECK(!f.asks());
    CHECK(std::exchange(f.got, "") == "old");
  }
  SECTION("a write") {
    f.write(0, "new");
  }
  SECTION("a write that fails") {
    f.data.error = EIO;
    f.files.writes().write(f.inode, 0, f.into, {}, [](auto) {});
    f.script.answerAll();
  }
  SECTION("a recall, after which the file is lent again") {
    f.inodes.recall({{Kept::kData, kFile}});
    f.inodes.take(*f.inode, f.mds.node, f.inodes.now());
  }
  SECTION("the end of the term") {
    f.coherence.forbid();
  }
  CHECK(f.asks());
  CHECK(f.got.empty());
}

TEST_CASE("a random page fault is not retained") {
  Ahead f;
  f.script.answer("read");
  f.ahead.drop(kFile);
  f.ahead.setMemoryCache(64 * kMiB);
  f.retain = true;
  CHECK(f.asks());
  f.script.answerAll();
  CHECK(f.got == "old");
  CHECK(f.statistics.memoryCacheBytes == 0);
  CHECK(f.asks());
}

TEST_CASE("what was read ahead does not overtake a killed caller's write") {
  Ahead f;
  f.script.answer("read");
  auto transfer = std::make_shared<Transfer>(nullptr, nullptr);
  f.files.writes().write(f.inode, 0, std::as_bytes(std::span("new", 3)), {}, [](auto) {}, transfer);
  f.files.writes().withdraw(f.inode, *transfer);
  f.asks();
  f.script.answerAll();
  CHECK(f.got == "new");
}

TEST_CASE("who waits for a piece that does not come reads by himself") {
  Ahead f;
  REQUIRE(!f.asks());
  SECTION("it fails") {
    f.data.error = EIO;
    f.script.answer("read");
    f.data.error = 0;
  }
  SECTION("it is late") {
    f.ahead.dropOld();
    f.ahead.dropOld();
    CHECK(f.data.withdrawals == 1);
  }
  f.script.answerAll();
  CHECK(f.got == "old");
  CHECK(f.statistics.bytesFoundAhead == 0);
}

TEST_CASE("what is read ahead has its bound, also when nobody wants it any more") {
  Ahead f;
  f.ahead.fetch(f.inode, {{kMiB, kGiB}});
  CHECK(f.script.asked().size() == 4);
  f.ahead.drop(kFile);
  f.ahead.fetch(f.inode, {{kMiB, kGiB}});
  CHECK(f.script.asked().size() == 4);
  f.script.answerAll();
  f.ahead.fetch(f.inode, {{0, 3}});
  CHECK(f.script.asked().size() == 1);
  CHECK(f.asks(ReadAhead::Reader::kDirect));
}

TEST_CASE("the limit of read-ahead grows with the memory, unless the window was lowered") {
  Ahead f;
  f.script.answerAll();
  f.write(90 * kMiB, "end");
  f.ahead.drop(kFile);
  auto [windowBytes, memoryBytes, pieces] = GENERATE(table<uint64_t, uint64_t, size_t>(
      {{4 * kMiB, kGiB, 64}, {4 * kMiB, 5 * kGiB, 80}, {kMiB, 8 * kGiB, 16}}));
  f.ahead.setWindow(windowBytes, memoryBytes);
  f.ahead.fetch(f.inode, {{kMiB, kGiB}});
  CHECK(f.statistics.bytesReadAhead == 3 + pieces * kMiB);
  f.data.error = EIO;  // saves copying them
}

}  // namespace trainfs::read_ahead_test
