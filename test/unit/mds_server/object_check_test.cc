// Files and objects that do not belong together are found while both change; damaged metadata is
// put right.
#include <catch2/catch_test_macros.hpp>

#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/ops/state_machine.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::object_check_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

struct Checked {
  std::vector<std::string> problems;
  uint64_t seen = 0;
};

Checked follow(Fixture& fixture, rpc::Check::Client check) {
  for (Checked all;;) {
    auto found = check.nextRequest().send().wait(fixture.io.waitScope);
    for (auto problem : found.getProblems()) all.problems.emplace_back(problem.cStr());
    all.seen = found.getSeen();
    if (found.getEnd()) return all;
  }
}

Checked checkObjects(Fixture& fixture) {
  Connection connection(fixture, /*ofRoot=*/true);
  auto answer = connection.mds.checkObjectsRequest().send().wait(fixture.io.waitScope);
  return follow(fixture, answer.getCheck());
}

std::vector<std::string> removeObjects(Fixture& fixture) {
  Connection connection(fixture, /*ofRoot=*/true);
  auto answer = connection.mds.mendObjectsRequest().send().wait(fixture.io.waitScope);
  return follow(fixture, answer.getCheck()).problems;
}

TEST_CASE("each file has its objects, and each object its file") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client client(fixture, "a");
  client.open();
  std::vector<std::string> objects;
  for (auto name : {"f", "g", "h"}) {
    auto file = client.create(name, /*writing=*/true);
    objects.push_back(objectsOf(fixture, file).front());
    ost.notes->objects[objects.back()] = 1;
    client.execute([&](rpc::Operation::Builder op) {
      auto report = op.initReport();
      report.setInode(file.value);
      report.setSizeBytes(1);
      report.initExists(1);
    });
    client.release(file);
  }
  auto sound = checkObjects(fixture);
  CHECK(sound.problems.empty());
  CHECK(sound.seen == 3);

  SECTION("one is missing, another damaged") {
    ost.notes->objects.erase(objects[0]);
    ost.notes->damaged.insert(objects[1]);
    auto found = checkObjects(fixture).problems;
    REQUIRE(found.size() == 2);
    CHECK(found[0].find(objects[0] + " of inode") != std::string::npos);
    CHECK(found[0].find("(/f) is missing on") != std::string::npos);
    CHECK(found[1].find("(/g) is corrupt on") != std::string::npos);
    CHECK(removeObjects(fixture).empty());
    CHECK(ost.notes->destroyed.empty());
  }
  SECTION("of two that no file has, one is about to be destroyed") {
    ost.notes->objects[objectIdHex({.inode = {77}, .generation = 1})] = 1;
    ost.disconnect();
    REQUIRE(client.unlink("f") == 0);
    REQUIRE(ost.registerOst() == 0);
    auto found = checkObjects(fixture).problems;
    REQUIRE(found.size() == 1);
    CHECK(found[0].find("of inode 77 is on") != std::string::npos);
  }
  SECTION("an OST is away") {
    ost.disconnect();
    fixture.settle();
    auto found = checkObjects(fixture).problems;
    REQUIRE(found.size() == 1);
    CHECK(found[0].find("OST0000 could not be checked") != std::string::npos);
  }
}

