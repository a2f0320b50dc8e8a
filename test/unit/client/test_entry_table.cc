// The entry table, and the inode state that it keeps cached.
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/cache/entry_table.h"
#include "client/cache/inodes.h"
#include "client/cache/shared_values.h"
#include "client/ops/entry_change.h"
#include "lib/cpp/inode_state.h"
#include "lib/cpp/seed.h"

namespace trainfs::client::entry_table_test {
namespace {

constexpr InodeId kClasses{10}, kImages{11}, kSample{100};

struct Table {
  std::optional<InodeId> find(InodeId directory, const std::string& name) {
    auto found = entries.find({directory, name});
    return found ? std::optional(found->target.inode) : std::nullopt;
  }

  std::vector<InodeId> dropped;
  EntryTable entries{[this](InodeId inode) { dropped.push_back(inode); }};
};

TEST_CASE("after a census, only the listed names are unknown", "[client]") {
  Table table;
  auto& entries = table.entries;
  const auto change = [&](const std::string& name, std::optional<InodeId> result) {
    entries.beginChange({kImages, name});
    entries.endChange({kImages, name}, result, 2, 3);
  };
  entries.put({kImages, "absent"}, {}, 1);
  const uint64_t census = entries.beginCensus(kImages);
  change("made", kSample);
  bool counts = false;
  SECTION("it counts") {
    counts = true;
  }
  SECTION("a recall cancels it") {
    entries.recall({kImages, "other"}, 2);
  }
  SECTION("a change with an unknown result cancels it") {
    change("other", std::nullopt);
  }
  entries.endCensus(kImages, census, {EntryTable::hashOfName("listed")});
  CHECK(table.find(kImages, "other") == (counts ? std::optional(kNoInode) : std::nullopt));
  CHECK(table.find(kImages, "made") == kSample);
  CHECK_FALSE(table.find(kImages, "listed"));
  change("made", kNoInode);
  CHECK_FALSE(entries.isKnownEmpty(kImages));
  change("listed", kNoInode);
  entries.putRemoved({kImages, "listed"}, 4);
  CHECK(table.find(kImages, "listed") == kNoInode);
}

TEST_CASE("only a lookup shows that a directory has no snapshots", "[client]") {
  Table table;
  table.entries.putEmpty(kClasses, 1);
  table.entries.put({kImages, "a"}, {kSample}, 1);
  table.entries.putComplete(kImages, {"a"}, 1);
  for (const InodeId directory : {kClasses, kImages}) {
    CHECK(table.find(directory, "other") == kNoInode);
    CHECK_FALSE(table.find(directory, ".snapshots"));
    table.entries.put({directory, ".snapshots"}, {}, 1);
    CHECK(table.find(directory, ".snapshots") == kNoInode);
  }
}

TEST_CASE("a released directory is evicted unless it is used again", "[client]") {
  Table table;
  table.entries.putEmpty(kClasses, 1);
  table.entries.put({kClasses, "a"}, {kImages}, 1);
  table.entries.put({kImages, "b"}, {kSample}, 1);
  table.entries.release(kClasses);
  table.entries.release(kImages);
  table.entries.tick();
  CHECK(table.find(kImages, "b") == kSample);
  for (uint32_t i = 0; i < EntryTable::kReleasedTicks; ++i) table.entries.tick();
  CHECK(table.find(kImages, "b") == kSample);
  CHECK_FALSE(table.find(kClasses, "a"));
  CHECK(table.dropped == std::vector{kImages});
  CHECK(table.entries.size() == 2);
}

TEST_CASE("a listing completes a directory only if the table has all its names", "[client]") {
  Table table;
  table.entries.put({kImages, "a"}, {kSample}, 1);
  table.entries.putComplete(kImages, {"a", "b"}, 1);
  CHECK_FALSE(table.find(kImages, "new"));
  table.entries.recall({kImages, "b"}, 2);
  table.entries.putComplete(kImages, {"a"}, 1);
  CHECK_FALSE(table.find(kImages, "new"));
  table.entries.beginChange({kImages, "own"});
  table.entries.endChange({kImages, "own"}, std::nullopt, 2, 3);
  table.entries.putComplete(kImages, {"a"}, 2);
  CHECK_FALSE(table.find(kImages, "own"));
  table.entries.putComplete(kImages, {"a"}, 3);
  CHECK(table.find(kImages, "new") == kNoInode);
}

TEST_CASE("the entry table refuses replies that were overtaken", "[client]") {
  Table table;
  auto& entries = table.entries;
  SECTION("by a recall of the name") {
    entries.recall({kClasses, "a"}, 5);
  }
  SECTION("by a recall of the directory") {
    entries.recall({kClasses, {}}, 5);
  }
  SECTION("by the loss of all delegations") {
    entries.clear(5);
  }
  SECTION("by a mutation of this client") {
    entries.beginChange({kClasses, "a"});
    CHECK_FALSE(entries.put({kClasses, "a"}, {kSample}, 4));
    entries.endChange({kClasses, "a"}, kNoInode, 1, 5);
  }
  CHECK_FALSE(entries.put({kClasses, "a"}, {kSample}, 4));
  CHECK(table.find(kClasses, "a") == std::nullopt);
  CHECK(entries.put({kClasses, "a"}, {kSample}, 5));
  CHECK(table.find(kClasses, "a") == kSample);
}

TEST_CASE("a new directory is known to lack names until one may have come", "[client]") {
  Table table;
  auto& entries = table.entries;
  entries.putEmpty(kClasses, 1);
  CHECK(table.find(kClasses, "a") == kNoInode);
  for (const auto& name : {std::string("."), std::string(".."), std::string(256, 'a')})
    CHECK(table.find(kClasses, name) == std::nullopt);
  entries.beginChange({kClasses, "a"});
  CHECK(table.find(kClasses, "a") == std::nullopt);
  SECTION("the new name is not delegated") {
    CHECK_FALSE(entries.endChange({kClasses, "a"}, std::nullopt, 1, 2));
  }
  SECTION("another client adds one") {
    CHECK(entries.endChange({kClasses, "a"}, kSample, 1, 2));
    CHECK(table.find(kClasses, "b") == kNoInode);
    entries.recall({kClasses, "b"}, 3);
    entries.putEmpty(kClasses, 2);
  }
  CHECK(table.find(kClasses, "b") == std::nullopt);
}

TEST_CASE("a huge directory does not displace the path to it", "[client]") {
  constexpr size_t kLimit = 100;
  Table table;
  table.entries.setLimit(kLimit);
  table.entries.put({kClasses, "images"}, {kImages}, 0);
  for (uint64_t i = 0; i < 3 * kLimit; ++i) {
    REQUIRE(table.find(kClasses, "images") == kImages);
    table.entries.put({kImages, std::to_string(i)}, {{kSample.value + i}}, 0);
  }
  CHECK(table.entries.size() == kLimit);
  CHECK_FALSE(table.entries.hasRoomFor(1));
  for (uint32_t i = 0; i < EntryTable::kIdleTicks; ++i) table.entries.tick();
  CHECK(table.entries.hasRoomFor(1));
}

TEST_CASE("a full table keeps the entries in use, and most of a cycle", "[client]") {
  constexpr uint64_t kLimit = 1000, kHot = 20, kCycle = 1100, kRounds = 5;
  for (const uint64_t directories : {1, 50}) {
    Table table;
    table.entries.setLimit(kLimit);
    const auto misses = [&](InodeId directory, const std::string& name) {
      if (table.find(directory, name)) return 0;
      table.entries.put({directory, name}, {kSample}, 0);
      return 1;
    };
    uint64_t hotMisses = 0, coldMisses = 0;
    for (uint64_t i = 0; i < (kRounds + 1) * kCycle; ++i) {
      hotMisses += misses(kImages, "hot" + std::to_string(i % kHot));
      coldMisses += misses({kImages.value + (i % directories)}, std::to_string(i % kCycle));
    }
    CAPTURE(directories);
    CHECK(hotMisses <= kHot + (kRounds * kCycle / 50));
    CHECK(coldMisses - kCycle <= kRounds * kCycle * 2 / 3);
  }
}

TEST_CASE("only the first use of an entry from a page is reported", "[client]") {
  Table table;
  const auto isFirstUse = [&] {
    const auto found = table.entries.find({kImages, "a"});
    return found && found->target.prefetched;
  };
  table.entries.put({kImages, "a"}, {.inode = kSample, .prefetched = true}, 0);
  CHECK(table.entries.has({kImages, "a"}));
  CHECK(isFirstUse());
  table.entries.put({kImages, "a"}, {.inode = kSample, .prefetched = true}, 0);
  CHECK_FALSE(isFirstUse());
}

TEST_CASE("negative entries do not fill the table", "[client]") {
  Table table;
  table.entries.put({kClasses, "there"}, {kSample}, 0);
  for (size_t i = 0; i < 2 * EntryTable::kNegativeMax + 1; ++i)
    table.entries.put({kClasses, std::to_string(i)}, {}, 0);
  CHECK(table.entries.size() <= EntryTable::kNegativeMax);
  CHECK(table.entries.size() >= EntryTable::kNegativeMax * 7 / 8);
  CHECK(table.find(kClasses, "there") == kSample);
}

// An MDS that delegates everything, and whose replies arrive late and in any order.
class Simulation {
 public:
  Simulation(trainfs::test::Random& random, size_t limit) : random_(random), limit_(limit) {
    table_.entries.setLimit(limit);
    addDirectory();
  }

