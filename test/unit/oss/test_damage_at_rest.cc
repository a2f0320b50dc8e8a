// What becomes of a block that its disk damaged, when it is changed.
#include <catch2/catch_test_macros.hpp>

#include "store_fixture.h"

namespace trainfs::damage_at_rest_test {

using namespace trainfs::oss;

constexpr size_t kSizeBytes = 3 * kBlockBytes + 1000;

// An object of four blocks, the last one short, of which one has a wrong byte on the disk.
class DamagedObject {
 public:
  explicit DamagedObject(uint64_t damagedByte) {
    std::mt19937_64 random(31);
    REQUIRE(fixture.write(id, 0, randomBytes(random, kSizeBytes)) == 0);
    REQUIRE(fixture.sync(id) == 0);
    fixture.reopen();
    flipByte(fixture.onlyFile(), static_cast<off_t>(damagedByte));
    damaged_ = damagedByte;
  }

  // The damage is still known as such, now and after whatever makes objects clean.
  void requireKnown() {
    REQUIRE_FALSE(recordOf(fixture, id).dirty);
    for (bool synced : {false, true}) {
      REQUIRE(fixture.read(id, damaged_, 1).error == EIO);
      if (!synced) REQUIRE(fixture.sync(id) == 0);
      if (!synced) fixture.reopen();
    }
  }

  StoreFixture fixture;
  const ObjectId id = objectNumber(1);

 private:
  uint64_t damaged_;
};

// Counts what is read from objects.
class ReadCounter final : public OperationObserver {
 public:
  explicit ReadCounter(Reactor& reactor) : reactor_(reactor) { reactor.observe(this); }
  ~ReadCounter() { reactor_.observe(nullptr); }
  void submitted(const io_uring_sqe& operation) override {
    if (operation.opcode == IORING_OP_READ) ++reads;
  }
  void completed(const io_uring_sqe&, int&) override {}
  int reads = 0;

