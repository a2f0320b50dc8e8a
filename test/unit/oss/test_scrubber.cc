// The scrubber of one OST, behind real data workers.
#include <poll.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <fstream>

#include "group_fixture.h"
#include "lib/cpp/eventually.h"
#include "oss/control/scrubber.h"
#include "worker_fixture.h"

namespace trainfs::scrubber_test {

using namespace trainfs::oss;

// Serves an OST that a fixture has filled.
class ScrubbedServer {
 public:
  explicit ScrubbedServer(StoreFixture& filled) {
    filled.abandon();
    serve(filled.path(), filled.note());
  }
  explicit ScrubbedServer(const test::TempDir& disk) { serve(disk.path(), disk / "note"); }
  ChainBoard& chains() { return osts_[0]->chains; }
  void restartScrubber() { scrubber_.emplace(*osts_[0], workers_); }
  Scrubber& scrubber() { return *scrubber_; }
  ScrubStatus finished() {
    REQUIRE(
        test::eventually([&] { return !scrubber_->status().running; }, std::chrono::seconds(30)));
    return scrubber_->status();
  }
  ScrubStatus scrub() {
    scrubber_->configure(0, 0);
    scrubber_->start();
    return finished();
  }

 private:
  void serve(const std::string& directory, const std::string& note) {
    auto ost = std::make_unique<Ost>();
    ost->name = "test-OST0000";
    ost->directory = directory;
    ost->index = std::make_unique<ObjectIndex>(directory + "/index", note);
    ost->leases[0].begin(inAnHour());
    osts_.push_back(std::move(ost));
    for (uint32_t i = 0; i < kWorkers; ++i)
      workers_.push_back(std::make_unique<WorkerThread>(
          WorkerConfig{.number = i, .count = kWorkers}, listenOn("127.0.0.1", 0).socket, osts_,
          sessions_, verifier_));
    restartScrubber();
  }