  void step() {
    const Name name = anyName();
    const auto choice = random_.between(0, 99);
    if (choice < 35) {
      lookups_.push_back({name, truth_[name], clock_});
    } else if (choice < 70 && !lookups_.empty()) {
      const auto reply = takeAny(lookups_);
      table_.entries.put(entryOf(reply.name), {reply.inode}, reply.askedAt);
    } else if (choice < 78) {
      table_.entries.recall({name.first, random_.chance(90) ? name.second : ""}, ++clock_);
      if (!table_.entries.find(entryOf(name))) mutate(name);
    } else if (choice < 86) {
      table_.entries.beginChange(entryOf(name));
      changes_.push_back({name, mutate(name), clock_});
    } else if (choice < 98 && !changes_.empty()) {
      const auto reply = takeAny(changes_);
      const auto result = random_.chance(90) ? std::optional(reply.inode) : std::nullopt;
      table_.entries.endChange(entryOf(reply.name), result, reply.askedAt, ++clock_);
    } else if (choice == 98) {
      addDirectory();
    } else if (random_.chance(10)) {
      table_.entries.clear(++clock_);
    }
  }

  // Returns the number of names that the table knows.
  size_t check() {
    size_t known = 0;
    REQUIRE(table_.entries.size() <= limit_);
    for (int i = 0; i < 4; ++i) {
      const Name name = anyName();
      const auto found = table_.find(name.first, name.second);
      REQUIRE(found.value_or(truth_[name]) == truth_[name]);
      known += found ? 1 : 0;
    }
    return known;
  }

