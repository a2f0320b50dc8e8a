// What clients keep of what they were told, and how they are asked for it when others change it.
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>

#include "fixture.h"

namespace trainfs::caches_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

using Recalls = std::vector<Recall>;
const Recall kNameG{Kept::kNames, kRootInode, "g"}, kRootTimes{Kept::kAttributes, kRootInode};

// `a` has looked at the file "f".
struct TwoClients {
  explicit TwoClients(bool writesBack = false) {
    a.writesBack = writesBack;
    REQUIRE(ost.registerOst() == 0);
    a.open();
    b.open();
    file = b.create("f");
    b.release(file);
    CHECK(a.lookup("f").getKeepName());
  }
  // Everybody renews but `silent`.
  void pass(int seconds, const Client* silent = nullptr) {
    for (; seconds > 0; --seconds) {
      for (auto* client : {&a, &b})
        if (client != silent) client->renew();
      ost.renew();
      fixture.advance(1 * kj::SECONDS);
    }
  }
  template <typename T>
  bool waits(kj::Promise<T>& promise) {
    return !promise.poll(fixture.io.waitScope);
  }
  // A new directory with another name "f" of the file.
  InodeId linkIn(const std::string& name) {
    auto made = b.execute([&](rpc::Operation::Builder op) {
      auto create = op.initCreate();
      create.setParent(kRootInode.value);
      create.setName(name.c_str());
      create.setMode(S_IFDIR | 0755);
    });
    InodeId directory{made.getReply().getNode().getAttributes().getInode()};
    b.execute([&](rpc::Operation::Builder op) {
      auto link = op.initLink();
      link.setInode(file.value);
      link.setParent(directory.value);
      link.setName("f");
    });
    return directory;
  }
  uint64_t leaseOf(Client& client) { return client.getattr(file).getNode().getLease(); }

  Fixture fixture;
  OstClient ost{fixture, 0};
  Client a{fixture, "a"}, b{fixture, "b"};
  InodeId file;
};

TEST_CASE("a client is asked for what another changes, and for nothing else") {
  TwoClients t;
  CHECK(t.a.notes->recalls.empty());
  t.b.create("g");
  CHECK(t.a.notes->recalls == Recalls{kNameG, kRootTimes});
  t.a.notes->recalls.clear();
  CHECK(t.b.unlink("g") == 0);
  CHECK(t.a.notes->recalls.empty());
  CHECK(t.b.unlink("f") == 0);
  CHECK(t.a.notes->recalls == Recalls{{Kept::kNames, kRootInode, "f"}, {Kept::kData, t.file}});
  CHECK(t.b.notes->recalls.empty());
}

TEST_CASE("what a client does itself costs it nothing that it keeps") {
  TwoClients t;
  t.a.create("g");
  CHECK(t.a.unlink("f") == 0);
  CHECK(t.a.notes->recalls.empty());
}

TEST_CASE("who changes names is told what has become of the directory") {
  TwoClients t;
  auto made = t.a.execute([](rpc::Operation::Builder op) {
    auto create = op.initCreate();
    create.setParent(kRootInode.value);
    create.setName("g");
    create.setMode(S_IFDIR | 0755);
  });
  auto told = made.getReply().getDirectories();
  REQUIRE(told.size() == 1);
  CHECK(told[0].getLease() == kRootInode.value);
  CHECK(told[0].getAttributes().getLinks() == 3);
  CHECK(told[0].getAttributes().toString().flatten() ==
        t.b.getattr(kRootInode).getNode().getAttributes().toString().flatten());
}

TEST_CASE("who makes a directory may keep that it is empty, until others add a name") {
  TwoClients t;
  auto made = t.a.execute([](rpc::Operation::Builder op) {
    auto create = op.initCreate();
    create.setParent(kRootInode.value);
    create.setName("d");
    create.setMode(S_IFDIR | 0755);
  });
  CHECK(made.getReply().getKeepNames());
  InodeId directory{made.getReply().getNode().getAttributes().getInode()};
  auto linked = t.b.execute([&](rpc::Operation::Builder op) {
    auto link = op.initLink();
    link.setInode(t.file.value);
    link.setParent(directory.value);
    link.setName("x");
  });
  CHECK(!linked.getReply().getKeepNames());
  CHECK(std::ranges::count(t.a.notes->recalls, Recall{Kept::kNames, directory, "x"}) == 1);
}

