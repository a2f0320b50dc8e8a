// The data client against the data workers of the real OSS, in one process.
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <future>
#include <semaphore>

#include "client/oss/data_client.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"
#include "oss/data/data_worker.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client::data_client_oss_test {

using namespace std::chrono_literals;

// Two OSTs in one OSS process, so on the same ports.
class RealOss {
 public:
  explicit RealOss(uint32_t workers) : workerCount_(workers) {
    for (uint32_t index = 0; index < 2; ++index) {
      auto ost = std::make_unique<oss::Ost>();
      ost->target.index = index;
      ost->target.uuid = std::to_string(getpid()) + "-" + std::to_string(index);
      ost->name = "test-OST000" + std::to_string(index);
      ost->directory = directories_[index].path();
      ost->index =
          std::make_unique<oss::ObjectIndex>(ost->directory + "/index", ost->directory + "/note");
      ost->chainVersion = 1;
      ost->leases[0].begin(std::chrono::steady_clock::now() + 1h);
      osts_.push_back(std::move(ost));
    }
    start();
  }
  void start() {
    ports_.clear();
    for (uint32_t i = 0; i < workerCount_; ++i) {
      auto listener = oss::listenOn("127.0.0.1", 0);
      ports_.push_back(listener.port);
      workers_.push_back(
          std::make_unique<oss::WorkerThread>(oss::WorkerConfig{.number = i, .count = workerCount_},
                                              listener.socket, osts_, sessions_, verifier_));
    }
  }
  void stop() { workers_.clear(); }
  oss::Ost& ost(uint32_t index) { return *osts_[index]; }
  ClusterMap map(uint64_t version, FeatureLevel level) const {
    ClusterMap upgraded = map(version);
    upgraded.featureLevel = level;
    return upgraded;
  }
  ClusterMap map(uint64_t version) const {
    ClusterMap map{.version = version, .fsname = "test"};
    for (uint32_t i = 0; i < 2; ++i)
      map.osts.push_back({.index = i,
                          .uuid = osts_[i]->target.uuid,
                          .host = "127.0.0.1",
                          .ports = ports_,
                          .chainVersion = osts_[i]->chainVersion,
                          .active = true});
    return map;
  }

 private:
  struct YesVerifier final : oss::SessionVerifier {
    void check(uint32_t, SessionId, uint32_t, bool,
               std::function<void(oss::SessionCheck)> done) override {
      done({oss::Verdict::kValid});
    }
  };
  const uint32_t workerCount_;
  test::TempDir directories_[2];
  std::vector<std::unique_ptr<oss::Ost>> osts_;
  oss::SessionTable sessions_;
  YesVerifier verifier_;
  std::vector<uint16_t> ports_;
  std::vector<std::unique_ptr<oss::WorkerThread>> workers_;
};

template <typename Call>
int wait(Call call) {
  std::promise<int> answer;
  call([&](auto status) { answer.set_value(status.errnoOrZero()); });
  return answer.get_future().get();
}

ObjectExtent extentOf(uint32_t stripe, uint64_t offset, uint64_t length) {
  return {.object = {.inode = {77}, .generation = 1, .stripe = stripe},
          .chain = {stripe % 2},
          .objectOffsetBytes = offset,
          .lengthBytes = length};
}

using Checksums = std::vector<std::vector<uint64_t>>;

Result<Checksums> checksumsOf(DataClient& client, std::vector<SearchPiece> pieces) {
  std::promise<Result<Checksums>> answer;
  client.checksums(std::move(pieces), [&](auto found) { answer.set_value(std::move(found)); });
  return answer.get_future().get();
}

std::vector<uint64_t> expectedChecksums(std::span<const std::byte> blocks) {
  static const std::vector<std::byte> kZeros(kBlockBytes);
  std::vector<uint64_t> values(blocks.size() / kBlockBytes);
  sumPieces(0, blocks, values.data());
  std::ranges::replace(values, blockSum(kZeros.data(), kZeros.size()), kNoDataChecksum);
  return values;
}

