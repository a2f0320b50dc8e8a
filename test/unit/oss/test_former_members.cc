// The members and former members of one chain, each with its own store, on one reactor and without
// a network.
#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "lib/cpp/temp_dir.h"
#include "oss/chain/marks.h"
#include "oss/chain/peer_message.h"
#include "oss/chain/replicas.h"
#include "store_fixture.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss::former_members_test {

constexpr ChainId kChain = replicatedChain(3, 1);
constexpr uint32_t kNodes = 5;
constexpr uint64_t kObjectBytes = (2 * kBlockBytes) + 100;

// OSTs 0 to 2 begin as the members, and have objects 1 and 2.
class ChainFixture final : public PeerLinks {
 public:
  struct Node {
    explicit Node(ChainFixture& fixture)
        : index(directory / "index", directory / "note"),
          store(fixture.reactor_, index, directory.path(), "test-OST"),
          marks(fixture.reactor_, index),
          replicas({.reactor = fixture.reactor_,
                    .store = store,
                    .index = index,
                    .board = board,
                    .lease = fixture.lease_,
                    .links = fixture,
                    .space = []() -> Result<Space> { return Errno(EIO); },
                    .name = "test-OST",
                    .limits = {.settleAfter = std::chrono::milliseconds(0)},
                    .directory = directory.path()}) {}
    bool has(Mark mark, uint64_t number) { return *marks.has(mark, kChain, objectNumber(number)); }
    bool stores(uint64_t number) const { return store.hasFile(objectNumber(number)); }
    // The inode numbers of the objects that are set aside.
    std::set<uint64_t> setAside() const {
      std::set<uint64_t> numbers;
      std::error_code missing;
      for (const auto& file : std::filesystem::directory_iterator(directory / "set-aside", missing))
        if (const auto object = parseObjectIdHex(file.path().stem().string());
            object && file.file_size() == kObjectBytes)
          numbers.insert(object->inode.value);
      return numbers;
    }

    test::TempDir directory;
    ObjectIndex index;
    ObjectStore store;
    ChainMarks marks;
    ChainBoard board;
    Replicas replicas;
    bool isDown = false;
    bool isOld = false;  // it ignores kPeerReleases
  };

  ChainFixture() {
    lease_.begin(Lease::Instant::max());
    for (uint32_t i = 0; i < kNodes; ++i) nodes.push_back(std::make_unique<Node>(*this));
    setMembers({0, 1, 2});
    for (const uint64_t number : {1, 2}) write(number);
  }
  ChainFixture(const ChainFixture&) = delete;
  ChainFixture& operator=(const ChainFixture&) = delete;
  ~ChainFixture() {
    for (const auto& node : nodes) node->board.resignAll();
    reactor_.runUntil([&] {
      return std::ranges::all_of(nodes, [](const auto& node) { return node->replicas.idle(); });
    });
  }

  Task<PeerReply> call(const PeerAddress&, const PeerRequest& request,
                       const std::atomic<bool>&) override {
    Node& node = *nodes[request.ost];
    PeerRequest received = request;
    if (request.op == PeerOp::kList && (request.flags & kPeerReleases) != 0) {
      ++questions[request.ost];
      if (node.isOld) received.flags = 0;
    }
    if (node.isDown) co_return PeerReply{.error = EHOSTUNREACH};
    co_return co_await node.replicas.serve(received);
  }
  void cancelEnded() override {}

