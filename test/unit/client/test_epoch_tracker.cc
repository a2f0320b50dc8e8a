// Which readers of small files count as an epoch, and how much is prefetched for them.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <random>
#include <unordered_set>
#include <vector>

#include "client/prefetch/epoch_tracker.h"

namespace trainfs::client::epoch_tracker_test {
namespace {

// File number n is in directory n % directories. Inode numbers start at 1.
struct Job {
  std::vector<uint64_t> shuffled(size_t count) const {
    std::vector<uint64_t> order(files);
    std::iota(order.begin(), order.end(), 0);
    std::shuffle(order.begin(), order.end(), std::mt19937(1));
    order.resize(count);
    return order;
  }
  std::vector<InodeId> list(InodeId directory) const {
    std::vector<InodeId> inodes;
    for (uint64_t n = directory.value - 1; n < files; n += directories) inodes.push_back({n + 1});
    return inodes;
  }
  void read(uint64_t n) {
    const EpochTracker::Read file{{1},       {n % directories + 1}, {n + 1},
                                  fileBytes, files / directories,   isSoleClient};
    hits += unread.erase(file.file);
    if (!tracker.note(file)) return;
    const auto batch = tracker.take(
        file, {[this](InodeId id) { return list(id); }, [this](InodeId) { return fileBytes; }});
    unread.insert(batch.begin(), batch.end());
    fetched += batch.size();
    unreadMax = std::max(unreadMax, unread.size());
  }

  size_t files = 4000, directories = 40;
  uint64_t fileBytes = 20 * kKiB;
  bool isSoleClient = false;
  EpochTracker tracker = {};
  std::unordered_set<InodeId> unread = {};
  size_t hits = 0, fetched = 0, unreadMax = 0;
};

TEST_CASE("the second half of a shuffled epoch is prefetched, each file once", "[client]") {
  Job job;
  for (const auto n : job.shuffled(job.files)) job.read(n);
  CHECK(job.hits > job.files * 2 / 5);
  CHECK(job.fetched == job.hits);
}

TEST_CASE("nothing is prefetched for a rank that reads its share again and again", "[client]") {
  for (const size_t ranks : {2, 8, 64}) {
    Job job;
    for (size_t epoch = 0; epoch < ranks; ++epoch)
      for (const auto n : job.shuffled(job.files / ranks)) job.read(n);
    CHECK(job.fetched == 0);
  }
}

TEST_CASE("the only client of a dataset prefetches most of a shuffled epoch", "[client]") {
  Job job{.isSoleClient = true};
  for (const auto n : job.shuffled(job.files)) job.read(n);
  CHECK(job.hits > job.files * 3 / 5);
  CHECK(job.fetched == job.hits);
}

TEST_CASE("the only client of a dataset does not fetch the rest after a sample", "[client]") {
  Job small{.isSoleClient = true};
  for (const auto n : small.shuffled(small.files / 10)) small.read(n);
  CHECK(small.fetched == 0);

  Job quarter{.isSoleClient = true};
  for (const auto n : quarter.shuffled(quarter.files / 4)) quarter.read(n);
  CHECK(quarter.unread.size() <= quarter.files / 4 + EpochTracker::kBatchFiles);

  Job huge{.fileBytes = kMiB, .isSoleClient = true};
  for (const auto n : huge.shuffled(huge.files / 2)) huge.read(n);
  CHECK(huge.fetched == 0);
}

TEST_CASE("unread files stay within the limit, and free it when the job has ended", "[client]") {
  Job job{.files = 400, .directories = 1, .fileBytes = kMiB};
  for (int round = 0; round < 2; ++round) {
    job.unread.clear();
    for (const auto n : job.shuffled(220)) job.read(n);
    CHECK(job.unread.size() > 16);
    CHECK(job.unreadMax * kMiB <= EpochTracker::kUnreadBytesMax);
    for (uint32_t i = 0; i < EpochTracker::kIdleTicks; ++i) job.tracker.tick();
  }
}

TEST_CASE("a slow job gets only its last files prefetched", "[client]") {
  Job job;
  for (size_t reads = 0; const auto n : job.shuffled(job.files)) {
    job.read(n);
    if (++reads % 10 == 0) job.tracker.tick();
  }
  CHECK(job.fetched <= 60);
}

}  // namespace
}  // namespace trainfs::client::epoch_tracker_test
