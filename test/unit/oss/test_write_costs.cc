// What writes and reads cost the store: commits for small objects, page cache for large ones.
#include <algorithm>
#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <memory>
#include <span>

#include "oss/disk/threaded_disk_queue.h"
#include "store_fixture.h"

namespace trainfs::write_costs_test {

using namespace trainfs::oss;

// Flushes nothing, so that the disk's speed does not decide which objects share a commit.
class InstantFlushes final : public DiskQueue {
 public:
  using DiskQueue::DiskQueue;

 private:
  Task<int> submit(io_uring_sqe entry) override {
    if (entry.opcode != IORING_OP_FSYNC) return DiskQueue::submit(entry);
    return DiskQueue::submit(io_uring_sqe{.opcode = IORING_OP_NOP});
  }
};

TEST_CASE("small objects that are cleaned in the background share their commits") {
  StoreFixture f({.idle = std::chrono::milliseconds(0)});
  f.store().setDisk(std::make_unique<InstantFlushes>(f.reactor()));
  for (uint64_t i = 1; i <= 256; ++i) REQUIRE(f.write(objectNumber(i), 0, Bytes(100)) == 0);
  CHECK(f.index().commits() == 0);
  f.store().cleaner().tick();
  f.reactor().runUntil([&] { return f.store().dirtyObjects() == 0; });
  CHECK(f.index().commits() <= 12);
}

TEST_CASE("small objects that are written back together share the sync of their directory") {
  constexpr uint64_t kObjects = 32;
  Ost ost;
  StoreFixture f({.idle = std::chrono::milliseconds(0)});
  f.store().setDisk(std::make_unique<ThreadedDiskQueue>(f.reactor(), ost, true));
  REQUIRE(f.write(objectNumber(kObjects + 1), 0, Bytes(100)) == 0);
  REQUIRE(f.sync(objectNumber(kObjects + 1)) == 0);
  for (uint64_t i = 1; i <= kObjects; ++i) REQUIRE(f.write(objectNumber(i), 0, Bytes(100)) == 0);
  const uint64_t before = ost.disk.flushes;
  f.store().cleaner().tick();
  f.reactor().runUntil([&] { return f.store().dirtyObjects() == 0; });
  CHECK(f.store().failedObjects() == 0);
  CHECK(ost.disk.flushes - before > kObjects);
  CHECK(ost.disk.flushes - before <= kObjects + 2);
}

class FailingWriteBack final : public DiskQueue {
 public:
  using DiskQueue::DiskQueue;
  Task<int> writeBack(int /*fd*/) override { co_return EIO; }
};

TEST_CASE("an error of the write-back is not hidden by a later flush that succeeds") {
  StoreFixture f({.idle = std::chrono::milliseconds(0)});
  f.store().setDisk(std::make_unique<FailingWriteBack>(f.reactor()));
  REQUIRE(f.write(objectNumber(1), 0, Bytes(100)) == 0);
  f.store().cleaner().tick();
  f.reactor().runUntil([&] { return f.store().dirtyObjects() == 0; });
  CHECK(f.store().failedObjects() == 1);
  CHECK(f.sync(objectNumber(1)) == EIO);
}

// Counts direct writes, and may refuse them as some file systems do. Otherwise it writes through
// the page cache, so that the count is the same on every file system.
class DirectWrites final : public DiskQueue {
 public:
  DirectWrites(Reactor& reactor, int& count, bool refuses)
      : DiskQueue(reactor), count_(count), refuses_(refuses) {}

  Task<bool> writeDirectly(std::string path, uint64_t offsetBytes,
                           std::span<const std::byte> data) override {
    ++count_;
    const Descriptor file(open(path.c_str(), O_WRONLY));
    co_return !refuses_ && pwrite(*file, data.data(), data.size(),
                                  static_cast<off_t>(offsetBytes)) == std::ssize(data);
  }

 private:
  int& count_;
  const bool refuses_;
};

constexpr size_t kPieceBytes = 256 * kKiB, kPieces = 4;

struct alignas(4096) Aligned {
  std::array<std::byte, kPieces * kPieceBytes> bytes;
};

Task<> stream(StoreFixture& f, uint64_t offset, std::span<const std::byte> data, size_t& done) {
  const auto checksums = sumsOf(offset, {data.begin(), data.end()});
  const auto status = co_await f.store().write(objectNumber(1), offset, data, checksums.data(),
                                               f.admission(), ObjectStore::Writing::kStreamed);
  CHECK(status.ok());
  ++done;
}

// Writes an object in pieces, and checks it after a sync.
void streamObject(StoreFixture& f, bool pipelined) {
  std::mt19937_64 random(1);
  const Bytes data = randomBytes(random, kPieces * kPieceBytes);
  const auto memory = std::make_unique<Aligned>();
  std::ranges::copy(data, memory->bytes.begin());
  size_t done = 0;
  for (size_t i = 0; i < kPieces; ++i) {
    const size_t offset = i * kPieceBytes;
    spawn(stream(f, offset, std::span(memory->bytes).subspan(offset, kPieceBytes), done));
    if (!pipelined || i + 1 == kPieces) f.reactor().runUntil([&] { return done == i + 1; });
  }
  REQUIRE(f.sync(objectNumber(1)) == 0);
  CHECK((f.read(objectNumber(1), 0, data.size(), true).data == data));
}

TEST_CASE("only a writer with several writes in flight bypasses the page cache") {
  const bool pipelined = GENERATE(false, true), refuses = GENERATE(false, true);
  StoreFixture f({.directBytesPerSecond = 1, .cachedBytes = kPieceBytes});
  int writes = 0;
  f.store().setDisk(std::make_unique<DirectWrites>(f.reactor(), writes, refuses));
  streamObject(f, pipelined);
  const int ifPipelined = refuses ? 1 : kPieces - 1;
  CHECK(writes == (pipelined ? ifPipelined : 0));
}

TEST_CASE("direct writes pause as soon as the disk is too slow") {
  StoreFixture f({.directBytesPerSecond = UINT64_MAX, .cachedBytes = kPieceBytes});
  int writes = 0;
  f.store().setDisk(std::make_unique<DirectWrites>(f.reactor(), writes, false));
  streamObject(f, true);
  CHECK(writes == 1);
}

TEST_CASE("a write across the end of an object goes through the page cache") {
  StoreFixture f({.directBytesPerSecond = 1, .cachedBytes = kPieceBytes});
  int writes = 0;
  f.store().setDisk(std::make_unique<DirectWrites>(f.reactor(), writes, false));
  REQUIRE(f.write(objectNumber(1), kPieceBytes, Bytes(100)) == 0);
  streamObject(f, true);
  CHECK(writes == 2);
}

TEST_CASE("what was written past the page cache is read without a copy") {
  Ost ost;
  StoreFixture f({.cachedBytes = kPieceBytes});
  f.store().setDisk(std::make_unique<ThreadedDiskQueue>(f.reactor(), ost, true));
  streamObject(f, true);
  Bytes room(kPieces * kPieceBytes);
  const auto slice = f.wait(
      f.store().read(objectNumber(1), {0, room.size()}, room, ObjectStore::Reading::kInPlace));
  REQUIRE(slice);
  CHECK(slice->cached.range.lengthBytes == room.size());
}

}  // namespace trainfs::write_costs_test
