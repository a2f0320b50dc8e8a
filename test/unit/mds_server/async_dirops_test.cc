// Directory holds and batches: what other clients wait for, resent batches, failover and eviction.
#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "striping/layout.h"
#include "trainfs/protocol/object_id.h"
#include "trainfs/protocol/reserved_port.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::async_dirops_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

using Kind = BatchedChange::Kind;
using Names = std::vector<std::string>;

constexpr uint32_t kUser = 1000;

BatchedChange createOf(InodeId inode, const std::string& name) {
  return {.kind = Kind::kCreate, .directory = kRootInode, .inode = inode, .name = name};
}
BatchedChange unlinkOf(InodeId inode, const std::string& name) {
  return {.kind = Kind::kUnlink, .directory = kRootInode, .inode = inode, .name = name};
}
BatchedChange releaseOf(InodeId inode) {
  return {.kind = Kind::kRelease, .inode = inode};
}
BatchedChange holdEnd() {
  return {.kind = Kind::kReturnHold, .directory = kRootInode};
}

// Client `a` takes the hold of the root directory, and `b` is the other client.
struct Cluster {
  explicit Cluster(FeatureLevel level = kLevelAsyncDirops) {
    // The floor stays at 0, because the fixture's clients do not report a level.
    change([&](Txn& txn) { txn.put(kFeatureLevelKey, encodeNumber(level)); });
    REQUIRE(ost.registerOst() == 0);
    a.open();
    b.open();
  }

  void change(const std::function<void(Txn&)>& edit) {
    fixture.stop();
    auto txn = fixture.store.begin();
    edit(*txn);
    txn->commit();
    txn.reset();
    fixture.start();
  }

  int hold(Client& client, uint32_t numbers = 8) {
    auto request = KJ_ASSERT_NONNULL(client.session).holdDirectoryRequest();
    request.setDirectory(kRootInode.value);
    request.setUid(kUser);
    request.setNumbers(numbers);
    request.setWritesBehind(writesBehind);
    request.setIfAlone(ifAlone);
    auto reply = request.send().wait(fixture.io.waitScope);
    if (reply.getError() != 0) return reply.getError();
    REQUIRE(reply.getLayouts().size() == numbers);
    first = {reply.getFirst()};
    return 0;
  }
  InodeId number(uint64_t index) const { return {first.value + index}; }

  static auto sending(Client& client, uint64_t sequence,
                      const std::vector<BatchedChange>& changes) {
    auto request = KJ_ASSERT_NONNULL(client.session).executeBatchRequest();
    request.setSequence(sequence);
    auto list = request.initChanges(changes.size());
    for (uint32_t i = 0; const auto& change : changes) {
      auto out = list[i++];
      out.setKind(static_cast<rpc::BatchedChange::Kind>(change.kind));
      out.setDirectory(change.directory.value);
      out.setInode(change.inode.value);
      out.setName(change.name.c_str());
      out.setUid(kUser);
      out.setPermissions(0640);
      out.setWriting(true);
      out.setTarget(kj::StringPtr(change.target.c_str()).asBytes());
      out.initAttributes().setMask(change.attributes.mask);
      out.getAttributes().setMode(change.attributes.mode);
      out.getAttributes().initMtime().setSeconds(change.attributes.mtime.seconds);
      out.initTime().setSeconds(change.time.seconds);
      out.initReport().setInode(change.inode.value);
      out.getReport().setSizeBytes(change.report.sizeBytes);
    }
    return request.send();
  }
  auto send(Client& client, uint64_t sequence, const std::vector<BatchedChange>& changes) {
    return sending(client, sequence, changes).wait(fixture.io.waitScope);
  }
  int batch(const std::vector<BatchedChange>& changes) {
    return send(a, ++batches, changes).getError();
  }

  kj::Promise<int> lookingUp(const std::string& name) {
    auto request = KJ_ASSERT_NONNULL(b.session).lookupRequest();
    request.setParent(kRootInode.value);
    request.setName(name.c_str());
    return request.send().then([](auto reply) { return int{reply.getError()}; });
  }
  // The request of `b` waits, and `a` is asked for its hold.
  void awaitRecall(kj::Promise<int>& request) {
    fixture.until([&] { return !a.notes->holdRecalls.empty(); });
    fixture.settle();
    REQUIRE_FALSE(request.poll(fixture.io.waitScope));
  }
  Names problems() { return problemsOf(*fixture.store.snapshot()); }

