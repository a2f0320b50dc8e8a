// From kLevelSmallFiles on, a batch writes less: numbers are reserved in ranges, and a new file
// that is closed in the same batch gets no write mark. Nothing else may show a difference.
#include <algorithm>

#include "lib/cpp/seed.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/model/command_record.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout_record.h"
#include "unit/mds/fixture.h"

namespace trainfs::mds::batch_fold_test {

using Kind = BatchedChange::Kind;

// Counts the changes of each kind of key.
struct CountingTxn final : Txn {
  explicit CountingTxn(Store& store) : inner(store.begin()) {}
  std::optional<std::string_view> get(std::string_view key) const override {
    return inner->get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    inner->scan(from, prefix, visit);
  }
  void put(std::string_view key, std::string_view value) override {
    ++changes[key.front()];
    inner->put(key, value);
  }
  void erase(std::string_view key) override {
    ++changes[key.front()];
    inner->erase(key);
  }
  void commit() override { inner->commit(); }

  std::unique_ptr<Txn> inner;
  std::map<char, size_t> changes;
};

struct HoldingMdt : Fixture<MemStore> {
  explicit HoldingMdt(FeatureLevel level) : level(level) {
    REQUIRE(error(RaiseLevelOp{level, level}) == 0);
    REQUIRE(error(RegisterChangelogOp{}) == 0);
  }

  // As the leader does it, and through the log's codec.
  int hold(InodeId held, InodeId first, const std::vector<Layout>& layouts) {
    HoldDirectoryOp op{held, first, layouts};
    if (const auto series = LayoutSeries::of(layouts); series && level >= kLevelSmallFiles)
      op = {held, first, {series->first}, series->moreChains};
    return applyAll(decodeCommand(encodeCommand(command(op, holder)))).error;
  }
  MemStore::Map comparable(InodeId end) {
    auto all = content();
    std::erase_if(all, [](const auto& each) {
      return each.first.starts_with(kReservationsPrefix) || each.first == kFormatVersionKey ||
             each.first == kFeatureLevelKey;
    });
    const auto snapshot = view();
    for (InodeId inode = kRootInode; inode <= end; ++inode.value) {
      const auto found = findReservation(*snapshot, inode);
      REQUIRE(mayBeReserved(*snapshot, inode) == found.has_value());
      if (found)
        all[reservationKey(inode)] =
            std::to_string(found->directory.value) + striping::encodeLayout(found->layout);
    }
    return all;
  }

  const FeatureLevel level;
  const SessionId holder = session();
  const InodeId one = directory(kRootInode, "one"), other = directory(kRootInode, "other");
};

std::vector<Layout> someLayouts(size_t count, size_t stripes = 1) {
  std::vector<Layout> layouts(count, placedLayout());
  for (uint32_t next = 0; auto& layout : layouts) {
    std::vector<ChainId> chains(stripes);
    for (auto& chain : chains) chain.value = next++ % 1000;
    striping::setChains(layout.components.front(), chains);
  }
  return layouts;
}

// Mostly about the newest files, and sometimes wrong.
class RandomChanges {
 public:
  explicit RandomChanges(test::Random& random) : random_(random) {}
  void noteGrant(InodeId held, InodeId first, size_t count) {
    for (size_t i = 0; i < count; ++i) numbers_.push_back({held, {first.value + i}});
  }

  BatchedChange next() {
    if (!numbers_.empty() && (files_.empty() || random_.chance(35))) return create();
    if (files_.empty()) return {.kind = Kind::kRelease, .inode = kRootInode};
    const size_t age = random_.between(0, std::min<size_t>(files_.size() - 1, 3));
    BatchedChange change = files_[files_.size() - 1 - age];
    if (random_.chance(3)) return change;  // its number is used
    constexpr Kind kKinds[] = {Kind::kReport,  Kind::kReport,  Kind::kReport, Kind::kRelease,
                               Kind::kRelease, Kind::kSetAttr, Kind::kUnlink};
    change.kind =
        random_.chance(1) ? Kind::kReturnHold : kKinds[random_.between(0, std::size(kKinds) - 1)];
    change.attributes = {.mask = kSetMode | kSetMtime, .mode = 0600, .mtime = {500, 0}};
    change.report = {.inode = change.inode,
                     .sizeBytes = random_.between(0, 9999),
                     .usedBytes = random_.between(0, 2) * 4096,
                     .mtime = {900, 0},
                     .exists = {{0, random_.chance(3) ? 99 : 0}},
                     .stillWriting = random_.chance(30),
                     .settings = random_.between(0, 1),
                     .overtaken = random_.chance(5)};
    return change;
  }

