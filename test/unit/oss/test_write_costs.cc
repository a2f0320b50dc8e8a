// What writes and reads cost the store: commits for small objects, page cache for large ones.
#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdlib>
#include <memory>
#include <numeric>
#include <optional>
#include <span>
#include <vector>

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

constexpr size_t kPieceBytes = 256 * kKiB;
using Sizes = std::vector<size_t>;

// Notes the pieces in each direct write, and may refuse it as some file systems do. Otherwise it
// writes through the page cache, so that the result is the same on every file system.
class DirectWrites final : public DiskQueue {
 public:
  DirectWrites(Reactor& reactor, Sizes& sizes, bool refuses = false)
      : DiskQueue(reactor), sizes_(sizes), refuses_(refuses) {}

  Task<bool> writeDirectly(std::string path, uint64_t offsetBytes,
                           std::span<const iovec> parts) override {
    sizes_.push_back(parts.size());
    co_await reactor().operate(io_uring_prep_nop);
    const Descriptor file(open(path.c_str(), O_WRONLY));
    co_return !refuses_ && pwritev(*file, parts.data(), static_cast<int>(parts.size()),
                                   static_cast<off_t>(offsetBytes)) > 0;
  }

 private:
  Sizes& sizes_;
  const bool refuses_;
};

struct Stream {
  Sizes order = {0, 1, 2, 3};  // in which the pieces arrive
  size_t pieceBytes = kPieceBytes;
  bool pipelined = true;
  ObjectStore::Writing writing = ObjectStore::Writing::kStreamed;
};

Task<> writePiece(StoreFixture& f, uint64_t offset, std::span<const std::byte> data,
                  ObjectStore::Writing writing, size_t& done) {
  const auto checksums = sumsOf(offset, {data.begin(), data.end()});
  const auto status = co_await f.store().write(objectNumber(1), offset, data, checksums.data(),
                                               f.admission(), writing);
  CHECK(status.ok());
  ++done;
}

// Writes an object in pieces, and checks it after a sync.
void streamObject(StoreFixture& f, const Stream& stream = {}) {
  std::mt19937_64 random(1);
  Bytes data(stream.order.size() * stream.pieceBytes);
  for (size_t at = 0; at < data.size(); at += 999) data[at] = static_cast<std::byte>(random());
  const std::unique_ptr<std::byte, decltype(&std::free)> memory(
      static_cast<std::byte*>(std::aligned_alloc(4096, data.size())), &std::free);
  std::ranges::copy(data, memory.get());
  size_t begun = 0, done = 0;
  for (const size_t piece : stream.order) {
    const size_t offset = piece * stream.pieceBytes;
    spawn(writePiece(f, offset, {memory.get() + offset, stream.pieceBytes}, stream.writing, done));
    if (++begun == stream.order.size() || !stream.pipelined)
      f.reactor().runUntil([&] { return done == begun; });
  }
  REQUIRE(f.sync(objectNumber(1)) == 0);
  const auto back = f.read(objectNumber(1), 0, data.size(), true);
  CHECK(back.sumsRight);
  CHECK((back.data == data));
}

// The object exists, so that no write has to wait for that.
struct Streaming : StoreFixture {
  explicit Streaming(const ObjectStoreLimits& limits, bool refuses = false) : StoreFixture(limits) {
    store().setDisk(std::make_unique<DirectWrites>(reactor(), direct, refuses));
    REQUIRE(wait(store().resize(objectNumber(1), 0, admission())).ok());
  }
  Sizes direct;
};

TEST_CASE("only a writer that does not wait for each write bypasses the page cache") {
  Streaming f({.cachedBytes = 0});
  SECTION("it waits") {
    streamObject(f, {.pipelined = false});
    CHECK(f.direct.empty());
  }
  SECTION("it has several in flight") {
    streamObject(f);
    CHECK(f.direct == Sizes{3});
  }
  SECTION("its client has acknowledged them") {
    streamObject(f, {.pipelined = false, .writing = ObjectStore::Writing::kBehind});
    CHECK(f.direct == Sizes{1, 1, 1, 1});
  }
}

TEST_CASE("at the start of an object, only full frames bypass the page cache") {
  Streaming f({});
  const size_t bytes = GENERATE(kMiB / 2, kMiB);
  streamObject(f, {.order = {0, 1}, .pieceBytes = bytes, .writing = ObjectStore::Writing::kBehind});
  CHECK(f.direct.size() == (bytes == kMiB ? 2 : 0));
}

TEST_CASE("appends that wait for the disk share writes of up to 4 MiB, in any order") {
  Streaming f({});
  streamObject(f, {.order = {0, 2, 1, 4, 3, 5, 7, 8, 6},
                   .pieceBytes = kMiB,
                   .writing = ObjectStore::Writing::kBehind});
  CHECK(f.direct == Sizes{1, 4, 4});
}

TEST_CASE("appends in random order make the same object") {
  SEEDED(random);
  Streaming f({.cachedBytes = 0});
  Stream stream{.order = Sizes(40)};
  std::iota(stream.order.begin(), stream.order.end(), 0);
  std::ranges::shuffle(stream.order, std::mt19937_64(random.between(0, UINT64_MAX)));
  streamObject(f, stream);
}

TEST_CASE("direct writes pause after a refusal, and on a slow disk only if a rate is set") {
  const Stream stream{.pipelined = false, .writing = ObjectStore::Writing::kBehind};
  const auto countWith = [&](std::optional<uint64_t> rate, bool refuses) {
    Streaming f({.directBytesPerSecond = rate, .cachedBytes = 0}, refuses);
    streamObject(f, stream);
    return f.direct.size();
  };
  CHECK(countWith(std::nullopt, false) == 4);
  CHECK(countWith(std::nullopt, true) == 1);
  CHECK(countWith(1, false) == 4);
  CHECK(countWith(UINT64_MAX, false) == 1);
  CHECK(countWith(0, false) == 0);
}

