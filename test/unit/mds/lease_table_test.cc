#include "mds/session/lease_table.h"

#include <catch2/catch_test_macros.hpp>
#include <set>

#include "lib/cpp/seed.h"

using namespace trainfs;
using namespace trainfs::mds;

namespace {

constexpr SessionId kA{1}, kB{2};
constexpr InodeId kDir{10}, kOther{11}, kFile{20}, kNewer{30};

Outdated data(InodeId inode, InodeId directory = kDir) {
  return {.names = {}, .inodes = {{inode, {directory}, true, false}}};
}
Outdated attributes(InodeId inode) {
  return {.names = {}, .inodes = {{inode, {kDir}, false, false}}};
}
Outdated name(const std::string& name, InodeId directory = kDir) {
  return {.names = {{directory, name}}, .inodes = {}};
}
using Recalls = std::vector<Recall>;

}  // namespace

TEST_CASE("what a session was told is recalled from it, and from nobody else") {
  LeaseTable table;
  CHECK(table.keepInode(kA, kDir, kFile));
  CHECK(table.keepNames(kB, kDir));
  CHECK(table.keepers(kA, data(kFile)).empty());
  CHECK(table.keepers(kB, data(kFile)).at(kA) == Recalls{{Kept::kData, kFile}});
  CHECK(table.keepers(kB, data(kNewer)).empty());
  CHECK(table.keepers(kB, data(kFile, kOther)).empty());
  CHECK(table.keepers(kA, name("a")).at(kB) == Recalls{{Kept::kNames, kDir, "a"}});
  CHECK(table.keepers(kB, name("a")).empty());
}

TEST_CASE("what was recalled is not recalled again before it is told again") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  table.forgot(kA, {Kept::kData, kFile}, {kDir});
  CHECK(table.keepers(kB, data(kFile)).empty());
  CHECK(table.keepInode(kA, kDir, kFile));
  CHECK(!table.keepers(kB, data(kFile)).empty());
}

TEST_CASE("who has forgotten attributes still keeps the data") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  table.forgot(kA, {Kept::kAttributes, kFile}, {kDir});
  CHECK(table.keepers(kB, attributes(kFile)).empty());
  CHECK(table.keepers(kB, data(kFile)).at(kA) == Recalls{{Kept::kData, kFile}});
}

TEST_CASE("what somebody is changing is kept by nobody else") {
  LeaseTable table;
  auto change = data(kFile);
  change.names = {{kDir, "a"}};
  table.begin(kB, change);
  CHECK(!table.keepInode(kA, kDir, kFile));
  CHECK(!table.keepNames(kA, kDir));
  CHECK(!table.keepName(kA, kDir, "a"));
  CHECK(table.keepName(kA, kDir, "b"));
  CHECK(table.keepInode(kA, kDir, kNewer));
  CHECK(table.keepInode(kB, kDir, kFile));
  table.end(kB, change);
  CHECK(table.keepInode(kA, kDir, kFile));
  CHECK(table.keepNames(kA, kDir));
}

TEST_CASE("a directory that others change again and again is taken back as a whole") {
  LeaseTable table;
  const InodeId last{100 + LeaseTable::kRecallsInRowMax - 1};
  table.keepNames(kA, kDir);
  table.keepInode(kA, kDir, last);
  Recalls more;
  for (InodeId file{100}; file <= last; ++file.value) {
    REQUIRE(more.empty());
    more = table.forgot(kA, {Kept::kAttributes, file}, {kDir});
  }
  CHECK(more == Recalls{{Kept::kDirectory, kDir}});
  CHECK(table.leaving(kA, name("a")));
  CHECK(!table.keepInode(kA, kDir, kFile));
  CHECK(table.keepers(kB, data(kFile)).at(kA) == Recalls{{Kept::kDirectory, kDir}});
  table.forgot(kA, {Kept::kDirectory, kDir}, {});
  CHECK(table.delegations(kA) == 0);
  CHECK(table.keepers(kB, data(kFile)).empty());
  CHECK(table.keepInode(kA, kDir, kFile));
}

TEST_CASE("the names of a directory that others change again and again are taken back") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  table.keepNames(kA, kDir);
  Recalls more;
  for (uint32_t i = 0; i < LeaseTable::kRecallsInRowMax; ++i) {
    REQUIRE(more.empty());
    more = table.forgot(kA, {Kept::kNames, kDir, std::to_string(i)}, {});
  }
  const Recall all{Kept::kNames, kDir};
  CHECK(more == Recalls{all});
  CHECK(table.isTakenBack(kA, all));
  CHECK(!table.keepName(kA, kDir, "a"));
  CHECK(table.keepers(kB, name("1")).empty());
  CHECK(table.keepers(kB, name("a")).at(kA) == Recalls{{Kept::kNames, kDir, "a"}});
  table.forgot(kA, all, {});
  CHECK(!table.isTakenBack(kA, all));
  CHECK(table.keepers(kB, name("a")).empty());
  CHECK(!table.keepers(kB, data(kFile)).empty());
  CHECK(table.keepName(kA, kDir, "a"));
  CHECK(!table.keepers(kB, name("a")).empty());
}

