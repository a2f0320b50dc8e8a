// The log that is retained for other replicas: its limits, and what a restart finds.
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <memory>

#include "lib/cpp/temp_dir.h"
#include "mds/replica/log/segment_log.h"
#include "mds/replica/raft/consensus.h"

namespace trainfs::retained_log_test {

using namespace trainfs::mds;

constexpr uint64_t kSegmentBytes = 16 * kKiB;

// Three entries fill a segment.
struct SmallLog {
  SmallLog() { open(); }

  void open() {
    log.reset();
    SegmentLogOptions options{.segmentBytes = kSegmentBytes, .segmentsLeast = 3, .segmentsMax = 4};
    options.retention = {.leastBytes = 8 * kSegmentBytes,
                         .mostBytes = 16 * kSegmentBytes,
                         .freeBytesMin = 10 * kSegmentBytes,
                         .storeBytes = [this] { return storeSegments * kSegmentBytes; },
                         .freeBytes = [this] { return freeSegments() * kSegmentBytes; }};
    log = std::make_unique<SegmentLog>(dir / "log", applied, options);
    log->cut(applied);
  }
  static std::string content(uint64_t index, uint64_t term) {
    auto bytes = std::to_string(index) + "/" + std::to_string(term);
    bytes.resize(3900, ' ');
    return bytes;
  }
  void append(uint64_t index, uint64_t term) const {
    log->append(index,
                {{.term = term, .bytes = std::make_shared<std::string>(content(index, term))}});
  }
  void commit(int count, uint64_t term = 1) {
    for (int i = 0; i < count; ++i) {
      append(++applied, term);
      log->cut(applied);
    }
  }
  uint64_t files(std::string_view extension) const {
    uint64_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator(dir / "log"))
      count += entry.path().extension() == extension ? 1 : 0;
    return count;
  }
  uint64_t retained() const { return files(".retained"); }
  uint64_t freeSegments() const { return diskSegments - std::min(diskSegments, retained()); }
  bool has(uint64_t index, uint64_t term) const {
    const auto entries = log->readRange(index, 1, SIZE_MAX);
    return entries.size() == 1 && entries[0].term == term &&
           *entries[0].bytes == content(index, term);
  }

  trainfs::test::TempDir dir;
  uint64_t applied = 0, storeSegments = 0, diskSegments = 1000;
  std::unique_ptr<SegmentLog> log;
};

TEST_CASE("the retained log follows the size of the store, and goes when no replica needs it") {
  SmallLog small;
  small.commit(15);
  CHECK(small.retained() == 0);
  const uint64_t wanted = small.applied;
  small.log->retained().keepFrom(wanted);
  small.commit(24);
  CHECK(small.log->firstIndex() <= wanted);
  CHECK(small.has(wanted, 1));
  CHECK(small.log->readRange(wanted, 100, SIZE_MAX).size() == 25);

  small.commit(30);
  CHECK(small.log->firstIndex() > wanted);
  CHECK(small.retained() == 8);
  small.storeSegments = 12;
  small.commit(30);
  CHECK(small.retained() == 12);
  small.storeSegments = 100;
  small.commit(30);
  CHECK(small.retained() == 16);
  CHECK(small.files("") == 3);

  small.log->retained().keepFrom(small.applied);
  small.log->retained().trim();
  CHECK(small.retained() == 0);
  CHECK(small.has(small.applied, 1));
}

TEST_CASE("the retained log gives way when the disk runs short") {
  SmallLog small;
  small.log->retained().keepFrom(1);
  small.diskSegments = 22;
  small.commit(45);
  CHECK(small.retained() == 6);
  small.diskSegments = 12;
  small.log->retained().yieldSpace();
  CHECK(small.retained() == 2);
  small.diskSegments = 5;
  small.log->retained().yieldSpace();
  small.commit(15);
  CHECK(small.retained() == 0);
  CHECK(small.files("") == 3);
}

TEST_CASE("a restart finds the retained log without the entries that were replaced") {
  SmallLog small;
  small.log->retained().keepFrom(1);
  small.commit(7, 1);
  small.append(8, 2);
  small.commit(5, 3);
  small.commit(15, 4);
  const auto before = small.log->retainedTerms();
  small.open();
  const auto terms = small.log->retainedTerms();
  CHECK(terms.firstIndex == 1);
  CHECK(terms.ends == before.ends);
  REQUIRE(terms.ends.size() == 3);
  CHECK(terms.ends[0] == LogPosition{7, 1});
  CHECK(terms.ends[1] == LogPosition{12, 3});
  small.log->retained().trim();
  for (uint64_t index = 1; index <= 7; ++index) CHECK(small.has(index, 1));
  for (uint64_t index = 8; index <= 12; ++index) CHECK(small.has(index, 3));
  for (uint64_t index = 13; index <= 27; ++index) CHECK(small.has(index, 4));

  std::filesystem::remove(small.dir / "log/2.retained");
  CHECK(small.log->readRange(1, 100, SIZE_MAX).size() == 3);
  small.open();
  small.log->retained().trim();
  CHECK(small.log->firstIndex() == 7);
  CHECK(!std::filesystem::exists(small.dir / "log/1.retained"));
}

TEST_CASE("a retained segment hides the entries that the next segment has replaced") {
  SmallLog small;
  small.log->retained().keepFrom(1);
  small.commit(7, 1);
  for (uint64_t index = 8; index <= 10; ++index) small.append(index, 2);
  small.commit(20, 3);
  CHECK(small.has(7, 1));
  for (uint64_t index = 8; index <= 27; ++index) CHECK(small.has(index, 3));
  small.open();
  CHECK(small.log->firstIndex() == 8);
  for (uint64_t index = 8; index <= 27; ++index) CHECK(small.has(index, 3));
}

TEST_CASE("a corrupt record does not bring back the retained entry that it replaced") {
  SmallLog small;
  small.log->retained().keepFrom(1);
  small.commit(1, 1);
  small.append(2, 2);
  small.commit(20, 3);
  REQUIRE(small.has(2, 3));
  {
    std::fstream file(small.dir / "log/1.retained", std::ios::in | std::ios::out);
    file.seekp(14'000) << 'x';  // in the third record
    REQUIRE(file.flush().good());
  }
  small.open();
  CHECK(small.log->firstIndex() == 3);
  CHECK(small.log->readRange(2, 1, SIZE_MAX).empty());
}

TEST_CASE("the consensus starts with the terms of a billion retained entries") {
  constexpr uint64_t kLast = 1'000'000'000;
  const Members members{{.id = 1, .address = "a"}, {.id = 2, .address = "b"}};
  const LogTerms retained{5, {{9, 1}, {500, 2}, {kLast - 1, 4}}};
  Consensus consensus({.self = 1, .address = "a"});
  consensus.start({}, {.term = 4}, {{kLast, 4}, members, 1}, kLast, {{.term = 4}}, retained);
  CHECK(consensus.lastIndex() == kLast);
  const std::vector<LogPosition> expected{{4, 0},   {5, 1},   {9, 1},     {10, 2},
                                          {500, 2}, {501, 4}, {kLast, 4}, {kLast + 1, 0}};
  for (const auto [index, term] : expected) CHECK(consensus.termOf(index) == term);
  consensus.forgetBefore(500);
  CHECK(consensus.termOf(499) == 0);
  CHECK(consensus.termOf(500) == 2);
  CHECK(consensus.lastIndex() == kLast);
}

}  // namespace trainfs::retained_log_test