TEST_CASE("a refused group of appends goes through the page cache") {
  Streaming f({.cachedBytes = 0}, true);
  streamObject(f);
  CHECK(f.direct == Sizes{3});
}

// Requests for one object that are started at once. Each append is a piece of one value.
struct Race : Streaming {
  Race() : Streaming({.cachedBytes = 0, .directAlignmentBytes = 1}) {}

  void append(size_t piece, uint8_t value) { append(piece, value, 1, admission()); }
  void append(size_t piece, uint8_t value, size_t pieces, Admission admitted) {
    spawn(write(piece * kPieceBytes, Bytes(pieces * kPieceBytes, std::byte{value}), admitted));
  }
  Task<> write(uint64_t offset, Bytes data, Admission admitted) {
    const auto checksums = sumsOf(offset, data);
    co_await note(store().write(objectNumber(1), offset, data, checksums.data(), admitted,
                                ObjectStore::Writing::kBehind));
  }
  template <typename T>
  Task<> note(Task<T> request) {
    const size_t number = errors.size();
    errors.push_back(-1);
    const int error = (co_await std::move(request)).errnoOrZero();
    errors[number] = error;
  }
  // Waits for all requests, and returns the value of each piece.
  Sizes finish() {
    reactor().runUntil([&] { return std::ranges::count(errors, -1) == 0; });
    REQUIRE(sync(objectNumber(1)) == 0);
    const auto back = read(objectNumber(1), 0, 8 * kPieceBytes, true);
    REQUIRE(back.sumsRight);
    Sizes values;
    for (size_t at = 0; at < back.data.size(); at += kPieceBytes)
      values.push_back(static_cast<size_t>(back.data[at]));
    return values;
  }

  std::vector<int> errors;  // in the order of the starts
};

TEST_CASE("an append does not overtake a truncation by joining a group") {
  Race f;
  f.append(0, 1);
  f.append(1, 2);
  spawn(f.note(f.store().truncate(objectNumber(1), 0, f.admission())));
  f.append(2, 3);
  CHECK(f.finish() == Sizes{0, 0, 3});
}

TEST_CASE("overlapping appends take effect in the order of their arrival") {
  Race f;
  f.append(0, 1);
  f.append(2, 2);
  f.append(1, 3, 2, f.admission());
  CHECK(f.finish() == Sizes{1, 3, 3});
}

TEST_CASE("appends with different admissions do not share a write") {
  Race f;
  const std::atomic<bool> ended{true};
  f.append(0, 1);
  f.append(1, 2);
  f.append(2, 3, 1, Admission(ended));
  CHECK(f.finish() == Sizes{1, 2});
  CHECK(f.errors == std::vector{0, 0, EAGAIN});
}

TEST_CASE("if the epoch ends during a group, only the unwritten appends are refused") {
  Race f;
  std::atomic<bool> ended{false};
  for (const size_t piece : {0, 1, 4, 2, 5}) f.append(piece, 1, 1, Admission(ended));
  f.reactor().runUntil([&] { return f.direct.size() == 2; });
  ended = true;
  CHECK(f.finish() == Sizes{1, 1, 1});
  CHECK(f.errors == std::vector{0, 0, EAGAIN, 0, EAGAIN});
}

// It has space for two pieces. It refuses direct writes.
class SmallDisk final : public DiskQueue {
 public:
  using DiskQueue::DiskQueue;

  Task<bool> writeDirectly(std::string /*path*/, uint64_t /*offsetBytes*/,
                           std::span<const iovec> /*parts*/) override {
    co_await reactor().operate(io_uring_prep_nop);
    co_return false;
  }

 protected:
  Task<int> submit(io_uring_sqe entry) override {
    if (entry.opcode == IORING_OP_WRITE && entry.off >= 2 * kPieceBytes) co_return -ENOSPC;
    co_return co_await DiskQueue::submit(entry);
  }
};

TEST_CASE("if the disk fills during a shared write, each of its appends fails") {
  Race f;
  f.store().setDisk(std::make_unique<SmallDisk>(f.reactor()));
  for (const size_t piece : {0, 1, 2, 3}) f.append(piece, 1);
  CHECK(f.finish() == Sizes{1, 1});
  CHECK(f.errors == std::vector{0, ENOSPC, ENOSPC, ENOSPC});
}

TEST_CASE("a write across the end of an object goes through the page cache") {
  Streaming f({.cachedBytes = 0});
  REQUIRE(f.write(objectNumber(1), 0, Bytes(100)) == 0);
  streamObject(f, {.pipelined = false, .writing = ObjectStore::Writing::kBehind});
  CHECK(f.direct == Sizes{1, 1, 1});
}

TEST_CASE("what was written past the page cache is read without a copy") {
  Ost ost;
  StoreFixture f({.cachedBytes = kPieceBytes});
  f.store().setDisk(std::make_unique<ThreadedDiskQueue>(f.reactor(), ost, true));
  streamObject(f);
  Bytes room(4 * kPieceBytes);
  const auto slice = f.wait(
      f.store().read(objectNumber(1), {0, room.size()}, room, ObjectStore::Reading::kInPlace));
  REQUIRE(slice);
  CHECK(slice->cached.range.lengthBytes == room.size());
}

}  // namespace trainfs::write_costs_test
