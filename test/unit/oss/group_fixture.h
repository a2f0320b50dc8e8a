// The members of one parity group, each with its own store, on one reactor and without a network.
#pragma once

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

#include "oss/parity/groups.h"
#include "oss/store/index/index_keys.h"
#include "parity/coder.h"
#include "store_fixture.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::oss::groups_test {

inline constexpr ParityCode kGroupCode{.data = 4, .parity = 2};
inline constexpr ChainId kTestGroup = parityGroup(kGroupCode, 1);
inline constexpr uint32_t kSpareOst = 6;
inline constexpr uint64_t kTableBlock = 16, kWrongChecksum = 77;

// One row. The second half of each unit is zeros.
inline std::vector<Bytes> encodedFragments() {
  const auto shape = FragmentShape::ofObject(kGroupCode, 1);
  std::mt19937_64 random(1);
  std::vector<Bytes> fragments;
  std::vector<const std::byte*> sources;
  std::vector<std::byte*> targets;
  for (uint32_t i = 0; i < kGroupCode.fragments(); ++i) {
    fragments.push_back(randomBytes(random, i < kGroupCode.data ? kMiB / 2 : 0));
    fragments[i].resize(shape.lengthBytes(i));
    if (i < kGroupCode.data)
      sources.push_back(fragments[i].data());
    else
      targets.push_back(fragments[i].data());
  }
  parity::Coder::encoder(kGroupCode).run(sources, targets, kMiB);
  for (uint64_t block = 0; block < shape.blocks(); ++block) {
    for (size_t i = 0; i < sources.size(); ++i) {
      const uint64_t checksum = parity::contentChecksum(sources[i] + (block * kBlockBytes));
      for (std::byte* target : targets)
        std::memcpy(target + shape.tableOffset(block) + (i * sizeof checksum), &checksum,
                    sizeof checksum);
    }
  }
  return fragments;
}

class GroupFixture final : public PeerLinks {
 public:
  struct Node {
    explicit Node(GroupFixture& fixture,
                  std::shared_ptr<test::TempDir> disk = std::make_shared<test::TempDir>())
        : directory(std::move(disk)),
          index(*directory / "index", *directory / "note"),
          store(fixture.reactor_, index, directory->path(), "test-OST"),
          groups({.reactor = fixture.reactor_,
                  .store = store,
                  .index = index,
                  .board = board,
                  .lease = fixture.lease_,
                  .links = fixture,
                  .space = []() -> Result<Space> { return Errno(EIO); },
                  .name = "test-OST"}) {}
    std::shared_ptr<test::TempDir> directory;
    ObjectIndex index;
    ObjectStore store;
    ChainBoard board;
    Groups groups;
  };

  GroupFixture() {
    lease_.begin(Lease::Instant::max());
    for (uint32_t i = 0; i <= kSpareOst; ++i) nodes.push_back(std::make_unique<Node>(*this));
    for (uint8_t i = 0; i < kSpareOst; ++i)
      row.members.push_back(
          {.ost = i, .state = MemberState::kServing, .complete = true, .fragment = i});
    nextEpoch();
    for (uint32_t i = 0; i < kSpareOst; ++i) REQUIRE(write(i) == 0);
  }
  GroupFixture(const GroupFixture&) = delete;
  GroupFixture& operator=(const GroupFixture&) = delete;
  ~GroupFixture() {
    for (const auto& node : nodes) node->board.resignAll();
    runUntil([&] {
      return std::ranges::all_of(nodes, [](const auto& node) { return node->groups.idle(); });
    });
  }

  Task<PeerReply> call(const PeerAddress&, const PeerRequest& request,
                       const std::atomic<bool>&) override {
    if ((request.flags & kPeerReleases) != 0) ++releaseRequests;
    ++calls_;
    PeerReply reply = co_await nodes[request.ost]->groups.serve(request);
    --calls_;
    co_return reply;
  }
  void cancelEnded() override {}

  void nextEpoch() {
    ++row.epoch;
    std::map<uint32_t, PeerAddress> peers;
    for (uint32_t i = 0; i < nodes.size(); ++i) peers[i] = {.host = "unused", .ports = {1}};
    for (uint32_t i = 0; i < nodes.size(); ++i) nodes[i]->board.apply(i, {row}, peers);
    for (const auto& node : nodes) node->groups.refresh();
  }
  Reactor& reactor() { return reactor_; }
  void runUntil(const std::function<bool()>& done) { reactor_.runUntil(done); }
  template <typename T>
  T wait(Task<T> task) {
    std::optional<T> result;
    spawn(std::move(task), [&](T value) { result.emplace(std::move(value)); });
    runUntil([&] { return result.has_value(); });
    return std::move(*result);
  }

