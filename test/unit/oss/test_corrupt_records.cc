// What the store does when an object's record contradicts its file.
#include <fcntl.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <future>

#include "oss/store/index/index_keys.h"
#include "store_fixture.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::corrupt_records_test {

using namespace trainfs::oss;

constexpr uint64_t kSizeBytes = 3 * kBlockBytes;

struct SyncedObject : StoreFixture {
  SyncedObject() {
    REQUIRE(write(id, 0, data) == 0);
    REQUIRE(sync(id) == 0);
  }

  void corrupt(IndexChange change) {
    change.object = id;
    std::promise<int> done;
    index().change(std::move(change), [&](int error) { done.set_value(error); });
    REQUIRE(done.get_future().get() == 0);
    reopen();
  }
  void setRecord(ObjectRecord record) {
    corrupt({.kind = IndexChange::Kind::kClean, .record = record});
  }
  int cut(uint64_t sizeBytes) {
    return wait(store().cut(id, sizeBytes, admission())).errnoOrZero();
  }
  int resolve(const std::vector<uint64_t>& otherSizesBytes = {}) {
    REQUIRE(sync(id) == EIO);
    return wait(store().resolveSizeConflict(id, otherSizesBytes)).errnoOrZero();
  }

  const ObjectId id = objectNumber(1);
  const Bytes data = Bytes(kSizeBytes, std::byte{7});
};

TEST_CASE_METHOD(SyncedObject, "a record with a wrong size gives EIO and costs no data") {
  const auto sizeBytes =
      GENERATE(as<uint64_t>(), 0, kBlockBytes, kSizeBytes - 1, kSizeBytes + 1, 1ULL << 63);
  const bool dirty = GENERATE(false, true) && sizeBytes > kSizeBytes;
  setRecord({.dirty = dirty, .version = 1, .sizeBytes = sizeBytes, .changed = {0, 1}});
  CHECK(read(id, 0, kSizeBytes + 1).error == EIO);
  CHECK(read(id, 0, 100).error == (sizeBytes == 0 ? EIO : 0));
  CHECK(write(id, 0, Bytes(kBlockBytes)) == EIO);
  CHECK(punch(id, {0, kBlockBytes}).errnoOrZero() == EIO);
  CHECK(cut(kBlockBytes) == EIO);
  CHECK(sync(id) == EIO);
  CHECK(wait(store().stat(id)).errnoOrZero() == EIO);
  CHECK(wait(store().lend(id)).errnoOrZero() == EIO);
  CHECK(wait(store().checksums(id, {0, 1})).errnoOrZero() == EIO);
  CHECK(wait(store().cleaner().cleanAll()));
  setRecord({.version = 1, .sizeBytes = kSizeBytes});
  CHECK(read(id, 0, kSizeBytes, true).data == data);
}

TEST_CASE_METHOD(SyncedObject, "lost checksums do not pass for zeros") {
  REQUIRE(write(id, kSizeBytes, Bytes(kBlockBytes)) == 0);
  REQUIRE(truncate(id, 2 * kSizeBytes).ok());
  REQUIRE(sync(id) == 0);
  const auto right = wait(store().confirmedChecksums(id, {0, 8}));
  REQUIRE(right.ok());
  CHECK(std::ranges::count(*right, kNoDataChecksum) == 5);
  corrupt({.kind = IndexChange::Kind::kClean, .record = recordOf(*this, id), .chunks = {{0, {}}}});
  CHECK(wait(store().confirmedChecksums(id, {2, 8})).errnoOrZero() == EIO);
  CHECK(wait(store().confirmedChecksums(id, {3, 8})).ok());
}

TEST_CASE_METHOD(SyncedObject, "a seek does not skip a hole that corruption has made") {
  const auto seek = [&](uint64_t offsetBytes) {
    return wait(store().seek(id, offsetBytes, Sought::kData));
  };
  REQUIRE(punch(id, {0, kBlockBytes}).ok());
  REQUIRE(truncate(id, (2 * kSizeBytes) + 1).ok());
  REQUIRE(sync(id) == 0);
  CHECK(seek(0)->offsetBytes == kBlockBytes);
  CHECK_FALSE(seek(kSizeBytes)->offsetBytes.has_value());
  const Descriptor file(::open(fileOf(id).c_str(), O_RDWR));
  const off_t length = GENERATE(kBlockBytes, 2 * kBlockBytes);
  REQUIRE(fallocate(*file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, kBlockBytes, length) == 0);
  CHECK(seek(0).errnoOrZero() == EIO);
}

