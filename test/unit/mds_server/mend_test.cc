// What MDTs do not agree on, after one of them was replaced by an older copy, is put right, and no
// file is lost.
#include "mds/coordination/multi_mdt/mend_plan.h"

#include "lib/cpp/seed.h"
#include "mds/state/namespace/inode_numbers.h"
#include "unit/mds/mdt_tree.h"

namespace trainfs::mds {
namespace {

constexpr uint16_t kMdts = 3;
constexpr int kRoundsMax = 20;

// Answers from a store, in which nothing is under way.
class StorePeer final : public PeerMdt {
 public:
  StorePeer(Store& store, Participant::Peers peers) : store_(store), peers_(std::move(peers)) {}

  kj::Promise<Result<SeenName>> seeName(InodeId inode, std::string name) override {
    auto view = store_.snapshot();
    auto directory = loadDirectory(*view, inode);
    if (!directory) co_return directory.error();
    auto hash = nameHash(directory->hashSeed, name);
    SeenName seen{.mdt = striping::mdtOf(directory->stripes, inode, hash),
                  .directory = *std::move(directory)};
    if (seen.mdt != mdtIndex(*view)) co_return seen;
    auto entry = findEntry(*view, seen.directory, name);
    if (entry) seen.entry = entry->record;
    auto key = entry ? entry->key : *freeEntryKey(*view, seen.directory, name);
    seen.place = placeOfEntry(key).place.cookie();
    co_return seen;
  }
  kj::Promise<Result<SeenInode>> seeInode(InodeId inode) override {
    auto view = store_.snapshot();
    auto record = loadInode(*view, inode);
    if (!record) co_return record.error();
    auto acls = aclsOf(*view, *record);
    co_return SeenInode{*std::move(record), isEmpty(*view, inode), std::move(acls)};
  }
  kj::Promise<Result<SeenNames>> seeNames(InodeId inode, uint64_t first, uint64_t end) override {
    auto view = store_.snapshot();
    auto record = loadDirectory(*view, inode);
    if (!record) co_return record.error();
    co_return namesBetween(*view, *std::move(record), first, end, 2);
  }
  kj::Promise<InodeId> newInode() override { co_return nextInode(*store_.snapshot()); }
  kj::Promise<std::vector<NamedInode>> unknownOf(std::vector<NamedInode> names) override {
    std::vector<NamedInode> unknown;
    for (auto& name : names) {
      auto view = store_.snapshot();
      bool hasInode = name.inode.birthMdt() == mdtIndex(*view);
      auto owner = mdtOf(*view, name.at);
      if (!hasInode && owner != mdtIndex(*view)) {
        if (name.at.parent.birthMdt() != mdtIndex(*view)) continue;
        co_return co_await peers_(owner).unknownOf({name});
      }
      auto record = findInode(*view, name.inode);
      bool known = hasInode ? record && hasName(*view, *record, name.at)
                            : isNamedAt(*view, name.at, name.inode);
      if (!known) unknown.push_back(name);
    }
    co_return unknown;
  }

  kj::Promise<Result<Ascent>> ascend(InodeId, InodeId) override { KJ_UNIMPLEMENTED("by a plan"); }
  kj::Promise<Result<Way>> path(NamePlace, InodeId) override { KJ_UNIMPLEMENTED("by a plan"); }
  kj::Promise<Status> checkRename(InodeId, SessionId, std::string) override { KJ_UNIMPLEMENTED(); }
  kj::Promise<Status> prepare(TransactionId, Parts) override { KJ_UNIMPLEMENTED("by a plan"); }
  kj::Promise<void> settle(TransactionId, bool) override { KJ_UNIMPLEMENTED("by a plan"); }
  kj::Promise<Fate> fate(TransactionId, uint16_t) override { KJ_UNIMPLEMENTED("by a plan"); }
  kj::Promise<Quotas> limitedQuotas(QuotaOwner) override { KJ_UNIMPLEMENTED("by a plan"); }

 private:
  Store& store_;
  const Participant::Peers peers_;
};

class Mender {
 public:
  explicit Mender(MdtTree& tree) : tree_(tree) {
    Participant::Peers peers = [this](uint16_t mdt) -> PeerMdt& { return *peers_[mdt]; };
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt) {
      peers_.push_back(std::make_unique<StorePeer>(tree.store(mdt), peers));
      planners_.push_back(std::make_unique<MendPlanner>(tree.store(mdt), peers));
    }
  }