TEST_CASE("checksums depend only on what a block holds", "[data_client]") {
  SEEDED(random);
  RealOss oss(2);
  auto client = DataClient::create({});
  client->setMap(oss.map(1, kLevelRelocation - 1));
  client->setSession({5}, 1);
  std::vector<std::byte> model(8 * kBlockBytes);
  const auto whole = extentOf(0, 0, model.size());
  CHECK(checksumsOf(*client, {{whole}}).errnoOrZero() == EOPNOTSUPP);
  client->setMap(oss.map(2, kLevelRelocation));
  CHECK(checksumsOf(*client, {{whole, true}}).errnoOrZero() == EIO);
  CHECK(checksumsOf(*client, {{extentOf(0, 1, 1)}}).errnoOrZero() == EINVAL);
  CHECK(checksumsOf(*client, {{extentOf(0, 0, kFileBytesMax)}}).errnoOrZero() == EFBIG);

  for (uint64_t step = 0; step < 60; ++step) {
    REQUIRE(*checksumsOf(*client, {{whole}}) == Checksums{expectedChecksums(model)});
    // The object grows slowly, so that it often has a short last block.
    const uint64_t end = random.between(1, model.size() * (step + 1) / 60);
    const uint64_t offset = end - random.between(1, std::min(end, 3 * kBlockBytes));
    const auto extent = extentOf(0, offset, end - offset);
    const auto data = std::span(model).subspan(offset, end - offset);
    const bool isZero = random.chance(40);
    for (auto& byte : data) byte = static_cast<std::byte>(isZero ? 0 : random.between(0, 255));
    if (isZero && random.chance(50))
      REQUIRE(wait([&](auto done) { client->punchUnless({}, {extent}, done); }) == 0);
    else
      REQUIRE(wait([&](auto done) { client->write({{extent, data}}, done); }) == 0);
    if (step % 25 != 24) continue;
    oss.stop();
    oss.start();
    client->setMap(oss.map(3 + step, kLevelRelocation));
  }
}

TEST_CASE("checksums of many long pieces come back in their places", "[data_client]") {
  RealOss oss(2);
  auto client = DataClient::create({});
  client->setMap(oss.map(1, kLevelRelocation));
  client->setSession({5}, 1);
  const std::vector<std::byte> block(kBlockBytes, std::byte{7});
  std::vector<SearchPiece> pieces;
  Checksums expected;
  for (uint32_t stripe = 0; stripe < 200; ++stripe) {
    const uint64_t blocks = stripe % 10 == 0 ? 4096 : stripe, written = blocks * stripe / 200;
    pieces.push_back({extentOf(stripe, stripe * kBlockBytes, (blocks * kBlockBytes) - 1)});
    expected.emplace_back(blocks, kNoDataChecksum);
    if (stripe % 7 != 0) continue;
    const auto extent = extentOf(stripe, (stripe + written) * kBlockBytes, kBlockBytes);
    REQUIRE(wait([&](auto done) { client->write({{extent, block}}, done); }) == 0);
    expected.back()[written] = blockSum(block.data(), block.size());
  }
  CHECK((*checksumsOf(*client, pieces) == expected));
}

Result<Verifiers> cloneAll(DataClient& client, std::vector<ClonePiece> pieces) {
  std::promise<Result<Verifiers>> answer;
  client.clone(std::move(pieces), [&](auto verifiers) { answer.set_value(std::move(verifiers)); });
  return answer.get_future().get();
}

// Makes both OSTs members of a chain, and adds it to the map.
ChainId addChain(RealOss& oss, ClusterMap& map) {
  const ChainRow row{.id = replicatedChain(2, 1),
                     .epoch = 1,
                     .verifier = 9,
                     .members = {{.ost = 0, .state = MemberState::kServing, .complete = true},
                                 {.ost = 1, .state = MemberState::kServing, .complete = true}}};
  const oss::PeerAddress address{"127.0.0.1", map.osts[0].ports};
  for (const uint32_t ost : {0, 1})
    oss.ost(ost).chains.apply(ost, {row}, {{0, address}, {1, address}});
  map.chains = {publicRow(row)};
  return row.id;
}