  Fixture fixture;
  OstClient ost{fixture, 0};
  Client a{fixture, "a"}, b{fixture, "b"};
  InodeId first;
  uint64_t batches = 0;
  bool writesBehind = false, ifAlone = false;
};

TEST_CASE("a hold needs its feature level") {
  Cluster cluster(kLevelReplication);
  CHECK(cluster.hold(cluster.a) == EOPNOTSUPP);
  CHECK(cluster.batch({holdEnd()}) == EOPNOTSUPP);
}

auto askingPosition(Connection& tool) {
  auto request = tool.mds.changelogPositionRequest();
  request.setRecallHolds(true);
  return request.send();
}

TEST_CASE("a changelog position needs its feature level, and root") {
  Cluster cluster(kLevelOwnedSnapshots);
  Connection root(cluster.fixture, true), user(cluster.fixture);
  CHECK(askingPosition(root).wait(cluster.fixture.io.waitScope).getError() == EOPNOTSUPP);
  CHECK(askingPosition(user).wait(cluster.fixture.io.waitScope).getError() == EPERM);
}

TEST_CASE("a changelog position waits for held directories, but only for a second") {
  Cluster cluster(kLevelBackups);
  auto& fixture = cluster.fixture;
  Connection tool(fixture, true);
  REQUIRE(tool.mds.registerChangelogRequest().send().wait(fixture.io.waitScope).getError() == 0);
  REQUIRE(cluster.hold(cluster.a) == 0);
  std::vector<uint64_t> writers;
  uint64_t last = 0;
  kj::Promise<int> position = askingPosition(tool).then([&](auto reply) {
    for (const uint64_t file : reply.getWriters()) writers.push_back(file);
    last = reply.getLast();
    return int{reply.getError()};
  });
  cluster.awaitRecall(position);
  REQUIRE(cluster.batch({createOf(cluster.number(0), "f")}) == 0);
  SECTION("the client returns the hold") {
    REQUIRE(cluster.batch({holdEnd()}) == 0);
  }
  SECTION("the client keeps it") {
    fixture.advance(2 * kj::SECONDS);
  }
  CHECK(position.wait(fixture.io.waitScope) == 0);
  CHECK(writers == std::vector{cluster.number(0).value});
  CHECK(last == 1);
}

TEST_CASE("a batch creates, reports and releases, and runs only once") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId old = cluster.number(0), file = cluster.number(1);
  const std::vector changes{createOf(old, "f"),
                            releaseOf(old),
                            unlinkOf(old, "f"),
                            createOf(file, "f"),
                            {.kind = Kind::kReport, .inode = file, .report = {.sizeBytes = 77}},
                            releaseOf(file),
                            holdEnd()};
  for (int round = 0; round < 2; ++round) {
    auto reply = cluster.send(cluster.a, 1, changes);
    REQUIRE(reply.getError() == 0);
    REQUIRE(reply.getReports().size() == 1);
    const auto attributes = reply.getReports()[0].getNode().getAttributes();
    CHECK(attributes.getSizeBytes() == 77);
    CHECK(attributes.getMode() == (S_IFREG | 0640));
    CHECK(attributes.getUid() == kUser);
    CHECK(cluster.problems().empty());
    cluster.fixture.restart();
    cluster.a.resume({});
    cluster.b.resume({});
  }
  CHECK(cluster.b.list() == Names{"f"});
  const auto view = cluster.fixture.store.snapshot();
  CHECK_FALSE(findInode(*view, old));
  CHECK(writersOf(*view, file).empty());
  CHECK(keysOf(*view, kReservationsPrefix).empty());
  CHECK(quotaOf(*view, QuotaKind::kUser, kUser).inodes.used == 1);
}

TEST_CASE("a hold recalls the directory from others, who then wait for its last batch") {
  Cluster cluster;
  REQUIRE(cluster.b.lookup("f").getKeepName());
  REQUIRE(cluster.hold(cluster.a) == 0);
  CHECK(std::ranges::count(cluster.b.notes->recalls, Recall{Kept::kDirectory, kRootInode}) == 1);
  CHECK(cluster.hold(cluster.b) == EBUSY);

  kj::Promise<int> request = nullptr;
  SECTION("a lookup") {
    request = cluster.lookingUp("f");
  }
  SECTION("an open by number") {
    request = cluster.b.opening(cluster.number(0), false);
  }
  SECTION("an unlink, which the store alone would fail") {
    request = cluster.b.unlinking("f");
  }
  cluster.awaitRecall(request);
  CHECK(cluster.hold(cluster.a) == EBUSY);
  REQUIRE(cluster.batch({createOf(cluster.number(0), "f"), holdEnd()}) == 0);
  CHECK(request.wait(cluster.fixture.io.waitScope) == 0);
  CHECK(cluster.hold(cluster.a) == EBUSY);
  CHECK(cluster.problems().empty());
}

