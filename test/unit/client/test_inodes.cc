// What the client knows of inodes, and which of two answers counts.
#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "client/cache/inodes.h"
#include "lib/cpp/inode_state.h"

namespace trainfs::inodes_test {

using namespace trainfs::client;

constexpr InodeId kFile{7};

Node fileNode(uint64_t sizeBytes, int64_t ctime = 1) {
  auto layout = std::make_shared<Layout>();
  layout->generation = 1;
  layout->components.push_back(
      {.stripeCount = 2, .chains = {ChainId{0}, ChainId{1}}, .exists = {false, false}});
  return {.attributes = {.inode = kFile,
                         .mode = S_IFREG | 0644,
                         .links = 1,
                         .sizeBytes = sizeBytes,
                         .ctime = {ctime, 0}},
          .layout = layout,
          .lease = kRootInode};
}

OpenState::Told toldOf(Inode& inode) {
  const MutexLock lock(innerState(inode).mutex);
  return innerState(inode).open.told();
}

void noteToldWriting(Inode& inode) {
  const MutexLock lock(innerState(inode).mutex);
  innerState(inode).open.raiseTo(OpenState::Told::kWriting);
}

TEST_CASE("of two replies that were in flight together, the later size stays", "[client]") {
  Inodes inodes;
  const auto inode = inodes.obtain(kFile);
  const auto take = [&](uint64_t sizeBytes, Instant askedAt) {
    Node node = fileNode(sizeBytes);
    node.lease = kNoInode;
    return inodes.take(*inode, node, askedAt).attributes.sizeBytes;
  };
  const Instant together = inodes.now();
  CHECK(take(200, together) == 200);
  CHECK(take(100, together) == 200);
  CHECK(take(150, inodes.now()) == 150);  // an OST has lost data
}

TEST_CASE("an answer that a change has overtaken is not taken over", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  auto before = inodes.now();
  inodes.takeChange(*inode, fileNode(100, 2), inodes.now());
  auto taken = inodes.take(*inode, fileNode(50, 1), before);
  CHECK(taken.attributes.sizeBytes == 100);
  CHECK(taken.current);
  taken = inodes.take(*inode, fileNode(60, 3), inodes.now());
  CHECK(taken.attributes.sizeBytes == 60);
}

TEST_CASE("what is taken ahead goes with its page, unless the kernel has it by then", "[client]") {
  Inodes inodes;
  DirPage page;
  for (uint64_t i = 0; i < 3; ++i) {
    auto& node = page.entries.emplace_back(DirEntry{.node = fileNode(10)}).node;
    node.attributes.inode = {kFile.value + i};
    if (i == 2) node.lease = kNoInode;
  }
  auto askedAt = inodes.now();
  auto taken = inodes.takeAhead(kRootInode, page, askedAt);
  CHECK(inodes.figures().known == 2);
  inodes.recall({{Kept::kAttributes, kFile, ""}});
  CHECK(!inodes.take(*inodes.find(kFile), page.entries[0].node, askedAt).current);
  inodes.addLookup(inodes.find(kFile));
  taken.reset();
  CHECK(inodes.figures().known == 1);
  CHECK(inodes.find(kFile));
}

TEST_CASE("a directory is known by the answer to a change in it, unless that is old", "[client]") {
  Inodes inodes;
  auto directory = inodes.obtain(kRootInode);
  auto node = [](int64_t ctime) {
    return Node{.attributes = {.inode = kRootInode, .mode = S_IFDIR | 0755, .ctime = {ctime, 0}},
                .layout = nullptr,
                .lease = kRootInode};
  };
  auto asked = inodes.now();
  inodes.takeDirectories({kRootInode}, {node(1)}, asked);
  CHECK(innerState(*directory).known);
  CHECK(innerState(*directory).kept);
  SECTION("another change was answered meanwhile") {
    inodes.takeDirectories({kRootInode}, {node(2)}, asked);
    CHECK(!innerState(*directory).known);
  }
  SECTION("it was recalled meanwhile") {
    asked = inodes.now();
    inodes.recall({{Kept::kAttributes, kRootInode}});
    inodes.takeDirectories({kRootInode}, {node(2)}, asked);
    CHECK(!innerState(*directory).known);
  }
  SECTION("the change has failed, and may have happened") {
    inodes.takeDirectories({kRootInode}, {}, inodes.now());
    CHECK(!innerState(*directory).known);
  }
}

TEST_CASE("the answer to a change that was recalled before it was met is not kept", "[client]") {
  Inodes inodes;
  auto asked = inodes.now();
  bool known = GENERATE(true, false);
  auto inode = known ? inodes.obtain(kFile) : nullptr;
  SECTION("the file") {
    inodes.recall({{Kept::kData, kFile}});
  }
  SECTION("its directory") {
    inodes.recall({{Kept::kDirectory, kRootInode}});
  }
  if (!known) inode = inodes.obtain(kFile);
  CHECK(!inodes.takeChange(*inode, fileNode(10), asked).current);
  CHECK(!innerState(*inode).kept);
  CHECK(!inodes.isKept(kFile));
  CHECK(inodes.takeChange(*inode, fileNode(10, 2), inodes.now()).current);
  CHECK(inodes.isKept(kFile));
}

TEST_CASE("answers to two changes may arrive the other way round", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  inodes.takeChange(*inode, fileNode(100, 5), inodes.now());
  CHECK(inodes.takeChange(*inode, fileNode(50, 4), inodes.now()).attributes.sizeBytes == 100);
}

TEST_CASE("what an overtaken answer says of an inode that is not known must not be cached",
          "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  inodes.take(*inode, fileNode(10), inodes.now());
  auto before = inodes.now();
  inodes.forgetState(kFile);
  CHECK(!inodes.take(*inode, fileNode(10), before).current);
  CHECK(inodes.take(*inode, fileNode(10), inodes.now()).current);
}

TEST_CASE("an answer from before an inode was dropped is not about the one met afterwards",
          "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  inodes.addLookup(inode);
  auto before = inodes.now();
  inodes.takeChange(*inode, fileNode(100, 2), inodes.now());
  inode.reset();
  inodes.forget(kFile, 1);
  REQUIRE(inodes.find(kFile) == nullptr);
  CHECK(!inodes.take(*inodes.obtain(kFile), fileNode(50, 1), before).current);
}

TEST_CASE("what was written here lies on top of what the MDS knows", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  innerState(*inode).unreported = {
      .endBytes = 500, .mtime = {9, 9}, .exists = {{0, 1}}, .changes = 1};
  auto taken = inodes.take(*inode, fileNode(100), inodes.now());
  CHECK(taken.attributes.sizeBytes == 500);
  CHECK(taken.attributes.mtime == Time{9, 9});
  CHECK(innerState(*inode).layout->components[0].exists == std::vector<bool>{false, true});
}

TEST_CASE("an inode stays while the kernel, a handle or an unreported change holds it",
          "[client]") {
  Inodes inodes;
  inodes.addLookup(inodes.obtain(kFile));
  inodes.addLookup(inodes.obtain(kFile));
  inodes.addHandle(inodes.find(kFile), true);
  inodes.forget(kFile, 2);
  REQUIRE(inodes.find(kFile));
  {
    auto inode = inodes.find(kFile);
    innerState(*inode).unreported.changes = 1;
    noteToldWriting(*inode);
    inodes.noteUnreported(inode);
    auto left = inodes.dropHandle(inode, true);
    CHECK(left.last);
    CHECK(left.lastWriter);
  }
  REQUIRE(inodes.find(kFile));
  // Closed, but a server that starts anew must hear that its last report is still to come.
  auto opens = inodes.openAmong({kFile});
  REQUIRE(opens.size() == 1);
  CHECK(opens[0].writing);
  REQUIRE(inodes.unreported().size() == 1);
  innerState(*inodes.find(kFile)).unreported.reported = 1;
  CHECK(inodes.unreported().empty());
  CHECK(inodes.find(kFile) == nullptr);
}

TEST_CASE("a list that replaces what the MDS knew leaves out what it need not know", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  noteToldWriting(*inode);  // closed, and about to be released
  CHECK(inodes.openAmong({kFile}).empty());
  CHECK(toldOf(*inode) == OpenState::Told::kWriting);
  CHECK(inodes.openFiles(0).empty());
  CHECK(toldOf(*inode) == OpenState::Told::kClosed);  // or the next writer would not be told
}

TEST_CASE("too many open files are not listed for an unlink", "[client]") {
  Inodes inodes;
  for (uint64_t i = 10; i < 14; ++i) inodes.addHandle(inodes.obtain(InodeId{i}), false);
  CHECK(inodes.openInodes(4)->size() == 4);
  CHECK(!inodes.openInodes(3));
  CHECK(inodes.isOpen(InodeId{12}));
  CHECK(!inodes.isOpen(InodeId{14}));
}

TEST_CASE("a name replaced makes the counts of links of all hard-linked inodes unknown",
          "[client]") {
  Inodes inodes;
  auto single = inodes.obtain(InodeId{20}), linked = inodes.obtain(kFile);
  auto node = fileNode(1);
  inodes.take(*single, node, inodes.now());
  node.attributes.links = 2;
  inodes.take(*linked, node, inodes.now());
  inodes.forgetHardLinked();
  CHECK(innerState(*single).known);
  CHECK(!innerState(*linked).known);
}

TEST_CASE("what a question says of the size is not lost to the answer of a report beside it",
          "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  auto node = fileNode(10);
  inodes.take(*inode, node, inodes.now());
  auto askedAt = inodes.now();
  auto record = node, glimpsed = node;  // what others have not reported is in the second only
  glimpsed.attributes.sizeBytes = 30;
  SECTION("whichever comes first") {
    inodes.takeChange(*inode, record, inodes.now());
    CHECK(inodes.take(*inode, glimpsed, askedAt).attributes.sizeBytes == 30);
  }
  SECTION("or last") {
    inodes.take(*inode, glimpsed, askedAt);
    CHECK(inodes.takeChange(*inode, record, inodes.now()).attributes.sizeBytes == 30);
  }
  SECTION("unless the size was set") {
    inodes.take(*inode, glimpsed, askedAt);
    record.attributes.settings = 1;
    CHECK(inodes.takeChange(*inode, record, inodes.now()).attributes.sizeBytes == 10);
    CHECK(inodes.take(*inode, glimpsed, askedAt).attributes.sizeBytes == 10);
  }
  const MutexLock lock(innerState(*inode).mutex);
  CHECK(innerState(*inode).present().sizeBytes ==
        (innerState(*inode).attributes.settings == 1 ? 10 : 30));
}

TEST_CASE("an overtaken reply still shows another client's truncation", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  const auto askedAt = inodes.now();
  inodes.takeChange(*inode, fileNode(100), inodes.now());
  auto truncated = fileNode(GENERATE(10, 200), 2);
  truncated.attributes.settings = 1;
  inodes.take(*inode, truncated, askedAt);
  const MutexLock lock(innerState(*inode).mutex);
  CHECK(innerState(*inode).present().sizeBytes == truncated.attributes.sizeBytes);
  CHECK(innerState(*inode).attributes.settings == 1);
}

TEST_CASE("a write of this client's own does not hide what others have changed", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  auto node = fileNode(10);
  inodes.take(*inode, node, inodes.now());
  auto askedAt = inodes.now();
  {
    const MutexLock lock(innerState(*inode).mutex);
    innerState(*inode).unreported.add(0, 20, {2, 0});
  }
  node.attributes.mode = S_IFREG | 0600;
  node.attributes.sizeBytes = 15;
  auto seen = inodes.take(*inode, node, askedAt).attributes;
  CHECK(seen.mode == (S_IFREG | 0600));
  CHECK(seen.sizeBytes == 20);
}

TEST_CASE("what is recalled is not relied on, also if its answer is still on its way", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  auto taken = inodes.take(*inode, fileNode(10), inodes.now());
  auto askedAt = inodes.now();
  CHECK(inodes.isKept(kFile));
  SECTION("attributes") {
    CHECK(inodes.recall({{Kept::kAttributes, kFile}}).attributes == std::vector{kFile});
    CHECK(inodes.isKept(kFile));  // its data
  }
  SECTION("data") {
    CHECK(inodes.recall({{Kept::kData, kFile}}).data == std::vector{kFile});
    CHECK(!inodes.isKept(kFile));
  }
  SECTION("with the directory") {
    auto stale = inodes.recall({{Kept::kDirectory, kRootInode}});
    CHECK(stale.data == std::vector{kFile});
    REQUIRE(stale.names.size() == 1);
    CHECK(stale.names.front().directory == kRootInode);
    CHECK(stale.names.front().name.empty());
    CHECK(!inodes.isKept(kFile));
  }
  SECTION("with everything") {
    CHECK(inodes.recall({{Kept::kEverything, kNoInode}}).data == std::vector{kFile});
    CHECK(!inodes.isKept(kFile));
  }
  CHECK(!innerState(*inode).known);
  CHECK(innerState(*inode).changedAt != taken.changedAt);
  CHECK(!inodes.take(*inode, fileNode(10), askedAt).current);
  CHECK(inodes.take(*inode, fileNode(10), inodes.now()).current);
}

TEST_CASE("a repeated recall of a directory covers the inodes of the unfinished one", "[client]") {
  Inodes inodes;
  const std::vector<Recall> directory = {{Kept::kDirectory, kRootInode}};
  const auto inode = inodes.obtain(kFile);
  inodes.take(*inode, fileNode(10), inodes.now());
  auto unfinished = inodes.recall(directory);
  for (int connection = 0; connection < 2; ++connection) {
    unfinished = inodes.recall(directory);
    CHECK(unfinished.data == std::vector{kFile});
  }
  CHECK(inodes.recall({{Kept::kDirectory, InodeId{99}}}).data.empty());
  unfinished = {};
  CHECK(inodes.recall(directory).data.empty());
}

TEST_CASE("what was recalled of an inode that is not here yet is not believed later", "[client]") {
  Inodes inodes;
  auto askedAt = inodes.now();
  inodes.recall({{Kept::kData, kFile}});
  CHECK(!inodes.take(*inodes.obtain(kFile), fileNode(10), askedAt).current);
}

TEST_CASE("a directory recalled as a whole leaves nothing behind", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  std::vector<Recall> directory = {{Kept::kDirectory, kRootInode}};
  SECTION("that was told before and arrives later") {
    auto before = inodes.now();
    inodes.recall(directory);
    CHECK(!inodes.take(*inode, fileNode(10), before).current);
    CHECK(!inodes.isKept(kFile));
    inodes.take(*inode, fileNode(10), inodes.now());
    CHECK(inodes.isKept(kFile));
  }
  SECTION("that is open, and was left to others meanwhile") {
    inodes.take(*inode, fileNode(10), inodes.now());
    inodes.addHandle(inode, false);
    auto node = fileNode(10);
    node.lease = kNoInode;
    inodes.takeChange(*inode, node, inodes.now());
    auto opens = inodes.openAmong(inodes.recall(directory).data);
    REQUIRE(opens.size() == 1);
    CHECK(opens[0].inode == kFile);
  }
}

TEST_CASE("a change of its own that leaves a file to others makes the kernel forget it",
          "[client]") {
  Inodes inodes;
  std::vector<InodeId> unkept;
  inodes.onUnkept([&](InodeId id) { unkept.push_back(id); });
  auto inode = inodes.obtain(kFile);
  auto node = fileNode(10);
  inodes.takeChange(*inode, node, inodes.now());
  CHECK(unkept.empty());
  node.lease = kNoInode;
  inodes.takeChange(*inode, node, inodes.now());
  CHECK(unkept == std::vector{kFile});
  inodes.takeChange(*inode, node, inodes.now());
  CHECK(unkept.size() == 1);
}

TEST_CASE("of very many inodes most rest, and nothing that the kernel has is lost", "[client]") {
  Inodes inodes;
  constexpr uint64_t kFirst = 100, kCount = Inodes::kInodesMax * 3 / 2;
  auto node = fileNode(10);
  auto look = [&](uint64_t id) {
    node.attributes.inode = InodeId{id};
    auto inode = inodes.obtain(InodeId{id});
    inodes.take(*inode, node, inodes.now());
    inodes.addLookup(inode);
  };
  for (uint64_t id = kFirst; id < kFirst + kCount; ++id) look(id);
  CHECK(inodes.figures().known == kCount);
  CHECK(inodes.all().size() < Inodes::kInodesMax * 5 / 4);
  CHECK(inodes.recall({{Kept::kDirectory, kRootInode}}).data.size() == kCount);
  uint64_t lost = 0, left = 0;
  for (uint64_t id = kFirst; id < kFirst + kCount; ++id) {
    look(id);
    inodes.forget(InodeId{id}, 1);
    if (!inodes.isLookedUp(InodeId{id})) ++lost;
    inodes.forget(InodeId{id}, 1);
    if (inodes.isLookedUp(InodeId{id})) ++left;
  }
  CHECK(lost == 0);
  CHECK(left == 0);
  CHECK(inodes.figures().known == 0);
  CHECK(inodes.recall({{Kept::kDirectory, kRootInode}}).data.empty());
}

TEST_CASE("pages are recalled after an answer that another directory's recall has overtaken",
          "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  auto asked = inodes.now();
  inodes.take(*inode, fileNode(100), asked);
  inodes.recall({{Kept::kDirectory, InodeId{99}}});
  CHECK(!inodes.take(*inode, fileNode(100), asked).current);
  CHECK(inodes.recall({{Kept::kDirectory, kRootInode}}).data == std::vector{kFile});
}

TEST_CASE("a name that was fetched ahead does not take a component's chains away", "[client]") {
  Inodes inodes;
  auto inode = inodes.obtain(kFile);
  auto early = fileNode(0);
  early.layout = std::make_shared<Layout>(Layout{1, {Component{}}});
  auto asked = inodes.now();
  inodes.take(*inode, early, asked);
  inodes.takeLayout(*inode, fileNode(0));
  early.attributes.sizeBytes = 5;
  CHECK(inodes.take(*inode, early, asked).attributes.sizeBytes == 5);
  CHECK(innerState(*inode).layout->components[0].instantiated());
}

}  // namespace trainfs::inodes_test
