#include <algorithm>
#include <bit>
#include <catch2/catch_test_macros.hpp>
#include <cstdint>
#include <random>
#include <vector>

#include "fuse_client/kernel/stream_rule.h"
#include "trainfs/types.h"

namespace trainfs::client::stream_rule_test {

constexpr uint64_t kBudgetBytes = 100 * kGiB;

TEST_CASE("a file is streamed if it would not stay in the page cache", "[streaming]") {
  using enum StreamChoice;
  const auto choice = [](FileHistory file, uint64_t recentBytes = 2 * kBudgetBytes) {
    file.sizeBytes = kGiB;
    return chooseStreaming(file, recentBytes, kBudgetBytes);
  };
  CHECK(choice({}, kBudgetBytes - kGiB) == kFits);
  CHECK(choice({}, kBudgetBytes - kGiB + 1) == kStream);
  CHECK(chooseStreaming({.sizeBytes = kBudgetBytes + 1}, 0, kBudgetBytes) == kStream);

  CHECK(choice({.streamedBytes = kMiB, .filledBytes = kMiB}) == kStream);
  CHECK(choice({.hasOtherHandles = true}) == kShared);
  CHECK(choice({.streamedBytes = kGiB, .sinceReadBytes = kBudgetBytes / 2}) == kReadAgain);
  CHECK(choice({.streamedBytes = kGiB, .sinceReadBytes = kBudgetBytes}) == kStream);
  CHECK(choice({.streamedBytes = kGiB / 5}) == kStream);
  CHECK(choice({.streamedBytes = kGiB / 5, .wasReread = true}) == kReadAgain);

  CHECK(choice({.filledBytes = kGiB, .sinceReadBytes = 9 * kBudgetBytes}) == kFits);
  CHECK(choice({.filledBytes = 2 * kGiB, .sinceReadBytes = 9 * kBudgetBytes}) == kFits);
  CHECK(choice({.filledBytes = 3 * kGiB, .sinceReadBytes = 9 * kBudgetBytes}) == kStream);
  CHECK(choice({.filledBytes = 3 * kGiB}) == kReadAgain);

  CHECK(choice({.hasOtherHandles = true, .isLocal = true}, 0) == kStream);
  CHECK(choice({.streamedBytes = kGiB, .isLocal = true}, 0) == kReadAgain);
  CHECK(choice({.streamedBytes = kGiB, .sinceReadBytes = kBudgetBytes, .isLocal = true}, 0) ==
        kStream);
}

TEST_CASE("one pass reads each mark once, and headers have none", "[streaming]") {
  for (const uint64_t size : {uint64_t{64}, uint64_t{129}, uint64_t{1'000'003}, 4 * kMiB}) {
    for (const uint64_t step : {uint64_t{7}, uint64_t{4096}, kMiB}) {
      uint64_t seen = 0, twice = 0;
      for (uint64_t at = 0; at < size + step; at += step) {
        const uint64_t marks = marksIn({at, step}, size);
        twice |= seen & marks;
        seen |= marks;
      }
      CHECK(std::popcount(seen) == 60);
      CHECK(twice == 0);
    }
  }
  CHECK(marksIn({0, 2 * kMiB}, 64 * kMiB) == 0);
  CHECK(marksIn({5 * kMiB / 2, 1}, 64 * kMiB) == 4);
  CHECK(marksIn({62 * kMiB, 3 * kMiB}, 64 * kMiB) == 0);
  CHECK(marksIn({0, kMiB}, 0) == 0);
}

TEST_CASE("reads stop counting after an hour, and after a pause", "[streaming]") {
  LargeReads reads;
  for (size_t tick = 0; tick < 3 * LargeReads::kWindowTicks; ++tick) {
    reads.add(1);
    reads.tick();
    REQUIRE(reads.recentBytes() == std::min(tick + 1, LargeReads::kWindowTicks));
  }
  for (size_t tick = 1; tick < LargeReads::kPauseTicks; ++tick) reads.tick();
  CHECK(reads.recentBytes() > LargeReads::kWindowTicks / 2);
  reads.tick();
  CHECK(reads.recentBytes() == 0);
  reads.add(5);
  CHECK(reads.recentBytes() == 5);
  CHECK(reads.totalBytes() == (3 * LargeReads::kWindowTicks) + 5);
}

// Returns the files that use the page cache after some shuffled epochs. None is evicted.
size_t pagedFilesOf(size_t count, int epochs) {
  struct File {
    FileHistory history{.sizeBytes = kGiB};
    uint64_t readAt = 0;
  };
  std::vector<File> files(count);
  std::mt19937 random(1);  // NOLINT(cert-msc32-c, cert-msc51-cpp): the test must be repeatable
  LargeReads reads;
  for (int epoch = 0; epoch < epochs; ++epoch) {
    std::ranges::shuffle(files, random);
    for (auto& [history, readAt] : files) {
      history.sinceReadBytes = reads.totalBytes() - readAt;
      const bool isStreamed =
          chooseStreaming(history, reads.recentBytes(), kBudgetBytes) == StreamChoice::kStream;
      if (!isStreamed && history.filledBytes != 0) continue;
      (isStreamed ? history.streamedBytes : history.filledBytes) += kGiB;
      readAt = reads.add(kGiB);
    }
  }
  return std::ranges::count_if(files, [](auto& file) { return file.history.filledBytes != 0; });
}

TEST_CASE("a data set ends up in the page cache only if it fits the memory", "[streaming]") {
  CHECK(pagedFilesOf(140, 1) == 100);
  CHECK(pagedFilesOf(140, 2) == 140);
  CHECK(pagedFilesOf(1000, 10) < 200);
}

}  // namespace trainfs::client::stream_rule_test