TEST_CASE("a file from a batch is recalled from its creator") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId file = cluster.number(0);
  REQUIRE(cluster.batch({createOf(file, "f"), releaseOf(file), holdEnd()}) == 0);
  REQUIRE(cluster.b.unlink("f") == 0);
  const auto& recalls = cluster.a.notes->recalls;
  CHECK(std::ranges::count(recalls, Recall{Kept::kNames, kRootInode, "f"}) == 1);
  CHECK(std::ranges::count(recalls, Recall{Kept::kData, file}) == 1);
}

TEST_CASE("a batched unlink keeps a file that another client has open") {
  Cluster cluster;
  const InodeId file = cluster.a.create("f");
  REQUIRE(cluster.b.openFile(file) == 0);
  REQUIRE(cluster.hold(cluster.a, 0) == 0);
  auto getattr = KJ_ASSERT_NONNULL(cluster.b.session).getattrRequest();
  getattr.setInode(file.value);
  auto links = getattr.send().then([](auto reply) {
    return reply.getError() != 0 ? -1
                                 : static_cast<int>(reply.getNode().getAttributes().getLinks());
  });
  cluster.awaitRecall(links);
  REQUIRE(cluster.batch({unlinkOf(file, "f"), holdEnd()}) == 0);
  CHECK(links.wait(cluster.fixture.io.waitScope) == 0);
  cluster.b.release(file);
  CHECK_FALSE(findInode(*cluster.fixture.store.snapshot(), file));
}

TEST_CASE("a new leader knows the holds before their clients resume") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  cluster.fixture.restart();
  cluster.b.resume({});
  auto lookup = cluster.lookingUp("f");
  cluster.fixture.settle();
  REQUIRE_FALSE(lookup.poll(cluster.fixture.io.waitScope));
  cluster.a.resume({});
  cluster.fixture.advance(cluster.fixture.options.tick);
  cluster.awaitRecall(lookup);
  const InodeId last = cluster.number(7);
  REQUIRE(cluster.batch({createOf(last, "f"), releaseOf(last), holdEnd()}) == 0);
  CHECK(lookup.wait(cluster.fixture.io.waitScope) == 0);
  CHECK(cluster.b.create("g") > last);
}

TEST_CASE("an eviction ends the hold and destroys the objects of unused numbers") {
  Cluster cluster;
  auto& fixture = cluster.fixture;
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId kept = cluster.number(0), lost = cluster.number(1);
  auto& objects = cluster.ost.notes->objects;
  for (const InodeId inode : {kept, lost}) {
    const auto layout = findReservation(*fixture.store.snapshot(), inode)->layout;
    objects[objectIdHex(striping::objectsOf(inode, layout, false).front().object)] = 5;
  }
  REQUIRE(cluster.batch({createOf(kept, "kept")}) == 0);
  if (Connection root(fixture, /*ofRoot=*/true); mayBindReservedPort()) {
    auto check = root.mds.mendObjectsRequest().send().wait(fixture.io.waitScope).getCheck();
    while (!check.nextRequest().send().wait(fixture.io.waitScope).getEnd()) {
    }
    CHECK(objects.size() == 2);
  }

  auto lookup = cluster.lookingUp("lost");
  cluster.awaitRecall(lookup);
  for (int second = 0; second < 30 && objects.size() == 2; ++second) {
    cluster.b.renew();
    cluster.ost.renew();
    fixture.advance(1 * kj::SECONDS);
  }
  CHECK(lookup.wait(fixture.io.waitScope) == ENOENT);
  REQUIRE(objects.size() == 1);
  CHECK(objects.begin()->first == objectsOf(fixture, kept).front());
  CHECK(heldDirectories(*fixture.store.snapshot()).empty());
  CHECK(cluster.problems().empty());
}