  static ObjectId id(uint32_t fragment) { return fragmentId(objectNumber(7), fragment); }
  int write(uint32_t i) { return write(i, fragments[i]); }
  int write(uint32_t i, const Bytes& data) {
    const auto checksums = sumsOf(0, data);
    return wait(nodes[i]->groups.write(kTestGroup, id(i), 0, data, checksums.data(),
                                       lease_.admission()))
        .errnoOrZero();
  }
  // Makes the table of an unsealed parity fragment wrong about that block of fragment 0. It still
  // matches its stored checksum.
  void writeWrongTable(uint32_t i, uint64_t checksum, uint64_t block = 0) {
    Bytes wrong = fragments[i];
    std::memcpy(&wrong[FragmentShape::ofObject(kGroupCode, 1).tableOffset(block)], &checksum,
                sizeof checksum);
    REQUIRE(write(i, wrong) == 0);
  }
  int seal(uint32_t i, uint32_t epoch) {
    const ChainRef ref{.chain = kTestGroup, .epoch = epoch};
    return wait(nodes[i]->groups.seal(ref, id(i), lease_.admission())).errnoOrZero();
  }
  void sealAll() {
    for (uint32_t i = 0; i < kSpareOst; ++i) REQUIRE(seal(i, row.epoch) == 0);
  }
  bool readsRight(uint32_t ost, uint32_t fragment) {
    const FileRange range{0, fragments[fragment].size()};
    Bytes room(ObjectStore::roomFor(range));
    const auto slice = wait(nodes[ost]->groups.read(kTestGroup, id(fragment), range, room,
                                                    ObjectStore::Reading::kVerified));
    return slice && std::ranges::equal(slice->data, fragments[fragment]);
  }
  // From here on, `i` is the number of a fragment.
  Node& holder(uint32_t i) const { return *nodes[row.members[i].ost]; }
  std::string pathOf(uint32_t i) const { return holder(i).store.pathOf(id(i)); }
  // As a client reads it.
  Result<Bytes> readBlock(uint32_t i, uint64_t block) {
    Bytes room(kBlockBytes);
    const auto slice =
        wait(holder(i).groups.read(kTestGroup, id(i), {block * kBlockBytes, kBlockBytes}, room,
                                   ObjectStore::Reading::kVerified));
    if (!slice) return slice.error();
    return Bytes(slice->data.begin(), slice->data.end());
  }
  void corrupt(uint32_t i, uint64_t block) {
    flipByte(pathOf(i), static_cast<off_t>(block * kBlockBytes));
  }
  // The member restarts, so that it loads the changed record.
  void corruptIndex(uint32_t i, IndexChange change) {
    change.object = id(i);
    const Status changed = holder(i).index.changeAndWait({std::move(change)});
    REQUIRE(changed.ok());
    restart(i);
  }
  void restart(uint32_t i) {
    holder(i).board.resignAll();
    runUntil([&] { return holder(i).groups.idle() && calls_ == 0; });
    const auto disk = holder(i).directory;
    std::unique_ptr<Node>& node = nodes[row.members[i].ost];
    node.reset();
    node = std::make_unique<Node>(*this, disk);
    nextEpoch();
  }
  void corruptRecord(uint32_t i) {
    corruptIndex(i, {.kind = IndexChange::Kind::kKeys, .putKeys = {{indexKey(id(i)), "junk"}}});
  }
  void loseChecksums(uint32_t i) {
    corruptIndex(i, {.kind = IndexChange::Kind::kClean,
                     .record = {.version = 1, .sizeBytes = fragments[i].size()},
                     .chunks = {{0, {}}}});
  }
  void changeMarks(uint32_t i, ObjectId fragment, const std::vector<Mark>& added,
                   const std::vector<Mark>& erased) {
    ChainMarks marks(reactor_, holder(i).index);
    REQUIRE(wait(marks.change(kTestGroup, fragment, added, erased)).ok());
  }
  // As after a rebuild of the index, which may replay the open mark from the mark log.
  void loseSeal(uint32_t i, bool isOpenAgain) {
    std::vector<Mark> added, erased{Mark::kSealed};
    if (isOpenAgain)
      added.push_back(Mark::kOpen);
    else
      erased.push_back(Mark::kObject);
    changeMarks(i, id(i), added, erased);
    makeOld(i);
  }
  void makeOld(uint32_t i) const {
    std::filesystem::last_write_time(
        pathOf(i), std::filesystem::file_time_type::clock::now() - std::chrono::hours(1));
  }
  void setState(std::initializer_list<uint32_t> members, MemberState state) {
    for (const uint32_t i : members) row.members[i].state = state;
    nextEpoch();
  }
  void destroy(uint32_t i) { REQUIRE(wait(holder(i).store.destroy(id(i))).ok()); }
  Bytes fileOf(uint32_t i) const {
    std::error_code error;
    const uint64_t size = std::filesystem::file_size(pathOf(i), error);
    Bytes bytes(error ? 0 : size);
    std::ifstream(pathOf(i), std::ios::binary)
        .read(reinterpret_cast<char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
    return bytes;
  }
  bool hasRightFile(uint32_t i) const { return fileOf(i) == fragments[i]; }
  Result<bool> repair(uint32_t i) {
    return wait(holder(i).groups.repair(kTestGroup, id(i), {BlockRange{}}));
  }
  Result<bool> compare(uint32_t i) { return wait(holder(i).groups.compare(kTestGroup, id(i))); }

 private:
  Reactor reactor_;
  Lease lease_;
  uint32_t calls_ = 0;  // in flight

 public:
  const std::vector<Bytes> fragments = encodedFragments();
  ChainRow row{.id = kTestGroup, .verifier = 5};
  uint32_t releaseRequests = 0;
  std::vector<std::unique_ptr<Node>> nodes;
};

}  // namespace trainfs::oss::groups_test
