#include "mds/maintenance/buckets/prefetch_plan.h"

#include <algorithm>
#include <set>

#include "lib/cpp/seed.h"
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
      const auto name = std::to_string(next.value);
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
      const auto step = advancePrefetch(*snapshot, turn->walk, turn->filesMax);
      REQUIRE(step.entries <= PrefetchWalk::kEntriesPerStep);
      loaded.insert(step.files.begin(), step.files.end());
      plan.endTurn(turn->scope, step);
    }
  }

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
  REQUIRE(scene.loaded.size() >= PrefetchPlan::kCreditStep);
  REQUIRE(scene.loaded.size() <= 1 + PrefetchPlan::kCreditStep);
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
  for (const InodeId file : files) scene.read(file);
  REQUIRE(scene.misses < 40);
  REQUIRE(scene.loaded == std::set(files.begin(), files.end()));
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

}  // namespace trainfs::mds::prefetch_plan_test