TEST_CASE("a change that breaks the rules fails without stopping its batch") {
  Cluster cluster;
  const InodeId other = cluster.a.create("other");
  CHECK(cluster.batch({unlinkOf(other, "other")}) == ENOLCK);
  REQUIRE(cluster.hold(cluster.a) == 0);
  CHECK(cluster.send(cluster.b, 1, {createOf(cluster.number(0), "f")}).getError() == ENOLCK);
  CHECK(cluster.batch({createOf(cluster.number(8), "f")}) == ENOLCK);
  CHECK(cluster.batch({createOf(cluster.number(0), "a/b")}) == EINVAL);
  CHECK(cluster.batch({unlinkOf(cluster.number(0), "other")}) == EIO);
  CHECK(cluster.batch({createOf(cluster.number(1), "other"), createOf(cluster.number(2), "f")}) ==
        EEXIST);
  CHECK(cluster.a.list() == Names{"f", "other"});
  CHECK(cluster.problems().empty());
}

TEST_CASE("a batch cannot date a file after the clock of the MDS") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  auto create = createOf(cluster.number(0), "f");
  create.time.seconds = INT64_MAX;
  auto reply = cluster.send(cluster.a, 1, {create});
  CHECK(reply.getRetimed());
  CHECK(cluster.a.getattr(create.inode).getNode().getAttributes().getCtime().getSeconds() <=
        reply.getNow().getSeconds());
}

TEST_CASE("a hold has a limited number of grants, and none under a quota limit") {
  Cluster cluster;
  for (size_t i = 0; i < kGrantsPerHoldMax; ++i) REQUIRE(cluster.hold(cluster.a, 1) == 0);
  CHECK(cluster.hold(cluster.a, 1) == EAGAIN);
  REQUIRE(cluster.batch({createOf(cluster.number(0), "f")}) == 0);
  CHECK(cluster.hold(cluster.a, 1) == 0);

  cluster.change(
      [](Txn& txn) { setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = 1}}, {}); });
  cluster.a.resume({});
  CHECK(cluster.hold(cluster.a, 1) == EDQUOT);
  // The caller of this create has had its reply.
  CHECK(cluster.batch({createOf(cluster.number(0), "g")}) == 0);
}

BatchedChange entryOf(Kind kind, InodeId directory, InodeId inode, const std::string& name) {
  return {.kind = kind, .directory = directory, .inode = inode, .name = name, .target = "target"};
}
BatchedChange settingOf(InodeId directory, InodeId inode, uint32_t mask) {
  return {.kind = Kind::kSetAttr,
          .directory = directory,
          .inode = inode,
          .attributes = {.mask = mask, .mode = 0751, .mtime = {77, 0}}};
}
BatchedChange holdEndOf(InodeId directory) {
  return {.kind = Kind::kReturnHold, .directory = directory};
}

TEST_CASE("the changes of write-behind need their feature level") {
  Cluster cluster(kLevelBackups);
  REQUIRE(cluster.hold(cluster.a) == 0);
  CHECK(cluster.batch({entryOf(Kind::kMkdir, kRootInode, cluster.number(0), "d")}) == EOPNOTSUPP);
  CHECK(cluster.a.list().empty());
}

TEST_CASE("a batch makes a tree with the numbers of its top, and runs only once") {
  Cluster cluster(kLevelWriteBehind);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId directory = cluster.number(0), file = cluster.number(1), link = cluster.number(2);
  const std::vector changes{entryOf(Kind::kMkdir, kRootInode, directory, "d"),
                            entryOf(Kind::kCreate, directory, file, "f"),
                            settingOf(directory, file, kSetMode | kSetMtime),
                            releaseOf(file),
                            entryOf(Kind::kSymlink, directory, link, "s"),
                            settingOf(directory, directory, kSetMtime),
                            holdEnd()};
  for (int round = 0; round < 2; ++round) {
    REQUIRE(cluster.send(cluster.a, 1, changes).getError() == 0);
    CHECK(cluster.problems().empty());
    cluster.fixture.restart();
    cluster.a.resume({});
    cluster.b.resume({});
  }
  {
    const auto view = cluster.fixture.store.snapshot();
    const auto made = findInode(*view, file)->attributes;
    CHECK(made.mode == (S_IFREG | 0751));
    CHECK(made.mtime == Time{77, 0});
    CHECK(made.settings == 1);
    CHECK(findInode(*view, link)->target == "target");
    CHECK(findInode(*view, directory)->attributes.mtime == Time{77, 0});
    CHECK(findInode(*view, kRootInode)->attributes.links == 3);
    CHECK(quotaOf(*view, QuotaKind::kUser, kUser).inodes.used == 3);
    REQUIRE(heldDirectories(*view).size() == 1);
    CHECK(heldDirectories(*view).front().second == directory);
  }
  CHECK(cluster.send(cluster.a, 2, {holdEndOf(directory)}).getError() == 0);
  CHECK(heldDirectories(*cluster.fixture.store.snapshot()).empty());
}

