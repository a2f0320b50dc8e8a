#include "mds/maintenance/buckets/prefetch_plan.h"

#include <algorithm>
#include <functional>
#include <set>

#include "lib/cpp/seed.h"
#include "mds/maintenance/buckets/shard_plan.h"
#include "unit/mds/origins/origin_fixture.h"

namespace trainfs::mds::prefetch_plan_test {

// A prefetch takes no time.
struct Scene : OriginFixture {
  // In one transaction, because each copies the store.
  std::vector<InodeId> import(InodeId parent, size_t count, const std::string& bucket = "corpus",
                              uint64_t sizeBytes = 100) {
    ImportOp op{.directory = parent, .mode = 0644, .layout = striping::defaultLayout()};
    op.layout.generation = 1;
    std::vector<InodeId> files;
    for (InodeId next = nextInode(*view()); files.size() < count; ++next.value) {
      const auto name = nameOf ? nameOf(files.size()) : std::to_string(next.value);
      op.files.push_back(
          {.name = name, .origin = {bucket, name, "", "etag", sizeBytes}, .newInode = next});
      files.push_back(next);
    }
    REQUIRE(run(op, agent) == Outcome{});
    return files;
  }
  void read(InodeId file) {
    const auto snapshot = view();
    PrefetchPlan::Read read{{file}, "corpus", false, !loaded.contains(file)};
    while (read.path.back() != kRootInode)
      read.path.push_back(findInode(*snapshot, read.path.back())->parent);
    misses += loaded.insert(file).second ? 1 : 0;
    plan.noteRead(read, time);
    while (const auto turn = plan.nextTurn([this](auto&) { return room; }, time)) {
      auto step = advancePrefetch(*snapshot, turn->walk, turn->filesMax);
      REQUIRE(step.entries <= PrefetchWalk::kEntriesPerStep);
      std::erase_if(step.files, [this](InodeId each) { return !loaded.insert(each).second; });
      plan.endTurn(turn->scope, step);
    }
  }
  void readShard(InodeId file) {
    if (loaded.insert(file).second) {
      ++misses;
      shards.noteRead(folder, file, time);
    } else {
      shards.noteUse(file, time);
    }
    while (const auto next = shards.takeRead())
      for (const InodeId each : shards.choose(findShardNeighbours(*view(), *next), time))
        loaded.insert(each);
  }

  std::function<std::string(size_t)> nameOf;
  ShardPlan shards;
  PrefetchPlan plan;
  kj::TimePoint time = kj::origin<kj::TimePoint>() + 1 * kj::HOURS;
  size_t room = 50, misses = 0;
  std::set<InodeId> loaded;
};

TEST_CASE("a few reads prefetch nothing or little", "[buckets]") {
  Scene scene;
  const auto files = scene.import(scene.folder, 500);
  for (size_t i = 0; i < 300; ++i) {
    scene.loaded.clear();
    scene.read(files[i % 3]);
    REQUIRE(scene.loaded.size() == 1);
  }
  scene.loaded.clear();
  scene.read(files[3]);
  REQUIRE(scene.loaded.size() >= PrefetchPlan::kCreditPerReadLeast);
  REQUIRE(scene.loaded.size() <= 1 + PrefetchPlan::kCreditPerReadLeast);
}

TEST_CASE("a shuffled epoch soon finds its files loaded", "[buckets]") {
  SEEDED(random);
  Scene scene;
  std::vector<InodeId> directories;
  SECTION("one directory") {
    directories = {scene.directory(scene.folder, "train")};
  }
  SECTION("class directories") {
    for (int i = 0; i < 100; ++i)
      directories.push_back(scene.directory(scene.folder, std::to_string(i)));
  }
  SECTION("two levels") {
    for (int i = 0; i < 10; ++i) {
      const InodeId above = scene.directory(scene.folder, std::to_string(i));
      for (int j = 0; j < 10; ++j) directories.push_back(scene.directory(above, std::to_string(j)));
    }
  }
  std::vector<InodeId> files;
  for (const InodeId directory : directories)
    for (const InodeId file : scene.import(directory, 500 / directories.size()))
      files.push_back(file);
  scene.import(directories[0], 3, "other");
  scene.import(directories[0], 3, "corpus", kPrefetchedBytesMax + 1);
  scene.import(scene.directory(kRootInode, "beside"), 3);
  std::ranges::shuffle(files, std::mt19937_64(random.between(0, UINT64_MAX)));
  for (size_t i = 0; i < 32; ++i) scene.read(files[i]);
  REQUIRE(scene.loaded.size() <= 128);
  for (const InodeId file : files) scene.read(file);
  REQUIRE(scene.misses < 125);
  REQUIRE(scene.loaded == std::set(files.begin(), files.end()));
}

TEST_CASE("the first fifth of a larger epoch fetches all of it", "[buckets]") {
  SEEDED(random);
  Scene scene;
  std::vector<InodeId> files;
  for (int i = 0; i < 20; ++i)
    for (const InodeId file : scene.import(scene.directory(scene.folder, std::to_string(i)), 75))
      files.push_back(file);
  std::ranges::shuffle(files, std::mt19937_64(random.between(0, UINT64_MAX)));
  for (size_t i = 0; i < 300; ++i) scene.read(files[i]);
  REQUIRE(scene.loaded.size() == files.size());
  REQUIRE(scene.misses < 180);
}

TEST_CASE("credit that the queue has no room for expires", "[buckets]") {
  Scene scene;
  const auto files = scene.import(scene.folder, 100);
  scene.room = 0;
  for (size_t i = 0; i < 10; ++i) scene.read(files[i]);
  REQUIRE(scene.plan.hasCredit());
  scene.room = 50;
  scene.time += PrefetchPlan::kLifetime;
  scene.read(files[0]);
  REQUIRE(!scene.plan.hasCredit());
  REQUIRE(scene.loaded.size() == 10);
}

TEST_CASE("shards that are read in order are fetched a few ahead", "[buckets]") {
  Scene scene;
  uint64_t sizeBytes = kGiB;
  size_t ahead = ShardNeighbours::kEachSideMax;
  scene.nameOf = [](size_t i) { return std::to_string(i); };
  SECTION("without padding") {}
  SECTION("with several numbers") {
    scene.nameOf = [](size_t i) {
      return "c4-" + std::to_string(1000 + i).substr(1) + "-of-40.h5";
    };
  }
  SECTION("with a number that is too long") {
    scene.nameOf = [](size_t i) { return std::to_string(i) + "." + std::string(200, '9'); };
  }
  SECTION("huge ones") {
    sizeBytes = ShardPlan::kAheadBytesMax;
    ahead = 1;
  }
  const auto files = scene.import(scene.folder, 40, "corpus", sizeBytes);
  for (size_t i = 0; i < 20; ++i) scene.readShard(files[i]);
  REQUIRE(scene.misses == 3);
  REQUIRE(scene.loaded.size() == 20 + ahead);
}

TEST_CASE("a reader that skips shards ends the prefetching", "[buckets]") {
  Scene scene;
  const auto files = scene.import(scene.folder, 100, "corpus", kGiB);
  for (size_t i = 0; i < 5; ++i) scene.readShard(files[i]);
  for (size_t i = 8; i < 100; i += 4) scene.readShard(files[i]);
  REQUIRE(scene.loaded.size() <= 5 + 23 + ShardNeighbours::kEachSideMax);
}

}  // namespace trainfs::mds::prefetch_plan_test
