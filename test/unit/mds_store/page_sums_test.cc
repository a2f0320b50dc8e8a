// A store returns what was written or reports damage, whatever its disk does to its pages.
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <map>
#include <string>

#include "lib/cpp/long_form.h"
#include "lib/cpp/page_faults.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"
#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds::page_sums_test {

using Records = std::map<std::string, std::string>;
constexpr size_t kPage = 4096;

Records recordsOf(const View& view) {
  Records records;
  view.forEach("", [&](auto key, auto value) { records.emplace(key, value); });
  return records;
}

// A store and its model.
struct Target {
  std::unique_ptr<LmdbStore> open(bool usesChecksums = true) const {
    return LmdbStore::open(directory.path(), {.mapBytes = kGiB,
                                              .create = true,
                                              .syncedCommits = false,
                                              .meta = meta,
                                              .usesChecksums = usesChecksums});
  }

  void change(Store& store, Records& records, size_t changes, unsigned erasePercent) {
    const auto txn = store.begin();
    for (size_t i = 0; i < changes; ++i) {
      const auto key = "z" + std::to_string(random.between(0, 300)) + std::string(200, 'k');
      const size_t length = random.between(0, random.chance(5) ? 12'000 : 100);
      if (random.chance(erasePercent)) {
        txn->erase(key);
        records.erase(key);
      } else {
        txn->put(key, records[key] = std::string(length, static_cast<char>(++puts)));
      }
    }
    txn->commit();
  }

  void checkpoint(LmdbStore& store) {
    const auto pin = store.pin();
    store.checkpoint(*pin, [&] { meta = pin->meta(); });
  }

  void grow(bool usesChecksums = true) {
    const auto store = open(usesChecksums);
    for (int i = 0; i < 6; ++i) change(*store, model, 100, 20);
    checkpoint(*store);
  }

  test::Random& random;
  const test::TempDir directory = {};
  std::string meta = {};
  Records model = {};
  uint64_t puts = 0;
};

struct Outcomes {
  uint64_t right = 0, wrong = 0, reported = 0;
};

// `damage` has the arguments of test::damaged().
Outcomes damageRepeatedly(test::Random& random, uint64_t faults, bool usesChecksums,
                          decltype(test::damaged)* damage = test::damaged) {
  Target target{random};
  const auto readFiles = [&] {
    return Records{{"data.mdb", target.directory.read("data.mdb")},
                   {"data.sums", target.directory.read("data.sums")}};
  };
  target.grow();
  const Records older = readFiles();
  target.grow();
  const Records good = readFiles();
  Outcomes outcomes;
  for (uint64_t fault = 0; fault < faults; ++fault) {
    const std::string victim = random.chance(80) ? "data.mdb" : "data.sums";
    for (const auto& [name, bytes] : good)
      target.directory.write(name, name == victim ? damage(bytes, older.at(name), random) : bytes);
    try {
      const auto store = target.open(usesChecksums);
      Records model = target.model;
      // Without checksums, LMDB could crash here.
      if (usesChecksums) target.change(*store, model, random.between(0, 100), 60);
      ++(recordsOf(*store->snapshot()) == model ? outcomes.right : outcomes.wrong);
    } catch (const Corruption&) {
      ++outcomes.reported;
    }
    if (outcomes.wrong != 0) break;
  }
  return outcomes;
}

TEST_CASE("a damaged store gives no wrong record, also after it was changed") {
  SEEDED(random);
  const auto outcomes = damageRepeatedly(random, test::longForm("TRAINFS_PAGE_FAULTS", 200), true);
  CHECK(outcomes.wrong == 0);
  CHECK(outcomes.reported > 0);
  CHECK(outcomes.right > 0);
}

// LMDB frees the page that a header names, which is not the one that it has read here.
TEST_CASE("a page that was written to another place gets no valid checksum") {
  test::Random random(6);  // With few seeds, a commit merges such a page that nothing has verified.
  const auto misplace = [](std::string file, const std::string&, test::Random& places) {
    const auto anyPage = [&] { return places.between(0, (file.size() - 1) / kPage) * kPage; };
    std::string page = file.substr(anyPage(), kPage);
    page.resize(kPage);
    return file.replace(anyPage(), kPage, page);
  };
  const auto outcomes = damageRepeatedly(random, 1000, true, misplace);
  CHECK(outcomes.wrong == 0);
  CHECK(outcomes.reported > 0);
}

TEST_CASE("without checksums the same faults give a wrong record") {
  SEEDED(random);
  CHECK(damageRepeatedly(random, 5000, false).wrong != 0);
}

TEST_CASE("a sound store reports no damage through growth, shrinkage and crashes") {
  SEEDED(random);
  Target target{random};
  target.grow();
  for (int life = 0; life < 20; ++life) {
    const auto store = target.open();
    auto pin = store->pin();
    Records model = target.model;
    for (int round = 0; round < 10; ++round) {
      REQUIRE(recordsOf(*store->snapshotForScrub()) == model);
      target.change(*store, model, random.between(0, 600), life % 3 == 0 ? 100 : 30);
      if (!random.chance(30)) continue;
      target.checkpoint(*store);
      pin = store->pin();
      target.model = model;
    }
  }
}

TEST_CASE("a scrub gives checksums to a store that an older program has changed") {
  SEEDED(random);
  Target target{random};
  target.grow();
  target.grow(false);
  REQUIRE(recordsOf(*target.open()->snapshotForScrub()) == target.model);
  std::string file = target.directory.read("data.mdb");
  const std::string key = target.model.rbegin()->first;
  for (size_t at = 0; (at = file.find(key, at)) != std::string::npos;) file[at + 100] = 'x';
  target.directory.write("data.mdb", file);
  CHECK_THROWS_AS(target.open()->snapshot()->get(key), Corruption);
}

TEST_CASE("a checkpoint that a later one has replaced is refused") {
  SEEDED(random);
  Target target{random};
  target.grow();
  const std::string replaced = target.meta;
  target.grow();
  target.meta = replaced;
  CHECK_THROWS_AS(target.open(), Corruption);
}

TEST_CASE("a page that cannot be read raises no signal") {
  SEEDED(random);
  Target target{random};
  target.grow();
  const auto store = target.open();
  std::filesystem::resize_file(target.directory / "data.mdb", 2 * kPage);
  CHECK_THROWS_AS(recordsOf(*store->snapshotForScrub()), Corruption);
  CHECK(store->damage().reason().ends_with("cannot be read"));
}

}  // namespace trainfs::mds::page_sums_test
