// Several users list, restore and empty the trash of a random tree, in short rounds. A model says
// what each of them finds. No name is used twice.
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "lib/cpp/long_form.h"
#include "lib/cpp/seed.h"
#include "mds/state/model/trash_keys.h"
#include "protocol/permissions.h"
#include "unit/mds/trash/walk_fixture.h"

namespace trainfs::mds::trash_walk_model_test {

struct ModelEntry {
  enum Record : uint8_t { kNone, kRemoved, kRestored };

  std::string path;
  ModelEntry* parent = nullptr;
  uint32_t mode = 0, owner = 0;
  std::vector<ModelEntry*> children = {};
  bool exists = true;
  Record record = kNone;
  uint64_t removal = 0;  // 0: it was never removed
  uint32_t remover = 0;
  bool wasPurged = false;

  bool hasNames() const {
    return std::ranges::any_of(children, [](const auto* each) { return each->record != kNone; });
  }
};

bool isWithin(const std::string& path, const std::string& top) {
  return top.empty() || path == top || path.starts_with(top + "/");
}

// One request, by the rules of docs/design/trash.md.
struct ModelWalk {
  TrashVerb verb;
  TrashRequest request;
  uint32_t uid = 0;
  std::vector<std::string> paths = {};  // that it has listed, restored or purged
  bool isPartial = false;

  // Each user has a group of its own, and an owner has all permissions.
  bool may(const ModelEntry& folder, uint32_t wanted) const {
    return uid == 0 || uid == folder.owner || (folder.mode & wanted) == wanted;
  }
  bool maySee(const ModelEntry& entry) const {
    const auto& folder = *entry.parent;
    if (uid == 0 || uid == entry.owner || uid == entry.remover || uid == folder.owner) return true;
    return (folder.mode & S_ISVTX) == 0 && may(folder, kMayWrite | kMayExecute);
  }
  bool matches(const ModelEntry& entry) const {
    return request.filter.removal == 0 || request.filter.removal == entry.removal;
  }

  void visit(ModelEntry& folder) {
    if (!may(folder, kMayExecute)) return;
    const bool isOnPath = !isWithin(folder.path, request.path);
    for (ModelEntry* entry : folder.children) {
      if (isOnPath && !isWithin(request.path, entry->path)) continue;
      const bool isKnown = isOnPath || may(folder, kMayRead);
      if (entry->removal == 0 && S_ISDIR(entry->mode) && isKnown) visit(*entry);
      if (entry->record != ModelEntry::kNone && (isKnown || maySee(*entry))) visitRemoved(*entry);
    }
  }

  void visitRemoved(ModelEntry& entry) {
    const bool isSelected = isWithin(entry.path, request.path) && maySee(entry) && matches(entry);
    const bool isTaken = isSelected && entry.record == ModelEntry::kRemoved;
    if (verb == TrashVerb::kRestore && isTaken && !bringBack(entry, true)) {
      isPartial = true;
      return;
    }
    if (S_ISDIR(entry.mode)) visit(entry);
    if (verb == TrashVerb::kEmpty) {
      if (!isSelected || entry.hasNames()) return;
      entry.record = ModelEntry::kNone;
      entry.wasPurged = isTaken;
    }
    if (!isTaken) return;
    paths.push_back(entry.path);
    if (verb == TrashVerb::kRestore) finishRestoring(entry);
  }

  bool bringBack(ModelEntry& entry, bool isSelected) {
    if (entry.exists) return true;
    constexpr uint32_t kMayAdd = kMayWrite | kMayExecute;
    entry.exists = maySee(entry) && bringBack(*entry.parent, false) &&
                   may(*entry.parent, kMayAdd) && (isSelected || may(entry, kMayAdd));
    return entry.exists;
  }

  void finishRestoring(ModelEntry& entry) {
    bool stays = S_ISDIR(entry.mode) && (entry.path == request.path || entry.hasNames());
    for (const ModelEntry* child : entry.children) {
      stays |= child->wasPurged;
      isPartial |= matches(*child) && (child->wasPurged || child->record == ModelEntry::kRemoved);
    }
    entry.record = stays ? ModelEntry::kRestored : ModelEntry::kNone;
  }
};

struct RandomTrash : TrashWalkFixture {
  static constexpr uint64_t kRemovals = 6;  // a directory notes them all

  test::Random& random;
  std::deque<ModelEntry> entries{ModelEntry{.mode = S_IFDIR | 0777}};
  bool hasPurged = false;