TEST_CASE("who exchanges two files keeps both, each by the directory in which it is now") {
  TwoClients t;
  auto directory = t.linkIn("d");
  t.b.execute([&](rpc::Operation::Builder op) {
    auto create = op.initCreate();
    create.setParent(directory.value);
    create.setName("old");
    create.setMode(S_IFREG | 0644);
  });
  auto newer = t.b.create("newer");
  t.b.release(newer);
  auto made = t.a.execute([&](rpc::Operation::Builder op) {
    auto rename = op.initRename();
    rename.setParent(kRootInode.value);
    rename.setName("newer");
    rename.setNewParent(directory.value);
    rename.setNewName("old");
    rename.setExchange(true);
  });
  auto reply = made.getReply();
  CHECK(reply.getNode().getAttributes().getInode() == newer.value);
  CHECK(reply.getNode().getLease() == directory.value);
  CHECK(reply.getExchanged().getLease() == kRootInode.value);
  InodeId older{reply.getExchanged().getAttributes().getInode()};
  for (auto inode : {newer, older}) {
    t.a.notes->recalls.clear();
    t.b.execute([&](rpc::Operation::Builder op) {
      auto set = op.initSetattr();
      set.setInode(inode.value);
      set.setMask(kSetMode);
      set.setMode(0600);
    });
    CHECK(t.a.notes->recalls == Recalls{{Kept::kAttributes, inode}});
  }
}

TEST_CASE("nothing is remembered of who has looked into a directory that is gone") {
  TwoClients t;
  auto delegations = [&] {
    auto& table = t.fixture.server->core().clients.leases.table();
    return table.delegations({t.a.id}) + table.delegations({t.b.id});
  };
  auto before = delegations();
  auto directory = t.linkIn("d");
  for (auto* client : {&t.a, &t.b}) CHECK(client->lookup("f", directory).getError() == 0);
  CHECK(delegations() == before + 2);
  auto remove = [&](auto init, InodeId parent, const char* name) {
    auto done = t.b.execute([&](rpc::Operation::Builder op) {
      auto removal = init(op);
      removal.setParent(parent.value);
      removal.setName(name);
    });
    return done.getReply().getError();
  };
  REQUIRE(remove([](auto& op) { return op.initUnlink(); }, directory, "f") == 0);
  REQUIRE(remove([](auto& op) { return op.initRmdir(); }, kRootInode, "d") == 0);
  CHECK(delegations() == before);
}

TEST_CASE("a change waits until it is forgotten, and looks go on") {
  TwoClients t;
  t.a.notes->answers = false;
  auto unlinking = t.b.unlinking("f");
  t.fixture.until([&] { return !t.a.notes->recalls.empty(); });
  CHECK(t.waits(unlinking));
  auto seen = t.a.lookup("f");
  CHECK(seen.getError() == 0);
  CHECK(!seen.getKeepName());
  CHECK(seen.getNode().getLease() == 0);
  t.a.notes->release();
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
  CHECK(t.a.lookup("f").getError() == ENOENT);
}

// What it was answered before the answer was lost, which no slot knows any more, may be the reason.
TEST_CASE("a client that is evicted while it waits is not told an error") {
  TwoClients t;
  t.a.notes->answers = false;
  auto request = KJ_ASSERT_NONNULL(t.b.session).executeRequest();
  request.setSlot(1);
  request.setSequence(1);
  auto create = request.initOp().initCreate();
  create.setParent(kRootInode.value);
  create.setName("f");
  create.setMode(S_IFREG | 0644);
  create.setLayout("nonsense");
  auto answer = request.send().ignoreResult();
  t.fixture.until([&] { return !t.a.notes->recalls.empty(); });
  CHECK(t.waits(answer));
  auto& core = t.fixture.server->core();
  core.service.evict(core.clients.sessions.find({t.b.id}), "this test wants it");
  t.a.notes->release();
  CHECK_THROWS_AS(answer.wait(t.fixture.io.waitScope), kj::Exception);
}

