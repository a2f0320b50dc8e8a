// Files on replicated chains. The tests give the MDS its rows directly, without MDT0's supervisor.
#include <catch2/catch_test_macros.hpp>
#include <deque>

#include "fixture.h"
#include "mds/server/service/core.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::copies_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

constexpr ChainId kFirstChain = replicatedChain(3, 900);
constexpr ChainId kSecondChain = replicatedChain(3, 901);

struct ThreeCopies {
  explicit ThreeCopies(uint32_t count = 4) : client(fixture, "a") {
    for (uint32_t i = 0; i < count; ++i) REQUIRE(osts.emplace_back(fixture, i).registerOst() == 0);
    table().setConfig(
        {.version = 1, .pools = {}, .parameters = {{"copies", 3}, {"copies-share-nodes", 1}}});
    client.open();
  }
  OstTable& table() { return fixture.server->core().osts; }
  // The members from `serving` on are offline.
  void setChain(ChainId id, uint32_t epoch, const std::vector<uint32_t>& members,
                size_t serving = 3) {
    ChainRow row{.id = id, .epoch = epoch, .pool = {}, .members = {}, .former = {}};
    for (uint32_t ost : members)
      row.members.push_back(
          {ost, row.members.size() < serving ? MemberState::kServing : MemberState::kOffline});
    table().setChains({row});
    fixture.settle();
  }
  Component firstComponent(InodeId file) {
    return loadNode(*fixture.store.snapshot(), file)->layout().components[0];
  }
  // A file of 1,000 bytes on OSTs 0 to 2, still open for writing.
  std::pair<InodeId, std::string> write(const char* name) {
    const InodeId file = client.create(name, true);
    const auto object = objectsOf(fixture, file).front();
    for (uint32_t i = 0; i < 3; ++i) osts[i].notes->objects[object] = 1000;
    client.execute([&](rpc::Operation::Builder op) {
      auto report = op.initReport();
      report.setInode(file.value);
      report.setSizeBytes(1000);
      report.setStillWriting(true);
      report.initExists(1);
    });
    return {file, object};
  }
  int setRootLayout(const std::string& text) {
    const auto reply = client.execute([&](rpc::Operation::Builder op) {
      auto set = op.initSetxattr();
      set.setInode(kRootInode.value);
      set.setName("trainfs.layout");
      set.setValue(kj::StringPtr(text.c_str()).asBytes());
    });
    return reply.getReply().getError();
  }
  uint64_t totalBytes() {
    auto request = KJ_ASSERT_NONNULL(client.session).statfsRequest();
    return request.send().wait(fixture.io.waitScope).getStats().getTotalBytes();
  }
  // One line per problem.
  std::string fsck(bool repair = false) {
    Connection tool(fixture, true);
    auto& scope = fixture.io.waitScope;
    auto check = repair ? tool.mds.mendObjectsRequest().send().wait(scope).getCheck()
                        : tool.mds.checkObjectsRequest().send().wait(scope).getCheck();
    for (std::string problems;;) {
      auto next = check.nextRequest().send();
      for (fixture.settle(); !next.poll(scope);) fixture.advance(250 * kj::MILLISECONDS);
      auto found = next.wait(scope);
      for (auto problem : found.getProblems()) problems += std::string(problem.cStr()) + "\n";
      if (found.getEnd()) return problems;
    }
  }

  Fixture fixture;
  std::deque<OstClient> osts;
  Client client;
};

bool mentions(const std::string& text, const char* part) {
  return text.find(part) != std::string::npos;
}

