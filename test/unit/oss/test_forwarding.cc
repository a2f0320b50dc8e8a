// Requests that arrive at another port than that of their objects' worker.
#include <catch2/catch_test_macros.hpp>
#include <future>

#include "bulk_client.h"
#include "lib/cpp/eventually.h"
#include "worker_fixture.h"

namespace trainfs::oss::forwarding_test {

constexpr uint32_t kWorkers = 3;

struct SharedClient : BulkClient {
  SharedClient(uint16_t port, uint64_t session) : BulkClient(port, session) {
    REQUIRE(ask(request(BulkOp::kHello, {})).header.status == BulkStatus::kOk);
  }
  void post(Frame frame) {
    frame.header.version = kBulkVersionShared;
    send(std::move(frame));
  }
  Frame ask(Frame frame) {
    post(std::move(frame));
    return receive();
  }
  Frame readRequest(ObjectId id, uint32_t bytes, uint32_t flags = 0) {
    return request(BulkOp::kRead, {extentOf(id, 0, bytes, flags)});
  }
  void store(ObjectId id, const Bytes& data) {
    REQUIRE(ask(writeRequest(id, 0, data)).header.status == BulkStatus::kOk);
    REQUIRE(ask(request(BulkOp::kSync, {extentOf(id, 0, 0)})).header.status == BulkStatus::kOk);
  }
};

struct GroupFixture : WorkerFixture {
  GroupFixture() : WorkerFixture(kWorkers, {.group = std::make_shared<WorkerGroup>(kWorkers)}) {}

