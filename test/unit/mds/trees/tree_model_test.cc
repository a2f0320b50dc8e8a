// Random trees are copied while they change, and are then compared, sealed and removed.
#include <functional>
#include <map>
#include <sstream>

#include "lib/cpp/long_form.h"
#include "lib/cpp/seed.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/clones.h"
#include "striping/layout.h"
#include "unit/mds/trees/tree_fixture.h"

namespace trainfs::mds::tree_model_test {

using Description = std::map<std::string, std::string>;  // by path

// It handles skipped entries as `tfs` does.
struct RandomTree : TreeFixture {
  test::Random& random;
  InodeId source = directory(kRootInode, "source"), target = directory(kRootInode, "target");
  InodeId links = directory(kRootInode, "links");
  std::vector<InodeId> folders{source};
  unsigned changesLeft = 0;  // that may still happen between two steps
  bool triesOtherCursors = false;

  explicit RandomTree(test::Random& chosen) : random(chosen) {
    folders.push_back(directory(source, "wide"));
    for (int count = 0; count < 500; ++count) add(anyFolder(), anyName());
    for (int count = 0; count < 300; ++count) change();
    for (int depth = 0; depth < 70; ++depth)
      folders.push_back(directory(depth == 0 ? source : folders.back(), "deep"));
    for (int count = 0; count < 300; ++count) add(anyFolder(), anyName());
  }

  InodeId anyFolder() {
    return folders[random.between(0, random.chance(50) ? 1 : folders.size() - 1)];
  }
  std::string anyName() { return "n" + std::to_string(random.between(0, 300)); }
  std::string anyNameIn(InodeId folder) {
    const auto entries = exists(folder) ? entriesOf(folder) : std::vector<DirEntry>();
    return entries.empty() ? anyName() : entries[random.between(0, entries.size() - 1)].name;
  }

  // Here and in change(), an operation that fails is as good as any other.
  void add(InodeId folder, const std::string& name) {
    const uint64_t kind = random.between(0, 9);
    const uint32_t type = kind == 0 ? S_IFDIR : kind == 1 ? S_IFLNK : kind == 2 ? S_IFIFO : S_IFREG;
    auto op = creation(folder, name, type | 0755);
    const bool hasObjects = kind > 6;
    if (type == S_IFLNK) op.target = anyName();
    if (type == S_IFREG && !hasObjects) op.layout = layoutOnMdt();
    op.writing = hasObjects;
    if (error(op, writer) != 0) return;
    if (type == S_IFDIR) folders.push_back(op.newInode);
    if (hasObjects)
      REQUIRE(error(ReportOp{op.newInode, 5000, 8192, now, {{0, 0}}}, writer) == 0);
    else if (type == S_IFREG)
      writeTo(op.newInode);
  }

  void writeTo(InodeId inode) {
    if (error(OpenWriteOp{inode}, writer) != 0) return;
    run(WriteOp{inode, random.between(0, 20), anyName()}, writer);
    REQUIRE(error(ReportOp{.inode = inode, .settings = attributes(inode).settings}, writer) == 0);
  }

  void change() {
    const InodeId folder = anyFolder(), other = anyFolder();
    const std::string name = anyNameIn(folder);
    const InodeId inode = at(folder, name);
    const uint64_t kind = inode == kNoInode ? 0 : random.between(0, 8);
    const auto number = static_cast<uint32_t>(random.between(0, 0777));
    if (kind == 0) add(folder, anyName());
    if (kind == 1) run(LinkOp{inode, other, anyName()});
    if (kind == 2) run(RenameOp{folder, name, other, anyName()});
    if (kind == 3) {
      run(RenameOp{.parent = folder,
                   .name = name,
                   .newParent = other,
                   .newName = anyNameIn(other),
                   .exchange = true});
    }
    if (kind == 4 && error(UnlinkOp{folder, name}) != 0) run(RmdirOp{folder, name});
    if (kind == 5) run(SetXattrOp{inode, "user.a" + std::to_string(number % 3), anyName()});
    if (kind == 6) run(SetAttrOp{.inode = inode, .mask = kSetMode, .mode = number});
    if (kind == 7) run(SetAttrOp{.inode = inode, .mask = kSetUid, .uid = number});
    if (kind == 8) writeTo(inode);
  }

  void listBelow(InodeId folder, const std::string& path, std::map<std::string, InodeId>& all) {
    for (const auto& entry : entriesOf(folder)) {
      all[path + entry.name] = entry.inode;
      if (S_ISDIR(entry.node.attributes.mode)) listBelow(entry.inode, path + entry.name + "/", all);
    }
  }
  std::map<std::string, InodeId> allBelow(InodeId top) {
    std::map<std::string, InodeId> all;
    listBelow(top, "", all);
    return all;
  }