TEST_CASE("a file that another client writes is not kept, until nobody writes it any more") {
  TwoClients t;
  REQUIRE(t.b.openFile(t.file, true) == 0);
  CHECK(t.a.notes->recalls == Recalls{{Kept::kData, t.file}});
  CHECK(t.leaseOf(t.a) == 0);
  CHECK(t.leaseOf(t.b) == kRootInode.value);
  REQUIRE(t.b.report(t.file, 7, /*stillWriting=*/false) == 0);
  t.b.release(t.file);
  CHECK(t.leaseOf(t.a) == kRootInode.value);
}

TEST_CASE("a client that has to give a file up is not kept waiting for it") {
  TwoClients t;
  t.a.notes->answers = t.b.notes->answers = false;
  auto opening = t.b.opening(t.file, true);
  t.fixture.until([&] { return !t.a.notes->recalls.empty(); });
  CHECK(t.a.openFile(t.file, true) == EINPROGRESS);
  CHECK(t.a.truncate(t.file, 0) == EINPROGRESS);
  CHECK(opening.wait(t.fixture.io.waitScope) == EINPROGRESS);  // the file is recalled from both
  t.fixture.until([&] {
    t.a.notes->release();
    t.b.notes->release();
    return t.fixture.server->core().clients.leases.table().ledger().empty();
  });
  t.a.notes->answers = t.b.notes->answers = true;
  CHECK(t.b.openFile(t.file, true) == 0);
  CHECK(t.a.openFile(t.file, true) == 0);
}

// The recall of the directory is answered before the earlier one of the file.
TEST_CASE("what a client is told while it is asked to forget it, it may not keep") {
  TwoClients t;
  Client c(t.fixture, "c");
  c.open();
  uint64_t sequence = 0;
  auto setting = [&](Client& client, InodeId inode, uint32_t mask) {
    auto request = KJ_ASSERT_NONNULL(client.session).executeRequest();
    request.setSlot(9);
    request.setSequence(++sequence);
    auto set = request.initOp().initSetattr();
    set.setInode(inode.value);
    set.setMask(mask);
    return request.send().then([](auto reply) { CHECK(reply.getReply().getError() == 0); });
  };
  t.a.notes->answers = false;
  auto changed = setting(t.b, t.file, kSetMode);
  t.fixture.until([&] { return t.a.notes->held.size() == 1; });
  auto owned = setting(c, kRootInode, kSetUid);
  t.fixture.until([&] { return t.a.notes->held.size() == 2; });
  t.a.notes->held[1]->fulfill();
  owned.wait(t.fixture.io.waitScope);

  bool kept = t.leaseOf(t.a) != 0;
  t.a.notes->answers = true;
  t.a.notes->release();
  changed.wait(t.fixture.io.waitScope);
  t.a.notes->recalls.clear();
  setting(c, t.file, kSetMode).wait(t.fixture.io.waitScope);
  CHECK(t.a.notes->recalls.size() == (kept ? 1 : 0));
}

TEST_CASE("a client reports while another waits for what it keeps") {
  TwoClients t;
  REQUIRE(t.a.openFile(t.file, true) == 0);
  t.a.notes->answers = false;
  t.a.notes->opens = {{t.file, true}};
  auto unlinking = t.b.unlinking("f");
  t.fixture.until([&] { return !t.a.notes->recalls.empty(); });
  CHECK(t.a.report(t.file, 5, /*stillWriting=*/true) == 0);
  t.a.notes->release();
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
  CHECK(t.a.getattr(t.file).getError() == 0);
}

TEST_CASE("an open file of which the MDS hears by a recall only is kept when it is unlinked") {
  TwoClients t;
  t.a.notes->opens = {{t.file, false}};
  CHECK(t.b.unlink("f") == 0);
  CHECK(t.a.getattr(t.file).getError() == 0);
}

TEST_CASE("a silent client is fenced and evicted before others change what it keeps") {
  TwoClients t;
  t.a.notes->answers = false;
  t.ost.notes->answersFences = false;
  auto unlinking = t.b.unlinking("f");
  t.pass(8, &t.a);
  CHECK(t.waits(unlinking));
  CHECK(t.ost.notes->fenced.empty());
  t.pass(3, &t.a);
  CHECK(t.ost.notes->fenced == std::vector<uint64_t>{t.a.id});
  CHECK(t.waits(unlinking));
  CHECK(!t.ost.checkSession(t.a.id, t.a.epoch));
  t.ost.notes->release();
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
  t.a.resume({});
  CHECK(t.a.error == ESTALE);
}