  // As tfs fsck --repair does it. Returns whether there was something to do.
  bool mend() {
    bool any = false;
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt)
      for (auto& problem : damageOf(*tree_.store(mdt).snapshot())) {
        any = true;
        problem.mend.newInode = nextInode(*tree_.store(mdt).snapshot());
        tree_.apply(mdt, problem.mend);
      }
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt)
      for (auto& key : keysToPlan(mdt)) any |= mend(mdt, key);
    return any;
  }

 private:
  std::vector<std::string> keysToPlan(uint16_t mdt) {
    auto view = tree_.store(mdt).snapshot();
    auto keys = keysOf(*view, "D");
    for (auto& key : keysOf(*view, "L")) keys.push_back(key);
    for (auto& key : keysOf(*view, kInodesPrefix)) {
      auto record = *findInode(*view, inodeOfKey(key));
      bool named = record.parent != kNoInode && inodeOfKey(key) != kRootInode;
      NamePlace at{record.parent, EntryPlace::fromCookie(record.place)};
      if (named) keys.push_back(linkKey(inodeOfKey(key), at));
      if (inodeOfKey(key) != kRootInode) keys.push_back(key);
    }
    return keys;
  }
  bool mend(uint16_t mdt, const std::string& key) {
    for (int step = 0;; ++step) {
      auto plan = planners_[mdt]->plan(key).wait(scope_);
      if (!plan) {  // something else is to be mended first
        REQUIRE(plan.error() == Errno(kPlanAnew));
        return true;
      }
      if (plan->parts.empty()) return step != 0;
      REQUIRE(step < 1000);
      tree_.run(mdt, MendOp{.key = key}, *plan);
    }
  }

  MdtTree& tree_;
  kj::EventLoop loop_;
  kj::WaitScope scope_{loop_};
  std::vector<std::unique_ptr<PeerMdt>> peers_;
  std::vector<std::unique_ptr<MendPlanner>> planners_;
};

void change(MdtTree& tree, test::Random& random) {
  auto path = [&] {
    std::string path;
    do path += std::string("/") + static_cast<char>(random.between('a', 'd'));
    while (random.chance(50) && path.size() < 8);
    return path;
  };
  auto first = path(), second = path();
  auto isThere = [&](const std::string& name) {
    return tree.at(name.substr(0, name.rfind('/'))) != kNoInode;
  };
  if (!isThere(first) || !isThere(second)) return;
  auto mdt = static_cast<uint16_t>(random.between(0, kMdts - 1));
  auto next = static_cast<uint16_t>((mdt + 1) % kMdts);
  switch (random.between(0, 8)) {
    case 0:
      return void(tree.make(first, S_IFREG | 0644, 0));
    case 1:
    case 2:
    case 3:
      return void(tree.make(first, S_IFDIR | 0755, mdt));
    case 4:
      return void(tree.link(first, second));
    case 5:
      return void(tree.remove(first, random.chance(50)));
    case 6:
      return void(tree.chmod(first, random.chance(50) ? 02755 : 0755));
    case 7:
      return void(tree.spread(first, {mdt, next}));
    default:
      return void(tree.rename(first, second, random.chance(20)));
  }
}

void replace(MemStore& store, const MemStore::Map& copy) {
  auto txn = store.begin();
  auto next = nextInode(*txn);  // the leader goes on from the clock
  for (auto& key : keysOf(*txn, "")) txn->erase(key);
  for (auto& [key, value] : copy) txn->put(key, value);
  useNumber(*txn, {next.value + 1});
  txn->commit();
}

}  // namespace

TEST_CASE("what MDTs do not agree on is put right, and each inode keeps a name") {
  SEEDED(random);
  for (int round = 0; round < 100; ++round) {
    INFO("round " << round);
    MdtTree tree(kMdts);
    for (int i = 0; i < 100; ++i) change(tree, random);
    auto mdt = static_cast<uint16_t>(random.between(0, kMdts - 1));
    auto copy = contentOf(*tree.store(mdt).snapshot());
    Mender mender(tree);
    CHECK(!mender.mend());
    for (int i = 0; i < 30; ++i) change(tree, random);
    replace(tree.store(mdt), copy);

    std::vector<std::pair<uint16_t, std::string>> inodes;
    for (uint16_t each = 0; each < kMdts; ++each)
      for (auto& key : keysOf(*tree.store(each).snapshot(), kInodesPrefix))
        if (inodeOfKey(key).birthMdt() == each) inodes.emplace_back(each, key);
    int rounds = 0;
    while (mender.mend()) REQUIRE(++rounds < kRoundsMax);
    tree.requireSound();
    tree.content();
    for (auto& [each, key] : inodes) {
      auto record = findInode(*tree.store(each).snapshot(), inodeOfKey(key));
      REQUIRE(record.has_value());
      CHECK(record->attributes.links != 0);
    }
    for (int i = 0; i < 30; ++i) change(tree, random);
    CHECK(!mender.mend());
  }
}

TEST_CASE(
    "what a lost inode leaves is not taken for nobody's, though only another MDT has its name") {
  MdtTree tree(kMdts);
  tree.make("/there", S_IFDIR | 0755, 1);
  tree.make("/file", S_IFREG | 0644, 0);
  auto file = tree.at("/file");
  REQUIRE(file.birthMdt() == 0);
  tree.rename("/file", "/there/file", false);
  auto txn = tree.store(0).begin();
  txn->erase(inodeKey(file));
  txn->commit();
  txn = nullptr;
  REQUIRE(isAccountedFor(*tree.store(0).snapshot(), file));

  Mender mender(tree);
  while (mender.mend()) continue;
  CHECK(!isAccountedFor(*tree.store(0).snapshot(), file));
  CHECK(tree.at("/there/file") == kNoInode);
  tree.requireSound();
}

}  // namespace trainfs::mds