 private:
  BatchedChange create() {
    const auto at = numbers_.begin() + random_.between(0, std::min<size_t>(numbers_.size() - 1, 5));
    const auto [held, inode] = *at;
    numbers_.erase(at);
    return files_.emplace_back(
        BatchedChange{.kind = random_.chance(5) ? Kind::kMkdir : Kind::kCreate,
                      .directory = held,
                      .inode = inode,
                      .name = std::to_string(random_.between(0, 300)),
                      .uid = static_cast<uint32_t>(random_.between(0, 2)),
                      .time = {800, 0},
                      .permissions = 0644,
                      .writing = random_.chance(85)});
  }

  test::Random& random_;
  std::vector<std::pair<InodeId, InodeId>> numbers_;
  std::vector<BatchedChange> files_;
};

TEST_CASE("batches leave the same records, totals, quotas and changelog at each level", "[mds]") {
  SEEDED(random);
  for (int history = 0; history < 10; ++history) {
    HoldingMdt before(kLevelSmallFiles - 1), folding(kLevelSmallFiles);
    RandomChanges changes(random);
    const auto requireSame = [&] {
      const InodeId end = nextInode(*before.view());
      REQUIRE(folding.comparable(end) == before.comparable(end));
      REQUIRE(problemsOf(*folding.view()).empty());
    };
    for (int round = 0; round < 15; ++round) {
      const InodeId held = random.chance(50) ? before.one : before.other;
      const InodeId first = nextInode(*before.view());
      const auto layouts = someLayouts(random.between(1, 18), random.between(1, 3));
      const int error = before.hold(held, first, layouts);
      REQUIRE(folding.hold(held, first, layouts) == error);
      if (error == 0) changes.noteGrant(held, first, layouts.size());
      BatchOp batch;
      for (auto left = random.between(1, 40); left > 0; --left)
        batch.changes.push_back(changes.next());
      const auto expected = before.run(batch, before.holder);
      const auto outcome = folding.run(batch, folding.holder);
      REQUIRE(std::pair(outcome.error, outcome.value) == std::pair(expected.error, expected.value));
      requireSame();
    }
    for (auto* mdt : {&before, &folding}) REQUIRE(mdt->error(EndSessionOp{mdt->holder}) == 0);
    requireSame();
    REQUIRE(!folding.view()->hasAny(kReservationsPrefix));
  }
}

TEST_CASE("a file that is closed in the batch of its create costs no mark and no number record",
          "[mds]") {
  HoldingMdt mdt(kLevelSmallFiles);
  const InodeId first = nextInode(*mdt.view());
  REQUIRE(mdt.hold(mdt.one, first, someLayouts(kNumbersPerGrantMax)) == 0);
  BatchOp batch;
  for (InodeId inode = first; inode.value < first.value + 100; ++inode.value) {
    batch.changes.push_back({.kind = Kind::kCreate,
                             .directory = mdt.one,
                             .inode = inode,
                             .name = std::to_string(inode.value),
                             .writing = true});
    if (inode.value % 3 == 0)
      batch.changes.push_back({.kind = Kind::kRename,
                               .directory = mdt.one,
                               .inode = inode,
                               .name = std::to_string(inode.value),
                               .otherDirectory = mdt.one,
                               .newName = "renamed" + std::to_string(inode.value)});
    if (inode.value % 2 == 0)
      batch.changes.push_back({.kind = Kind::kReport,
                               .inode = inode,
                               .report = {.inode = inode, .sizeBytes = 5, .stillWriting = false}});
    batch.changes.push_back({.kind = Kind::kRelease, .inode = inode});
  }
  CountingTxn txn(mdt.store);
  REQUIRE(apply(mdt.command(batch, mdt.holder), txn).error == 0);
  CHECK(txn.changes[static_cast<char>(Relation::kWriter)] == 0);
  CHECK(txn.changes[kReservationsPrefix.front()] == 1);
}

TEST_CASE("a file that is replaced in the batch of its create leaves no mark", "[mds]") {
  HoldingMdt mdt(kLevelSmallFiles);
  const InodeId first = nextInode(*mdt.view()), second{first.value + 1};
  REQUIRE(mdt.hold(mdt.one, first, someLayouts(3)) == 0);
  BatchOp batch;
  for (const InodeId inode : {first, second}) {
    batch.changes.push_back({.kind = Kind::kCreate,
                             .directory = mdt.one,
                             .inode = inode,
                             .name = "draft",
                             .writing = true});
    batch.changes.push_back({.kind = Kind::kRename,
                             .directory = mdt.one,
                             .inode = inode,
                             .name = "draft",
                             .otherDirectory = mdt.one,
                             .newName = "state",
                             .replaced = inode == first ? kNoInode : first});
  }
  REQUIRE(mdt.error(batch, mdt.holder) == 0);
  CHECK(writersOf(*mdt.view(), first).empty());
  CHECK(writersOf(*mdt.view(), second) == std::vector{mdt.holder});
  CHECK(problemsOf(*mdt.view()).empty());
}

TEST_CASE("numbers that were reserved one by one stay usable after the upgrade", "[mds]") {
  HoldingMdt mdt(kLevelSmallFiles - 1);
  const InodeId first = nextInode(*mdt.view()), second{first.value + 1};
  const auto layouts = someLayouts(3);
  const HoldDirectoryOp range{mdt.one, first, {layouts[0]}, {{1}, {2}}};
  CHECK(mdt.error(range, mdt.holder) == EOPNOTSUPP);
  REQUIRE(mdt.hold(mdt.one, first, layouts) == 0);
  REQUIRE(mdt.error(RaiseLevelOp{kLevelSmallFiles, kLevelSmallFiles}) == 0);
  const BatchOp batch{
      {{.kind = Kind::kCreate, .directory = mdt.one, .inode = second, .name = "f"}}};
  REQUIRE(mdt.error(batch, mdt.holder) == 0);
  CHECK(loadNode(*mdt.view(), second)->layout() == layouts[1]);
  CHECK(!findReservation(*mdt.view(), second));
  CHECK(findReservation(*mdt.view(), first));
}

TEST_CASE("a malformed range is refused, and a corrupt one protects its objects", "[mds]") {
  HoldingMdt mdt(kLevelSmallFiles);
  const InodeId first = nextInode(*mdt.view());
  const Layout wide = someLayouts(1, 2).front();
  const ChainId invalid{UINT32_MAX};
  for (const auto& chains : {std::vector<ChainId>(3), std::vector<ChainId>(2, invalid),
                             std::vector<ChainId>(size_t{2} * kNumbersPerGrantMax)})
    CHECK(mdt.error(HoldDirectoryOp{mdt.one, first, {wide}, chains}, mdt.holder) == EINVAL);
  CHECK(!LayoutSeries::of({wide, someLayouts(1).front()}));

  REQUIRE(mdt.hold(mdt.one, first, someLayouts(10)) == 0);
  const auto txn = mdt.store.begin();
  txn->put(reservationKey({first.value + 9}), "corrupt");
  CHECK(mayBeReserved(*txn, first));
  CHECK(!mayBeReserved(*txn, {first.value + 10}));
  CHECK_THROWS(findReservation(*txn, first));
}

}  // namespace trainfs::mds::batch_fold_test
