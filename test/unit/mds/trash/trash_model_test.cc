// Random histories of files. A model says which of them still have their objects.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/cpp/long_form.h"
#include "lib/cpp/seed.h"
#include "unit/mds/trash/trash_fixture.h"

namespace trainfs::mds::trash_model_test {

struct ModelFile {
  InodeId objects;  // the inode in their IDs
  int names = 1, removedNames = 0;
  bool isOpen = false, isDestroyed = false;
  InodeId restoredAs;

  bool isKept() const { return removedNames > 0 && !isDestroyed; }
  bool hasObjects() const { return names > 0 || isOpen || (isKept() && restoredAs == kNoInode); }
};

struct History : TrashFixture {
  using Place = std::pair<InodeId, std::string>;

  test::Random& random;
  InodeId below = directory(kRootInode, "below");
  std::map<InodeId, ModelFile> files;
  std::vector<std::pair<RemovedNameId, InodeId>> removed;

  explicit History(test::Random& source) : random(source) {}

  void step() {
    const Place place = anyPlace(), other = anyPlace();
    const InodeId here = at(place.first, place.second), there = at(other.first, other.second);
    identity.uid = random.between(0, 2);
    if (!removed.empty() && random.chance(15)) return purgeOne();
    if (random.chance(10)) return closeOne();
    if (here == kNoInode) return fill(place, there);
    if (random.chance(20))
      files.at(here).isOpen = true;
    else if (random.chance(10))
      REQUIRE(error(UnshareOp{here}) == 0);
    else if (there != kNoInode && there != here && random.chance(30))
      drop(RenameOp{other.first, other.second, place.first, place.second, false, false,
                    holdersFor(here)},
           place, here);
    else
      drop(UnlinkOp{place.first, place.second, holdersFor(here)}, place, here);
  }

  Place anyPlace() {
    return {random.chance(50) ? kRootInode : below, std::to_string(random.between(0, 3))};
  }
  Holders holdersFor(InodeId inode) {
    return files.at(inode).isOpen ? Holders{{inode, reader}} : Holders{};
  }
  std::pair<RemovedNameId, InodeId> takeRemoved() {
    std::swap(removed[random.between(0, removed.size() - 1)], removed.back());
    auto taken = std::move(removed.back());
    removed.pop_back();
    return taken;
  }

  void fill(const Place& place, InodeId other) {
    const auto& [parent, name] = place;
    if (!removed.empty() && random.chance(40)) return restoreOne(place);
    if (other == kNoInode || random.chance(20)) {
      const InodeId made = written(name, parent);
      files[made] = {.objects = made};
    } else if (random.chance(50)) {
      REQUIRE(error(LinkOp{other, parent, name}) == 0);
      ++files.at(other).names;
    } else {
      files[cloned(other, name, parent)] = {.objects = files.at(other).objects};
    }
  }

  void drop(Operation op, const Place& place, InodeId inode) {
    --files.at(inode).names;
    if (random.chance(15)) {
      REQUIRE(error(op) == 0);
      return;
    }
    removed.emplace_back(keep(std::move(op), place.first, place.second), inode);
    ++files.at(inode).removedNames;
  }

  void closeOne() {
    const auto open = std::ranges::find_if(files, [](auto& each) { return each.second.isOpen; });
    if (open == files.end()) return;
    open->second.isOpen = false;
    REQUIRE(error(ReleaseOp{open->first}, reader) == 0);
  }

  void purgeOne() {
    const auto [id, inode] = takeRemoved();
    auto& file = files.at(inode);
    const bool destroys = random.chance(30);
    act(destroys ? TrashAction::kDestroy : TrashAction::kPurge, id);
    file.isDestroyed |= destroys && file.names == 0 && !file.isOpen && file.restoredAs == kNoInode;
    --file.removedNames;
  }

  void restoreOne(const Place& place) {
    const auto [id, inode] = takeRemoved();
    InodeId latest = inode;
    while (files.at(latest).isKept() && files.at(latest).restoredAs != kNoInode)
      latest = files.at(latest).restoredAs;
    auto& source = files.at(latest);
    const InodeId restored = restore(id, place.second, place.first);
    if (source.names > 0) {
      REQUIRE(restored == latest);
      ++source.names;
    } else if (source.isKept()) {
      REQUIRE(restored > latest);
      source.restoredAs = restored;
      files[restored] = {.objects = source.objects};
    } else {
      REQUIRE(restored == kNoInode);
      purge(id);
    }
    --files.at(inode).removedNames;
  }

  void verify() {
    requireConsistent();
    std::set<InodeId> unused, outside, inside;
    for (const auto& entry : files) unused.insert(entry.second.objects);
    for (const auto& [inode, file] : files) {
      const bool isLive = file.names > 0 || file.isOpen;
      REQUIRE(exists(inode) == isLive);
      if (isLive) REQUIRE(layoutOf(inode).objectInode(inode) == file.objects);
      if (!file.hasObjects()) continue;
      unused.erase(file.objects);
      (isLive ? outside : inside).insert(file.objects);
    }
    REQUIRE(garbageSources() == unused);
    std::erase_if(inside, [&](InodeId objects) { return outside.contains(objects); });
    REQUIRE(bytesOnChains() == inside.size() * kSizeBytes);
  }
};

TEST_CASE("objects are garbage exactly when no file inside or outside the trash has them",
          "[trash]") {
  SEEDED(random);
  for (uint64_t round = test::longForm("TRAINFS_TRASH_ROUNDS", 6); round > 0; --round) {
    History history(random);
    for (int step = 0; step < 150; ++step) {
      history.step();
      history.verify();
    }
    while (!history.removed.empty()) history.purgeOne();
    history.verify();
    REQUIRE(history.isTrashEmpty());
  }
}

TEST_CASE("a trash that is corrupted at random is repaired without garbage", "[trash]") {
  SEEDED(random);
  for (uint64_t round = test::longForm("TRAINFS_TRASH_ROUNDS", 20); round > 0; --round) {
    History history(random);
    for (int step = 0; step < 60; ++step) history.step();
    const auto keys = keysOf(*history.view(), kTrashPrefix);
    if (keys.empty()) continue;
    const auto content = history.content();
    const auto garbageBefore = history.garbageSources();
    history.change([&](Txn& txn) {
      for (int i = 0; i < 4; ++i) {
        const auto& victim = keys[random.between(0, keys.size() - 1)];
        const auto& other = keys[random.between(0, keys.size() - 1)];
        if (victim[1] == other[1] || random.chance(30))
          txn.put(victim, content.at(other));
        else
          txn.erase(victim);
      }
    });
    history.repair();
    CHECK(std::ranges::includes(garbageBefore, history.garbageSources()));
  }
}

}  // namespace trainfs::mds::trash_model_test
