// The store check finds each kind of corruption in the trash, and its repair makes no garbage.
#include <algorithm>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "unit/mds/trash/trash_fixture.h"

namespace trainfs::mds::trash_repair_test {

struct Filled : TrashFixture {
  InodeId plain = written("plain"), linked = written("linked");
  InodeId clone = cloned(linked, "clone");
  RemovedNameId plainName = remove("plain"), cloneName = remove("clone");

  Filled() {
    REQUIRE(error(LinkOp{linked, kRootInode, "link"}) == 0);
    remove("link");
    requireConsistent();
  }

  void put(const std::string& key, const std::string& value) {
    change([&](Txn& txn) { txn.put(key, value); });
  }
  void erase(const std::string& key) {
    change([&](Txn& txn) { txn.erase(key); });
  }
  std::string firstKey(std::string_view prefix) { return keysOf(*view(), prefix).at(0); }
  void edit(InodeId inode, const std::function<void(KeptInode&)>& corrupt) {
    auto kept = findKept(*view(), inode).value();
    corrupt(kept);
    put(keptInodeKey(inode), encodeKeptInode(kept));
  }
};

struct Flaw {
  std::string_view found;
  std::function<void(Filled&)> make;
  bool losesPlain = false;
};

std::vector<Flaw> flaws() {
  const auto withReferences = [](uint32_t count) {
    return [count](Filled& fs) {
      fs.edit(fs.plain, [count](KeptInode& kept) { kept.references = count; });
    };
  };
  return {
      {"corrupt name in", [](Filled& fs) { fs.put(removedNameKey(fs.plainName), "x"); }, true},
      {"index of the trash", [](Filled& fs) { fs.erase(removedNameKey(fs.plainName)); }, true},
      {"not in the index", [](Filled& fs) { fs.erase(removalAgeKey(0, fs.plainName)); }},
      {"index of the trash", [](Filled& fs) { fs.put(removalAgeKey(9, fs.plainName), ""); }},
      {"has no kept inode", [](Filled& fs) { fs.erase(keptInodeKey(fs.linked)); }},
      {"corrupt or empty inode", [](Filled& fs) { fs.put(keptInodeKey(fs.plain), "x"); }, true},
      {"corrupt or empty inode",
       [](Filled& fs) { fs.edit(fs.plain, [](KeptInode& kept) { kept.record.clear(); }); }, true},
      {"wrong count of names", withReferences(0)},
      {"wrong count of names", withReferences(2)},
      {"both in the trash and outside",
       [](Filled& fs) {
         fs.put(keptInodeKey(fs.linked), encodeKeptInode(findKept(*fs.view(), fs.plain).value()));
       }},
      {"without a holder record", [](Filled& fs) { fs.erase(fs.firstKey(kKeptHoldersPrefix)); }},
      {"lacks these objects", [](Filled& fs) { fs.put(keptHolderKey(fs.plain, 1, fs.clone), ""); }},
      {"counted wrongly",
       [](Filled& fs) { fs.edit(fs.clone, [](KeptInode& kept) { kept.isCounted = true; }); }},
      {"notes on removals",
       [](Filled& fs) { fs.put(removalNotesKey(fs.linked), encodeRemovalNotes({})); }},
      {"wrong usage of the trash: user 0", [](Filled& fs) { fs.erase(trashUserKey(0)); }},
      {"user 9 on chain 3", [](Filled& fs) { fs.put(trashChainKey({3}, 9), encodeTrashBytes(1)); }},
      {"corrupt record", [](Filled& fs) { fs.put(fs.firstKey(kTrashChainsPrefix), "x"); }},
      {"corrupt record", [](Filled& fs) { fs.put("tn", "x"); }},
      {"objects in use", [](Filled& fs) { fs.put(garbageKey(fs.plain, 1), "layout"); }},
  };
}

TEST_CASE("each corruption of the trash is found and repaired without garbage", "[trash]") {
  for (const auto& flaw : flaws()) {
    Filled fs;
    flaw.make(fs);
    const auto problems = problemsOf(*fs.view());
    CAPTURE(flaw.found, problems);
    CHECK(std::ranges::any_of(problems, [&](const std::string& problem) {
      return problem.find(flaw.found) != std::string::npos;
    }));
    fs.repair();
    CHECK(!fs.view()->hasAny(kGarbagePrefix));
    CHECK(findKept(*fs.view(), fs.plain).has_value() == !flaw.losesPlain);
    CHECK(fs.restore(fs.cloneName, "clone") != kNoInode);
    fs.requireConsistent();
  }
}

TEST_CASE("the count of names in the trash continues where the check paused", "[trash]") {
  Filled fs;
  fs.edit(fs.plain, [](KeptInode& kept) { ++kept.references; });
  const auto view = fs.view();
  std::vector<std::string> problems;
  StoreCheck check(*view, [&](const auto& problem) { problems.push_back(problem.text); });
  uint64_t steps = 1;
  while (check.goOn(1)) ++steps;
  CHECK(steps > check.seen());
  CHECK(problems.size() == 1);
  CHECK(problems == problemsOf(*view));
}

TEST_CASE("a repair leaves a count of names that has changed since the check", "[trash]") {
  Filled fs;
  fs.edit(fs.linked, [](KeptInode& kept) { kept.references = 0; });
  const auto problems = damageOf(*fs.view());
  REQUIRE(problems.size() == 1);
  REQUIRE(fs.error(LinkOp{fs.linked, kRootInode, "another"}) == 0);
  fs.remove("another");
  fs.edit(fs.linked, [](KeptInode& kept) { kept.references = 2; });
  REQUIRE(fs.error(problems[0].mend) == 0);
  fs.requireConsistent();
}

}  // namespace trainfs::mds::trash_repair_test
