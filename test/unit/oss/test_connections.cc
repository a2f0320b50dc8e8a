// Channels on one connection, and the limits on connections, as seen in the frames.
#include <sys/resource.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <future>
#include <vector>

#include "bulk_client.h"
#include "lib/cpp/eventually.h"
#include "several_osts.h"

namespace trainfs::oss::connections_test {

// Makes the version 4 frames of one channel.
struct ChannelEnd {
  BulkClient& client;
  uint32_t ost = 0;
  SessionId session = SeveralOsts::sessionOf(0);

  Frame address(Frame frame) const {
    frame.header.version = kBulkVersionShared;
    frame.header.session = session.value;
    frame.header.ost = frame.header.chain = ost;
    frame.header.lane = frame.header.op == BulkOp::kHello ? channelLane(ost, 0) : 0;
    return frame;
  }
  Frame helloFrame() const { return address(client.request(BulkOp::kHello, {})); }
  Frame writeFrame(uint64_t object) const {
    return address(client.writeRequest(objectNumber(object), 0, Bytes(kMiB, std::byte{7})));
  }
  Frame readFrame(uint64_t object) const {
    return address(client.request(BulkOp::kRead, {extentOf(objectNumber(object), 0, kMiB)}));
  }
  BulkStatus hello() const { return client.call(helloFrame()).header.status; }
  BulkStatus write() const { return client.call(writeFrame(1)).header.status; }
};

// From now on, writes to object 1 of OST 0 hang.
void hangObject(SeveralOsts& oss, BulkClient& client, bool shared = true) {
  Frame write = client.writeRequest(objectNumber(1), 0, Bytes(kMiB));
  Frame sync = client.request(BulkOp::kSync, {extentOf(objectNumber(1), 0, 0)});
  for (const Frame& frame : {write, sync})
    REQUIRE(client.call(shared ? ChannelEnd{client}.address(frame) : frame).header.status ==
            BulkStatus::kOk);
  oss.hangDisk(0);
}

template <typename Condition>
bool becomesTrue(Condition condition) {
  return test::eventually(condition, std::chrono::seconds(60));
}

TEST_CASE("a lapsed lease or a fence affects only its own channels") {
  SeveralOsts oss;
  BulkClient client(oss.port());
  ChannelEnd first{client, 0}, second{client, 1}, otherMdt{client, 0, SeveralOsts::sessionOf(1)};
  for (auto* end : {&first, &second, &otherMdt}) REQUIRE(end->hello() == BulkStatus::kOk);
  CHECK(ChannelEnd{client, 77}.hello() == BulkStatus::kStaleChain);
  CHECK(ChannelEnd{client, 2}.write() == BulkStatus::kStaleSession);  // no hello

  oss.endLease(1, 0);
  CHECK(second.write() == BulkStatus::kRetry);
  CHECK(first.write() == BulkStatus::kOk);
  oss.registerAgain(1, 0);
  CHECK(becomesTrue([&] { return second.write() == BulkStatus::kOk; }));

  oss.fence(first.session, 1);
  CHECK(first.write() == BulkStatus::kStaleSession);
  CHECK(second.write() == BulkStatus::kStaleSession);
  CHECK(first.hello() == BulkStatus::kStaleSession);
  CHECK(otherMdt.write() == BulkStatus::kOk);
}

TEST_CASE("an MDS that does not answer holds up only its own sessions") {
  SeveralOsts oss;
  BulkClient client(oss.port());
  ChannelEnd healthy{client, 0}, open{client, 0, SeveralOsts::sessionOf(1)},
      opening{client, 1, SeveralOsts::sessionOf(1)};
  REQUIRE(open.hello() == BulkStatus::kOk);
  oss.hangMds();
  oss.registerAgain(0, 1);
  client.send(opening.helloFrame());
  CHECK(open.write() == BulkStatus::kRetry);
  CHECK(healthy.hello() == BulkStatus::kOk);
  CHECK(healthy.write() == BulkStatus::kOk);
  oss.resumeMds();
  CHECK(client.receive().header.op == BulkOp::kHello);
  CHECK(opening.write() == BulkStatus::kOk);
  CHECK(becomesTrue([&] { return open.write() == BulkStatus::kOk; }));
}

TEST_CASE("a hung disk takes neither all buffers nor the connection") {
  constexpr uint64_t kWrites = 60;  // more than the worker has buffers
  SeveralOsts oss;
  BulkClient client(oss.port());
  ChannelEnd hung{client, 0}, healthy{client, 1};
  REQUIRE(hung.hello() == BulkStatus::kOk);
  REQUIRE(healthy.hello() == BulkStatus::kOk);
  hangObject(oss, client);
  for (uint64_t i = 0; i < kWrites; ++i) client.send(hung.writeFrame(1));
  Frame reserve = hung.address(client.request(BulkOp::kReserve, {}));
  reserve.header.lane = kMiB;
  client.send(reserve);
  client.send(healthy.writeFrame(1));
  uint64_t discarded = 0;
  Frame reply = client.receive();
  for (; reply.header.ost == 0; reply = client.receive(), ++discarded)
    REQUIRE(reply.header.status == BulkStatus::kBusy);
  CHECK(reply.header.status == BulkStatus::kOk);
  CHECK(discarded > 0);

  oss.resumeDisk();
  for (uint64_t left = kWrites - discarded + 1; left > 0; --left) {
    reply = client.receive();
    CHECK(reply.header.status == BulkStatus::kOk);
    if (reply.header.op == BulkOp::kReserve) CHECK(reply.header.lane == 1);
  }
  CHECK(hung.write() == BulkStatus::kOk);
}

TEST_CASE("a hello waits for its channel's old connection, and for no other channel") {
  SeveralOsts oss;
  BulkClient older(oss.port()), newer(oss.port());  // version 3, lane 0
  REQUIRE(older.hello() == BulkStatus::kOk);
  hangObject(oss, older, false);
  older.send(older.writeRequest(objectNumber(1), 0, Bytes(kMiB, std::byte{1})));
  Frame stat = older.request(BulkOp::kStat, {extentOf(objectNumber(2), 0, 0)});
  REQUIRE(older.call(stat).header.op == BulkOp::kStat);  // so the write has begun
  ChannelEnd waiting{newer, 0}, healthy{newer, 1};
  newer.send(waiting.helloFrame());
  CHECK(older.isCut());
  Frame reply = newer.call(healthy.helloFrame());
  CHECK(reply.header.ost == 1);
  CHECK(healthy.write() == BulkStatus::kOk);
  oss.resumeDisk();
  reply = newer.receive();
  CHECK((reply.header.op == BulkOp::kHello && reply.header.status == BulkStatus::kOk));
  CHECK((newer.call(waiting.readFrame(1)).payload == Bytes(kMiB, std::byte{1})));
}

TEST_CASE("more readers than buffers are all served") {
  constexpr uint64_t kReaders = 60, kReads = 2;
  SeveralOsts oss;
  BulkClient writer(oss.port());
  REQUIRE(ChannelEnd{writer}.hello() == BulkStatus::kOk);
  REQUIRE(ChannelEnd{writer}.write() == BulkStatus::kOk);
  auto read = [&](uint64_t session) {
    BulkClient client(oss.port());
    ChannelEnd end{client, 0, SeveralOsts::sessionOf(1, session)};
    end.hello();
    for (uint64_t i = 0; i < kReads; ++i) client.send(end.readFrame(1));
    size_t bytes = 0;
    for (uint64_t i = 0; i < kReads; ++i) bytes += client.receive().payload.size();
    return bytes;
  };
  std::vector<std::future<size_t>> readers;
  for (uint64_t i = 1; i <= kReaders; ++i)
    readers.push_back(std::async(std::launch::async, read, i));
  for (auto& reader : readers) CHECK(reader.get() == kReads * kMiB);
}

TEST_CASE("at its limit a worker closes an idle connection, or else refuses with a notice") {
  SeveralOsts oss({.connectionsMax = 1});
  BulkClient first(oss.port());
  ChannelEnd end{first, 0};
  REQUIRE(end.hello() == BulkStatus::kOk);
  hangObject(oss, first);
  first.send(end.writeFrame(1));
  REQUIRE(first.call(end.readFrame(2)).header.op == BulkOp::kRead);  // so the write has begun
  BulkClient refused(oss.port());
  BulkHeader notice = refused.receive().header;
  CHECK(isNotice(notice, kBulkNoticeRefused));
  CHECK(notice.lane == 1);
  CHECK(oss.statistics().refused.value() == 1);

  oss.resumeDisk();
  REQUIRE(first.receive().header.status == BulkStatus::kOk);
  CHECK(becomesTrue([&] { return BulkClient(oss.port(), 2).hello() == BulkStatus::kOk; }));
  CHECK(isNotice(first.receive().header, kBulkNoticeIdle));
  CHECK(first.isCut());
}

TEST_CASE("a worker that is out of descriptors refuses with a notice, and recovers") {
  SeveralOsts oss;
  BulkClient busy(oss.port());
  ChannelEnd end{busy, 0, SeveralOsts::sessionOf(1)};
  oss.hangMds();
  busy.send(end.helloFrame());
  REQUIRE(ChannelEnd{busy, 1}.hello() == BulkStatus::kOk);

  struct Exhaustion {
    rlimit saved{};
    std::vector<Descriptor> taken;
    Exhaustion() {
      getrlimit(RLIMIT_NOFILE, &saved);
      rlimit lowered{.rlim_cur = 256, .rlim_max = saved.rlim_max};
      setrlimit(RLIMIT_NOFILE, &lowered);
      while (Descriptor next{dup(STDERR_FILENO)}) taken.push_back(std::move(next));
    }
    ~Exhaustion() { setrlimit(RLIMIT_NOFILE, &saved); }
  };
  BulkHeader notice;
  {
    Exhaustion exhaustion;
    exhaustion.taken.pop_back();  // for the client's socket
    notice = BulkClient(oss.port()).receive().header;
  }
  CHECK(isNotice(notice, kBulkNoticeRefused));
  CHECK(becomesTrue([&] { return BulkClient(oss.port(), 2).hello() == BulkStatus::kOk; }));
}

}  // namespace trainfs::oss::connections_test
