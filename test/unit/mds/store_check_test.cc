// That each kind of damage is found: every other test only sees stores that are sound.
#include "mds/maintenance/fsck/store_check.h"

#include <functional>
#include <random>

#include "fixture.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inode_numbers.h"
#include "mds/state/namespace/inodes.h"
#include "striping/layout_record.h"

namespace trainfs::mds::store_check_test {

struct Tree : Fixture<MemStore> {
  InodeId directory = Fixture::directory(kRootInode, "directory");
  InodeId below = Fixture::directory(directory, "below");
  InodeId file = Fixture::file(below, "file");
  SessionId session = Fixture::session();

  void change(const std::function<void(Txn&)>& damage) {
    auto txn = store.begin();
    damage(*txn);
    txn->commit();
  }
  void edit(InodeId inode, const std::function<void(InodeRecord&)>& damage) {
    change([&](Txn& txn) {
      auto record = *findInode(txn, inode);
      damage(record);
      putInode(txn, record);
    });
  }
  std::string entryOf(InodeId inode) {
    auto record = *findInode(*view(), inode);
    auto place = entryPlaceKey(record.parent, EntryPlace::fromCookie(record.place));
    return keysOf(*view(), place).at(0);
  }
};

// Puts right what is found, again and again: that may show more. Returns what is left.
std::vector<std::string> mend(Tree& tree) {
  constexpr int kRoundsMax = 10;
  for (int round = 0; round < kRoundsMax; ++round) {
    auto problems = damageOf(*tree.view());
    if (problems.empty()) break;
    for (auto& problem : problems) {
      problem.mend.newInode = nextInode(*tree.view());
      int error = 0;
      // What cannot be read stays as it is.
      (void)kj::runCatchingExceptions([&] { error = tree.error(problem.mend); });
      CHECK(error == 0);
    }
  }
  return problemsOf(*tree.view());
}

struct Damage {
  const char* found;
  std::function<void(Tree&)> make;
};

const Damage kDamages[] = {
    {"directory entry refers to a missing inode",
     [](Tree& t) { t.change([&](Txn& txn) { txn.erase(inodeKey(t.file)); }); }},
    {"back reference to a missing directory entry",
     [](Tree& t) {
       auto entry = t.entryOf(t.file);
       t.change([&](Txn& txn) { txn.erase(entry); });
     }},
    {"missing back reference to a directory entry",
     [](Tree& t) { t.edit(t.file, [](auto& record) { record.place += 1 << 15; }); }},
    {"wrong link count",
     [](Tree& t) { t.edit(t.below, [](auto& record) { ++record.attributes.links; }); }},
    {"directory is not reachable from the root",
     [](Tree& t) { t.edit(t.directory, [&](auto& record) { record.parent = t.below; }); }},
    {"leaked inode",
     [](Tree& t) {
       t.change([&](Txn& txn) {
         InodeRecord record;
         record.attributes = {.inode = {100}, .mode = S_IFREG | 0644};
         putInode(txn, record);
       });
     }},
    {"inode number was never allocated",
     [](Tree& t) {
       t.change([&](Txn& txn) { txn.put(kNextInodeKey, encodeNumber(t.file.value)); });
     }},
    {"extended attribute belongs to a missing inode",
     [](Tree& t) { t.change([&](Txn& txn) { txn.put(xattrKey({99}, "user.a"), "value"); }); }},
    {"ACL flags do not match the stored ACLs",
     [](Tree& t) { t.edit(t.file, [](auto& record) { record.attributes.acls = 1; }); }},
    {"is in only one of its two indexes",
     [](Tree& t) {
       t.change([&](Txn& txn) { txn.put(bySessionKey(Relation::kWriter, t.session, t.file), {}); });
     }},
    {"reply slot belongs to a missing session",
     [](Tree& t) {
       t.change([&](Txn& txn) { txn.put(slotKey({999}, 0), encodeSlot({.sequence = 1})); });
     }},
    {"pin of a snapshot is incomplete",
     [](Tree& t) {
       t.change([&](Txn& txn) { txn.put(pinKeyBySession({t.session, t.directory}), {}); });
     }},
    {"pin of a snapshot is incomplete or belongs to a missing session",
     [](Tree& t) {
       t.change([&](Txn& txn) {
         txn.put(pinKeyBySession({{999}, t.directory}), {});
         txn.put(pinKeyByDirectory({{999}, t.directory}), {});
       });
     }},
    {"wrong quota usage: user",
     [](Tree& t) {
       t.change([&](Txn& txn) {
         auto quota = quotaOf(txn, QuotaKind::kUser, 0);
         ++quota.inodes.used;
         txn.put(quotaKey(QuotaKind::kUser, 0), encodeQuota(quota));
       });
     }},
    {"data on the MDT has no matching file",
     [](Tree& t) { t.change([&](Txn& txn) { txn.put(dataKey(t.file), "data"); }); }},
    {"data on the MDT extends beyond the end of the file",
     [](Tree& t) {
       t.edit(t.file, [](auto& record) { record.layout = striping::encodeLayout(layoutOnMdt()); });
       t.change([&](Txn& txn) { txn.put(dataKey(t.file), "data"); });
     }},
    {"record has a newer version",
     [](Tree& t) { t.change([&](Txn& txn) { txn.put(inodeKey(t.file), "?"); }); }},
};

TEST_CASE("each kind of damage to a store is found and named") {
  for (auto& damage : kDamages) {
    Tree tree;
    REQUIRE(problemsOf(*tree.view()) == std::vector<std::string>{});
    damage.make(tree);
    auto problems = problemsOf(*tree.view());
    std::string all;
    for (auto& problem : problems) all += problem + "\n";
    INFO("found: " << all);
    CHECK(all.find(damage.found) != all.npos);
  }
}

TEST_CASE("each kind of damage that can be read is put right, and no file is lost") {
  for (auto& damage : kDamages) {
    Tree tree;
    damage.make(tree);
    INFO(damage.found);
    auto left = mend(tree);
    bool unreadable = std::string(damage.found) == "record has a newer version";
    CHECK(left.empty() == !unreadable);
    bool lost = damage.found == std::string("directory entry refers to a missing inode");
    CHECK(isAccountedFor(*tree.view(), tree.file) == !lost);
    if (unreadable || lost) continue;
    CHECK(tree.attributes(tree.file).links == 1);
  }
}

TEST_CASE("whatever records are lost or mixed up, a mended store is sound and keeps each inode") {
  auto seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  std::mt19937_64 random(seed);
  for (int round = 0; round < 60; ++round) {
    INFO("round " << round);
    Tree tree;
    std::vector<InodeId> directories{kRootInode, tree.directory, tree.below}, files{tree.file};
    auto any = [&](auto& of) -> auto& { return of[random() % of.size()]; };
    for (int i = 0; i < 30; ++i) {
      auto name = "n" + std::to_string(i);
      auto in = any(directories);
      if (random() % 4 == 0)
        directories.push_back(tree.make(in, name, S_IFDIR | 0755));
      else if (random() % 3 == 0)
        CHECK(tree.error(LinkOp{any(files), in, name}) == 0);
      else
        files.push_back(tree.make(in, name, S_IFREG | 0644));
      if (random() % 3 == 0) tree.error(SetXattrOp{any(files), "user." + name, "value"});
      if (random() % 5 == 0) tree.error(OpenWriteOp{any(files)}, tree.session);
    }
    for (int i = 0; i < 4; ++i) {
      auto content = tree.content();
      std::erase_if(content, [](auto& record) {
        auto& key = record.first;
        return key[0] == 'C' || key.starts_with("Sr") || key == inodeKey(kRootInode);
      });
      auto victim = std::next(content.begin(), random() % content.size());
      auto other = std::next(content.begin(), random() % content.size());
      tree.change([&](Txn& txn) {
        if (victim->first[0] == other->first[0])
          txn.put(victim->first, other->second);
        else
          txn.erase(victim->first);
      });
    }
    auto inodes = keysOf(*tree.view(), kInodesPrefix);
    CHECK(mend(tree) == std::vector<std::string>{});
    for (auto& key : inodes) CHECK(tree.view()->get(key).has_value());
  }
}

TEST_CASE("a check goes on where it paused") {
  Tree tree;
  tree.edit(tree.below, [](auto& record) { ++record.attributes.links; });
  auto view = tree.view();
  std::vector<std::string> problems;
  StoreCheck check(*view, [&](auto problem) { problems.push_back(problem.text); });
  uint64_t rounds = 1;
  while (check.goOn(1)) ++rounds;
  CHECK(problems == problemsOf(*view));
  CHECK(check.seen() == tree.content().size());
  CHECK(rounds == check.seen());
}

TEST_CASE("a check pauses inside a large directory") {
  // Counts the records that are scanned.
  struct CountingView final : View {
    std::optional<std::string_view> get(std::string_view key) const override {
      return inner->get(key);
    }
    void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
      inner->scan(from, prefix, [&](std::string_view key, std::string_view value) {
        ++records;
        return visit(key, value);
      });
    }
    const View* inner = nullptr;
    mutable size_t records = 0;
  };
  Tree tree;
  tree.change([&](Txn& txn) {
    for (int i = 0; i < 1500; ++i) {
      const CreateOp op{.parent = tree.below,
                        .name = std::to_string(i),
                        .mode = i % 10 == 0 ? S_IFDIR | 0755U : S_IFIFO | 0644U,
                        .newInode = nextInode(txn)};
      REQUIRE(mds::apply({.op = op}, txn).error == 0);
    }
  });
  for (const size_t wrongCounts : {0, 1}) {
    if (wrongCounts != 0) tree.edit(tree.below, [](auto& record) { ++record.attributes.links; });
    const auto stored = tree.view();
    CountingView view;
    view.inner = &*stored;
    std::vector<std::string> problems;
    StoreCheck check(view, [&](auto problem) { problems.push_back(problem.text); });
    size_t longestStep = 0;
    while (check.goOn(10)) longestStep = std::max(longestStep, std::exchange(view.records, 0));
    CHECK(longestStep < 1100);
    CHECK(check.seen() == tree.content().size());
    CHECK(problems ==
          std::vector(wrongCounts, "wrong link count: inode " + std::to_string(tree.below.value)));
  }
}

}  // namespace trainfs::mds::store_check_test