TEST_CASE("other clients wait for the hold of a directory that a batch has made") {
  Cluster cluster(kLevelWriteBehind);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId directory = cluster.number(0);
  REQUIRE(cluster.batch({entryOf(Kind::kMkdir, kRootInode, directory, "d"), holdEnd()}) == 0);
  auto lookup = cluster.lookingUp("d");
  cluster.awaitRecall(lookup);
  REQUIRE(cluster.batch({holdEndOf(directory)}) == 0);
  CHECK(lookup.wait(cluster.fixture.io.waitScope) == 0);
}

TEST_CASE("a hold that is only a guess takes no delegation away") {
  Cluster cluster(kLevelWriteBehind);
  cluster.ifAlone = true;
  REQUIRE(cluster.b.lookup("f").getKeepName());
  CHECK(cluster.hold(cluster.a, 0) == EBUSY);
  CHECK(std::ranges::count(cluster.b.notes->recalls, Recall{Kept::kDirectory, kRootInode}) == 0);
  CHECK(cluster.hold(cluster.b, 0) == 0);
}

TEST_CASE("a batch changes and removes only what its holds cover") {
  Cluster cluster(kLevelWriteBehind);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId held = cluster.number(0), returned = cluster.number(1), link = cluster.number(2);
  REQUIRE(cluster.batch({entryOf(Kind::kMkdir, kRootInode, held, "held"),
                         entryOf(Kind::kMkdir, kRootInode, returned, "returned"),
                         entryOf(Kind::kSymlink, held, link, "s"), holdEndOf(returned)}) == 0);
  CHECK(cluster.batch({entryOf(Kind::kSymlink, returned, cluster.number(3), "s")}) == ENOLCK);
  CHECK(cluster.batch({entryOf(Kind::kRmdir, kRootInode, returned, "returned")}) == ENOLCK);
  CHECK(cluster.batch({settingOf(returned, returned, kSetMode)}) == ENOLCK);
  CHECK(cluster.batch({settingOf(kRootInode, returned, kSetMode)}) == EIO);
  CHECK(cluster.batch({settingOf(kRootInode, link, kSetMtime)}) == EIO);
  CHECK(cluster.batch({settingOf(held, held, kSetFlags)}) == EINVAL);
  CHECK(cluster.batch({entryOf(Kind::kRmdir, kRootInode, held, "held")}) == ENOTEMPTY);
  CHECK(cluster.batch({entryOf(Kind::kUnlink, held, link, "s"),
                       entryOf(Kind::kRmdir, kRootInode, held, "held")}) == 0);
  CHECK(cluster.a.list() == Names{"returned"});
  CHECK(heldDirectories(*cluster.fixture.store.snapshot()).size() == 1);
  CHECK(cluster.problems().empty());
}

TEST_CASE("write-behind gets numbers under an inode limit only while that is far away") {
  Cluster cluster(kLevelWriteBehind);
  const auto limitTo = [&](uint64_t inodes) {
    cluster.change([&](Txn& txn) {
      setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = inodes}}, {});
    });
    REQUIRE(cluster.ost.registerOst() == 0);
    cluster.a.resume({});
    cluster.b.resume({});
  };
  cluster.writesBehind = true;
  limitTo(kGrantsPerHoldMax * kNumbersPerGrantMax);
  CHECK(cluster.hold(cluster.a) == EDQUOT);
  limitTo(100'000);
  cluster.writesBehind = false;
  CHECK(cluster.hold(cluster.a) == EDQUOT);
  cluster.writesBehind = true;
  CHECK(cluster.hold(cluster.a) == 0);
}