  explicit RandomTrash(test::Random& chosen) : random(chosen) {
    constexpr std::array<uint32_t, 7> kModes = {0777, 0777, 01777, 0755, 0733, 0711, 0700};
    std::vector<ModelEntry*> folders{&entries.front()};
    for (int count = 0; count < 80; ++count) {
      ModelEntry* parent = pick(folders);
      const TreeUser user = anyUser();
      auto& entry = entries.emplace_back(ModelEntry{
          .path = parent->path + (parent->path.empty() ? "n" : "/n") + std::to_string(count),
          .parent = parent,
          .mode = random.chance(30) ? S_IFDIR | pick(kModes) : S_IFREG | 0644U,
          .owner = user.identity.uid});
      parent->children.push_back(&entry);
      if (S_ISDIR(entry.mode)) folders.push_back(&entry);
      add(entry.path, entry.mode, user);
    }
    for (uint64_t removal = 1; removal <= kRemovals; ++removal) {
      const TreeUser user = anyUser();
      for (ModelEntry* top : {pick(folders), &anyEntry(), &anyEntry()}) {
        if (top->parent == nullptr || !top->exists) continue;
        remove(top->path, removal, user);
        noteRemoved(*top, removal, user.identity.uid);
      }
    }
  }

  template <typename Range>
  typename Range::value_type pick(const Range& all) {
    return all[random.between(0, all.size() - 1)];
  }
  TreeUser anyUser() {
    return pick(std::array{kTreeAdministrator, kTreeTenant, kTreeOwner, kTreeOwner, kTreeStranger});
  }
  ModelEntry& anyEntry() { return entries[random.between(0, entries.size() - 1)]; }

  static void noteRemoved(ModelEntry& entry, uint64_t removal, uint32_t remover) {
    if (!entry.exists) return;
    entry.exists = false;
    entry.record = ModelEntry::kRemoved;
    entry.removal = removal;
    entry.remover = remover;
    for (ModelEntry* child : entry.children) noteRemoved(*child, removal, remover);
  }

  void compare(TrashVerb verb, const TrashRequest& request, const TreeUser& user) {
    INFO("verb " << static_cast<int>(verb) << " of '" << request.path << "', removal "
                 << request.filter.removal << ", user " << user.identity.uid);
    surroundings = {};
    if (random.chance(50)) shortenPages();
    if (random.chance(50)) surroundings.isBusy = [this](InodeId) { return random.chance(15); };
    ModelWalk model{verb, request, user.identity.uid};
    model.visit(entries.front());
    std::ranges::sort(model.paths);
    if (verb == TrashVerb::kList) {
      REQUIRE(listPaths(request, user) == model.paths);
      return;
    }
    const TrashPage page = finish(partOf(verb, request, user));
    REQUIRE(page.done.files + page.done.directories == model.paths.size());
    hasPurged |= verb == TrashVerb::kEmpty && !model.paths.empty();
    if (model.isPartial) REQUIRE(!page.notices.empty());
    if (verb == TrashVerb::kEmpty || (user.isRoot() && !hasPurged)) REQUIRE(page.notices.empty());
    compareEntries();
  }

  void compareEntries() {
    std::vector<std::string> removed;
    for (const auto& entry : entries) {
      INFO(entry.path);
      if (entry.record == ModelEntry::kRemoved) removed.push_back(entry.path);
      const InodeId inode = find(entry.path);
      REQUIRE((inode != kNoInode) == entry.exists);
      if (!entry.exists) continue;
      const auto found = attributes(inode);
      REQUIRE((found.mode == entry.mode && found.uid == entry.owner));
    }
    std::ranges::sort(removed);
    REQUIRE(listPaths() == removed);
  }
};

TEST_CASE("users list, restore and empty the trash of a random tree as a model does", "[mds]") {
  SEEDED(random);
  for (uint64_t round = 0; round < test::longForm("TRAINFS_TRASH_ROUNDS", 10); ++round) {
    RandomTrash fs(random);
    for (int count = 0; count < 30; ++count) {
      const TrashRequest request{
          .path = random.chance(20) ? "" : fs.anyEntry().path,
          .filter = {random.chance(30) ? 0 : random.between(1, RandomTrash::kRemovals)}};
      const TreeUser user = fs.anyUser();
      fs.compare(TrashVerb::kList, request, user);
      fs.compare(random.chance(25) ? TrashVerb::kEmpty : TrashVerb::kRestore, request, user);
    }
    CHECK(problemsOf(*fs.view()).empty());
    fs.compare(TrashVerb::kRestore, {}, kTreeAdministrator);
    CHECK(fs.listPaths().empty());
    fs.compare(TrashVerb::kEmpty, {}, kTreeAdministrator);
    for (const auto prefix : {kRemovedNamesPrefix, kKeptInodesPrefix, kTrashUsersPrefix})
      CHECK(!fs.view()->hasAny(prefix));
    CHECK(problemsOf(*fs.view()).empty());
  }
}

}  // namespace trainfs::mds::trash_walk_model_test
