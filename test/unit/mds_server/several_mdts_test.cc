// Changes that several MDTs have a part in, where the others answer as a test has it.
#include <dirent.h>
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>

#include "fixture.h"
#include "mds/state/namespace/inodes.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds::test::several_mdts_test {

constexpr InodeId kThere{(uint64_t{1} << 48) + 2};  // an inode of another MDT

class UnaskedMdt : public PeerMdt {
 public:
  kj::Promise<Result<SeenName>> seeName(InodeId, std::string) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Result<SeenInode>> seeInode(InodeId) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Result<SeenNames>> seeNames(InodeId, uint64_t, uint64_t) override {
    KJ_UNIMPLEMENTED();
  }
  kj::Promise<Result<Ascent>> ascend(InodeId, InodeId) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Result<Way>> path(NamePlace, InodeId) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<InodeId> newInode() override { KJ_UNIMPLEMENTED(); }
  kj::Promise<std::vector<NamedInode>> unknownOf(std::vector<NamedInode>) override {
    KJ_UNIMPLEMENTED();
  }
  kj::Promise<Status> checkRename(InodeId, SessionId, std::string) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Status> prepare(TransactionId, Parts) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<void> settle(TransactionId, bool) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Fate> fate(TransactionId, uint16_t) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Quotas> limitedQuotas(QuotaOwner) override { KJ_UNIMPLEMENTED(); }
};

// Has a name of the root directory, that leads to an inode which is gone.
class ForgetfulMdt : public UnaskedMdt {
 public:
  explicit ForgetfulMdt(Store& store) : store_(store) {}

  kj::Promise<Result<SeenName>> seeName(InodeId, std::string) override {
    SeenName seen{.directory = *findInode(*store_.snapshot(), kRootInode)};
    if (namesLeft-- > 0) seen.entry = EntryRecord{.inode = kThere, .mdt = 1, .type = DT_REG};
    return Result<SeenName>(std::move(seen));
  }
  kj::Promise<Result<SeenInode>> seeInode(InodeId) override {
    return Result<SeenInode>(Errno(ESTALE));
  }

  int namesLeft = 1;  // times that it is seen

 private:
  Store& store_;
};

// Promises another change a further name of the file right after it was looked at.
class PromisingMdt final : public UnaskedMdt {
 public:
  explicit PromisingMdt(Participant& mdt) : mdt_(mdt) {}

  kj::Promise<Result<SeenName>> seeName(InodeId directory, std::string name) override {
    return mdt_.seeName(directory, name);
  }
  kj::Promise<Result<SeenInode>> seeInode(InodeId inode) override {
    auto seen = co_await mdt_.seeInode(inode);
    auto promised = co_await mdt_.prepare(kThere.value, linkTo(inode));
    REQUIRE(promised.ok());
    co_return seen;
  }

 private:
  static Parts linkTo(InodeId inode) {
    Parts parts;
    parts.inodes.push_back({.inode = inode, .gained = {kThere, 3}});
    return parts;
  }

  Participant& mdt_;
};

struct Tasks final : kj::TaskSet::ErrorHandler {
  void taskFailed(kj::Exception&& exception) override {
    kj::throwFatalException(kj::mv(exception));
  }
};

// Refuses its part, and keeps in mind by what number it was asked.
class RefusingMdt final : public ForgetfulMdt {
 public:
  using ForgetfulMdt::ForgetfulMdt;
  kj::Promise<Result<SeenInode>> seeInode(InodeId inode) override {
    SeenInode seen;
    seen.record.attributes = {.inode = inode, .mode = S_IFREG | 0644, .links = 2};
    return Result<SeenInode>(std::move(seen));
  }
  kj::Promise<Status> prepare(TransactionId transaction, Parts) override {
    asked.push_back(transaction);
    return Status(Errno(kPlanAnew));
  }
  kj::Promise<void> settle(TransactionId, bool) override { return kj::READY_NOW; }

  std::vector<TransactionId> asked;
};

int removeName(Fixture& fixture, PeerMdt& other) {
  Tasks errors;
  kj::TaskSet tasks(errors);
  auto& core = fixture.server->core();
  Coordinator coordinator(
      {core.leader.store, *fixture.log, core.mutations.choices, core.mutations.commands,
       core.clients.sessions, core.clients.leases, core.mutations.names, core.crossMdt.promised,
       core.cluster.mdts, core.leader.timer, core.leader.options, tasks},
      [&](uint16_t) -> PeerMdt& { return other; });
  Command command{.op = UnlinkOp{.parent = kRootInode, .name = "f", .holders = {}}};
  return coordinator.run({.command = std::move(command)}).wait(fixture.io.waitScope).error;
}

