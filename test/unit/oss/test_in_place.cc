// Reads that go from the page cache to the socket.
#include <sys/socket.h>

#include <catch2/generators/catch_generators.hpp>
#include <csignal>
#include <future>

#include "oss/loop/socket_writer.h"
#include "store_fixture.h"

namespace trainfs::in_place_test {

using namespace trainfs::oss;

struct InPlace : StoreFixture {
  InPlace() {
    REQUIRE(write(id, 0, data) == 0);
    REQUIRE(sync(id) == 0);
  }
  ObjectStore::Slice slice(FileRange range) {
    auto found = wait(store().read(id, range, room, ObjectStore::Reading::kInPlace));
    REQUIRE(found);
    return std::move(*found);
  }

  // What arrives of it, between two other things, through a socket that takes little at a time.
  Bytes sent(const CachedRange& cached) {
    int ends[2];
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    Stream near(reactor(), Descriptor(ends[0]));
    Descriptor far(ends[1]);
    fcntl(near.socket(), F_SETFL, O_NONBLOCK);
    Bytes got(cached.range.lengthBytes + 2 * other.size());
    auto reader = std::async([&] { return recv(*far, got.data(), got.size(), MSG_WAITALL); });
    SocketWriter writer(near);
    writer.add(other);
    CHECK(wait(writer.send(cached)));
    writer.add(other);
    CHECK(wait(writer.flush()));
    shutdown(near.socket(), SHUT_WR);
    REQUIRE(reader.get() == std::ssize(got));
    CHECK(std::equal(other.begin(), other.end(), got.begin()));
    CHECK(std::equal(other.rbegin(), other.rend(), got.rbegin()));
    return {got.begin() + std::ssize(other), got.end() - std::ssize(other)};
  }

  std::mt19937_64 random{1};
  const ObjectId id = objectNumber(1);
  const Bytes data = randomBytes(random, kMiB + 1000), other = randomBytes(random, 100);
  Bytes room = Bytes(2 * kMiB);
};

TEST_CASE("whole blocks of a clean object reach the socket without a copy, with their sums") {
  InPlace f;
  auto slice = f.slice({kBlockBytes, 2 * kMiB - kBlockBytes});
  REQUIRE(slice.cached.file);
  CHECK(slice.data.empty());
  Bytes wanted(f.data.begin() + kBlockBytes, f.data.end());
  CHECK(slice.sums == sumsOf(kBlockBytes, wanted));
  CHECK((f.sent(slice.cached) == wanted));
}

TEST_CASE("parts of blocks, little, and what is being written are copied") {
  InPlace f;
  CHECK(f.slice({1, kMiB - 1}).data.size() == kMiB - 1);
  CHECK(f.slice({0, kMiB - 1}).data.size() == kMiB - 1);
  CHECK(f.slice({0, kBlockBytes}).data.size() == kBlockBytes);
  REQUIRE(f.write(f.id, kMiB, f.other) == 0);
  CHECK(f.slice({0, kMiB}).data.size() == kMiB);
}

TEST_CASE("a range of which one page is missing is not taken for cached") {
  InPlace f;
  Descriptor file(open(f.onlyFile().c_str(), O_RDWR));
  REQUIRE(isCached(*file, {0, kMiB}));
  REQUIRE(fallocate(*file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, kMiB) == 0);
  CHECK_FALSE(isCached(*file, {kMiB - 1, 1000}));
  CHECK_FALSE(isCached(*file, {kMiB, kMiB}));
}

TEST_CASE("what goes before it is sent arrives as zeros, never as another file's data") {
  InPlace f;
  auto slice = f.slice({0, kMiB});
  REQUIRE(slice.cached.file);
  size_t left = GENERATE(0, 100'000);
  if (left != 0) {
    REQUIRE(f.truncate(f.id, left));
  } else {
    REQUIRE(f.wait(f.store().destroy(f.id)));
    REQUIRE(f.write(objectNumber(2), 0, f.data) == 0);  // under the same descriptor
  }
  Bytes wanted(kMiB);
  std::copy_n(f.data.begin(), left, wanted.begin());
  CHECK((f.sent(slice.cached) == wanted));
}

TEST_CASE("a peer that goes in the middle of a range ends the sending") {
  signal(SIGPIPE, SIG_IGN);
  InPlace f;
  int ends[2];
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
  Stream near(f.reactor(), Descriptor(ends[0]));
  Descriptor far(ends[1]);
  SocketWriter writer(near);
  auto slice = f.slice({0, kMiB});
  CHECK_FALSE(f.wait(writer.send(slice.cached), [&] {
    CHECK(writer.waitingSince());
    far = Descriptor();
  }));
}

TEST_CASE(
    "a peer that neither sends nor takes anything is not polled in a loop, and counts as stalled") {
  signal(SIGPIPE, SIG_IGN);
  InPlace f;
  int ends[2];
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
  Stream near(f.reactor(), Descriptor(ends[0]));
  Descriptor far(ends[1]);
  shutdown(*far, SHUT_WR);
  struct : OperationObserver {
    void submitted(const io_uring_sqe& operation) override { ++count[operation.opcode]; }
    void completed(const io_uring_sqe&, int&) override {}
    std::map<int, int> count;
  } seen;
  f.reactor().observe(&seen);
  SocketWriter writer(near);
  auto slice = f.slice({0, kMiB});
  CHECK_FALSE(f.wait(writer.send(slice.cached), [&] {
    auto since = writer.waitingSince();
    f.reactor().runUntil([&] { return seen.count[IORING_OP_POLL_ADD] >= 3; });
    CHECK(seen.count[IORING_OP_TIMEOUT] >= 2);
    CHECK(writer.waitingSince() == since);
    far = Descriptor();
  }));
  f.reactor().observe(nullptr);
}

}  // namespace trainfs::in_place_test