TEST_CASE("only objects that are certain to be nobody's are removed") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client client(fixture, "a");
  client.open();
  auto& objects = ost.notes->objects;
  auto make = [&](const char* name) {
    auto file = client.create(name, /*writing=*/true);
    auto object = objectsOf(fixture, file).front();
    objects[object] = 1;
    return std::pair(file, object);
  };
  auto [removedFile, removed] = make("removed");
  client.release(removedFile);
  REQUIRE(client.unlink("removed") == 0);
  fixture.advance(kReapGathering);
  fixture.until([&] { return !objects.contains(removed); });
  auto unreported = make("unreported").second;
  auto [openFile, open] = make("open");
  REQUIRE(client.unlink("open", {openFile}) == 0);

  // Of a file that the store has not heard of, before its first start and after its last command;
  // of a layout and of a component that the file may get.
  auto before = objectIdHex({.inode = {77}, .generation = 1});
  auto after = objectIdHex({.inode = {openFile.value + 10}, .generation = 1});
  auto nextLayout = objectIdHex({.inode = openFile, .generation = 2});
  auto nextComponent = objectIdHex({.inode = openFile, .generation = 1, .component = 1});
  // Of its layout before this one; and what a late write has made anew.
  auto lastLayout = objectIdHex({.inode = openFile, .generation = 0});
  for (auto& object : {removed, before, after, nextLayout, nextComponent, lastLayout})
    objects[object] = 1;
  ost.notes->destroyed.clear();
  CHECK(checkObjects(fixture).problems.size() == 6);
  CHECK(removeObjects(fixture).size() == 2);
  CHECK(std::set(ost.notes->destroyed.begin(), ost.notes->destroyed.end()) ==
        std::set{removed, lastLayout});
  for (auto& object : {unreported, open, before, after, nextLayout, nextComponent})
    CHECK(objects.contains(object));
  CHECK(checkObjects(fixture).problems.size() == 4);
}

TEST_CASE("the objects of a file in the trash are neither leftovers nor missing") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client client(fixture, "a");
  client.open();
  std::vector<std::string> objects;
  for (const auto* name : {"whole", "missing"}) {
    const auto file = client.create(name, /*writing=*/true);
    objects.push_back(objectsOf(fixture, file).front());
    client.execute([&](rpc::Operation::Builder op) {
      auto report = op.initReport();
      report.setInode(file.value);
      report.setSizeBytes(1);
      report.initExists(1);
    });
    client.release(file);
  }
  ost.notes->objects[objects[0]] = 1;
  {
    auto txn = fixture.store.begin();
    for (const auto* name : {"whole", "missing"}) {
      const Command command{.op = UnlinkOp{kRootInode, name}, .trashing = {.removals = {1}}};
      REQUIRE(mds::apply(command, *txn).error == 0);
    }
    txn->commit();
  }
  CHECK(checkObjects(fixture).problems.empty());
  CHECK(removeObjects(fixture).empty());
  CHECK(ost.notes->destroyed.empty());
}

TEST_CASE("damaged metadata is put right while clients go on, and they forget what they kept") {
  Fixture fixture;
  Client client(fixture, "a");
  client.open();
  auto file = client.create("f");
  CHECK(client.lookup("f").getNode().getLease() != 0);
  {
    auto txn = fixture.store.begin();
    auto record = *findInode(*txn, file);
    txn->erase(entryAt(*txn, {record.parent, EntryPlace::fromCookie(record.place)})->key);
    txn->commit();
  }
  Connection connection(fixture, /*ofRoot=*/true);
  auto mend = [&] {
    auto answer = connection.mds.mendStoreRequest().send().wait(fixture.io.waitScope);
    return follow(fixture, answer.getCheck()).problems;
  };
  CHECK(mend() == std::vector{"back reference to a missing directory entry: inode " +
                              std::to_string(file.value)});
  CHECK(std::ranges::count(client.notes->recalls, Recall{Kept::kEverything, kNoInode}) == 1);
  CHECK(problemsOf(*fixture.store.snapshot()).empty());
  auto lost = client.lookup("lost+found").getNode().getAttributes().getInode();
  auto found = mds::lookup(*fixture.store.snapshot(), {lost}, "#" + std::to_string(file.value));
  REQUIRE(found.ok());
  CHECK(found->attributes.inode == file);
  CHECK(mend().empty());
  client.create("g");

  auto txn = fixture.store.begin();
  txn->put(inodeKey(file), "?");
  txn->commit();
  auto unreadable = problemsOf(*fixture.store.snapshot()).size();
  CHECK(unreadable != 0);
  CHECK(mend().size() < 4 * unreadable);  // it does not go on for nothing
}

}  // namespace trainfs::object_check_test