TEST_CASE("a move gets only space that is not promised to another") {
  ThreeCopies t;
  Choices& choices = t.fixture.server->core().mutations.choices;
  // Above the reserve of 5 GiB, OST 0 has 10 GiB and the others 5 GiB.
  for (uint32_t ost = 0; ost < 4; ++ost)
    REQUIRE(
        t.table().renew(ost, t.table().find(ost)->registration,
                        {.totalBytes = 100 * kGiB, .availableBytes = (ost == 0 ? 15 : 10) * kGiB}));
  Component single{.copies = 1};
  const auto place = [&](uint64_t file, uint64_t gib) {
    return choices.placeFor(single, {.sizeBytes = gib * kGiB, .file = {file}});
  };
  using Chains = std::vector<ChainId>;
  CHECK(choices.placeFor(single, {.sizeBytes = 8 * kGiB, .dryRun = true}).chains == Chains{{0}});
  CHECK(place(1, 8).chains == Chains{{0}});
  const Placement refused = place(2, 8);
  CHECK(refused.error == ENOSPC);
  CHECK(mentions(refused.message, "8.0 GiB needed, 3.0 GiB missing"));
  single.stripeCount = kStripeCountAll;
  CHECK(place(2, 12).chains.size() == 3);
  choices.moveEnded({1});
  single.stripeCount = 1;
  CHECK(place(3, 8).chains == Chains{{0}});
  CHECK(choices.placeFor(single, {.node = "nowhere"}).error == EINVAL);

  // Promises do not refuse a writer, but OSTs that are known to be full do.
  choices.noteFull({1});
  choices.noteFull({2});
  CHECK(choices.placeFor(single, {.avoid = {{3}}}).chains == Chains{{0}});
  choices.noteFull({0});
  CHECK(choices.placeFor(single, {.avoid = {{3}}}).error == ENOSPC);
  CHECK(choices.chains(single, {}).ok());

  t.table().setConfig({.version = 2, .pools = {}, .parameters = {}, .draining = {3}});
  single.chains = {{3}};
  CHECK(mentions(place(4, 1).message, "is being drained"));
}

TEST_CASE("an OST that was filled and emptied again takes the next extension") {
  ThreeCopies t(2);
  Choices& choices = t.fixture.server->core().mutations.choices;
  const auto report = [&](uint64_t availableBytes) {
    REQUIRE(t.table().renew(0, t.table().find(0)->registration,
                            {.totalBytes = 100 * kGiB, .availableBytes = availableBytes}));
  };
  const auto extend = [&] { return choices.placeFor({.copies = 1}, {.avoid = {{1}}}).error; };
  report(100 * kGiB);
  choices.noteFull({0});
  CHECK(extend() == ENOSPC);
  report(0);
  report(100 * kGiB);
  CHECK(extend() == 0);
}

TEST_CASE("a file waits for its chains instead of getting fewer copies") {
  ThreeCopies t;
  const InodeId file = t.client.create("f", true);
  CHECK(!t.firstComponent(file).instantiated());
  CHECK(t.table().wantedChains().contains({"", 3}));
  auto request = KJ_ASSERT_NONNULL(t.client.session).instantiateRequest();
  request.setInode(file.value);
  auto reply = request.send();
  t.fixture.settle();
  CHECK(!reply.poll(t.fixture.io.waitScope));
  t.setChain(kFirstChain, 1, {0, 1, 2});
  CHECK(reply.wait(t.fixture.io.waitScope).getError() == 0);
  CHECK(t.firstComponent(file).chains == std::vector{kFirstChain});
}

TEST_CASE("the default is limited by the nodes, and explicit copies are checked") {
  ThreeCopies t(2);
  const uint64_t raw = t.table().totalSpace().totalBytes;
  CHECK(t.totalBytes() == raw / 2);
  CHECK(t.setRootLayout("copies=2") == EOPNOTSUPP);
  CHECK(t.setRootLayout("copies=1") == 0);
  CHECK(loadNode(*t.fixture.store.snapshot(), kRootInode)->layoutRecord[0] == 1);

  t.table().setFeatureLevel(kLevelReplication);
  CHECK(t.setRootLayout("copies=3") == ERANGE);
  CHECK(t.setRootLayout("copies=1") == 0);
  CHECK(t.totalBytes() == raw);
  CHECK(!isReplicated(t.firstComponent(t.client.create("f")).chains.at(0)));

  CHECK(t.setRootLayout("copies=2") == 0);
  t.table().setConfig({.version = 2, .pools = {}, .parameters = {}});  // one node from now on
  auto request = KJ_ASSERT_NONNULL(t.client.session).instantiateRequest();
  request.setInode(t.client.create("g", true).value);
  CHECK(request.send().wait(t.fixture.io.waitScope).getError() == ENOSPC);
}

TEST_CASE("a truncation goes to the head, and to the next head only in a new epoch") {
  ThreeCopies t;
  t.setChain(kFirstChain, 1, {0, 1, 2});
  const auto [file, object] = t.write("f");
  t.osts[0].notes->cuts = false;
  auto request = KJ_ASSERT_NONNULL(t.client.session).executeRequest();
  request.setSlot(100);
  request.setSequence(1);
  auto set = request.initOp().initSetattr();
  set.setInode(file.value);
  set.setMask(kSetSize | kCutObjects);
  auto reply = request.send();
  t.fixture.settle();
  t.fixture.advance(750 * kj::MILLISECONDS);
  CHECK(t.osts[0].notes->truncations == 1);
  CHECK(t.osts[0].notes->chain == kFirstChain.value);
  CHECK(t.osts[1].notes->truncations == 0);

  const InodeId inode = file;
  t.setChain(kFirstChain, 2, {1, 2, 0}, 2);
  t.fixture.advance(500 * kj::MILLISECONDS);
  t.fixture.until([&] { return !truncating(*t.fixture.store.snapshot(), inode); });
  CHECK(t.osts[1].notes->epoch == 2);
  CHECK(t.osts[1].notes->objects[object] == 0);
}

