// The parts of an OssConnection that need no socket and no thread.
#include <cstring>

#include "client/oss/connection/channel_mux.h"
#include "client/oss/connection/reply_reader.h"
#include "client/oss/data_worker.h"
#include "client/oss/request_router.h"
#include "client/transport/link_choice.h"
#include "trainfs/protocol/object_id.h"
#include "unit/client/fakes/data_client_fixture.h"

namespace trainfs::client::connection_parts_test {

// A request for 8 bytes.
struct LoneRequest {
  explicit LoneRequest(BulkOp op) {
    request.operation = &operation;
    request.channel = &channel;
    request.op = op;
    request.id = 7;
    request.payloadBytes = data.size();
    request.slices = {{.object = objectId(0), .lengthBytes = 8, .data = data.data()}};
  }
  // Routes it within a chain of OSTs 0 and 1.
  void replicate(ReplicaTable& table, TimePoint now) {
    ClusterMap map;
    ChainRow& row = map.chains.emplace_back();
    row.id = request.chain = replicatedChain(2, 1);
    row.epoch = 1;
    for (uint32_t ost : {0, 1}) {
      map.osts.push_back({.index = ost, .ports = {1}, .active = true});
      row.members.push_back({.ost = ost, .state = MemberState::kServing});
    }
    table.setMap(map);
    REQUIRE(!table.choose(request, now));
  }