  Description describe(InodeId top) {
    Description description;
    std::map<InodeId, std::string> firstNames;
    const auto state = view();
    for (const auto& [path, inode] : allBelow(top)) {
      const auto record = *findInode(*state, inode);
      const auto& of = record.attributes;
      std::ostringstream text;
      text << of.mode << ' ' << of.uid << ' ' << of.sizeBytes << ' ' << of.mtime.seconds << ' '
           << record.target << ' ' << dataOf(*state, inode) << ' '
           << firstNames.try_emplace(inode, path).first->second;
      for (const auto& [name, value] : xattrsOf(*state, inode)) text << ' ' << name << '=' << value;
      if (record.isRegular() && striping::anyExists(decodeLayoutOf(record)))
        text << ' ' << decodeLayoutOf(record).objectInode(inode).value;
      description[path] = text.str();
    }
    return description;
  }

  // The directory that has the last name of the path, or none.
  InodeId above(InodeId top, const std::string& path) {
    const size_t slash = path.find('/');
    if (slash == std::string::npos) return top;
    const InodeId next = at(top, path.substr(0, slash));
    return isFolder(next) ? above(next, path.substr(slash + 1)) : kNoInode;
  }
  static std::string lastName(const std::string& path) { return path.substr(path.rfind('/') + 1); }

  uint64_t tryOtherCursor(TreeStep step) {
    if (step.cursor.empty() || random.chance(20)) step.cursor.resize(17 * random.between(0, 3));
    for (char& byte : step.cursor)
      if (random.chance(3)) byte = static_cast<char>(random.between(0, 255));
    const auto page = take(step);
    REQUIRE(page.errnoOrZero() == 0);
    return page->totals.changes;
  }

  TreeTotals drive(TreeStep step, const std::function<void(const std::string&)>& onSkipped) {
    TreeTotals totals;
    do {
      for (; changesLeft != 0 && random.chance(60); --changesLeft) change();
      if (step.source != kNoInode && !exists(step.source)) return {.changes = 1};
      if (triesOtherCursors && random.chance(30)) totals.changes += tryOtherCursor(step);
      if (step.work != TreeWork::kCompare && random.chance(20))
        REQUIRE(take(step).errnoOrZero() == 0);  // its reply is lost
      const auto page = take(step);
      REQUIRE(page.errnoOrZero() == 0);
      totals += page->totals;
      if (!page->skipped.empty()) onSkipped(page->skipped);
      step.cursor = page->cursor;
    } while (!step.cursor.empty());
    return totals;
  }

  void discard(InodeId parent, const std::string& name) {
    const InodeId inode = at(parent, name);
    if (!isFolder(inode)) {
      run(UnlinkOp{parent, name});
      return;
    }
    REQUIRE(unmark(inode, kSealed) == 0);
    drive({.work = TreeWork::kRemove, .options = kRemovesSeals, .target = inode},
          [&](const std::string& path) { discard(above(inode, path), lastName(path)); });
    REQUIRE(error(RmdirOp{parent, name}) == 0);
  }

  TreeTotals copy(InodeId from, InodeId to) {
    TreeTotals totals;
    const auto onSkipped = [&](const std::string& path) {
      const std::string name = lastName(path);
      const InodeId parent = above(to, path), original = at(above(from, path), name);
      REQUIRE(parent != kNoInode);
      if (!isFolder(original) || !isFolder(at(parent, name))) {
        ++totals.changes;
        const bool isDeep = isFolder(original);
        discard(parent, name);
        if (!isDeep) return;
        directory(parent, name);
      }
      const InodeId clone = at(parent, name);
      totals += copy(original, clone);
      if (!exists(original)) return;
      const TreeAction finish{.kind = TreeAction::kTakeAttributes,
                              .source = original,
                              .inode = clone,
                              .mtime = attributes(original).mtime};
      REQUIRE(commit({finish}, kTreeAdministrator) == 0);
    };
    const auto own = drive({TreeWork::kCopy, kSealsFiles, from, to, links}, onSkipped);
    return totals += own;
  }