  // Begins an epoch. An OST that is left out becomes a former member.
  void setMembers(const std::set<uint32_t>& serving, const std::set<uint32_t>& syncing = {}) {
    for (const ChainMember& member : std::exchange(row_.members, {}))
      row_.former.push_back(member.ost);
    for (const uint32_t ost : serving)
      row_.members.push_back({.ost = ost, .state = MemberState::kServing, .complete = true});
    for (const uint32_t ost : syncing)
      row_.members.push_back({.ost = ost, .state = MemberState::kSyncing, .isNew = true});
    std::erase_if(row_.former, [&](uint32_t ost) { return row_.find(ost) != nullptr; });
    ++row_.epoch;
    publish();
  }
  // OSTs 3 and 4 replace OSTs 1 and 2, which are down.
  void rebuildFromFirst() {
    nodes[1]->isDown = nodes[2]->isDown = true;
    resync({0}, {3, 4});
    setMembers({0, 3, 4});
  }
  // OSTs 1 and 2 are down, and OST 0 is forced after it has lost that object without a trace.
  void forceFirstWithout(uint64_t number) {
    nodes[1]->isDown = nodes[2]->isDown = true;
    forget(0, number);
    ++row_.verifier;
  }
  void forget(uint32_t ost, uint64_t number) {
    const std::vector<ObjectId> object{objectNumber(number)};
    REQUIRE(wait(nodes[ost]->store.discard(object[0])).ok());
    REQUIRE(wait(nodes[ost]->marks.erase(Mark::kObject, kChain, object)).ok());
  }
  void resync(const std::set<uint32_t>& serving, const std::set<uint32_t>& syncing) {
    setMembers(serving, syncing);
    runUntil([&] {
      const auto reports = nodes[0]->board.reports();
      return std::ranges::count(reports, ChainReport::Kind::kResynced, &ChainReport::kind) > 0;
    });
  }
  void bringUp(uint32_t ost) {
    nodes[ost]->isDown = false;
    publish();
  }

  void runUntil(const std::function<bool()>& done) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(60);
    while (!done()) {
      REQUIRE(std::chrono::steady_clock::now() < deadline);
      for (const auto& node : nodes) node->replicas.tick();
      reactor_.turn(std::chrono::milliseconds(reactor_.hasReady() ? 0 : 5));
    }
  }
  template <typename T>
  T wait(Task<T> task) {
    std::optional<T> result;
    spawn(std::move(task), [&](T value) { result.emplace(std::move(value)); });
    runUntil([&] { return result.has_value(); });
    return std::move(result).value();
  }
  // Returns when the only former member that is up has acted on the members' replies.
  void awaitSecondQuestion() {
    const uint32_t before = questions[0];
    runUntil([&] { return questions[0] >= before + 2; });
  }

  // Returns when the object has settled.
  void change(const PeerRequest& request) {
    const ChainRef ref{.chain = kChain, .epoch = row_.epoch};
    REQUIRE(wait(nodes[0]->replicas.change(ref, request, lease_.admission())).ok());
    runUntil([&] { return nodes[0]->board.statistics.openObjects == 0; });
  }
  void write(uint64_t number) {
    const Bytes& data = contents_[number] = randomBytes(random_, kObjectBytes);
    const auto sums = sumsOf(0, data);
    change({.op = PeerOp::kWrite,
            .object = objectNumber(number),
            .lengthBytes = data.size(),
            .words = sums,
            .data = data});
  }
  // 0 if the OST returns the right data, -1 if it returns other data, or an errno.
  int read(uint32_t ost, uint64_t number) {
    const FileRange range{0, kObjectBytes};
    Bytes room(ObjectStore::roomFor(range));
    const auto slice = wait(nodes[ost]->replicas.read(kChain, objectNumber(number), range, room,
                                                      ObjectStore::Reading::kVerified));
    if (!slice) return slice.error().code();
    return std::ranges::equal(slice->data, contents_.at(number)) ? 0 : -1;
  }
  void corrupt(uint32_t ost, uint64_t number) {
    flipByte(nodes[ost]->store.pathOf(objectNumber(number)), kBlockBytes + 1);
  }

 private:
  void publish() {
    std::map<uint32_t, PeerAddress> peers;
    for (uint32_t i = 0; i < kNodes; ++i) peers[i] = {.host = "unused", .ports = {1}};
    for (uint32_t i = 0; i < kNodes; ++i) {
      if (nodes[i]->isDown)
        nodes[i]->board.apply(i, {}, {});
      else
        nodes[i]->board.apply(i, {row_}, peers);
    }
    for (const auto& node : nodes) node->replicas.refresh();
  }

  Reactor reactor_;
  Lease lease_;
  std::mt19937_64 random_{1};
  std::map<uint64_t, Bytes> contents_;
  ChainRow row_{.id = kChain, .activated = true, .verifier = 5};

 public:
  std::map<uint32_t, uint32_t> questions;  // of former members, by receiver
  std::vector<std::unique_ptr<Node>> nodes;
};