  std::array<std::byte, 8> data{};
  DataOperation operation;
  ChannelState channel{.key = {}};
  Request request;
};

TEST_CASE("a connection takes the link of its lane, and drains it for a second at most") {
  const TimePoint now = std::chrono::steady_clock::now();
  const auto links = std::make_shared<OssLinks>(std::vector<std::string>{"a", "b"}, 2, 0);
  LinkChoice choice(links, 1);
  choice.choose(now);
  CHECK(choice.host() == "a");
  const BulkHeader reply = choice.startIdentifying(kBulkVersionShared);
  CHECK(choice.checkIdentity({}, now) == LinkChoice::Identity::kWrongServer);
  CHECK(choice.isIdentifying());
  CHECK(choice.checkIdentity(reply, now) == LinkChoice::Identity::kLinkCameUp);
  CHECK(!choice.isMisplaced());

  links->reached(1, now);
  CHECK(choice.isMisplaced());
  choice.startDraining(now);
  CHECK(choice.drainsUntil(now).has_value());
  CHECK(!choice.drainsUntil(now + 1s).has_value());
  CHECK(choice.failed(now));
  CHECK(!choice.drainsUntil(now).has_value());
  choice.choose(now);
  CHECK(choice.host() == "b");
}

TEST_CASE("a frame continues where a short send has stopped") {
  LoneRequest write(BulkOp::kWrite);
  write.request.sums = {0};
  FrameWriter writer(/*shared=*/true, nullptr);
  CHECK(writer.isDone());
  writer.startRequest(write.request);
  FrameWriter::Parts parts;
  REQUIRE(writer.unsent(parts).size() == 2);
  writer.advance(parts[0].iov_len + 3);
  REQUIRE(writer.unsent(parts).size() == 1);
  CHECK(parts[0].iov_base == write.data.data() + 3);
  CHECK(!writer.isDone());
  writer.advance(5);
  CHECK(writer.isDone());
}

TEST_CASE("the payload of a reply reaches the caller's memory unless it is skipped") {
  struct {
    BulkHeader header{.op = BulkOp::kRead,
                      .payloadBytes = 8,
                      .flags = kBulkReply,
                      .extentCount = 1,
                      .sumCount = 1};
    BulkExtent extent{.lengthBytes = 8};
    uint64_t sum = 0, payload = ~uint64_t{0};
  } frame;
  std::memcpy(frame.extent.object, encodeObjectId(objectId(0)).data(), sizeof frame.extent.object);
  const auto bytes = std::as_bytes(std::span(&frame, 1));
  sealHead(frame.header, bytes.subspan(sizeof frame.header, tailBytes(frame.header)));

  ReplyReader reader;
  const auto feed = [&](std::span<const std::byte> part) {
    std::ranges::copy(part, reader.space().begin());
    reader.filled(part.size());
  };
  std::string wrong;
  for (const bool skips : {true, false}) {
    LoneRequest read(BulkOp::kRead);
    feed(bytes.first(bytes.size() - 3));
    REQUIRE(reader.next(wrong) == ReplyReader::Found::kHead);
    skips ? reader.skipPayload() : reader.startPayload(read.request);
    CHECK(reader.next(wrong) == ReplyReader::Found::kNothing);
    CHECK(reader.isPayloadDue());
    feed(bytes.last(3));
    if (!skips) {
      REQUIRE(reader.next(wrong) == ReplyReader::Found::kPayload);
      CHECK(&reader.finishPayload() == &read.request);
    }
    CHECK(reader.next(wrong) == ReplyReader::Found::kNothing);
    CHECK(!reader.isPayloadDue());
    CHECK(std::ranges::count(read.data, std::byte{0xff}) == (skips ? 0 : 8));
  }
}

TEST_CASE("a read returns an error only after every member has failed it") {
  ReplicaTable table({});
  const ConnectionName name{.text = "test"};
  ReplyRules rules(table, name);
  LoneRequest read(BulkOp::kRead);
  const BulkHeader failure{.status = BulkStatus::kIoError, .errorCode = EIO};
  read.replicate(table, std::chrono::steady_clock::now());
  CHECK(rules.afterRefusal(read.request, failure).again);
  REQUIRE(!table.choose(read.request, std::chrono::steady_clock::now()));
  const ReplyOutcome last = rules.afterRefusal(read.request, failure);
  CHECK(!last.again);
  CHECK(last.error == EIO);
}

TEST_CASE("a slow read leaves in the second round that finds it slow") {
  const TimePoint start = std::chrono::steady_clock::now();
  ReplicaTable table({});
  ReplicaWatch watch(table, [](TimePoint) { return TimePoint{}; });
  LoneRequest read(BulkOp::kRead);
  read.replicate(table, start);
  read.channel.phase = ChannelPhase::kOpen;
  read.channel.sent.pushBack(&read.request);
  const auto reasonAt = [&](TimePoint now) {
    std::optional<ReadMove> found;
    REQUIRE(watch.startRound(now, nullptr));
    watch.check(read.channel, [&](Request&, bool, auto reason) { found = reason; });
    return found;
  };
  CHECK(!reasonAt(start));
  CHECK(!watch.startRound(start, nullptr));
  CHECK(!reasonAt(start + 1s));
  CHECK(reasonAt(start + 2s) == ReadMove::kSlow);
  CHECK(!watch.canRest({}));
}

TEST_CASE("a queue waits for one fetch of its grant, and remembers a refusal") {
  GrantTable table;  // without a source, it refuses at once
  GrantWait wait;
  LoneRequest read(BulkOp::kRead);
  RequestList queue;
  queue.pushBack(&read.request);
  int fetches = 0;
  const auto mustWait = [&] { return wait.mustWait(table, queue, false, 4, [&] { ++fetches; }); };
  CHECK(mustWait());
  CHECK(mustWait());
  CHECK(wait.finish(queue));
  CHECK(!mustWait());
  CHECK(fetches == 1);
  CHECK(read.request.grantError == EACCES);
}

TEST_CASE("a congested channel reserves until enough reservations did not wait") {
  using Step = WriteReservation::Step;
  WriteReservation reservation;
  reservation.congested();
  for (uint32_t i = 0; i < WriteReservation::kWritesToReserve; ++i) {
    CHECK(reservation.beforeWrite() == Step::kReserve);
    CHECK(reservation.beforeWrite() == Step::kWait);
    reservation.answered(/*waited=*/false);
    CHECK(reservation.beforeWrite() == Step::kSend);
  }
  CHECK(reservation.beforeWrite() == Step::kSend);
}

TEST_CASE("a channel takes its queue and its load along when it leaves a mux") {
  struct Deaf final : SecureSocket::Listener {
    void socketReady() override {}
    void connectFailed(SecureSocket::Failure, const std::string&) override {}
    void received(int) override {}
    void writable() override {}
    void operationCancelled() override {}
  } listener;
  const DataClientOptions options;
  RequestRouter router(options);
  DataWorker worker(router, options);
  SecureSocket socket(listener, router.keys(), router.resolver(), false);
  std::atomic<uint32_t> laneLoad{0};
  int reviews = 0;
  ChannelMux mux(worker, router, socket,
                 {.laneLoad = &laneLoad, .attend = [] {}, .review = [&] { ++reviews; }});
  LoneRequest stays(BulkOp::kRead), misrouted(BulkOp::kRead);
  misrouted.request.portCount = 2;
  ChannelState& channel = stays.channel;
  mux.attach(channel);
  CHECK(!mux.enqueue(channel, &stays.request).sendable);
  CHECK(mux.enqueue(channel, &misrouted.request).accepted);
  CHECK(reviews == 1);
  CHECK(laneLoad == 2);
  CHECK(!mux.stopSending(/*onlyIfUnused=*/true));

  CHECK(mux.detach(channel, 0).first() == &misrouted.request);
  CHECK(channel.queue.first() == &stays.request);
  CHECK(mux.load() == 0);
  CHECK(laneLoad == 0);
  CHECK(channel.load == 1);
  CHECK(worker.load() == 1);
}

}  // namespace trainfs::client::connection_parts_test