  // Returns the source as it was at the instant between the last two rounds.
  Description copyUntilItRests(unsigned changes) {
    changesLeft = changes;
    triesOtherCursors = true;
    TreeTotals last = copy(source, target);
    triesOtherCursors = false;
    for (int quietRounds = 0;; quietRounds += changesLeft == 0 ? 1 : 0) {
      REQUIRE(quietRounds < 5);
      auto between = describe(source);
      const TreeTotals next = copy(source, target);
      if (next.changes == 0 && next.digest == last.digest) {
        changesLeft = 0;
        return between;
      }
      last = next;
    }
  }

  // Counts the skipped entries, but enters the directories that are too deep for one walk.
  size_t differences(InodeId one, InodeId other) {
    size_t count = 0;
    drive({TreeWork::kCompare, kComparesTimes, one, other}, [&](const std::string& path) {
      const InodeId first = at(above(one, path), lastName(path));
      const InodeId second = at(above(other, path), lastName(path));
      const bool isDeep =
          std::ranges::count(path, '/') == 63 && isFolder(first) && isFolder(second);
      count += isDeep ? differences(first, second) : 1;
    });
    return count;
  }

  void seal(InodeId top) {
    drive({.work = TreeWork::kSeal, .target = top},
          [&](const std::string& path) { seal(at(above(top, path), lastName(path))); });
    REQUIRE(mark(top, kSealed) == 0);
  }
};

TEST_CASE("a tree that changes between steps is copied as it was at one instant", "[mds]") {
  SEEDED(random);
  for (uint64_t round = 0; round < test::longForm("TRAINFS_TREE_ROUNDS", 3); ++round) {
    RandomTree fs(random);
    const Description instant = fs.copyUntilItRests(random.between(0, 60));
    REQUIRE((fs.describe(fs.target) == instant));
    const Description rested = fs.copyUntilItRests(0);
    fs.discard(kRootInode, "links");
    CHECK(fs.differences(fs.source, fs.target) == 0);
    fs.seal(fs.target);
    for (const auto& [path, inode] : fs.allBelow(fs.target)) REQUIRE(fs.hasSeal(inode));
    CHECK(problemsOf(*fs.view()).empty());

    for (int count = 0; count < 50; ++count) fs.change();
    fs.file(fs.source, "added");
    CHECK(fs.differences(fs.source, fs.target) != 0);
    fs.discard(kRootInode, "source");
    CHECK((fs.describe(fs.target) == rested));
    CHECK(problemsOf(*fs.view()).empty());
    fs.discard(kRootInode, "target");
    CHECK(countInodes(*fs.view()) == 1);
    CHECK(problemsOf(*fs.view()).empty());
  }
}

TEST_CASE("the digest shows a directory that changes while the walk is in it", "[mds]") {
  TreeFixture fs;
  const InodeId source = fs.directory(kRootInode, "source"), inner = fs.directory(source, "inner");
  const InodeId linked = fs.file(inner, "linked");  // ends a page, without a scratch directory
  REQUIRE(fs.error(LinkOp{linked, kRootInode, "outside"}) == 0);
  TreeStep step{TreeWork::kCopy, 0, source, fs.directory(kRootInode, "target")};
  const auto first = fs.take(step);
  REQUIRE((first.ok() && first->skipped == "inner/linked"));
  step.cursor = first->cursor;
  uint64_t digest = fs.take(step)->totals.digest;
  CHECK(fs.take(step)->totals.digest == digest);
  for (const InodeId changed : {inner, source}) {
    REQUIRE(fs.error(SetAttrOp{.inode = changed, .mask = kSetMode, .mode = 0700}) == 0);
    const uint64_t next = fs.take(step)->totals.digest;
    CHECK(next != digest);
    digest = next;
  }
}

TEST_CASE("a plan stops where the store has changed since", "[mds]") {
  TreeFixture fs;
  const InodeId source = fs.directory(kRootInode, "source"), old = fs.file(source, "file");
  const InodeId target = fs.directory(kRootInode, "target");
  const auto copying = fs.plan({TreeWork::kCopy, 0, source, target}, kTreeAdministrator);
  const auto removal = fs.plan({.work = TreeWork::kRemove, .target = source}, kTreeAdministrator);
  REQUIRE(fs.error(OpenWriteOp{old}, fs.writer) == 0);
  CHECK(fs.commit(copying->actions, kTreeAdministrator) == kTreeHasChanged);
  CHECK(fs.entriesOf(target).empty());
  REQUIRE(fs.error(RenameOp{source, "file", kRootInode, "moved"}) == 0);
  const InodeId fresh = fs.file(source, "file");
  CHECK(fs.commit(removal->actions, kTreeAdministrator) == kTreeHasChanged);
  CHECK((fs.exists(old) && fs.exists(fresh)));
}

}  // namespace trainfs::mds::tree_model_test