TEST_CASE("a former member deletes intact replicas after one question", "[oss][former]") {
  for (const bool isOld : {false, true}) {
    ChainFixture f;
    f.rebuildFromFirst();
    f.nodes[3]->isOld = isOld;
    f.bringUp(1);
    f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
    CHECK_FALSE((f.nodes[1]->stores(1) || f.nodes[1]->stores(2)));
    CHECK(f.questions == std::map<uint32_t, uint32_t>{{0, 1}, {3, 1}, {4, 1}});
    CHECK(f.nodes[1]->setAside().empty());
    CHECK(f.nodes[1]->marks.list(Mark::kServed, kChain, {})->objects.empty());
  }
}

TEST_CASE("a former member sets aside what a forced chain lacks", "[oss][former]") {
  for (const bool isWrittenAgain : {false, true}) {
    ChainFixture f;
    f.forceFirstWithout(1);
    f.rebuildFromFirst();
    if (isWrittenAgain) f.write(1);
    f.bringUp(1);
    f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
    CHECK_FALSE((f.nodes[1]->stores(1) || f.nodes[1]->stores(2)));
    CHECK(f.nodes[1]->setAside() == std::set{objectNumber(1).inode.value});
    CHECK(f.nodes[0]->stores(1) == isWrittenAgain);
  }
}

TEST_CASE("a former member sets aside what one member lacks, but no older data", "[oss][former]") {
  ChainFixture f;
  f.rebuildFromFirst();
  f.forget(4, 1);
  f.write(2);
  f.bringUp(1);
  f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
  CHECK_FALSE((f.nodes[1]->stores(1) || f.nodes[1]->stores(2)));
  CHECK(f.nodes[1]->setAside() == std::set{objectNumber(1).inode.value});
}

TEST_CASE("a former member keeps a replica that it cannot set aside", "[oss][former]") {
  ChainFixture f;
  f.forceFirstWithout(1);
  f.rebuildFromFirst();
  f.nodes[1]->directory.write("set-aside", "not a directory");
  f.bringUp(1);
  f.awaitSecondQuestion();
  CHECK(f.nodes[1]->stores(1));
  CHECK_FALSE(f.nodes[1]->stores(2));
}

TEST_CASE("a member that returns sets aside what a forced head lacks", "[oss][former]") {
  ChainFixture f;
  f.forceFirstWithout(1);
  f.rebuildFromFirst();
  f.nodes[1]->isDown = false;
  f.resync({0, 3, 4}, {1});
  CHECK_FALSE(f.nodes[1]->stores(1));
  CHECK(f.nodes[1]->stores(2));
  CHECK(f.nodes[1]->setAside() == std::set{objectNumber(1).inode.value});
}

TEST_CASE("a member that has never served sets aside what a forced head lacks", "[oss][former]") {
  ChainFixture f;
  f.nodes[1]->isDown = true;
  f.resync({0, 2}, {3});
  REQUIRE(f.nodes[3]->stores(1));
  f.forceFirstWithout(1);
  f.resync({0}, {3});
  CHECK_FALSE(f.nodes[3]->stores(1));
  CHECK(f.nodes[3]->setAside() == std::set{objectNumber(1).inode.value});
}

TEST_CASE("a former member keeps a replica until it has repaired the members", "[oss][former]") {
  ChainFixture f;
  f.corrupt(0, 1);
  f.rebuildFromFirst();
  CHECK(f.nodes[3]->board.takeCorrupt() == std::vector{objectNumber(1)});
  CHECK(f.read(3, 1) == EIO);
  f.bringUp(1);
  f.runUntil([&] { return !f.nodes[1]->stores(2); });
  f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
  CHECK_FALSE(f.nodes[1]->stores(1));
  for (const uint32_t ost : {0, 3, 4}) {
    CHECK_FALSE(f.nodes[ost]->has(Mark::kDamaged, 1));
    CHECK(f.read(ost, 1) == 0);
  }
}

TEST_CASE("a former member deletes nothing while a member is missing", "[oss][former]") {
  ChainFixture f;
  f.setMembers({0, 2}, {3});
  f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
  CHECK(f.nodes[1]->stores(1));
  f.runUntil([&] { return !f.nodes[0]->board.reports().empty(); });
  f.nodes[3]->isDown = true;
  f.setMembers({0, 2, 3});
  f.awaitSecondQuestion();
  CHECK(f.nodes[1]->stores(1));
  CHECK(f.nodes[1]->replicas.isLeftOver(objectNumber(1)));
  CHECK_FALSE(f.nodes[0]->replicas.isLeftOver(objectNumber(1)));
}

