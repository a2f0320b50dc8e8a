#include <catch2/catch_test_macros.hpp>
#include <map>
#include <set>

#include "client/cache/kept_names.h"
#include "lib/cpp/seed.h"

using namespace trainfs;
using namespace trainfs::client;

namespace {
constexpr InodeId kDir{10}, kOther{11};
}  // namespace

TEST_CASE("a set of names holds what a plain one would", "[client]") {
  SEEDED(random);
  NameSet set;
  std::map<std::string, uint32_t> model;
  std::vector<std::string> order;
  for (int step = 0; step < 50'000; ++step) {
    // Grows and shrinks in turns.
    bool puts = random.chance(step / 5'000 % 2 == 0 ? 70 : 30);
    if (puts || model.empty()) {
      std::string name(random.between(1, random.chance(5) ? 255 : 3),
                       static_cast<char>('a' + random.between(0, 25)));
      name += std::to_string(random.between(0, 2'000));
      name.resize(std::min<size_t>(name.size(), 255));
      auto mark = static_cast<uint32_t>(random.between(0, UINT32_MAX));
      if (!model.contains(name)) order.push_back(name);
      CHECK(set.contains(name) == model.contains(name));
      set.put(name, mark);
      model[name] = mark;
    } else {
      auto [name, mark] = set.takeLast();
      REQUIRE(name == order.back());
      CHECK(mark == model[name]);
      CHECK(!set.contains(name));
      order.pop_back();
      model.erase(name);
    }
    REQUIRE(set.size() == model.size());
  }
  for (auto& [name, mark] : model) CHECK(set.contains(name));
}

TEST_CASE("a name is not kept if it was recalled after the question", "[client]") {
  KeptNames names;
  names.recalled(kDir, "a", 5);
  CHECK(!names.add({kDir, "a", true, 4}, NameOf::kOther));
  CHECK(names.add({kDir, "a", true, 5}, NameOf::kOther));
  CHECK(names.add({kDir, "b", true, 4}, NameOf::kOther));
  names.recalled(kDir, {}, 7);
  CHECK(!names.add({kDir, "b", true, 6}, NameOf::kOther));
  CHECK(names.add({kDir, "b", true, 7}, NameOf::kOther));
  CHECK(!names.add({kDir, "c", false, 7}, NameOf::kOther));
  CHECK(!names.has(kDir, "c"));
}

TEST_CASE("names are taken from one directory, some at a time", "[client]") {
  KeptNames names;
  for (int i = 0; i < 10; ++i) names.add({kDir, std::to_string(i), true, 0}, NameOf::kOther);
  names.add({kOther, "0", true, 0}, NameOf::kDirectory);
  std::set<std::string> taken;
  for (size_t most : {4, 4, 4})
    for (auto& each : names.take(kDir, most)) {
      CHECK(!each.toBeChecked);  // its answer may be on its way
      taken.insert(each.name);
    }
  CHECK(taken.size() == 10);
  CHECK(names.take(kDir, 1).empty());
  auto directories = names.take(kOther, 1);
  REQUIRE(directories.size() == 1);
  CHECK(directories.front().toBeChecked);  // something may be mounted there
}

TEST_CASE("the names of a directory go with it", "[client]") {
  KeptNames names;
  names.add({kDir, "a", true, 0}, NameOf::kOther);
  names.add({kOther, "a", true, 0}, NameOf::kOther);
  names.drop(kDir);
  CHECK(!names.has(kDir, "a"));
  CHECK(names.has(kOther, "a"));
}

TEST_CASE("changes of a directory are counted", "[client]") {
  KeptNames names;
  auto first = std::make_unique<KeptNames::Changing>(names, std::vector{kDir, kDir});
  auto second = std::make_unique<KeptNames::Changing>(names, std::vector{kDir, kOther});
  first.reset();
  CHECK(names.isChanging(kDir));
  second.reset();
  CHECK(!names.isChanging(kDir));
  CHECK(!names.isChanging(kOther));
}

TEST_CASE("of each directory that was told of a moment ago, one name is fresh", "[client]") {
  KeptNames names;
  CHECK(names.fresh().empty());
  for (auto* name : {"a", "b"}) REQUIRE(names.add({kDir, name, true, 1}, NameOf::kOther));
  REQUIRE(names.add({kOther, "c", true, 1}, NameOf::kDirectory));
  std::set<InodeId> directories;
  for (auto& each : names.fresh()) {
    CHECK(names.has(each.directory, each.name));
    CHECK(each.toBeChecked);
    CHECK(directories.insert(each.directory).second);
  }
  CHECK(directories.size() == 2);
}