ClonePiece clonePiece(uint32_t stripe, ChainId chain) {
  return {{{77}, 1, 0, stripe}, {{77}, 2, 0, stripe}, chain};
}

uint64_t storedBytes(oss::Ost& ost, ObjectId object) {
  const auto found = oss::ObjectIndex::Reader(*ost.index).find(object);
  REQUIRE((found && !found->record.dirty));
  return found->record.sizeBytes;
}

TEST_CASE("the OSTs clone objects of any worker, with one copy or two", "[data_client]") {
  RealOss oss(2);
  auto client = DataClient::create({});
  client->setMap(oss.map(1, kLevelOwnedSnapshots - 1));
  client->setSession({5}, 1);
  CHECK(cloneAll(*client, {clonePiece(0, {0})}).errnoOrZero() == EOPNOTSUPP);
  ClusterMap map = oss.map(2, kLevelOwnedSnapshots);
  const ChainId chain = addChain(oss, map);
  client->setMap(map);

  std::vector<std::byte> data(100'000, std::byte{7});
  std::vector<ClonePiece> pieces;
  for (uint32_t stripe = 0; stripe < 20; ++stripe) {
    const ClonePiece& piece =
        pieces.emplace_back(clonePiece(stripe, stripe % 2 ? chain : ChainId{0}));
    if (stripe < 2) continue;  // these sources do not exist
    const ObjectExtent extent{.object = piece.source,
                              .chain = piece.chain,
                              .objectOffsetBytes = stripe < 6 ? kGiB : stripe,
                              .lengthBytes = data.size()};
    REQUIRE(wait([&](auto done) { client->write({{extent, data}}, done); }) == 0);
  }
  const auto verifiers = cloneAll(*client, pieces);
  REQUIRE(verifiers);
  for (uint32_t stripe = 0; stripe < pieces.size(); ++stripe) {
    const ClonePiece& piece = pieces[stripe];
    const uint64_t verifier = piece.chain == chain ? 9 : oss.ost(0).index->verifier();
    CHECK((*verifiers)[stripe] == (stripe < 2 ? 0 : verifier));
    if (stripe < 2) continue;
    const ObjectExtent extent{.object = piece.target,
                              .chain = piece.chain,
                              .objectOffsetBytes = stripe < 6 ? kGiB : stripe,
                              .lengthBytes = data.size()};
    std::vector<std::byte> back(data.size());
    REQUIRE(wait([&](auto done) { client->read({{extent, back, true}}, done); }) == 0);
    CHECK(back == data);
    if (piece.chain == chain)
      CHECK(storedBytes(oss.ost(1), piece.target) == extent.objectOffsetBytes + data.size());
  }
}

TEST_CASE("a clone that one member cannot make is undone on all", "[data_client]") {
  RealOss oss(2);
  auto client = DataClient::create({});
  ClusterMap map = oss.map(1, kLevelOwnedSnapshots);
  const ClonePiece piece = clonePiece(0, addChain(oss, map));
  client->setMap(map);
  client->setSession({5}, 1);
  const std::vector<std::byte> data(1000, std::byte{7});
  const ObjectExtent extent{
      .object = piece.source, .chain = piece.chain, .lengthBytes = data.size()};
  REQUIRE(wait([&](auto done) { client->write({{extent, data}}, done); }) == 0);
  REQUIRE(wait([&](auto done) { client->sync({{piece.source, piece.chain}}, done); }) == 0);
  for (const auto& file : std::filesystem::recursive_directory_iterator(oss.ost(1).directory))
    if (file.path().filename() == objectIdHex(piece.source))
      std::filesystem::resize_file(file.path(), 1);
  CHECK(cloneAll(*client, {piece}).errnoOrZero() == EOPNOTSUPP);
  for (const uint32_t ost : {0, 1}) {
    CHECK(storedBytes(oss.ost(ost), piece.target) == 0);
    CHECK(oss.ost(ost).chains.reports().empty());
  }
}

TEST_CASE("a full OST refuses only the writes that would take from its reserve", "[data_client]") {
  RealOss oss(2);
  oss.stop();
  oss.ost(0).askFileSystem = [] { return Space{.totalBytes = kGiB, .availableBytes = 50 * kMiB}; };
  oss.start();
  Statistics statistics;
  auto client = DataClient::create({.statistics = &statistics});
  client->setMap(oss.map(1, kLevelRelocation - 1));
  client->setSession({5}, 1);
  const std::vector<std::byte> data(kBlockBytes, std::byte{7});
  const auto write = [&](uint32_t stripe, uint64_t offset, bool keepReserve) {
    const WritePiece piece{extentOf(stripe, offset, data.size()), data, keepReserve};
    return wait([&](auto done) { client->write({piece}, done); });
  };
  CHECK(write(0, kMiB, true) == 0);  // the flag is not sent yet
  client->setMap(oss.map(2, kLevelRelocation));
  CHECK(write(0, kMiB, true) == 0);
  CHECK(write(0, kMiB + 1, true) == ENOSPC);
  CHECK(write(0, 0, true) == ENOSPC);
  CHECK(write(0, 0, false) == 0);
  CHECK(write(2, 0, true) == ENOSPC);
  CHECK(checksumsOf(*client, {{extentOf(2, 0, 1), true}}).errnoOrZero() == EIO);  // not created
  CHECK(statistics.of(BulkOp::kWrite).errors == 0);
}

TEST_CASE("a misplaced change that waits is not sent in the next session", "[data_client]") {
  RealOss oss(1);
  auto client = DataClient::create({});
  client->setMap(oss.map(1, kLevelRelocation));
  client->setSession({5}, 1);
  const std::vector<std::byte> data(kBlockBytes, std::byte{7});
  const auto first = extentOf(0, 0, data.size()), second = extentOf(0, data.size(), data.size());
  const auto evicted = std::make_shared<std::atomic<bool>>(false);
  REQUIRE(wait([&](auto done) { client->write({{first, data}}, done, {}, evicted); }) == 0);
  oss.stop();
  std::promise<int> written, punched;
  client->write({{second, data}}, [&](auto end) { written.set_value(end.errnoOrZero()); }, {},
                evicted);
  client->punchUnless(evicted, {first}, [&](auto end) { punched.set_value(end.errnoOrZero()); });
  *evicted = true;
  client->setSession({6}, 1);
  oss.start();
  client->setMap(oss.map(2, kLevelRelocation));
  CHECK(written.get_future().get() == EIO);
  CHECK(punched.get_future().get() == EIO);
  CHECK(*checksumsOf(*client, {{first}, {second}}) ==
        Checksums{expectedChecksums(data), {kNoDataChecksum}});
}

TEST_CASE("the real OSS gives back what was written, across a restart", "[data_client]") {
  SEEDED(random);
  RealOss oss(2);
  auto client = DataClient::create({.workers = 2, .lanesPerWorker = 2});
  client->setMap(oss.map(1));
  client->setSession({5}, 1);
  std::vector<std::byte> data(12 * kMiB + 321), back(data.size());
  for (auto& byte : data) byte = static_cast<std::byte>(random.between(0, 255));
  std::vector<WritePiece> writes;
  std::vector<ReadPiece> reads;
  std::vector<ObjectRef> refs;
  for (size_t at = 0; at < data.size();) {
    size_t length = std::min<size_t>(
        random.chance(10) ? random.between(1, 3 * kMiB) : random.between(1, 50'000),
        data.size() - at);
    auto extent = extentOf(random.between(0, 40), at, length);
    writes.push_back({extent, std::span(data).subspan(at, length)});
    reads.push_back({extent, std::span(back).subspan(at, length), true});
    refs.push_back({extent.object, extent.chain});
    at += length;
  }
  REQUIRE(wait([&](auto done) { client->write(writes, done); }) == 0);
  REQUIRE(wait([&](auto done) { client->sync(refs, done); }) == 0);
  REQUIRE(wait([&](auto done) { client->read(reads, done); }) == 0);
  CHECK((back == data));

  back.assign(back.size(), std::byte{0});
  oss.stop();
  std::promise<int> answer;
  client->read(reads, [&](auto status) { answer.set_value(status.errnoOrZero()); });
  oss.start();
  client->setMap(oss.map(2));
  REQUIRE(answer.get_future().get() == 0);
  CHECK((back == data));

  // A hole reads as zeros, and so does what was punched; a missing object as its caller wants it.
  std::vector<std::byte> hole(100'000, std::byte{1});
  auto extent = extentOf(1000, 0, hole.size());
  CHECK(wait([&](auto done) { client->read({{extent, hole, true}}, done); }) == EIO);
  CHECK(wait([&](auto done) { client->read({{extent, hole}}, done); }) == 0);
  CHECK((hole == std::vector<std::byte>(hole.size())));
  CHECK(wait([&](auto done) { client->punchUnless({}, {writes[0].extent}, done); }) == 0);
  CHECK(wait([&](auto done) { client->read({reads[0]}, done); }) == 0);
  CHECK(std::all_of(reads[0].data.begin(), reads[0].data.end(),
                    [](std::byte byte) { return byte == std::byte{0}; }));

  std::promise<Result<std::vector<ObjectFigures>>> figures;
  client->stat({refs[0], {extent.object, extent.chain}},
               [&](auto result) { figures.set_value(std::move(result)); });
  auto found = figures.get_future().get();
  REQUIRE(found.ok());
  CHECK((*found)[0].exists);
  uint64_t end = 0;  // each write ends behind those before
  for (auto& write : writes)
    if (write.extent.object == refs[0].object)
      end = write.extent.objectOffsetBytes + write.extent.lengthBytes;
  CHECK((*found)[0].sizeBytes == end);
  CHECK_FALSE((*found)[1].exists);
}

// Not a test: shows MB/s and the mean time of a request. Run alone, with "[.bench]".
TEST_CASE("throughput of one client and one OSS", "[.bench]") {
  RealOss oss(1);
  auto client = DataClient::create({});
  client->setMap(oss.map(1));
  client->setSession({5}, 1);
  constexpr uint64_t kObjectBytes = 256 * kMiB;
  std::vector<std::byte> memory(16 * kMiB, std::byte{7});
  auto run = [&](const char* what, bool writing, size_t bytes, int depth, int count) {
    std::counting_semaphore<64> free(depth);
    std::atomic<int> failed{0};
    auto start = std::chrono::steady_clock::now();
    for (int i = 0; i < count; ++i) {
      free.acquire();
      auto extent = extentOf(0, i * bytes % kObjectBytes, bytes);
      auto done = [&](auto status) {
        failed += !status.ok();
        free.release();
      };
      auto slot = std::span(memory).subspan(i % depth * bytes, bytes);
      if (writing) {
        client->write({{extent, slot}}, done);
      } else {
        client->read({{extent, slot, true}}, done);
      }
    }
    for (int i = 0; i < depth; ++i) free.acquire();
    std::chrono::duration<double> took = std::chrono::steady_clock::now() - start;
    std::printf("%-10s %8zu bytes, depth %2d: %7.0f MB/s, %6.1f us each\n", what, bytes, depth,
                bytes * count / took.count() / 1e6, took.count() / count * 1e6);
    CHECK(failed == 0);
  };
  run("write", true, kMiB, 8, 256);
  for (int depth : {1, 2, 8, 16}) run("read", false, kMiB, depth, 2000);
  for (int depth : {1, 8}) run("read", false, 128 * kKiB, depth, 8000);
  for (int depth : {1, 8}) run("read", false, 4 * kKiB, depth, 20000);
  for (int depth : {1, 8}) run("rewrite", true, kMiB, depth, 1000);
}

// Objects that are lent, each with a megabyte of nothing before what is written.
constexpr uint64_t kBegin = kMiB;
constexpr size_t kBytes = 5 * kBlockBytes / 2;

struct LentObjects {
  LentObjects(RealOss& oss, uint32_t count) : contents(count, std::vector<std::byte>(kBytes)) {
    client = DataClient::create({.statistics = &statistics});
    client->setMap(oss.map(1));
    client->setSession({5}, 1);
  }
  void fill(test::Random& random, uint32_t object, size_t from, size_t bytes) {
    auto part = std::span(contents[object]).subspan(from, bytes);
    for (auto& byte : part) byte = static_cast<std::byte>(random.between(0, 255));
    auto extent = extentOf(object, kBegin + from, bytes);
    REQUIRE(wait([&](auto done) { client->write({{extent, part}}, done); }) == 0);
  }
  void check(uint32_t object, size_t from, size_t bytes) {
    std::vector<std::byte> back(bytes, std::byte{0xee});
    auto extent = extentOf(object, kBegin + from, bytes);
    REQUIRE(wait([&](auto done) { client->read({{extent, back, true}}, done); }) == 0);
    auto expected = std::span(contents[object]).subspan(from, bytes);
    CHECK(std::equal(back.begin(), back.end(), expected.begin()));
  }
  // Reads all of it until that needs no server.
  void untilLent(uint32_t object) {
    REQUIRE(test::eventually(
        [&] {
          uint64_t before = statistics.bytesReadLocally;
          check(object, 0, kBytes);
          return statistics.bytesReadLocally - before == kBytes;
        },
        20s));
  }

  Statistics statistics;
  std::vector<std::vector<std::byte>> contents;
  std::unique_ptr<DataClient> client;
};

TEST_CASE("what was lent is read as it is now, whatever was done to it since", "[data_client]") {
  SEEDED(random);
  constexpr uint32_t kObjects = 40;
  RealOss oss(2);
  LentObjects lent(oss, kObjects);
  for (uint32_t object = 0; object < kObjects; ++object) lent.fill(random, object, 0, kBytes);
  for (uint32_t object = 0; object < kObjects; ++object) lent.untilLent(object);
  uint64_t before = lent.statistics.bytesReadLocally;
  for (int step = 0; step < 400; ++step) {
    uint32_t object = random.between(0, kObjects - 1);
    size_t from = random.between(0, kBytes - 1), bytes = random.between(1, kBytes - from);
    if (random.chance(20)) {
      lent.fill(random, object, from, bytes);
    } else if (random.chance(5)) {
      auto extent = extentOf(object, kBegin + from, bytes);
      REQUIRE(wait([&](auto done) { lent.client->punchUnless({}, {extent}, done); }) == 0);
      std::fill_n(lent.contents[object].begin() + from, bytes, std::byte{0});
    }
    lent.check(object, from, bytes);
  }
  // Behind the end, before and after it has moved.
  lent.contents[0].resize(kBytes + 100'000);
  lent.check(0, kBytes - 1000, 50'000);
  lent.fill(random, 0, kBytes + 10'000, 10'000);
  lent.check(0, kBytes - 1000, 50'000);
  lent.check(0, kBytes + 15'000, 50'000);
  CHECK(lent.statistics.bytesReadLocally > before);
}

TEST_CASE("what an OSS has lent is given back when it ends", "[data_client]") {
  SEEDED(random);
  RealOss oss(1);
  LentObjects lent(oss, 1);
  lent.fill(random, 0, 0, kBytes);
  lent.untilLent(0);
  CHECK(lent.client->localOsts() == 2);
  oss.stop();
  REQUIRE(test::eventually([&] { return lent.client->localOsts() == 1; }, 20s));
  oss.start();
  lent.client->setMap(oss.map(2));
  lent.untilLent(0);
}

TEST_CASE("a borrowed object is not read after its OSS has restarted", "[data_client]") {
  SEEDED(random);
  RealOss oss(1);
  LentObjects lent(oss, 1);
  lent.fill(random, 0, 0, kBytes);
  lent.untilLent(0);
  oss.stop();
  oss.start();
  lent.client->setMap(oss.map(2));
  const uint64_t before = lent.statistics.bytesReadLocally;
  lent.check(0, 0, kBytes);
  CHECK(lent.statistics.bytesReadLocally == before);
}

}  // namespace trainfs::client::data_client_oss_test