TEST_CASE("a client that renews has longer than a term to forget something, but not for ever") {
  TwoClients t;
  t.a.notes->answers = false;
  auto unlinking = t.b.unlinking("f");
  t.pass(55);
  CHECK(t.waits(unlinking));
  t.pass(6);
  CHECK(!t.a.renew());
  t.pass(7);
  CHECK(t.waits(unlinking));  // it may not have heard that, and its last term is not over
  t.pass(3);
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
}

TEST_CASE("a client that writes back has a minute to reply while the recalled file's OST is down") {
  TwoClients t(true);
  t.ost.disconnect();
  t.a.notes->answers = false;
  auto unlinking = t.b.unlinking("f");
  for (int second = 0; second < 55; ++second) {
    REQUIRE(t.a.renew());
    t.b.renew();
    t.fixture.advance(1 * kj::SECONDS);
  }
  CHECK(t.waits(unlinking));
  t.a.notes->release();
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
}

TEST_CASE("a client that has lost its connection is asked when it is back") {
  TwoClients t;
  t.a.disconnect();
  auto unlinking = t.b.unlinking("f");
  t.fixture.settle();
  CHECK(t.waits(unlinking));
  t.a.notes->answers = false;
  t.a.resume({{t.file, false}});
  t.fixture.until([&] { return !t.a.notes->recalls.empty(); });
  CHECK(t.waits(unlinking));
  t.a.notes->opens = {{t.file, false}};
  t.a.notes->release();
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
  CHECK(t.a.getattr(t.file).getError() == 0);
}

TEST_CASE("after a restart the first change goes on as soon as all have reclaimed") {
  TwoClients t;
  t.fixture.restart();
  t.b.resume({});
  auto unlinking = t.b.unlinking("f");
  t.fixture.settle();
  CHECK(t.waits(unlinking));
  t.a.reclaim = Reclaim{.delegations = {{kRootInode, t.file}}};
  t.a.resume({});
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
  CHECK(t.a.notes->recalls ==
        Recalls{{Kept::kNames, kRootInode, "f"}, kRootTimes, {Kept::kData, t.file}});
}

TEST_CASE("a file whose release was lost in a restart is recalled once by its size recovery") {
  TwoClients t;
  REQUIRE(t.b.openFile(t.file, true) == 0);
  t.b.release(t.file);
  REQUIRE(t.leaseOf(t.a) != 0);
  const auto writers = [&] { return writersOf(*t.fixture.store.snapshot(), t.file); };
  t.fixture.restart();
  REQUIRE(writers() == std::vector<SessionId>{{t.b.id}});
  SECTION("the first leader recalls it") {}
  SECTION("that leader ends before its recall") {
    t.b.resume({});
    t.fixture.restart();
    REQUIRE(writers() == std::vector{kMdsItself});
  }
  for (auto* client : {&t.a, &t.b}) {
    client->notes->recalls.clear();
    client->reclaim = Reclaim{.delegations = {{kRootInode, t.file}}};
    client->resume({});
  }
  t.fixture.settle();
  const Recalls once{{Kept::kData, t.file}};
  CHECK(t.a.notes->recalls == once);
  CHECK(t.b.notes->recalls == once);

  REQUIRE(t.ost.registerOst() == 0);
  t.pass(2);
  t.fixture.until([&] { return writers().empty(); });
  CHECK(t.a.notes->recalls == once);
  CHECK(t.leaseOf(t.a) != 0);
}

TEST_CASE("a file is recalled if its dead writer had lost the release and was reading it") {
  TwoClients t;
  REQUIRE(t.b.openFile(t.file, true) == 0);
  t.b.release(t.file);
  REQUIRE(t.leaseOf(t.a) != 0);
  t.fixture.restart();
  t.b.resume({{t.file, false}});
  t.a.reclaim = Reclaim{.delegations = {{kRootInode, t.file}}};
  t.a.resume({});
  REQUIRE(writersOf(*t.fixture.store.snapshot(), t.file) == std::vector<SessionId>{{t.b.id}});
  REQUIRE(t.ost.registerOst() == 0);
  t.a.notes->recalls.clear();
  t.b.disconnect();
  t.pass(65, &t.b);
  CHECK(t.a.notes->recalls == Recalls{{Kept::kData, t.file}});
}

