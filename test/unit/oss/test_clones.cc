// Clones in the object store. On XFS they share blocks; elsewhere they are copies.
#include <catch2/catch_test_macros.hpp>

#include "base/file_extents.h"
#include "oss/store/clone_step.h"
#include "store_fixture.h"

namespace trainfs::oss::clones_test {

constexpr ObjectId kSource{InodeId{1}, 1, 0, 0}, kTarget{InodeId{1}, 2, 0, 0};
constexpr uint64_t kStepBytes = kCloneStepChunks * kChunkBlocks * kBlockBytes;

ObjectStore::Cloned step(StoreFixture& fixture, uint64_t offsetBytes, Status room = Done{}) {
  const ObjectStore::MayCopy mayCopy = [&](uint64_t) { return room; };
  const auto cloned = fixture.wait(
      fixture.store().clone(kSource, kTarget, offsetBytes, mayCopy, fixture.admission()));
  REQUIRE(cloned);
  return *cloned;
}

bool canClone(StoreFixture& fixture, uint64_t offsetBytes) {
  return fixture.wait(fixture.store().canClone(kSource, kTarget, offsetBytes));
}

uint64_t targetBytes(StoreFixture& fixture) {
  return fixture.wait(fixture.store().stat(kTarget))->sizeBytes;
}

TEST_CASE("a clone skips holes, replaces an earlier attempt, and survives restarts") {
  StoreFixture fixture;
  const Bytes data(200'000, std::byte{7});
  const std::vector<uint64_t> offsets{5, kStepBytes - 100'000, (1024 * kGiB) + 3};
  for (const uint64_t offset : offsets) REQUIRE(fixture.write(kSource, offset, data) == 0);
  REQUIRE(fixture.sync(kSource) == 0);
  REQUIRE(fixture.write(kTarget, 2 * kGiB, data) == 0);
  REQUIRE(fixture.sync(kTarget) == 0);

  int steps = 0;
  for (uint64_t at = 0; at != kBulkNowhere; ++steps) {
    REQUIRE(canClone(fixture, at));
    const auto cloned = step(fixture, at);
    REQUIRE(cloned.digest != 0);
    CHECK(!recordOf(fixture, kTarget).dirty);
    fixture.reopen();
    CHECK(step(fixture, at).digest == cloned.digest);  // a resent request
    at = cloned.nextBytes;
  }
  CHECK(steps == 3);
  fixture.reopen();
  CHECK(targetBytes(fixture) == offsets.back() + data.size());
  for (const uint64_t offset : offsets)
    CHECK(fixture.read(kTarget, offset, data.size(), true).data == data);
  CHECK(fixture.read(kTarget, 2 * kGiB, 100, true).data == Bytes(100));
  CHECK(fixture.wait(fixture.store().stat(kTarget))->usedBytes < 4 * kMiB);

  REQUIRE(fixture.write(kTarget, 5, Bytes(10, std::byte{1})) == 0);
  CHECK(fixture.read(kSource, 5, data.size(), true).data == data);
}

TEST_CASE("a clone does not hide corruption of its source") {
  StoreFixture fixture;
  REQUIRE(fixture.write(kSource, 0, Bytes((2 * kBlockBytes) + 10, std::byte{7})) == 0);
  REQUIRE(fixture.sync(kSource) == 0);
  flipByte(fixture.fileOf(kSource), kBlockBytes + 1);
  REQUIRE(step(fixture, 0).nextBytes == kBulkNowhere);
  fixture.reopen();
  CHECK(fixture.read(kTarget, 0, kBlockBytes, true).error == 0);
  CHECK(fixture.read(kTarget, kBlockBytes, kBlockBytes, true).error == EIO);
}

TEST_CASE("only a clean and whole source is cloned") {
  StoreFixture fixture;
  CHECK(!canClone(fixture, 0));
  REQUIRE(fixture.write(kSource, 0, Bytes(1000, std::byte{7})) == 0);
  CHECK(!canClone(fixture, 0));
  CHECK(step(fixture, 0).digest == 0);
  REQUIRE(fixture.sync(kSource) == 0);
  CHECK(canClone(fixture, 0));
  CHECK(!canClone(fixture, kBlockBytes));
  std::filesystem::resize_file(fixture.fileOf(kSource), 999);
  CHECK(step(fixture, 0).digest == 0);
  CHECK(targetBytes(fixture) == 0);
  CHECK(fixture.sync(kTarget) == 0);
}

TEST_CASE("a clone needs space either when it is made or when it is overwritten") {
  StoreFixture fixture;
  const FileRange all{0, kMiB};
  REQUIRE(fixture.write(kSource, 0, Bytes(all.lengthBytes, std::byte{7})) == 0);
  REQUIRE(fixture.sync(kSource) == 0);
  if (step(fixture, 0, Errno(ENOSPC)).digest == 0) {
    CHECK(targetBytes(fixture) == 0);
    REQUIRE(step(fixture, 0).digest != 0);
    CHECK(!fixture.wait(fixture.store().wouldAllocate(kTarget, all)));
  } else if (preallocatesSpeculatively(fixture.path().c_str())) {
    CHECK(fixture.wait(fixture.store().wouldAllocate(kTarget, all)));
  }
}

}  // namespace trainfs::oss::clones_test