TEST_CASE("a glimpse asks the head") {
  ThreeCopies t;
  t.setChain(kFirstChain, 5, {2, 1, 0});
  const auto [file, object] = t.write("f");
  t.osts[2].notes->objects[object] = 3000;
  Client other(t.fixture, "b");
  other.open();
  CHECK(other.getattr(file).getNode().getAttributes().getSizeBytes() == 3000);
  CHECK(t.osts[2].notes->epoch == 5);
}

TEST_CASE("a chain that refuses to destroy does not delay the garbage of other chains") {
  ThreeCopies t;
  t.setChain(kFirstChain, 1, {0, 1, 2});
  t.setChain(kSecondChain, 1, {1, 2, 0});
  t.osts[0].notes->refusesChains = true;
  for (const char* name : {"f", "g"}) {
    t.client.release(t.write(name).first);
    REQUIRE(t.client.unlink(name) == 0);
  }
  const auto left = [&] { return garbage(*t.fixture.store.snapshot(), 10, nullptr).size(); };
  t.fixture.advance(kj::SECONDS);
  CHECK(left() == 1);
  CHECK(t.osts[1].notes->chain == kSecondChain.value);
  t.setChain(kFirstChain, 2, {2, 1, 0}, 2);
  t.fixture.until([&] { return left() == 0; });
  CHECK(t.osts[2].notes->destroyed.size() == 1);
}

TEST_CASE("fsck compares the replicas of a file and never destroys one") {
  ThreeCopies t;
  t.setChain(kFirstChain, 1, {0, 1, 2});
  const auto [file, object] = t.write("f");
  t.osts[1].notes->objects[object] = 2000;
  CHECK(t.fsck().empty());  // it is being written
  t.client.release(file);
  t.fixture.advance(500 * kj::MILLISECONDS);
  CHECK(mentions(t.fsck(), "1000 bytes on trainfs-OST0000 but 2000 on trainfs-OST0001"));

  t.osts[1].notes->objects.clear();
  CHECK(mentions(t.fsck(), "(/f) is missing on trainfs-OST0001 (chain 3-900)"));
  t.setChain(kFirstChain, 2, {0, 2, 1}, 2);
  CHECK(t.fsck().empty());

  t.osts[3].notes->objects[object] = 1000;
  CHECK(mentions(t.fsck(), "on trainfs-OST0003, which is not a member of its chain 3-900"));
  CHECK(t.fsck(true).empty());
  for (auto& ost : t.osts) CHECK(ost.notes->destroyed.empty());
}

TEST_CASE(
    "a buffering client that ignores a recall is evicted also while its data is not writable") {
  ThreeCopies t;
  t.setChain(kFirstChain, 1, {0, 1, 2});
  Client writer(t.fixture, "writer");
  writer.writesBack = true;
  writer.open();
  const InodeId file = writer.create("f", true);
  REQUIRE(t.firstComponent(file).chains == std::vector{kFirstChain});
  writer.notes->answers = false;
  t.osts.back().disconnect();  // no file is on it
  t.osts.pop_back();

  auto& ledger = t.fixture.server->core().clients.leases.table().ledger();
  const auto recall = [&](Kept what, InodeId inode) { ledger.add({writer.id}, {what, inode}); };
  const auto survives = [&](int seconds) {
    for (; seconds > 0; seconds -= 5) {
      if (!writer.renew()) return false;
      t.client.renew();
      for (auto& ost : t.osts) ost.renew();
      t.fixture.advance(5 * kj::SECONDS);
    }
    return writer.renew();
  };
  t.setChain(kFirstChain, 2, {0, 1, 2}, 1);

  SECTION("the file is recalled") {
    recall(Kept::kData, file);
  }
  SECTION("the file's directory is recalled") {
    recall(Kept::kDirectory, kRootInode);
  }
  CHECK(survives(55));
  CHECK_FALSE(survives(10));
}

}  // namespace trainfs::copies_test
