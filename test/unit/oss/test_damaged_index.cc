// An index returns what was stored or fails, whatever its disk does, and a rebuild makes it whole.
#include <lmdb.h>

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <map>

#include "lib/cpp/disk_recorder.h"
#include "lib/cpp/long_form.h"
#include "lib/cpp/page_faults.h"
#include "oss/disk/set_aside.h"
#include "oss/store/index/index_file.h"
#include "oss/store/index/index_rebuild.h"
#include "unit/oss/store_fixture.h"

namespace trainfs::damaged_index_test {

using namespace trainfs::oss;
namespace fs = std::filesystem;

constexpr uint64_t kObjects = 120;
using Model = std::map<uint64_t, uint64_t>;  // the version of each object

std::vector<uint64_t> checksumsOf(uint64_t number, uint64_t version, uint64_t chunk) {
  const size_t count = chunk == 0 ? 30 : number % 8 == 0 ? kChunkBlocks : number % 3;
  std::vector<uint64_t> checksums(count, version + chunk);
  return checksums;
}

std::unique_ptr<ObjectIndex> openIndex(const test::TempDir& target) {
  return std::make_unique<ObjectIndex>(target / "index", target / "note", 1, false, kGiB);
}

// The model does not get a change that fails.
void change(ObjectIndex& index, Model& model, uint64_t number, uint64_t version) {
  IndexChange change{.kind = IndexChange::Kind::kClean,
                     .object = objectNumber(number),
                     .record = {.version = version},
                     .dropEnd = UINT64_MAX};
  for (const uint64_t chunk : {0, 1}) change.chunks[chunk] = checksumsOf(number, version, chunk);
  if (index.changeAndWait({change})) model[number] = version;
}

void changeSome(ObjectIndex& index, Model& model, test::Random& random, uint64_t count) {
  for (; count > 0; --count)
    change(index, model, random.between(1, kObjects), random.between(2, 1 << 30));
}

void fill(const test::TempDir& target, Model& model) {
  fs::create_directories(target / "objects/00/00");
  const auto index = openIndex(target);
  for (uint64_t number = 1; number <= kObjects; ++number) {
    target.write("objects/00/00/" + objectIdHex(objectNumber(number)), "");
    change(*index, model, number, number);
  }
}

struct Findings {
  uint64_t wrong = 0, failed = 0, unverified = 0;
};

Findings compare(ObjectIndex& index, const Model& model) {
  Findings findings;
  ObjectIndex::Reader reader(index);
  for (const auto [number, version] : model) {
    const auto found = reader.find(objectNumber(number));
    const auto second = reader.sums(objectNumber(number), 1);
    if (found.errnoOrZero() == EIO || !second)
      ++findings.failed;
    else if (found && found->record.unverified && second->empty())
      ++findings.unverified;
    else if (!found || found->record.version != version ||
             found->firstSums != checksumsOf(number, version, 0) ||
             *second != checksumsOf(number, version, 1))
      ++findings.wrong;
  }
  return findings;
}

void requireIntact(const test::TempDir& target) {
  const auto index = openIndex(target);
  index->scrub("", SIZE_MAX);
  REQUIRE_FALSE(index->isDamaged());
  REQUIRE_FALSE(fs::exists(target / "index/data.damaged"));
}

// In the first checksums of that object, and of their stale copies.
void flipBit(const test::TempDir& target, uint64_t number) {
  std::string file = target.read("index/data.mdb");
  const std::string checksums = encodeSums(checksumsOf(number, number, 0));
  for (size_t at = 0; (at = file.find(checksums, at)) != std::string::npos;) file[at] ^= 1;
  target.write("index/data.mdb", file);
}

TEST_CASE("a damaged index gives no wrong record, and is rebuilt") {
  SEEDED(random);
  const test::TempDir target;
  Model filled;
  const auto readFiles = [&] {
    std::map<std::string, std::string> files;
    for (const char* name : {"index/data.mdb", "index/data.sums", "index/starts"})
      files[name] = target.read(name);
    return files;
  };
  fill(target, filled);
  const auto older = readFiles();
  changeSome(*openIndex(target), filled, random, 40);
  openIndex(target);  // A rebuild may lose the last commit, so that has no object.
  const auto good = readFiles();
  uint64_t rebuilt = 0;
  for (uint64_t left = test::longForm("TRAINFS_PAGE_FAULTS", 40); left > 0; --left) {
    const std::string victim = random.chance(85) ? "index/data.mdb" : "index/data.sums";
    for (const auto& [name, bytes] : good)
      target.write(name, name == victim ? test::damaged(bytes, older.at(name), random) : bytes);
    Model model = filled;
    auto index = openIndex(target);
    changeSome(*index, model, random, 5);
    REQUIRE(compare(*index, model).wrong == 0);
    const bool isDamaged = index->isDamaged();
    index.reset();
    if (isDamaged) rebuildIndex(target / "index", "a test", kGiB);
    index = openIndex(target);
    const Findings after = compare(*index, model);
    REQUIRE(after.wrong + after.failed == 0);
    REQUIRE((after.unverified == 0 || index->hasLostRecords()));
    rebuilt += fs::remove(target / "index/data.damaged") ? 1 : 0;
  }
  CHECK(rebuilt > 0);
}

TEST_CASE("a flipped bit costs the records of its page, and is missed without checksums") {
  const test::TempDir target;
  Model model;
  fill(target, model);
  SECTION("with checksums, also with those that the scrub has added") {
    fs::remove(target / "index/data.sums");
    requireIntact(target);
    flipBit(target, 50);
    CHECK(compare(*openIndex(target), model).failed > 0);
    rebuildIndex(target / "index", "a test", kGiB);
    const auto index = openIndex(target);
    const Findings after = compare(*index, model);
    CHECK(after.wrong + after.failed == 0);
    CHECK((after.unverified > 0 && after.unverified < 20));
    CHECK(*index->acceptUnverified() == after.unverified);
    CHECK(ObjectIndex::Reader(*index).find(objectNumber(50))->record.dirty);
  }
  SECTION("without") {
    flipBit(target, 50);
    fs::remove(target / "index/data.sums");
    CHECK(compare(*openIndex(target), model).wrong == 1);
  }
}

TEST_CASE("a power cut neither damages an index nor costs its checksums") {
  SEEDED(random);
  const test::TempDir target;
  Model model;
  fill(target, model);
  test::DiskRecorder recorder(target.path());
  changeSome(*openIndex(target), model, random, 120);
  for (uint64_t left = test::longForm("TRAINFS_POWER_CUTS", 20); left > 0; --left) {
    const test::TempDir after;
    recorder.replay(random.between(0, recorder.operations()), random, after.path());
    REQUIRE(IndexFile(after / "index").hasCurrentChecksums());
    requireIntact(after);
  }
}

TEST_CASE("a rebuild that was interrupted is finished or repeated") {
  const test::TempDir target;
  Model model;
  fill(target, model);
  flipBit(target, 50);
  fs::copy(target / "index", target / "damaged");
  rebuildIndex(target / "index", "a test", kGiB);
  fs::rename(target / "index", target / "done");
  const std::vector<std::pair<std::string, std::string>> steps{{"rebuilding", "rebuilt"},
                                                               {"rebuilt/starts", "starts"},
                                                               {"data.mdb", "data.damaged"},
                                                               {"rebuilt/data.sums", "data.sums"},
                                                               {"rebuilt/data.mdb", "data.mdb"}};
  for (size_t done = 0; done <= steps.size(); ++done) {
    fs::remove_all(target / "index");
    fs::copy(target / "damaged", target / "index");
    fs::copy(target / "done", target / "index/rebuilding");
    for (const auto& [from, to] : std::span(steps).first(done))
      fs::rename(target / "index/" + from, target / "index/" + to);
    if (done == 0) rebuildIndex(target / "index", "a test", kGiB);
    const Findings after = compare(*openIndex(target), model);
    CHECK(after.wrong + after.failed == 0);
    CHECK(after.unverified < 20);
    CHECK(target.read("index/data.damaged") == target.read("damaged/data.mdb"));
  }
}

TEST_CASE("the commits of a program without checksums are not damage") {
  SEEDED(random);
  const test::TempDir target;
  Model model;
  fill(target, model);
  for (const int commits : {1, 2, 3, 10, 30, 100}) {
    changeSome(*openIndex(target), model, random, random.between(0, 60));
    MDB_env* environment = nullptr;
    REQUIRE(mdb_env_create(&environment) == 0);
    REQUIRE(mdb_env_open(environment, (target / "index").c_str(), MDB_NOSYNC, 0600) == 0);
    for (int i = 0; i < commits; ++i) {
      std::string text = "other" + std::to_string(i);
      MDB_val bytes{text.size(), text.data()};
      MDB_txn* txn = nullptr;
      MDB_dbi table = 0;
      REQUIRE(mdb_txn_begin(environment, nullptr, 0, &txn) == 0);
      REQUIRE(mdb_dbi_open(txn, nullptr, 0, &table) == 0);
      REQUIRE(mdb_put(txn, table, &bytes, &bytes, 0) == 0);
      REQUIRE(mdb_txn_commit(txn) == 0);
    }
    mdb_env_close(environment);
    requireIntact(target);
  }
}

TEST_CASE("the stored forms of an unverified record and of the start file are read") {
  const auto record = decodeRecord(std::string("\1\2\0\0\0\0\0\0\1", 9) + std::string(15, '\0'));
  CHECK((record && record->record.unverified));
  const auto starts = decodeKnownStarts(std::string(
      "\x01\x02\x00\x00\x00\x8c\x04\xac\x8c\x78\xcb\x8d\xeb\x8c\x04\xac\x8c\x78\xcb\x8d\xeb\x00\x00"
      "\x00\x00\x00\x00\x00\x00\x01\x00\x0c\x90\xb4\x55\x31\x6d\x35\x8c\x0c\x90\xb4\x55\x31\x6d\x35"
      "\x8c\x00\x00\x00\x00\x00\x00\x00\x00\x0f\x7a\x98\x7a\x76\xc5\x85\x1f",
      63));
  CHECK(starts.value_or(KnownStarts())[0].stored.accepted == 0xeb8dcb788cac048c);
}

TEST_CASE("an object that was set aside stays for a week") {
  const test::TempDir target;
  const std::string name = objectIdHex(objectNumber(1));
  const std::chrono::sys_seconds now(std::chrono::seconds(1000));
  target.write(name, "data");
  REQUIRE(setAside(target.path(), {target / name, target / "missing"}, now) == 0);
  target.write("set-aside/notes.1", "");
  expireSetAside(target.path(), now + kSetAsideFor - std::chrono::seconds(1));
  CHECK(target.read("set-aside/" + name + ".1000") == "data");
  expireSetAside(target.path(), now + kSetAsideFor);
  CHECK_FALSE(fs::exists(target / "set-aside/" + name + ".1000"));
  CHECK(fs::exists(target / "set-aside/notes.1"));
}

}  // namespace trainfs::damaged_index_test
