// What jobs cost the MDS under the rule that prefetches directory entries.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <random>
#include <utility>
#include <vector>

#include "client/prefetch/entry_prefetch_rule.h"

namespace trainfs::client::entry_prefetch_rule_test {

// One client, and sibling directories of equal size. Files are numbered in listing order.
class Job {
 public:
  Job(size_t directories, size_t files, uint32_t clients)
      : files_(files), clients_(clients), cookies_(directories * files), states_(cookies_.size()) {
    for (auto& cookie : cookies_) cookie = random_() >> 1;
    for (size_t i = 0; i < directories; ++i) std::sort(firstOf(i), firstOf(i + 1));
  }

  void open(size_t file) {
    ++opens;
    const size_t directory = file / files_;
    const InodeId id{directory + 10};
    if (std::exchange(states_[file], State::kUsed) == State::kPrefetched) return rule.hit(id);
    ++lookups;
    const auto request = rule.missed(id, kRootInode);
    if (!request) return;
    ++pages;
    EntryPrefetchRule::Page page{.clients = clients_};
    auto at = std::upper_bound(firstOf(directory), firstOf(directory + 1), request->after);
    for (; at != firstOf(directory + 1) && page.entries < request->entries; ++at) {
      ++page.entries;
      page.lastCookie = *at;
      auto& state = states_[at - cookies_.begin()];
      if (state != State::kUnknown) continue;
      state = State::kPrefetched;
      ++page.added;
    }
    page.end = at == firstOf(directory + 1);
    entries += page.entries;
    rule.fetched(id, page);
  }

  std::vector<size_t> shuffled() {
    std::vector<size_t> order(cookies_.size());
    std::iota(order.begin(), order.end(), 0);
    std::ranges::shuffle(order, random_);
    return order;
  }
  uint64_t cookieOf(size_t file) const { return cookies_[file]; }
  size_t requests() const { return lookups + pages; }

  EntryPrefetchRule rule;
  size_t opens = 0, lookups = 0, pages = 0, entries = 0;

 private:
  enum class State : uint8_t { kUnknown, kPrefetched, kUsed };

  std::vector<uint64_t>::iterator firstOf(size_t directory) {
    return cookies_.begin() + static_cast<ptrdiff_t>(directory * files_);
  }

  const size_t files_;
  const uint32_t clients_;
  std::mt19937_64 random_{files_};
  std::vector<uint64_t> cookies_;
  std::vector<State> states_;
};

constexpr size_t kFiles = 20'000;

TEST_CASE("prefetched entries stay in proportion to the files opened", "[client]") {
  for (const uint32_t clients : {1, 1000}) {
    for (const size_t files : {5, 20, 200, 2000, 20'000}) {
      CAPTURE(clients, files);
      const auto terms =
          clients == 1 ? EntryPrefetchRule::kFewClients : EntryPrefetchRule::kManyClients;
      Job job(kFiles / files, files, clients);
      bool isBounded = true;
      for (const size_t file : job.shuffled()) {
        job.open(file);
        isBounded &= job.entries <= job.opens * terms.entriesPerUse;
        if (job.opens == kFiles / 100) CHECK(job.entries <= job.opens);
      }
      CHECK(isBounded);
      CHECK(job.entries <= kFiles + (kFiles / 10));
      if (clients == 1 && files >= 200) CHECK(job.requests() <= kFiles / 7);
      if (clients == 1 && files == 20) CHECK(job.requests() <= kFiles / 5);
      if (files >= 200) CHECK(job.lookups <= kFiles * 2 / 5);
    }
  }
}

TEST_CASE("lookups in the order of a listing are prefetched at once", "[client]") {
  constexpr size_t kWithAttributes = 64;
  for (const uint32_t clients : {1, 1000}) {
    Job job(1, kFiles, clients);
    job.rule.listedNames({10}, job.cookieOf(kWithAttributes - 1));
    for (size_t file = kWithAttributes; file < kFiles; ++file) job.open(file);
    CHECK(job.requests() <= 70);
  }
}

TEST_CASE("directories that are read one after another pay for the next one", "[client]") {
  constexpr size_t kDirectories = 200, kEach = 100;
  Job job(kDirectories, kEach, 1);
  constexpr size_t kStride = 37;  // visits all files of a directory, not in listing order
  for (size_t i = 0; i < kDirectories * kEach; ++i)
    job.open((i / kEach * kEach) + (i * kStride % kEach));
  CHECK(job.requests() <= (2 * kDirectories) + 30);
}

TEST_CASE("absent names list a small directory, and not a large one", "[client]") {
  EntryPrefetchRule rule;
  const auto requested = [&](InodeId directory, size_t misses) {
    size_t entries = 0;
    for (size_t i = 0; i < misses; ++i) entries += rule.missedAbsent(directory, 0);
    return entries;
  };
  for (const InodeId directory : {InodeId{10}, InodeId{11}}) CHECK(requested(directory, 4) == 16);
  rule.fetchedPart({10}, {.entries = 16, .lastCookie = uint64_t{1} << 61});
  rule.fetchedPart({11}, {.entries = 16, .lastCookie = uint64_t{1} << 55});
  CHECK(requested({10}, 24) == 96);
  CHECK(requested({11}, 2000) == 0);
}

TEST_CASE("a refused page is rarely requested again", "[client]") {
  EntryPrefetchRule rule;
  size_t requests = 0;
  for (int i = 0; i < 2000; ++i) {
    if (!rule.missed({10}, kRootInode)) continue;
    ++requests;
    rule.fetched({10}, {.isRefused = true});
  }
  CHECK(requests == 2);
}

}  // namespace trainfs::client::entry_prefetch_rule_test
