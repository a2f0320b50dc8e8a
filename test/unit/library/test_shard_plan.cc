#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <set>

#include "lib/cpp/seed.h"
#include "pack/files.h"
#include "pack/plan.h"

namespace trainfs::shard_plan_test {

using namespace trainfs::tfs::pack;
using trainfs::tfs::Failure;

std::vector<SourceFile> randomSource(trainfs::test::Random& random) {
  const std::vector<std::string> pieces{"a", "b", "a.b/", "a/", "__x__/", "1"};
  const std::vector<std::string> endings{"", ".", ".txt", ".TXT", ".jpg", ".a", ".c.json", ".__x"};
  std::map<std::string, uint64_t> sizes;
  for (int count = 0; count < 300; ++count) {
    std::string name;
    for (uint64_t left = random.between(0, 2); left > 0; --left)
      name += pieces[random.between(0, 5)];
    sizes[name + "a" + endings[random.between(0, 7)]] = random.between(0, 20000);
  }
  std::vector<SourceFile> files;
  for (const auto& [name, size] : sizes) files.push_back({name, size});
  return files;
}

uint64_t plainSize(const SourceFile& file) {
  return file.sizeBytes;
}

TEST_CASE("a plan has every file once, and every sample in one piece", "[pack]") {
  SEEDED(random);
  for (int round = 0; round < 20; ++round) {
    auto files = randomSource(random);
    const PlanOptions options{.shardBytes = 200'000,
                              .splitsByType = random.chance(50),
                              .shuffles = random.chance(50),
                              .keepsIncomplete = random.chance(50)};
    const Plan plan = makePlan(files, options, plainSize);
    std::multiset<const SourceFile*> packed;
    std::set<std::string_view> keys;
    for (const PlannedShard& shard : plan.shards) {
      std::string_view last;
      for (const PlannedMember& member : shard.members) {
        packed.insert(member.file);
        const std::string_view key = splitName(member.file->name).key;
        if (!shard.isExtra && std::exchange(last, key) != key) REQUIRE(keys.insert(key).second);
      }
    }
    REQUIRE(keys.size() == plan.samples);
    REQUIRE(packed.size() == files.size());
    REQUIRE(std::ranges::all_of(files, [&](auto& file) { return packed.contains(&file); }));
    const Manifest before = plan.manifest();
    REQUIRE(decodeManifest(encodeManifest(before)) == before);
    ++files[random.between(0, files.size() - 1)].mtimeNanoseconds;
    REQUIRE(makePlan(files, options, plainSize).manifest() != before);
  }
}

TEST_CASE("an index keeps any name, and refuses one that leads elsewhere", "[pack]") {
  ShardIndex index{.fingerprint = ~0ULL, .tars = {{"a.tar", 1024}}};
  index.members = {{.key = "d/%41\xff\n\xc3\xa9", .type = "x", .mtimeNanoseconds = -1}};
  CHECK(decodeIndex(encodeIndex(index)) == index);
  for (const char* key : {"/a", "../a", "d/../a", "d//a"}) {
    index.members[0].key = key;
    CHECK_THROWS_AS(decodeIndex(encodeIndex(index)), Failure);
  }
  CHECK_THROWS_AS(decodeManifest(R"({"version": 2, "shards": [], "extras": []})"), Failure);
}

TEST_CASE("a tar header holds a size of 8 GiB in base 256", "[pack]") {
  const std::string header = tarHeader({.key = "video", .storedBytes = 8ULL << 30});
  CHECK(header.substr(124, 12) == std::string("\x80\0\0\0\0\0\0\x02\0\0\0\0", 12));
  for (const size_t length : {100, 101, 511, 512})
    CHECK(tarHeader({.key = std::string(length, 'n')}).size() == tarHeaderBytes(length));
}

}  // namespace trainfs::shard_plan_test