TEST_CASE_METHOD(SyncedObject, "a file outlives a record whose checksums cannot be decoded") {
  const uint64_t offsetBytes = kChunkBlocks * kBlockBytes;
  REQUIRE(write(id, offsetBytes, data) == 0);
  REQUIRE(sync(id) == 0);
  CHECK(wait(store().checkRecord(id)).ok());
  corrupt({.kind = IndexChange::Kind::kKeys, .putKeys = {{indexKey(id, 1), "junk"}}});
  CHECK(wait(store().checkRecord(id)).errnoOrZero() == EIO);
  CHECK(read(id, offsetBytes, kSizeBytes).error == EIO);
  REQUIRE(wait(store().dropRecord(id)).ok());
  REQUIRE(sync(id) == 0);
  reopen();
  CHECK(read(id, 0, kSizeBytes, true).data == data);
  CHECK(read(id, offsetBytes, kSizeBytes, true).data == data);
}

TEST_CASE_METHOD(SyncedObject, "an object with a wrong size can be replaced") {
  setRecord({.version = 1, .sizeBytes = GENERATE(as<uint64_t>(), 0, kBlockBytes, 1ULL << 63)});
  REQUIRE(sync(id) == EIO);
  SECTION("after a truncation to 0") {
    REQUIRE(cut(0) == 0);
  }
  SECTION("after its destruction") {
    REQUIRE(wait(store().destroy(id)));
  }
  REQUIRE(write(id, kBlockBytes, Bytes(10)) == 0);
  REQUIRE(sync(id) == 0);
  reopen();
  CHECK(read(id, 0, kSizeBytes, true).data == Bytes(kBlockBytes + 10));
}

TEST_CASE_METHOD(SyncedObject, "the checksums correct a record with a wrong size") {
  const auto sizeBytes =
      GENERATE(as<uint64_t>(), 0, kBlockBytes, kSizeBytes - 1, kSizeBytes + 1, 1ULL << 63);
  const bool dirty = GENERATE(false, true) && sizeBytes > kSizeBytes;
  setRecord({.dirty = dirty, .version = 1, .sizeBytes = sizeBytes, .changed = {0, 1}});
  REQUIRE(resolve() == 0);
  reopen();
  CHECK(read(id, 0, kSizeBytes + 1, true).data == data);
}

TEST_CASE_METHOD(SyncedObject, "the checksums show that a file has the wrong size") {
  const auto fileBytes = GENERATE(as<uint64_t>(), kBlockBytes, kSizeBytes - 1, kSizeBytes + 1);
  const bool dirty = GENERATE(false, true) && fileBytes < kSizeBytes;
  std::filesystem::resize_file(fileOf(id), fileBytes);
  setRecord({.dirty = dirty, .version = 1, .sizeBytes = kSizeBytes, .changed = {0, 1}});
  REQUIRE(resolve({fileBytes}) == 0);
  for (const uint64_t block : {1, 2})
    CHECK(*wait(store().scrubber().restoreBlock(id, block, std::span(data).first(kBlockBytes))));
  CHECK(read(id, 0, kSizeBytes + 1, true).data == data);
}

TEST_CASE_METHOD(SyncedObject, "another replica decides whether an object ends with zeros") {
  setRecord({.version = 1, .sizeBytes = 2 * kSizeBytes});
  const uint64_t otherBytes = GENERATE(1, 2) * kSizeBytes;
  REQUIRE(resolve({otherBytes}) == 0);
  CHECK(wait(store().stat(id))->sizeBytes == otherBytes);
}

TEST_CASE_METHOD(SyncedObject, "a conflict stays if neither size fits the checksums") {
  std::filesystem::resize_file(fileOf(id), 2 * kBlockBytes);
  setRecord({.version = 1, .sizeBytes = kBlockBytes});
  CHECK(resolve({kBlockBytes}) == EIO);
  CHECK(store().hasSizeConflict(id));
}

TEST_CASE_METHOD(SyncedObject, "a file that must have a record gets no new checksums") {
  corrupt({.kind = IndexChange::Kind::kRemove});
  store().setMustHaveRecord([](const ObjectId&) { return true; });
  CHECK(read(id, 0, 100).error == EIO);
  CHECK(write(id, 0, Bytes(10)) == EIO);
  CHECK(wait(store().cleaner().cleanLeftover(id)).errnoOrZero() == EIO);
  reopen();
  CHECK(read(id, 0, kSizeBytes, true).data == data);
}

TEST_CASE_METHOD(SyncedObject, "only the right data corrects a checksum with a flipped bit") {
  auto checksums = sumsOf(0, data);
  checksums[1] ^= 0x100;
  corrupt({.kind = IndexChange::Kind::kClean,
           .record = recordOf(*this, id),
           .chunks = {{0, checksums}}});
  if (GENERATE(false, true)) REQUIRE(write(id, 0, Bytes(1, data[0])) == 0);
  CHECK_FALSE(*wait(store().scrubber().restoreBlock(id, 1, Bytes(kBlockBytes))));
  CHECK(read(id, 0, kSizeBytes, true).error == EIO);
  CHECK(*wait(store().scrubber().restoreBlock(id, 1, std::span(data).first(kBlockBytes))));
  REQUIRE(sync(id) == 0);
  reopen();
  CHECK(read(id, 0, kSizeBytes, true).data == data);
}

}  // namespace trainfs::corrupt_records_test