TEST_CASE("a session from before a restart may keep anything until it was asked") {
  LeaseTable table;
  table.mayKeepEverything(kA);
  CHECK(table.keepers(kA, data(kFile)).empty());
  CHECK(table.keepers(kB, {}).empty());
  CHECK(table.keepers(kB, name("a", kOther)).at(kA) == Recalls{{Kept::kEverything, kNoInode}});
  table.forgot(kA, {Kept::kEverything, kNoInode}, {});
  CHECK(table.keepers(kB, name("a", kOther)).empty());
}

TEST_CASE("a session that has reclaimed is asked for what it keeps by that, and no more") {
  LeaseTable table;
  const InodeId newer{kFile.value + 1}, filled{kFile.value + 2};
  table.awaitReclaim(kA);
  const auto written = table.clock();
  CHECK(table.keepers(kB, name("a", kOther)).at(kA) == Recalls{{Kept::kEverything, kNoInode}});
  REQUIRE(table.reclaim(kA, {{{kDir, kFile}, {kDir, kFile}}, {filled}}));
  CHECK(table.delegations(kA) == 1);
  CHECK(table.keepers(kB, name("a", kOther)).empty());
  CHECK(table.keepers(kB, data(newer)).empty());
  CHECK(table.keepers(kB, name("a")).at(kA).front() == Recall{Kept::kNames, kDir, "a"});
  CHECK(table.keepers(kB, data(kFile)).at(kA) == Recalls{{Kept::kData, kFile}});
  CHECK(table.fillers(kB, filled, written).at(kA) == Recalls{{Kept::kData, filled}});
}

TEST_CASE("nothing is reclaimed by a session that has to forget everything") {
  LeaseTable table;
  table.awaitReclaim(kA);
  table.mayKeepEverything(kA);
  CHECK(!table.reclaim(kA, {}));
  CHECK(table.keepers(kB, name("a")).at(kA) == Recalls{{Kept::kEverything, kNoInode}});
}

TEST_CASE("a session that has ended keeps nothing") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  table.mayKeepEverything(kA);
  table.drop(kA);
  CHECK(table.keepers(kB, data(kFile)).empty());
  CHECK(table.delegations(kA) == 0);
}

// Whatever is told, recalled and changed in whichever order: nobody keeps what another has changed.
TEST_CASE("no session keeps what another one changes") {
  const auto seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  test::Random random(seed);
  auto pick = [&](uint64_t most) { return random.between(0, most - 1); };
  LeaseTable table;
  std::map<SessionId, std::set<Recall>> kept;  // what the sessions really keep
  auto forget = [&](SessionId session, const Recall& recall, InodeId directory) {
    auto& mine = kept[session];
    if (recall.what == Kept::kNames && recall.name.empty())
      std::erase_if(mine, [&](const Recall& each) {
        return each.what == Kept::kNames && each.inode == recall.inode;
      });
    if (recall.what == Kept::kDirectory)
      std::erase_if(mine, [&](const Recall& each) {
        return each.inode == recall.inode || each.inode.value / 100 == recall.inode.value;
      });
    mine.erase(recall);
    if (recall.what == Kept::kData) mine.erase({Kept::kAttributes, recall.inode});
    return table.forgot(session, recall, {directory});
  };
  for (int step = 0; step < 20'000; ++step) {
    const SessionId session{1 + pick(3)};
    const InodeId directory{1 + pick(3)}, file{directory.value * 100 + pick(5)};
    const std::string name(1, static_cast<char>('a' + pick(5)));
    switch (pick(5)) {
      case 0:
        if (table.keepInode(session, directory, file))
          kept[session].insert({{Kept::kData, file}, {Kept::kAttributes, file}});
        break;
      case 1:
        if (table.keepNames(session, directory))
          for (auto* each : {"a", "b", "c", "d", "e"})
            kept[session].insert({Kept::kNames, directory, each});
        break;
      case 2:
        if (table.keepName(session, directory, name))
          kept[session].insert({Kept::kNames, directory, name});
        break;
      default: {
        bool data = pick(2);
        Outdated change{.names = {}, .inodes = {{file, {directory}, data, false}}};
        if (pick(2)) change.names = {{directory, pick(4) == 0 ? "" : name}};
        table.begin(session, change);
        for (auto keepers = table.keepers(session, change); !keepers.empty();
             keepers = table.keepers(session, change))
          for (auto& [keeper, recalls] : keepers)
            for (auto& recall : recalls)
              for (auto& more : forget(keeper, recall, directory)) forget(keeper, more, directory);
        for (auto& [other, things] : kept) {
          if (other == session) continue;
          CHECK(!things.contains({data ? Kept::kData : Kept::kAttributes, file}));
          CHECK(!things.contains({Kept::kAttributes, file}));
          for (auto& [directory, changed, whole] : change.names)
            for (auto& thing : things) {
              bool same = changed.empty() || thing.name == changed;
              CHECK(!(thing.what == Kept::kNames && thing.inode == directory && same));
            }
        }
        table.end(session, change);
      }
    }
  }
}