  static ObjectId objectOf(uint32_t worker, uint64_t from = 1) {
    while (workerOf(objectNumber(from), kWorkers) != worker) ++from;
    return objectNumber(from);
  }
  const WorkerStatistics& figures(uint32_t worker) { return workers()[worker]->statistics(); }
  void destroy(ObjectId id) {
    const auto status = workers()[workerOf(id, kWorkers)]->call<Status>(
        {}, [id](DataWorker& worker) { return worker.destroy(0, {id}); });
    REQUIRE((status && status->ok()));
  }
};

TEST_CASE("every port writes and reads an object, and counts what it has sent") {
  GroupFixture f;
  const ObjectId id = GroupFixture::objectOf(0);
  for (uint32_t worker = 0; worker < kWorkers; ++worker) {
    SharedClient client(f.port(worker), worker + 1);
    const Bytes data = patternOf(kMiB, worker);
    client.store(id, data);
    for (const uint32_t bytes : {uint32_t{100}, uint32_t{kMiB}}) {  // copied, and in place
      const Frame reply = client.ask(client.readRequest(id, bytes));
      const Bytes wanted(data.begin(), data.begin() + bytes);
      CHECK((reply.payload == wanted));
      CHECK(reply.sums == sumsOf(0, wanted));
    }
    const auto& reads = f.figures(worker).osts[0][static_cast<size_t>(BulkOp::kRead)];
    CHECK(uint64_t{reads.timer.bytes} == kMiB + 100);
    CHECK(f.figures(worker).forwarded.value() == (worker == 0 ? 0U : 4U));
  }
}

TEST_CASE("a frame with objects of two workers closes its connection") {
  GroupFixture f;
  SharedClient client(f.port(0), 1);
  client.post(client.request(BulkOp::kStat, {extentOf(GroupFixture::objectOf(1), 0, 0),
                                             extentOf(GroupFixture::objectOf(2), 0, 0)}));
  CHECK(client.isCut());
}

TEST_CASE("unsent replies never take the data of an object that replaces a destroyed one") {
  constexpr uint32_t kReads = 16;  // more than the socket takes
  GroupFixture f;
  const ObjectId id = GroupFixture::objectOf(0);
  const Bytes data = patternOf(kMiB, 1);
  SharedClient writer(f.port(0), 1), reader(f.port(1), 2);
  writer.store(id, data);
  for (uint32_t i = 0; i < kReads; ++i) reader.post(reader.readRequest(id, kMiB));
  CHECK((reader.receive().payload == data));
  f.destroy(id);
  writer.store(GroupFixture::objectOf(0, id.inode.value + 1), patternOf(kMiB, 2));
  for (uint32_t i = 1; i < kReads; ++i) {
    const Frame reply = reader.receive();
    REQUIRE(reply.extents.size() == 1);
    CHECK((reply.extents[0].flags == kExtentMissing || reply.payload == data));
  }
}

TEST_CASE("a fence waits for a write that another worker has yet to execute") {
  GroupFixture f;
  const ObjectId id = GroupFixture::objectOf(1);
  SharedClient writer(f.port(0), 1), reader(f.port(1), 2);
  std::promise<void> goOn;
  f.workers()[1]->post([wait = goOn.get_future().share()](DataWorker&) { wait.wait(); });
  writer.post(writer.writeRequest(id, 0, patternOf(100, 1)));
  CHECK(test::eventually([&] { return f.figures(0).forwarded.value() == 1; },
                         std::chrono::seconds(30)));
  auto fenced = std::async(std::launch::async, [&] { f.fence(SessionId{1}, 1); });
  CHECK(fenced.wait_for(std::chrono::milliseconds(50)) == std::future_status::timeout);
  goOn.set_value();
  fenced.get();
  CHECK((reader.ask(reader.readRequest(id, 100)).payload == patternOf(100, 1)));
}

TEST_CASE("a write is refused if its OST's state changes while it waits for another worker") {
  GroupFixture f;
  const ObjectId id = GroupFixture::objectOf(1);
  SharedClient client(f.port(0), 1);
  std::promise<void> goOn;
  f.workers()[1]->post([wait = goOn.get_future().share()](DataWorker&) { wait.wait(); });
  client.post(client.writeRequest(id, 0, patternOf(100, 1)));
  CHECK(test::eventually([&] { return f.figures(0).forwarded.value() == 1; },
                         std::chrono::seconds(30)));
  ++f.ost().chainVersion;
  goOn.set_value();
  CHECK(client.receive().header.status == BulkStatus::kStaleChain);
  --f.ost().chainVersion;
  CHECK(client.ask(client.readRequest(id, 100)).extents.at(0).flags == kExtentMissing);
}

TEST_CASE("a request for a worker that has stopped is to be sent again") {
  GroupFixture f;
  SharedClient client(f.port(0), 1);
  f.workers()[1]->stop();
  CHECK(client.ask(client.readRequest(GroupFixture::objectOf(1), 1)).header.status ==
        BulkStatus::kRetry);
}

TEST_CASE("a reply calls an object hot only if several sessions read it, and the client asks") {
  GroupFixture f;
  const ObjectId id = GroupFixture::objectOf(0);
  SharedClient first(f.port(0), 1), second(f.port(1), 2), third(f.port(2), 3);
  first.store(id, patternOf(100, 1));
  const auto flagsFor = [&](SharedClient& client, uint32_t flags) {
    return client.ask(client.readRequest(id, 100, flags)).extents.at(0).flags;
  };
  for (size_t i = 0; i < RecentReads::kHotReads; ++i)
    REQUIRE(flagsFor(i % 2 == 0 ? first : second, kExtentHot) == 0);
  CHECK(flagsFor(third, kExtentHot) == kExtentHot);
  CHECK(flagsFor(first, 0) == 0);
}

TEST_CASE("objects are not hot if they share the reads evenly, or were read long ago") {
  const auto now = std::chrono::steady_clock::now();
  RecentReads reads;
  for (uint64_t i = 0; i < RecentReads::kReads; ++i) reads.add(objectNumber(1 + (i % 8)), i, now);
  CHECK_FALSE(reads.isHot(objectNumber(1), now));
  for (uint64_t i = 1; i <= RecentReads::kHotReads; ++i) reads.add(objectNumber(1), i, now);
  CHECK(reads.isHot(objectNumber(1), now));
  CHECK_FALSE(reads.isHot(objectNumber(1), now + (2 * RecentReads::kLifetime)));
}

}  // namespace trainfs::oss::forwarding_test
