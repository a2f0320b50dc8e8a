#include <catch2/catch_test_macros.hpp>

#include "lib/cpp/seed.h"
#include "striping/directory_stripes.h"

namespace trainfs::striping::directory_stripes_test {

constexpr InodeId kDirectory{(uint64_t{3} << 48) + 7};

TEST_CASE("a directory without stripes has its names where it is", "[striping]") {
  CHECK(mdtOf({}, kDirectory, 1) == 3);
  CHECK(mdtsOf({}, kDirectory) == std::vector<uint16_t>{3});
  CHECK(formatStripes({}, kDirectory) == "0:3");
}

TEST_CASE("even stripes share the hashes evenly", "[striping]") {
  auto stripes = evenStripes({5, 1, 2});
  CHECK(mdtOf(stripes, kDirectory, 1) == 5);
  CHECK(mdtOf(stripes, kDirectory, kNameHashEnd / 2) == 1);
  CHECK(mdtOf(stripes, kDirectory, kNameHashEnd - 1) == 2);
  CHECK(endOfStripe(stripes, 1) == stripes[1].first);
  CHECK(endOfStripe(stripes, kNameHashEnd - 1) == kNameHashEnd);
}

TEST_CASE("names move step by step to where they are wanted", "[striping]") {
  SEEDED(random);
  auto some = [&] {
    std::vector<uint16_t> mdts;
    for (uint16_t mdt = 0; mdt < 6; ++mdt)
      if (random.chance(50)) mdts.push_back(mdt);
    return mdts.empty() ? std::vector<uint16_t>{4} : mdts;
  };
  DirectoryStripes stripes;
  for (int round = 0; round < 200; ++round) {
    // To its own MDT alone, nothing would move at first.
    auto wanted = evenStripes(round == 0 ? std::vector<uint16_t>{1, 2} : some());
    int steps = 0;
    while (auto move = nextToMove(stripes, wanted, kDirectory)) {
      REQUIRE(++steps < 1000);
      // At times only some of them.
      uint64_t half = move->first + (move->end - move->first) / 2;
      uint64_t end = random.chance(30) && half > move->first ? half : move->end;
      auto after = withRange(stripes, kDirectory, move->first, end, move->to);
      for (int i = 0; i < 20; ++i) {
        uint64_t hash = random.between(uint64_t{1}, kNameHashEnd - 1);
        bool moved = hash >= move->first && hash < end;
        CHECK(mdtOf(after, kDirectory, hash) ==
              (moved ? move->to : mdtOf(stripes, kDirectory, hash)));
      }
      REQUIRE(after.size() <= kDirectoryStripesMax);
      stripes = after;
    }
    CHECK(stripes == wanted);
    CHECK(parseStripes(formatStripes(stripes, kDirectory)) == stripes);
  }
}

TEST_CASE("the last change of a directory's names counts, but not before its times were set") {
  Attributes directory{.mtime = {100, 0}, .ctime = {100, 0}};
  addChanges(directory, {90, 0}, {120, 0});
  CHECK(directory.mtime == Time{100, 0});
  CHECK(directory.ctime == Time{120, 0});
  addChanges(directory, {130, 0}, {130, 0});
  CHECK(directory.mtime == Time{130, 0});
  for (Time set : {Time{5, 0}, Time{4'000'000'000, 0}}) {
    Attributes told{.mtime = set, .ctime = {200, 0}, .setAt = {200, 0}};
    addChanges(told, set, {200, 0});  // as the others were told
    CHECK(told.mtime == set);
    addChanges(told, {210, 0}, {210, 0});
    CHECK(told.mtime == Time{210, 0});
  }
}

TEST_CASE("what is not a list of MDTs or stripes is refused", "[striping]") {
  CHECK(parseMdts("0 12") == std::vector<uint16_t>{0, 12});
  for (auto* text : {"", " 1", "1 ", "1  2", "1,2", "1 1", "256", "-1", "x"}) {
    INFO("'" << text << "'");
    CHECK(parseMdts(text).empty());
  }
  for (auto* text : {"", "1:0", "0:0 0:1", "0:0 ", "0", "0:256", "0:0 1000000000000:1"}) {
    INFO("'" << text << "'");
    CHECK(parseStripes(text).empty());
  }
}

}  // namespace trainfs::striping::directory_stripes_test