 private:
  Reactor& reactor_;
};

TEST_CASE("damage at rest does not become right by a change of its block") {
  constexpr uint64_t kMiddle = kBlockBytes + 5, kTail = 3 * kBlockBytes + 5;
  SECTION("a write of a part") {
    DamagedObject object(kMiddle);
    REQUIRE(object.fixture.write(object.id, kBlockBytes + 100, Bytes(10)) == EIO);
    object.requireKnown();
  }
  SECTION("a write that ends in it") {
    DamagedObject object(kMiddle);
    REQUIRE(object.fixture.write(object.id, 0, Bytes(kBlockBytes + 1)) == EIO);
    object.requireKnown();
  }
  SECTION("a write that begins in it") {
    DamagedObject object(kMiddle);
    REQUIRE(object.fixture.write(object.id, kBlockBytes + 10, Bytes(kBlockBytes)) == EIO);
    object.requireKnown();
  }
  SECTION("an append") {
    DamagedObject object(kTail);
    REQUIRE(object.fixture.write(object.id, kSizeBytes, Bytes(10)) == EIO);
    object.requireKnown();
  }
  SECTION("a write behind the end, which makes the last block longer") {
    DamagedObject object(kTail);
    REQUIRE(object.fixture.write(object.id, 8 * kBlockBytes, Bytes(kBlockBytes)) == EIO);
    object.requireKnown();
  }
  SECTION("a truncation inside it") {
    DamagedObject object(kMiddle);
    REQUIRE(object.fixture.truncate(object.id, kBlockBytes + 100).errnoOrZero() == EIO);
    object.requireKnown();
  }
  SECTION("a truncation that makes the object longer") {
    DamagedObject object(kTail);
    REQUIRE(object.fixture.truncate(object.id, 8 * kBlockBytes).errnoOrZero() == EIO);
    object.requireKnown();
  }
  SECTION("a hole that begins in it") {
    DamagedObject object(kMiddle);
    REQUIRE(object.fixture.punch(object.id, {kBlockBytes + 10, kBlockBytes}).errnoOrZero() == EIO);
    object.requireKnown();
  }
  SECTION("a hole that ends in it") {
    DamagedObject object(kMiddle);
    REQUIRE(object.fixture.punch(object.id, {0, kBlockBytes + 1}).errnoOrZero() == EIO);
    object.requireKnown();
  }
}

TEST_CASE("a change that replaces all of a damaged block mends it") {
  DamagedObject object(kBlockBytes + 5);
  auto& fixture = object.fixture;
  REQUIRE(fixture.write(object.id, 0, Bytes(100)) == 0);  // another block
  SECTION("a write") {
    REQUIRE(fixture.write(object.id, kBlockBytes, Bytes(kBlockBytes)) == 0);
  }
  SECTION("a hole") {
    REQUIRE(fixture.punch(object.id, {kBlockBytes, kBlockBytes}).ok());
  }
  SECTION("a truncation") {
    REQUIRE(fixture.truncate(object.id, kBlockBytes).ok());
    REQUIRE(fixture.truncate(object.id, 3 * kBlockBytes).ok());
  }
  REQUIRE(fixture.sync(object.id) == 0);
  fixture.reopen();
  auto back = fixture.read(object.id, 0, 3 * kBlockBytes, true);
  REQUIRE(back.sumsRight);
  REQUIRE(Bytes(back.data.begin() + kBlockBytes, back.data.begin() + 2 * kBlockBytes) ==
          Bytes(kBlockBytes));
}

TEST_CASE("damage beside what was being changed when the server was killed is damage") {
  constexpr uint64_t kBlocks = 2 * kChunkBlocks, kDamaged = kChunkBlocks + 40;
  StoreFixture fixture;
  auto id = objectNumber(1);
  std::mt19937_64 random(32);
  REQUIRE(fixture.write(id, 0, randomBytes(random, kBlocks * kBlockBytes)) == 0);
  REQUIRE(fixture.sync(id) == 0);
  uint64_t changed = 0;
  SECTION("a write of one byte") {
    REQUIRE(fixture.write(id, 0, Bytes(1)) == 0);
  }
  SECTION("an append") {
    changed = kBlocks;
    REQUIRE(fixture.write(id, changed * kBlockBytes, randomBytes(random, 100'000)) == 0);
  }
  SECTION("a hole") {
    changed = 3;
    REQUIRE(fixture.punch(id, {changed * kBlockBytes, 10'000'000}).ok());
  }
  SECTION("a truncation") {
    changed = kDamaged + 1;
    REQUIRE(fixture.truncate(id, changed * kBlockBytes + 100).ok());
  }
  fixture.reopen();
  flipByte(fixture.onlyFile(), kDamaged * kBlockBytes + 5);
  flipByte(fixture.onlyFile(), changed * kBlockBytes + 5);  // this may be a torn write
  for (bool cleaned : {false, true}) {
    CHECK(fixture.read(id, kDamaged * kBlockBytes + 5, 1).error == EIO);
    CHECK(fixture.read(id, changed * kBlockBytes + 5, 1).error == 0);
    CHECK(fixture.read(id, 0, kDamaged * kBlockBytes, true).sumsRight);
    if (cleaned) break;
    REQUIRE(fixture.sync(id) == 0);
    REQUIRE_FALSE(recordOf(fixture, id).dirty);
    fixture.reopen();
  }
}

TEST_CASE("a crash does not hide corruption between the blocks that were being changed") {
  DamagedObject object(kBlockBytes + 5);
  auto& fixture = object.fixture;
  for (int crashes = 0; crashes < 2; ++crashes) {
    REQUIRE(fixture.write(object.id, 0, Bytes(10)) == 0);
    REQUIRE(fixture.write(object.id, kSizeBytes, Bytes(10)) == 0);
    fixture.reboot();
  }
  CHECK(fixture.wait(fixture.store().unproven(object.id)).blocks.ranges() ==
        std::vector<BlockRange>{{0, 1}, {3, 4}});
  REQUIRE(fixture.sync(object.id) == 0);
  object.requireKnown();
}

TEST_CASE("blocks stay unproven through syncs, truncations and restarts") {
  StoreFixture fixture;
  auto id = objectNumber(1);
  REQUIRE(fixture.write(id, 0, Bytes(3 * kBlockBytes)) == 0);
  REQUIRE(fixture.sync(id) == 0);
  REQUIRE(fixture.write(id, 0, Bytes(10)) == 0);
  flipByte(fixture.onlyFile(), 100);
  for (uint64_t blocks : {2, 1}) {
    fixture.reboot();
    REQUIRE(fixture.sync(id) == 0);
    REQUIRE(fixture.wait(fixture.store().truncate(id, blocks * kBlockBytes, fixture.admission())));
  }
  fixture.reboot();
  auto unproven = fixture.wait(fixture.store().unproven(id));
  // Block 0 has changed, and the others were cut off without a sync.
  CHECK(unproven.blocks == BlockSet(BlockRange{0, 3}));
  CHECK(unproven.syncedBlocks == 3);
  CHECK(decodeUnprovenList(8, encodeUnprovenList(7, unproven)).blocks.empty());
  REQUIRE(fixture.wait(fixture.store().setProven(id)));
  fixture.reboot();
  CHECK(fixture.wait(fixture.store().unproven(id)).blocks.empty());
}

TEST_CASE("a failed vote lasts through writes, syncs and restarts") {
  StoreFixture fixture;
  auto id = objectNumber(1);
  REQUIRE(fixture.write(id, 0, Bytes(2 * kBlockBytes)) == 0);
  REQUIRE(fixture.sync(id) == 0);
  REQUIRE(fixture.write(id, 0, Bytes(10)) == 0);
  flipByte(fixture.onlyFile(), 100);
  fixture.reboot();
  const FailedVote vote{.witnesses = {0, 7}, .lacksEnd = true};
  const auto unproven = [&] { return fixture.wait(fixture.store().unproven(id)); };
  REQUIRE(fixture.wait(fixture.store().setFailedVote(id, vote)));
  for (const bool syncs : {false, true}) {
    REQUIRE(fixture.write(id, kBlockBytes, Bytes(10)) == 0);
    if (syncs) REQUIRE(fixture.sync(id) == 0);
    fixture.reboot();
    CHECK(unproven().failedVote == vote);
  }
  REQUIRE(fixture.wait(fixture.store().setFailedVote(id, {})));
  fixture.reboot();
  CHECK(unproven().failedVote == FailedVote{});
  CHECK(unproven().blocks.contains({0, 1}));
}

TEST_CASE("stored unproven lists open with and without a failed vote") {
  const std::vector<uint64_t> without{7, 3, 1, 3}, with{7, 3, 1, 3, 0xffff'0008'0001'0001};
  CHECK(decodeUnprovenList(7, without).failedVote == FailedVote{});
  CHECK(decodeUnprovenList(7, with).failedVote == FailedVote{{0, 7, 65534}, true});
  for (const auto& list : {without, with}) {
    CHECK(decodeUnprovenList(7, list).blocks == BlockSet(BlockRange{1, 3}));
    CHECK(encodeUnprovenList(7, decodeUnprovenList(7, list)) == list);
  }
}

TEST_CASE("a truncation that is refused does not hide corruption before it") {
  DamagedObject object(5);
  auto& fixture = object.fixture;
  REQUIRE(fixture.read(object.id, kBlockBytes, 1).error == 0);
  auto ended = fixture.wait(fixture.store().truncate(object.id, kBlockBytes, fixture.admission()),
                            [&] { fixture.lease().extendTo({}); });
  REQUIRE(ended.errnoOrZero() == EAGAIN);
  REQUIRE(fixture.sync(object.id) == 0);
  object.requireKnown();
}

TEST_CASE("a partial write does not hide corruption of a block that is not synced yet") {
  StoreFixture fixture;
  auto id = objectNumber(1);
  REQUIRE(fixture.write(id, 0, Bytes(2 * kBlockBytes)) == 0);
  flipByte(fixture.onlyFile(), 5);
  CHECK(fixture.write(id, 100, Bytes(10)) == EIO);
}

TEST_CASE("a list of dirty blocks counts only for the record that it was written with") {
  BlockSet changed;
  for (uint64_t i = 0; i < 300; ++i) changed.add({3 * i, 3 * i + 1});
  CHECK(changed.ranges().size() == BlockSet::kRangesMax);
  for (uint64_t i = 0; i < 300; ++i) REQUIRE(changed.contains({3 * i, 3 * i + 1}));
  ObjectRecord record{.dirty = true, .version = 7, .changed = changed.hull()};
  CHECK(changedBlocks(record, encodeDirtyList(7, changed)) == changed);
  CHECK(changedBlocks(record, encodeDirtyList(6, changed)) == BlockSet(record.changed));
  ++record.changed.end;
  CHECK(changedBlocks(record, encodeDirtyList(7, changed)) == BlockSet(record.changed));
}

TEST_CASE("an object that is changed everywhere is marked a few times only") {
  constexpr uint64_t kBlocks = 2000;
  StoreFixture fixture;
  auto id = objectNumber(1);
  REQUIRE(fixture.truncate(id, 0).ok());
  REQUIRE(fixture.write(id, kBlocks * kBlockBytes - 1, Bytes(1)) == 0);
  REQUIRE(fixture.sync(id) == 0);
  int marks = 0;
  BlockRange last{0, 0};
  for (uint64_t block = kBlocks; block-- > 0;) {
    REQUIRE(fixture.write(id, block * kBlockBytes, Bytes(1)) == 0);
    auto record = recordOf(fixture, id);
    REQUIRE((record.dirty && record.changed.contains({block, block + 1})));
    if (!(record.changed == last)) ++marks;
    last = record.changed;
  }
  CHECK(marks < 12);
}

TEST_CASE("small changes read a block at most once while their object is not clean") {
  StoreFixture fixture;
  auto id = objectNumber(1);
  {
    // Nothing is at rest yet.
    ReadCounter counter(fixture.reactor());
    for (uint64_t i = 0; i < 20; ++i) REQUIRE(fixture.write(id, i * 100'000, Bytes(100'000)) == 0);
    REQUIRE(counter.reads == 0);
  }
  REQUIRE(fixture.sync(id) == 0);
  ReadCounter counter(fixture.reactor());
  for (uint64_t i = 0; i < 500; ++i)
    REQUIRE(fixture.write(id, 2'000'000 + i * 1000, Bytes(1000)) == 0);
  REQUIRE(counter.reads == 1);
  for (uint64_t i = 0; i < 60; ++i) REQUIRE(fixture.write(id, i * 1000, Bytes(500)) == 0);
  REQUIRE(counter.reads == 2);
  REQUIRE(fixture.sync(id) == 0);
  int reads = counter.reads;
  REQUIRE(fixture.write(id, 0, Bytes(500)) == 0);
  REQUIRE(counter.reads == reads + 1);
}

}  // namespace trainfs::damage_at_rest_test