TEST_CASE("the copy of a tree recalls reserved numbers near an inode limit") {
  Cluster cluster(kLevelWriteBehind);
  auto& fixture = cluster.fixture;
  cluster.change([](Txn& txn) {
    // The lowest limit that admits a hold with numbers.
    setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = 1536}}, {});
  });
  REQUIRE(cluster.ost.registerOst() == 0);
  cluster.a.resume({});
  cluster.b.resume({});
  cluster.writesBehind = true;
  REQUIRE(cluster.hold(cluster.a, kNumbersPerGrantMax) == 0);
  const InodeId top = cluster.number(0), source = cluster.number(1), target = cluster.number(2);
  std::vector changes{entryOf(Kind::kMkdir, kRootInode, top, "top"),
                      entryOf(Kind::kMkdir, top, source, "source"),
                      entryOf(Kind::kMkdir, top, target, "target")};
  for (uint32_t i = 3; i < kNumbersPerGrantMax; ++i)
    changes.push_back(entryOf(Kind::kSymlink, source, cluster.number(i), std::to_string(i)));
  for (const InodeId directory : {top, source, target}) {
    changes.push_back(settingOf(directory, directory, kSetMode));
    changes.back().attributes.mode = S_IRWXU;
    changes.push_back(holdEndOf(directory));
  }
  REQUIRE(cluster.batch(changes) == 0);

  auto request = KJ_ASSERT_NONNULL(cluster.b.session).treeStepRequest();
  request.setWork(static_cast<uint8_t>(TreeWork::kCopy));
  request.setSource(source.value);
  request.setTarget(target.value);
  request.initIdentity().setUid(kUser);
  kj::Promise<int> copy = request.send().then([](auto reply) { return int{reply.getError()}; });
  fixture.settle();
  fixture.advance(100 * kj::MILLISECONDS);
  cluster.awaitRecall(copy);
  REQUIRE(cluster.batch({holdEnd()}) == 0);
  for (int round = 0; round < 100 && !copy.poll(fixture.io.waitScope); ++round)
    fixture.advance(10 * kj::MILLISECONDS);
  CHECK(copy.wait(fixture.io.waitScope) == 0);
}

TEST_CASE("a changelog position also waits for the holds of queued directories") {
  Cluster cluster(kLevelWriteBehind);
  auto& fixture = cluster.fixture;
  Connection tool(fixture, true);
  REQUIRE(tool.mds.registerChangelogRequest().send().wait(fixture.io.waitScope).getError() == 0);
  REQUIRE(cluster.hold(cluster.a) == 0);
  kj::Promise<int> last =
      askingPosition(tool).then([](auto reply) { return static_cast<int>(reply.getLast()); });
  cluster.awaitRecall(last);
  cluster.a.notes->holdRecalls.clear();
  const InodeId made = cluster.number(0);
  REQUIRE(cluster.batch({entryOf(Kind::kMkdir, kRootInode, made, "d"), holdEnd()}) == 0);
  cluster.awaitRecall(last);
  REQUIRE(cluster.batch({settingOf(made, made, kSetMode), holdEndOf(made)}) == 0);
  CHECK(last.wait(fixture.io.waitScope) == 2);
}

TEST_CASE("a full store refuses holds, and delays batches instead of failing them") {
  Cluster cluster;
  cluster.fixture.storage->setRoom(Room::kReserve);
  CHECK(cluster.hold(cluster.a) == ENOSPC);
  CHECK(cluster.b.lookup("f").getError() == ENOENT);

  cluster.fixture.storage->setRoom(Room::kPlenty);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const std::vector changes{createOf(cluster.number(0), "f")};
  cluster.fixture.storage->setRoom(Room::kNone);
  CHECK_THROWS(cluster.send(cluster.a, 1, changes));
  cluster.fixture.storage->setRoom(Room::kReserve);
  CHECK(cluster.send(cluster.a, 1, changes).getError() == 0);
  CHECK(cluster.a.list() == Names{"f"});
}

TEST_CASE("a client that resumes while a batched unlink is in the log does not keep the file") {
  Cluster cluster;
  auto& fixture = cluster.fixture;
  const InodeId file = cluster.a.create("f");
  REQUIRE(cluster.hold(cluster.a, 0) == 0);
  fixture.restart();
  cluster.a.resume({});
  fixture.settle();

  fixture.storage->close();
  auto batch = Cluster::sending(cluster.a, 1, {unlinkOf(file, "f"), holdEnd()});
  fixture.settle();  // b has not resumed, so it may have the file open
  auto resumed = cluster.b.opening(cluster.b.id);
  fixture.settle();
  fixture.storage->open();

  REQUIRE(batch.wait(fixture.io.waitScope).getError() == 0);
  resumed.wait(fixture.io.waitScope);
  REQUIRE(cluster.b.error == 0);
  CHECK_FALSE(findInode(*fixture.store.snapshot(), file));
}

}  // namespace trainfs::async_dirops_test