TEST_CASE("a file that others remove while its removal is planned is looked for again") {
  Fixture fixture;
  fixture.settle();
  ForgetfulMdt other(fixture.store);
  CHECK(removeName(fixture, other) == kPlanAnew);
  other.namesLeft = 2;  // a name that leads to nothing stays so
  CHECK(removeName(fixture, other) == ESTALE);
}

TEST_CASE("a file that is promised to another change while its removal is planned stays") {
  Fixture fixture;
  Client client(fixture, "a");
  client.open();
  client.create("f");
  PromisingMdt mdt(fixture.server->core().crossMdt.participant);
  CHECK(removeName(fixture, mdt) == kPlanAnew);
}

// It was promised, and then stopped the server at each start.
TEST_CASE("what no store could have is not promised to another MDT") {
  Fixture fixture;
  fixture.settle();
  const std::string tooLong(600, 'n');
  InodeRecord directory;
  directory.attributes = {.inode = kThere, .mode = S_IFDIR | 0755, .links = 2};
  const NewInodePart sound{.inode = kThere, .record = encodeInode(directory), .xattrs = {}};
  auto moving = [&](std::string key, std::string entry) {
    return Parts{.stripes = {{.directory = sound, .entries = {{key, entry}}}}};
  };
  auto entry = encodeEntry({.inode = kThere, .mdt = 1, .type = DT_REG});
  const Parts unsound[] = {
      {.entries = {{.directory = kRootInode, .name = tooLong, .after = kThere}}},
      {.newInodes = {{.inode = kThere, .record = "rubbish"}}},
      {.newInodes = {{.inode = kThere, .record = sound.record, .xattrs = {{tooLong, ""}}}}},
      moving(entryKey(kThere, {1, 0}, tooLong), entry),
      moving(entryKey(kRootInode, {1, 0}, "n"), entry),
      moving(inodeKey(kRootInode), entry),
      moving(entryKey(kThere, {1, 0}, "n"), "rubbish")};
  auto prepare = [&](const Parts& parts) {
    auto& participant = fixture.server->core().crossMdt.participant;
    return participant.prepare(kThere.value, parts).wait(fixture.io.waitScope);
  };
  for (auto& parts : unsound) CHECK_THROWS(prepare(parts));
  CHECK_NOTHROW(prepare(moving(entryKey(kThere, {1, 0}, "n"), entry)));
}