TEST_CASE("a stale copy repairs nothing, and goes when the object is replaced", "[oss][former]") {
  for (const bool destroys : {false, true}) {
    ChainFixture f;
    f.rebuildFromFirst();
    f.write(1);
    for (const uint32_t ost : {0, 3, 4}) f.corrupt(ost, 1);
    REQUIRE(f.read(3, 1) == EIO);
    f.bringUp(1);
    f.awaitSecondQuestion();
    CHECK(f.read(0, 1) == EIO);
    CHECK(f.nodes[1]->stores(1));
    if (destroys)
      f.change({.op = PeerOp::kDestroy, .object = objectNumber(1)});
    else
      f.write(1);
    f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
    CHECK_FALSE(f.nodes[1]->stores(1));
  }
}

TEST_CASE("a stale hole does not replace a block that has lost its checksum", "[oss][former]") {
  ChainFixture f;
  const ObjectId object = objectNumber(1);
  f.change({.op = PeerOp::kPunch,
            .object = object,
            .offsetBytes = kBlockBytes,
            .lengthBytes = kBlockBytes});
  f.rebuildFromFirst();
  f.write(1);
  const Bytes data(kBlockBytes, std::byte{1});
  const uint64_t ofZeros = zeroBlockSum();
  const std::atomic<bool> ended{false};
  for (const uint32_t ost : {0, 3, 4}) {
    ObjectStore& store = f.nodes[ost]->store;
    REQUIRE(f.wait(store.write(object, kBlockBytes, data, &ofZeros, Admission(ended))).ok());
    REQUIRE(f.wait(store.sync(object)).ok());
  }
  REQUIRE(f.read(3, 1) == EIO);
  f.bringUp(1);
  f.awaitSecondQuestion();
  CHECK(f.read(3, 1) == EIO);
}

TEST_CASE("a former member keeps the replica of a lost object", "[oss][former]") {
  ChainFixture f;
  REQUIRE(f.wait(f.nodes[0]->store.discard(objectNumber(1))).ok());
  REQUIRE(f.wait(f.nodes[0]->store.markLost(objectNumber(1))).ok());
  f.rebuildFromFirst();
  CHECK(f.nodes[3]->board.takeCorrupt() == std::vector{objectNumber(1)});
  f.bringUp(1);
  f.awaitSecondQuestion();
  CHECK(f.nodes[1]->stores(1));
  CHECK_FALSE(f.nodes[1]->stores(2));
  f.change({.op = PeerOp::kDestroy, .object = objectNumber(1)});
  f.runUntil([&] { return f.nodes[1]->replicas.idle(); });
  CHECK_FALSE(f.nodes[1]->stores(1));
}

TEST_CASE("a former member that joins again repairs the others", "[oss][former]") {
  ChainFixture f;
  f.corrupt(0, 1);
  f.rebuildFromFirst();
  f.nodes[1]->isDown = false;
  f.resync({0, 3, 4}, {1});
  f.setMembers({0, 1, 3, 4});
  for (const uint32_t ost : {0, 3, 4})
    f.runUntil([&] { return !f.nodes[ost]->has(Mark::kDamaged, 1); });
  for (const uint32_t ost : {0, 1, 3, 4}) CHECK(f.read(ost, 1) == 0);
}

TEST_CASE("a former member finds its object among many damaged ones", "[oss][former]") {
  ChainFixture f;
  constexpr uint64_t kLast = 2 * ChainMarks::kPageKeys;
  f.write(kLast);
  f.corrupt(0, kLast);
  f.corrupt(1, kLast);
  f.rebuildFromFirst();
  for (uint64_t number = 3; number < ChainMarks::kPageKeys + 10; ++number)
    for (const uint32_t ost : {0, 3, 4})
      spawn(f.nodes[ost]->marks.setDamaged(kChain, objectNumber(number), true), [](Status) {});
  for (const uint32_t ost : {0, 3, 4})
    REQUIRE(f.wait(f.nodes[ost]->marks.setDamaged(kChain, objectNumber(kLast - 1), true)).ok());
  f.bringUp(1);
  f.runUntil([&] { return f.questions[0] >= 3 || f.nodes[1]->replicas.idle(); });
  CHECK_FALSE(f.nodes[1]->stores(2));
  CHECK(f.nodes[1]->stores(kLast));
}

}  // namespace trainfs::oss::former_members_test
