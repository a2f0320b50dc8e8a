// Changes that several MDTs have a part in, against one MDT that is asked for the same.
#include "lib/cpp/seed.h"
#include "mdt_tree.h"

namespace trainfs::mds::joint_test {

constexpr uint16_t kMdts = 3;

TEST_CASE("names change over several MDTs as they do on one", "[mds]") {
  SEEDED(random);
  MdtTree several(kMdts), one(1);
  auto name = [&] { return std::string(1, static_cast<char>(random.between('a', 'c'))); };
  auto path = [&] {
    std::string path;
    do path += "/" + name();
    while (random.chance(50) && path.size() < 8);
    return path;
  };
  auto both = [&](auto change) {
    int there = change(several), here = change(one);
    // Which of several errors it is depends on what is looked at first.
    CHECK((there == 0) == (here == 0));
  };
  for (int step = 0; step < 3000; ++step) {
    auto first = path(), second = path();
    INFO("step " << step << ": " << first << " " << second);
    auto parentsThere = [&](MdtTree& tree) {
      return tree.at(first.substr(0, first.rfind('/'))) != kNoInode &&
             tree.at(second.substr(0, second.rfind('/'))) != kNoInode;
    };
    if (!parentsThere(one)) continue;
    auto mdt = static_cast<uint16_t>(random.between(0, kMdts - 1));
    std::vector<uint16_t> mdts{mdt};
    if (random.chance(50)) mdts.push_back((mdt + 1) % kMdts);
    switch (random.between(0, 12)) {
      case 0:
        both([&](MdtTree& tree) { return tree.make(first, S_IFREG | 0644, 0); });
        break;
      case 1:
      case 2:
        both([&](MdtTree& tree) { return tree.make(first, S_IFDIR | 0755, mdt); });
        break;
      case 3:
        both([&](MdtTree& tree) { return tree.link(first, second); });
        break;
      case 4:
        both([&](MdtTree& tree) { return tree.remove(first, mdt == 0); });
        break;
      case 5:
        both([&](MdtTree& tree) { return tree.chmod(first, mdt == 0 ? 02755 : 0755); });
        break;
      case 6:
      case 7:
      case 8:
      case 9:
        both([&](MdtTree& tree) { return tree.spread(first, mdts); });
        break;
      default:
        both([&](MdtTree& tree) { return tree.rename(first, second, mdt == 0); });
    }
    if (step % 100 == 0) REQUIRE(several.content() == one.content());
  }
  REQUIRE(several.content() == one.content());
  several.requireSound();
}

TEST_CASE("the number of a directory that is promised is not used again by the next leader",
          "[mds]") {
  MdtTree tree(kMdts);
  auto next = nextInode(*tree.store(1).snapshot());
  InodeRecord directory;
  directory.attributes = {.inode = next, .mode = S_IFDIR | 0755, .links = 2};
  Parts parts;
  parts.newInodes.push_back({.inode = next, .record = encodeInode(directory), .xattrs = {}});
  REQUIRE(tree.apply(1, PrepareOp{1, parts}).error == 0);
  CHECK(nextInode(*tree.store(1).snapshot()) > next);
}

}  // namespace trainfs::mds::joint_test