TEST_CASE("what is promised to one leader is not taken for a change of the next") {
  Fixture fixture;
  fixture.options.wallClock = [] { return Time{1'900'000'000, 0}; };
  RefusingMdt other(fixture.store);
  for (int leader = 0; leader < 2; ++leader) {
    fixture.restart();
    fixture.settle();
    other.namesLeft = 1;
    CHECK(removeName(fixture, other) == kPlanAnew);
  }
  REQUIRE(other.asked.size() == 2);
  CHECK(other.asked[0] != other.asked[1]);
}

TEST_CASE("a rename is led by the MDT that has the old name") {
  Fixture fixture;
  fixture.settle();
  auto& core = fixture.server->core();
  auto heard = core.cluster.mdts.heard({.index = 1, .id = 1, .servers = {"there"}}, {.index = 1});
  REQUIRE(heard.wait(fixture.io.waitScope).ok());
  RenameOp op{.parent = kThere, .name = "a", .newParent = kThere, .newName = "b", .holders = {}};
  CHECK_FALSE(core.crossMdt.coordinator.concerns(op, kAnyMdt));
}

// The directory "d" with the directories "a" and "b". A test can move its entries to MDT1.
struct MovingEntries {
  using Fill = std::function<void(rpc::Operation::Builder)>;

  MovingEntries() {
    client.open();
    directory = makeDirectory(kRootInode, "d");
    a = makeDirectory(directory, "a");
    b = makeDirectory(directory, "b");
  }

  InodeId makeDirectory(InodeId parent, const char* name) {
    auto made = client.execute(mkdir(parent, name));
    REQUIRE(made.getReply().getError() == 0);
    return {made.getReply().getNode().getAttributes().getInode()};
  }
  static Fill mkdir(InodeId parent, const char* name, uint16_t mdt = kAnyMdt) {
    return [=](rpc::Operation::Builder op) {
      auto create = op.initCreate();
      create.setParent(parent.value);
      create.setName(name);
      create.setMode(S_IFDIR | 0755);
      if (mdt != kAnyMdt) create.setMdt(mdt);
    };
  }
  Fill removeA() const {
    return [this](rpc::Operation::Builder op) {
      auto rmdir = op.initRmdir();
      rmdir.setParent(directory.value);
      rmdir.setName("a");
      rmdir.setMeant(a.value);
    };
  }
  Fill renameAToB(InodeId meant, bool exchange) const {
    return [=, this](rpc::Operation::Builder op) {
      auto rename = op.initRename();
      rename.setParent(directory.value);
      rename.setName("a");
      rename.setNewParent(directory.value);
      rename.setNewName("b");
      rename.setMeant(meant.value);
      rename.setExchange(exchange);
    };
  }
  int errorOf(const Fill& fill) { return client.execute(fill).getReply().getError(); }

  void prepareMove() {
    auto& mdt = fixture.server->core().crossMdt.participant;
    auto& scope = fixture.io.waitScope;
    const striping::NamesToMove move{0, striping::kNameHashEnd, 0, 1};
    auto seen = mdt.seeInode(directory).wait(scope);
    auto names = mdt.seeNames(directory, move.first, move.end).wait(scope);
    REQUIRE((seen.ok() && names.ok()));
    auto plan = planNamesToMove(*seen, move, *names);
    REQUIRE(mdt.prepare(kThere.value, plan.parts[0]).wait(scope).ok());
  }
  void commitMove() {
    auto& mdt = fixture.server->core().crossMdt.participant;
    mdt.settle(kThere.value, true).wait(fixture.io.waitScope);
  }

  Fixture fixture;
  Client client{fixture, "a"};
  InodeId directory, a, b;
};

TEST_CASE("a mutation of an entry that has moved to another MDT is redirected") {
  MovingEntries test;
  test.prepareMove();
  test.commitMove();
  CHECK(test.errorOf(test.removeA()) == kNameIsElsewhere);
  CHECK(test.errorOf(test.renameAToB(test.b, false)) == kNameIsElsewhere);
  CHECK(test.errorOf(MovingEntries::mkdir(test.directory, "c")) == kNameIsElsewhere);
  CHECK(test.errorOf(MovingEntries::mkdir(test.directory, "c", 1)) == kNameIsElsewhere);
}

TEST_CASE("an rmdir is redirected if its entry moves while it waits") {
  MovingEntries test;
  test.prepareMove();
  auto request = KJ_ASSERT_NONNULL(test.client.session).executeRequest();
  request.setSlot(1);
  request.setSequence(1);
  test.removeA()(request.initOp());
  auto reply = request.send();
  test.fixture.settle();
  REQUIRE_FALSE(reply.poll(test.fixture.io.waitScope));
  test.commitMove();
  CHECK(reply.wait(test.fixture.io.waitScope).getReply().getError() == kNameIsElsewhere);
}

TEST_CASE("an rmdir that is sent again after the entries have moved gets its first outcome") {
  MovingEntries test;
  REQUIRE(test.client.executeAs(1, 1, test.removeA()).getReply().getError() == 0);
  test.prepareMove();
  test.commitMove();
  test.client.resume({});
  CHECK(test.client.executeAs(1, 1, test.removeA()).getReply().getError() == 0);
}

// The access check pins a target on another MDT. Its entry may then move to this one.
TEST_CASE("an exchange within one MDT accepts the target that is meant") {
  MovingEntries test;
  CHECK(test.errorOf(test.renameAToB(test.a, true)) == ESTALE);
  CHECK(test.errorOf(test.renameAToB(test.b, true)) == 0);
}

// It may have been told of an error there.
TEST_CASE("a change that waits when its client comes back is done only if it is asked for again") {
  Fixture fixture;
  Client client(fixture, "a");
  client.open();
  client.create("f");
  auto hold = std::make_unique<PromisedInodes::Hold>(
      fixture.server->core().crossMdt.promised.take({kRootInode}));
  auto unlinking = client.unlinking("f").catch_([](kj::Exception&&) { return 0; });
  fixture.settle();
  client.disconnect();
  client.resume({});
  hold = nullptr;
  fixture.settle();
  CHECK(client.list() == std::vector<std::string>{"f"});
}

TEST_CASE("a directory for an MDT that nobody knows is not made elsewhere") {
  Fixture fixture;
  Client client(fixture, "a");
  client.open();
  auto reply = client.execute([](auto op) {
    auto create = op.initCreate();
    create.setParent(kRootInode.value);
    create.setName("d");
    create.setMode(S_IFDIR | 0755);
    create.setMdt(1);
  });
  CHECK(reply.getReply().getError() == ENODEV);
  CHECK(client.list().empty());
}

TEST_CASE("an MDT that cannot ask MDT0 for another one does not say that there is none") {
  Fixture fixture;
  fixture.settle();
  MemStore store;
  auto txn = store.begin();
  format(*txn, "trainfs", 1, {1, 0});
  txn->commit();
  txn = nullptr;
  auto& core = fixture.server->core();
  MdtTable table(fixture.network, store, core.mutations.commands, core.leader.options,
                 [] { return std::vector<std::string>(); });
  auto servers = table.findServers(2);
  fixture.advance(10 * kj::SECONDS);
  CHECK_THROWS(servers.wait(fixture.io.waitScope));
}

}  // namespace trainfs::mds::test::several_mdts_test
