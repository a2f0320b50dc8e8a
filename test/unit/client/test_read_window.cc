// Read-ahead fits the link, and starts early for archives and for records of one length.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <deque>
#include <utility>

#include "client/prefetch/read_pattern.h"
#include "client/prefetch/read_window.h"

namespace trainfs::read_window_test {

using client::ReadPattern;
using client::ReadWindow;
using std::chrono::milliseconds;

constexpr uint64_t kRequestBytes = 128 * kKiB;

// The kernel, as it fills its page cache.
struct CachedReader {
  uint64_t fileBytes;
  ReadPattern pattern = {};
  FileRange expected = {};  // of the present run
  uint64_t readBytes = 0, expectedBytes = 0, misses = 0;

  void request(FileRange range) {
    readBytes += range.lengthBytes;
    if (range.offsetBytes < expected.offsetBytes || range.endBytes() > expected.endBytes())
      ++misses;
    const ReadPattern::Reach reach{
        .sequentialBytes = 4 * kMiB, .readerCaches = true, .fileBytes = fileBytes};
    for (const auto& next : pattern.note(range, reach)) {
      expected = {range.offsetBytes, next.range.endBytes() - range.offsetBytes};
      expectedBytes += next.range.lengthBytes;
    }
  }
  void read(uint64_t offset, uint64_t bytes) {
    for (uint64_t at = 0; at < bytes; at += kRequestBytes) request({offset + at, kRequestBytes});
  }
  void readIndex() { request({fileBytes - (4 * kKiB), 4 * kKiB}); }
  // No four of these are at equal distances.
  void readScattered(uint64_t count, uint64_t bytes) {
    for (uint64_t n = 1; n <= count; ++n) read(n * n * 16 * kMiB, bytes);
  }
};

TEST_CASE("the window grows with the latency, but not with the queue") {
  const int64_t roundTripMs = GENERATE(0, 2, 20, 100);
  ReadWindow window;
  ReadWindow::Clock::time_point now;
  ReadWindow::Clock::time_point linkFreeAt;
  std::deque<std::pair<ReadWindow::Request, ReadWindow::Clock::time_point>> inFlight;
  for (int n = 0; n < 5000; ++n) {
    while (inFlight.size() < std::max<uint64_t>(4, window.bytes() / kMiB)) {
      // The link carries one MiB in a millisecond.
      linkFreeAt = std::max(linkFreeAt, now + milliseconds(roundTripMs)) + milliseconds(1);
      inFlight.emplace_back(window.send(now), linkFreeAt);
    }
    now = inFlight.front().second;
    window.arrive(inFlight.front().first, kMiB, now);
    inFlight.pop_front();
  }
  const uint64_t productBytes = static_cast<uint64_t>(roundTripMs + 1) * kMiB;
  CHECK(window.bytes() >= 2 * productBytes);
  CHECK(window.bytes() <= 5 * productBytes);
  CHECK(now.time_since_epoch() < milliseconds(5500));
}

TEST_CASE("an archive is read ahead at once, and across the gaps between its members") {
  CachedReader reader{64 * kMiB};
  reader.readIndex();
  for (uint64_t member = 0; member < 20; ++member)
    reader.read(member * ((3 * kMiB) + (16 * kKiB)), 3 * kMiB);
  CHECK(reader.misses == 3);
}

TEST_CASE("a request that overtakes another continues the run if the end was read first") {
  const bool endFirst = GENERATE(false, true);
  CachedReader reader{64 * kMiB};
  if (endFirst) reader.readIndex();
  reader.read(0, kMiB);
  CHECK(reader.pattern.continuesRun({kMiB, kRequestBytes}));
  CHECK(reader.pattern.continuesRun({kMiB + kRequestBytes, kRequestBytes}) == endFirst);
  CHECK(!reader.pattern.continuesRun({kMiB + (2 * kRequestBytes), kRequestBytes}));
}

TEST_CASE("little is read ahead for a reader of a few members of an archive") {
  CachedReader reader{uint64_t{1} << 50};
  reader.readIndex();
  reader.readScattered(1000, 512 * kKiB);
  CHECK(reader.expectedBytes > 0);
  CHECK(reader.expectedBytes < reader.readBytes / 10);
}

TEST_CASE("large records at random offsets are read ahead to their usual end") {
  CachedReader reader{uint64_t{1} << 50};
  reader.readScattered(100, 4 * kMiB);
  CHECK(reader.expectedBytes == 97 * ((4 * kMiB) - (2 * kRequestBytes)));
  CHECK(reader.misses == (3 * 32) + (97 * 2));
}

TEST_CASE("a run lasts for as long as it is read") {
  CachedReader reader{kGiB};
  for (uint64_t n = 0; n < 10; ++n) {
    reader.read(n * 2 * kMiB, 2 * kMiB);
    CHECK(reader.pattern.dropIdle());
  }
  CHECK(reader.misses == 4);
  CHECK(!reader.pattern.dropIdle());
  CHECK(!reader.pattern.continuesRun({20 * kMiB, kRequestBytes}));
}

}  // namespace trainfs::read_window_test