  static constexpr uint32_t kWorkers = 2;
  std::vector<std::unique_ptr<Ost>> osts_;
  SessionTable sessions_;
  FakeVerifier verifier_;
  std::vector<std::unique_ptr<WorkerThread>> workers_;
  std::optional<Scrubber> scrubber_;
};

void storeForScrub(StoreFixture& fixture, uint64_t number, uint64_t offset, size_t bytes) {
  REQUIRE(fixture.write(objectNumber(number), offset, Bytes(bytes, std::byte{7})) == 0);
  REQUIRE(fixture.sync(objectNumber(number)) == 0);
}

TEST_CASE("a scrub finds flipped bits and missing files, and skips holes and lost objects") {
  StoreFixture fixture;
  for (uint64_t number = 1; number <= 4; ++number) storeForScrub(fixture, number, 0, 70000);
  const uint64_t far = 100 * kChunkBlocks * kBlockBytes;
  storeForScrub(fixture, 5, far, 1000);
  REQUIRE(fixture.wait(fixture.store().markLost(objectNumber(6))));
  flipByte(fixture.fileOf(objectNumber(2)), 69999);
  std::filesystem::remove(fixture.fileOf(objectNumber(3)));
  flipByte(fixture.fileOf(objectNumber(5)), far + 1);
  ScrubbedServer server(fixture);

  const ScrubStatus status = server.scrub();
  REQUIRE(status.corruptObjects == std::vector{objectNumber(2), objectNumber(3), objectNumber(5)});
  REQUIRE(status.corrupt == 3);
  REQUIRE(status.repaired == 0);
  REQUIRE(status.objectsDone == 6);
  REQUIRE(status.bytesDone < 33 * kMiB);
  server.restartScrubber();
  REQUIRE(server.scrubber().status() == status);
}

TEST_CASE("a scrub notices that an open object has lost its file") {
  StoreFixture fixture;
  storeForScrub(fixture, 1, 0, 1000);
  ScrubbedServer server(fixture);
  REQUIRE(server.scrub().corrupt == 0);
  std::filesystem::remove(fixture.onlyFile());
  REQUIRE(server.scrub().corrupt == 1);
}

TEST_CASE("an interrupted scrub resumes within an object") {
  StoreFixture fixture;
  storeForScrub(fixture, 1, 0, kMiB + 5);
  storeForScrub(fixture, 2, 0, 10);
  ScrubbedServer server(fixture);
  server.scrubber().configure(0, 1);
  server.scrubber().start();
  REQUIRE(server.scrubber().status().running);
  REQUIRE(test::eventually([&] { return server.scrubber().status().bytesDone == kMiB; },
                           std::chrono::seconds(30)));
  server.restartScrubber();
  REQUIRE(server.scrubber().status().running);
  server.scrubber().configure(0, 0);
  const ScrubStatus status = server.finished();
  REQUIRE(status.bytesDone == kMiB + 15);
  REQUIRE(status.objectsDone == 2);
  REQUIRE(status.corrupt == 0);
}

TEST_CASE("a scrub repeats the comparison of a fragment after a change of its group") {
  auto group = std::make_unique<groups_test::GroupFixture>();
  group->sealAll();
  const auto disk = group->nodes[0]->directory;
  ChainRow row = group->row;
  group.reset();
  ScrubbedServer server(*disk);
  const Listener silent = listenOn("127.0.0.1", 0);
  std::map<uint32_t, PeerAddress> peers;
  for (const ChainMember& member : row.members)
    peers[member.ost] = {.host = "127.0.0.1", .ports = {silent.port}};
  server.chains().apply(0, {row}, peers);
  server.scrubber().start();
  pollfd asked{.fd = silent.socket, .events = POLLIN, .revents = 0};
  REQUIRE(test::eventually([&] { return poll(&asked, 1, 0) == 1; }, std::chrono::seconds(30)));

  // Only members that are down may still have their fragments.
  const bool areLost = GENERATE(true, false);
  for (ChainMember& member : std::span(row.members).subspan(1)) {
    member.state = MemberState::kOffline;
    member.complete = !areLost;
  }
  ++row.epoch;
  server.chains().apply(0, {row}, peers);
  CHECK(server.finished().corrupt == (areLost ? 1 : 0));
  close(silent.socket);
}

TEST_CASE("a scrub runs although its record is corrupt and cannot be written") {
  StoreFixture fixture;
  storeForScrub(fixture, 1, 0, 10);
  const std::string path = fixture.path() + "/" + kScrubFile;
  std::ofstream(path) << "garbage";
  std::filesystem::create_directory(path + ".new");
  ScrubbedServer server(fixture);
  server.scrubber().configure(1, 0);
  REQUIRE(test::eventually([&] { return server.scrubber().status().finishedSeconds != 0; },
                           std::chrono::seconds(30)));
}

TEST_CASE("an object that is reported again counts once for each pass") {
  StoreFixture fixture;
  ScrubbedServer server(fixture);
  std::vector<ObjectId> objects;
  for (uint64_t number = 1; number <= 2 * ScrubStatus::kCorruptObjectsMax; ++number)
    objects.push_back(objectNumber(number));
  for (int pass = 0; pass < 2; ++pass) {
    for (int attempt = 0; attempt < 3; ++attempt) server.scrubber().addCorrupt(objects);
    CHECK(server.scrubber().status().corrupt == objects.size());
    CHECK(server.scrub().corrupt == 0);
  }
}

TEST_CASE("the scrub record detects corruption, and sets the schedule") {
  ScrubRecord record{.status = {.corrupt = 1, .corruptObjects = {objectNumber(9)}},
                     .createdSeconds = 1000};
  const std::string bytes = encodeScrubRecord(record);
  REQUIRE(decodeScrubRecord(bytes) == record);
  for (size_t i = 0; i < bytes.size(); ++i) {
    std::string flipped = bytes;
    flipped[i] ^= 1;
    REQUIRE_FALSE(decodeScrubRecord(flipped));
    REQUIRE_FALSE(decodeScrubRecord(bytes.substr(0, i)));
  }

  REQUIRE_FALSE(isScrubDue(record, 100, 730, 1029));
  REQUIRE(isScrubDue(record, 100, 730, 1030));
  record.status.finishedSeconds = 500000;
  REQUIRE_FALSE(isScrubDue(record, 100, 730, 500099));
  REQUIRE(isScrubDue(record, 100, 730, 500100));
  REQUIRE_FALSE(isScrubDue(record, 0, 730, 900000));
  REQUIRE(isScrubDue(record, 100, 730, 2000));  // the clock was days ahead
}

}  // namespace trainfs::scrubber_test