 private:
  using Name = std::pair<InodeId, std::string>;
  struct Reply {
    Name name;
    InodeId inode;
    Instant askedAt;
  };

  static EntryName entryOf(const Name& name) { return {name.first, name.second}; }
  Name anyName() {
    const uint64_t first = directories_ > 3 ? directories_ - 3 : 1;
    return {{random_.between(first, directories_)}, std::to_string(random_.between(0, 9))};
  }
  Reply takeAny(std::vector<Reply>& replies) {
    std::swap(replies[random_.between(0, replies.size() - 1)], replies.back());
    auto reply = std::move(replies.back());
    replies.pop_back();
    return reply;
  }
  InodeId mutate(const Name& name) {
    return truth_[name] = random_.chance(30) ? kNoInode : InodeId{++inodes_};
  }
  void addDirectory() { table_.entries.putEmpty({++directories_}, clock_); }

  trainfs::test::Random& random_;
  const size_t limit_;
  Table table_;
  std::map<Name, InodeId> truth_;
  std::vector<Reply> lookups_, changes_;
  Instant clock_ = 1;
  uint64_t directories_ = 0, inodes_ = 1'000'000;
};

TEST_CASE("the entry table is never stale and never over its limit", "[client]") {
  SEEDED(random);
  for (size_t limit : {2, 12, 1000}) {
    Simulation simulation(random, limit);
    size_t known = 0;
    for (int step = 0; step < 20'000; ++step) {
      simulation.step();
      known += simulation.check();
    }
    CHECK(known > 100);
  }
}

Node sampleNode(uint32_t links = 1) {
  return {.attributes = {.inode = kSample, .mode = S_IFREG | 0644, .links = links, .sizeBytes = 7},
          .layout = std::make_shared<const Layout>(Layout{.generation = 3}),
          .lease = kImages};
}

TEST_CASE("an unused inode stays cached for its entry until it may be stale", "[client]") {
  Inodes inodes;
  inodes.takeAhead(kImages, {.entries = {{"a", 3, sampleNode(2)}}, .keepNames = true},
                   inodes.now());
  for (int round = 0; round < 2; ++round) {
    REQUIRE(inodes.find(kSample) == nullptr);
    CHECK(inodes.everyId().empty());
    auto inode = inodes.findCached(kSample);
    REQUIRE(inode != nullptr);
    CHECK((innerState(*inode).known && innerState(*inode).kept &&
           innerState(*inode).lease == kImages && innerState(*inode).parent == kImages));
    CHECK(innerState(*inode).attributes == sampleNode(2).attributes);
    CHECK(innerState(*inode).layout->generation == 3);
    inodes.addLookup(inode);
    inode.reset();
    inodes.forget(kSample, 1);
  }
  SECTION("its attributes are recalled") {
    inodes.recall({{Kept::kAttributes, kSample}});
  }
  SECTION("its entry is recalled") {
    inodes.recall({{Kept::kNames, kImages, "a"}});
  }
  SECTION("its directory is recalled") {
    inodes.recall({{Kept::kDirectory, kImages}});
  }
  SECTION("everything is recalled") {
    inodes.recall({{Kept::kEverything, kNoInode}});
  }
  SECTION("a rename may have replaced one of its links") {
    inodes.forgetHardLinked();
  }
  SECTION("this client unlinks it") {
    const ops::EntryChange change(inodes, UnlinkOp{.parent = kImages, .name = "a"});
  }
  CHECK(inodes.findCached(kSample) == nullptr);
  CHECK(inodes.figures().known == 0);
}

TEST_CASE("the old name of a rename is absent only if it has certainly gone", "[client]") {
  auto isAbsentAfter = [](RenameOp op, uint32_t links) {
    Inodes inodes;
    inodes.entries().putEmpty(kImages, inodes.now());
    op.parent = op.newParent = kImages;
    const Outcome outcome{.node = sampleNode(links), .keepName = true};
    ops::EntryChange(inodes, op).finish(&outcome);
    const auto found = inodes.entries().find({kImages, op.name});
    return found && found->target.inode == kNoInode;
  };
  CHECK(isAbsentAfter({.name = "a", .newName = "b"}, 1));
  CHECK_FALSE(isAbsentAfter({.name = "a", .newName = "b"}, 2));
  CHECK_FALSE(isAbsentAfter({.name = "a", .newName = "a"}, 1));
  CHECK_FALSE(isAbsentAfter({.name = "a", .newName = "b", .exchange = true}, 1));
  CHECK_FALSE(isAbsentAfter({.name = "a", .newName = "b", .whiteout = true}, 1));
}

TEST_CASE("equal values share their memory, within a limit", "[client]") {
  SharedValues values(10 * kKiB);
  const std::string text(6 * kKiB, 'a'), other(6 * kKiB, 'b');
  auto shared = values.share(text);
  REQUIRE(shared != nullptr);
  CHECK(values.share(text) == shared);
  CHECK(values.share(other) == nullptr);
  shared.reset();
  CHECK(values.share(other) != nullptr);
}

}  // namespace
}  // namespace trainfs::client::entry_table_test