TEST_CASE("the size recovery of a file that its dead writer had open waits for no other client") {
  TwoClients t;
  REQUIRE(t.b.openFile(t.file, true) == 0);
  t.a.list();
  t.a.notes->recalls.clear();
  t.b.disconnect();
  t.pass(65, &t.b);
  t.fixture.until([&] { return writersOf(*t.fixture.store.snapshot(), t.file).empty(); });
  CHECK(t.a.notes->recalls.empty());
}

TEST_CASE("after a restart nobody waits for a client whose term was over before") {
  TwoClients t;
  t.pass(13, &t.a);
  t.fixture.restart();
  REQUIRE(t.ost.registerOst() == 0);
  t.b.resume({});
  auto unlinking = t.b.unlinking("f");
  t.fixture.until([&] { return !t.waits(unlinking); });
  CHECK(t.ost.notes->fenced == std::vector{t.a.id});
}

TEST_CASE("after a restart a client that was silent for a while has a whole term") {
  TwoClients t;
  SECTION("it has renewed since") {
    t.pass(13, &t.a);
    REQUIRE(t.a.renew());
  }
  SECTION("it has resumed since, at another leader") {
    t.pass(13, &t.a);
    t.fixture.restart();
    t.a.resume({});
  }
  SECTION("nobody else was heard either") {
    t.fixture.advance(13 * kj::SECONDS);
  }
  t.fixture.restart();
  REQUIRE(t.ost.registerOst() == 0);
  t.b.resume({});
  auto unlinking = t.b.unlinking("f");
  t.pass(9, &t.a);
  CHECK(t.waits(unlinking));
  t.a.resume({});
  CHECK(t.a.error == 0);
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
}

TEST_CASE("after a restart clients that reclaim nothing are asked for everything") {
  TwoClients t;
  t.fixture.restart();
  t.b.resume({});
  auto unlinking = t.b.unlinking("f");
  t.fixture.settle();
  CHECK(t.waits(unlinking));
  t.a.notes->answers = false;
  t.a.resume({});
  t.fixture.until([&] { return t.a.notes->recalls == Recalls{{Kept::kEverything, kNoInode}}; });
  CHECK(t.waits(unlinking));
  t.a.notes->release();
  CHECK(unlinking.wait(t.fixture.io.waitScope) == 0);
  t.b.create("g");
  CHECK(t.a.notes->recalls.size() == 1);
}

TEST_CASE("what is told of a directory is recalled by every name of a file") {
  TwoClients t;
  auto directory = t.linkIn("d");
  CHECK(t.a.lookup("f", directory).getNode().getLease() == directory.value);
  t.a.notes->recalls.clear();
  REQUIRE(t.b.openFile(t.file, true) == 0);
  CHECK(t.a.notes->recalls == Recalls{{Kept::kData, t.file}});
}

TEST_CASE("who owns a file is looked up again by all its names, however many") {
  TwoClients t;
  constexpr size_t kDirectories = kRecallsMax + 100;
  for (size_t i = 0; i < kDirectories; ++i)
    CHECK(t.a.lookup("f", t.linkIn("d" + std::to_string(i))).getKeepName());
  CHECK(t.a.lookup("f").getKeepName());
  t.a.notes->recalls.clear();
  auto changed = t.b.execute([&](rpc::Operation::Builder op) {
    auto set = op.initSetattr();
    set.setInode(t.file.value);
    set.setMask(kSetUid);
    set.setUid(1);
  });
  CHECK(changed.getReply().getError() == 0);
  CHECK(t.a.notes->recalls.size() == kDirectories + 2);  // the root's names, and the attributes
  CHECK(t.a.notes->recallsInCall <= kRecallsMax);
}

TEST_CASE("a removed file that others have open is kept by those only") {
  TwoClients t;
  REQUIRE(t.b.openFile(t.file) == 0);
  CHECK(t.b.unlink("f") == 0);
  CHECK(t.leaseOf(t.b) == t.file.value);
  CHECK(t.leaseOf(t.a) == 0);
}

}  // namespace trainfs::caches_test
