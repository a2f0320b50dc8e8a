// Listing, restoring and emptying the trash of one MDT.
#include <dirent.h>
#include <sys/stat.h>

#include <cerrno>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "mds/maintenance/trash/trash_cursor.h"
#include "mds/state/model/trash_keys.h"
#include "unit/mds/trash/walk_fixture.h"

namespace trainfs::mds::trash_walk_test {

constexpr uint32_t kFile = S_IFREG | 0644, kFolder = S_IFDIR | 0755;
using Paths = std::vector<std::string>;
using Notices = std::vector<std::tuple<int, std::string, uint64_t>>;

Notices noticesOf(const TrashPage& page) {
  Notices notices;
  for (const auto& notice : page.notices)
    notices.emplace_back(notice.kind, notice.path, notice.number);
  return notices;
}

Notices only(TrashNotice::Kind kind, const std::string& path, uint64_t number = 0) {
  return {{kind, path, number}};
}

auto describe(TrashWalkFixture& fs, const Paths& paths) {
  std::map<std::string, std::tuple<uint32_t, uint32_t, uint32_t, uint32_t, uint64_t, int64_t>> all;
  for (const auto& path : paths) {
    const auto is = fs.attributes(fs.find(path));
    all[path] = {is.mode, is.uid, is.gid, is.links, is.sizeBytes, is.mtime.seconds};
  }
  return all;
}

// ---- listing ----

TEST_CASE("the trash lists one line for each removal", "[mds]") {
  TrashWalkFixture fs;
  for (const char* path : {"a", "a/b", "a/b/c"}) fs.add(path, kFolder);
  fs.addWritten("a/b/c/data", 5000);
  fs.add("a/note", kFile);
  fs.remove("a/b", 7);
  fs.remove("a/note", 8);
  const auto page = fs.finish(fs.partOf(TrashVerb::kList, {.filter = {7}}, kTreeOwner));
  REQUIRE(page.lines.size() == 1);
  const auto& line = page.lines.front();
  CHECK((line.path == "a/b" && line.type == DT_DIR && line.uid == 1000 && line.node == "gpu1"));
  CHECK((line.counts.files == 1 && line.counts.directories == 2 && line.counts.bytes == 5000));
  CHECK(fs.listPaths({.path = "a/b/c"}) == Paths{"a/b/c", "a/b/c/data"});
  CHECK(fs.listPaths({.filter = {.sinceNs = line.lastNs + 1}}) == Paths{"a/note"});
  CHECK(fs.listPaths({.depthMax = 1}).empty());
  CHECK(fs.listPaths({.path = "a", .depthMax = 1}).size() == 4);
}

TEST_CASE("a walk gives away no name in a directory that the user may not list", "[mds]") {
  TrashWalkFixture fs;
  fs.add("home", S_IFDIR | 0711);
  for (int i = 0; i < 300; ++i) {
    const std::string path = "home/secret" + std::to_string(i);
    fs.addWritten(path, kMdtBytesMax);  // such files make a round short
    fs.remove(path, 1);
  }
  auto part = fs.partOf(TrashVerb::kList, {.path = "home"}, kTreeStranger);
  const auto first = fs.takeRound(part);
  REQUIRE((first.ok() && part.request.cursor.find("secret") != std::string::npos));
  CHECK(first->hasSecretCursor);
  CHECK(first->page.visited == 2);
  const auto rest = fs.finish(part);
  CHECK((rest.lines.empty() && rest.visited == 0));

  part = fs.partOf(TrashVerb::kList, {.path = "home"}, kTreeOwner);
  CHECK(!fs.takeRound(part)->hasSecretCursor);
}

TEST_CASE("a forged cursor opens no directory of the trash", "[mds]") {
  TrashWalkFixture fs;
  fs.add("closed", S_IFDIR | 0700);
  fs.add("closed/open", S_IFDIR | 0777);
  for (const char* path : {"closed/open/a", "closed/open/b"}) {
    fs.add(path, kFile);
    fs.remove(path, 1);
  }
  fs.shortenPages();
  auto owners = fs.partOf(TrashVerb::kList, {}, kTreeOwner);
  REQUIRE(fs.takeRound(owners).ok());
  const TrashRequest stolen{.cursor = owners.request.cursor};
  CHECK(fs.listPaths(stolen, kTreeOwner) == Paths{"closed/open/b"});
  CHECK(fs.listPaths(stolen, kTreeStranger).empty());
  CHECK(fs.restore(stolen, kTreeStranger).done.files == 0);
  CHECK(fs.purge(stolen, kTreeStranger).done.files == 0);

  const std::vector<TrashPosition> padded{{.phase = TrashPosition::kLive, .name = "padding"}};
  for (const auto& cursor : {encodeTrashCursor(padded), std::string("short")}) {
    auto part = fs.partOf(TrashVerb::kList, {.cursor = cursor}, kTreeOwner);
    CHECK(fs.takeRound(part).errnoOrZero() == EINVAL);
  }
}

TEST_CASE("the pages of a deep tree in the trash fit into a message", "[mds]") {
  TrashWalkFixture fs;
  const std::string name(kNameBytesMax, 'n');
  InodeId folder = kRootInode;
  for (int depth = 0; depth < 20; ++depth) folder = fs.makeFor(kTreeOwner, folder, name, kFolder);
  fs.remove(name, 1);
  CHECK(fs.listPaths().size() == 16);
  const auto page = fs.restore({.path = name, .filter = {1}});
  REQUIRE(page.notices.size() == 1);
  CHECK(page.notices.front().number == ENAMETOOLONG);
}

// ---- restoring ----

TEST_CASE("a removed tree comes back with its attributes and links", "[mds]") {
  TrashWalkFixture fs;
  fs.add("top", S_IFDIR | 0750);
  fs.add("top/inner", S_IFDIR | 0555);
  fs.add("top/empty", S_IFDIR | 01777);
  fs.add("top/pipe", S_IFIFO | 0600, kTreeStranger);
  const InodeId data = fs.addWritten("top/inner/data", 5000);
  REQUIRE(fs.error(SetXattrOp{.inode = data, .name = "user.origin", .value = "camera"}) == 0);
  fs.link("top/inner/data", "top/second");
  fs.add("outside", kFile);
  fs.link("outside", "top/shared");
  const Paths paths{"top",        "top/inner",  "top/empty", "top/pipe", "top/inner/data",
                    "top/second", "top/shared", "outside"};
  const auto before = describe(fs, paths);
  fs.remove("top", 1);
  SECTION("in one round") {}
  SECTION("in many rounds") {
    fs.surroundings.isBusy = [calls = 0](InodeId) mutable { return ++calls % 11 == 0; };
  }

  const auto page = fs.restore({.path = "top", .filter = {1}});
  CHECK(noticesOf(page).empty());
  CHECK((page.done.files == 4 && page.done.directories == 3));
  CHECK((describe(fs, paths) == before));
  CHECK(fs.find("top/second") == fs.find("top/inner/data"));
  CHECK(fs.find("top/shared") == fs.find("outside"));
  CHECK(*getxattr(*fs.view(), fs.find("top/second"), "user.origin") == "camera");
  CHECK(fs.listPaths().empty());
  CHECK(problemsOf(*fs.view()).empty());

  const auto again = fs.restore({.path = "top", .filter = {1}});
  CHECK((again.notices.empty() && again.done.files + again.done.directories == 0));
}

TEST_CASE("a restore overwrites nothing, and can go to another place", "[mds]") {
  TrashWalkFixture fs;
  fs.add("run", kFolder);
  fs.addWritten("run/model", 1);
  fs.remove("run/model", 1);
  fs.addWritten("run/model", 2);
  fs.remove("run", 2);
  fs.add("run", kFolder);
  const InodeId newest = fs.addWritten("run/model", 3);
  CHECK(noticesOf(fs.restore({.path = "run/model"})) == only(TrashNotice::kExists, "run/model"));
  CHECK(fs.find("run/model") == newest);

  CHECK(fs.restore({.path = "run/model", .to = "second"}).done.files == 1);
  CHECK(fs.attributes(fs.find("second")).sizeBytes == 2);
  CHECK(fs.restore({.path = "run", .to = "first", .filter = {1}}).done.files == 1);
  CHECK(fs.attributes(fs.find("first/model")).sizeBytes == 1);
}

TEST_CASE("a restore makes only the directories that its files need", "[mds]") {
  TrashWalkFixture fs;
  for (const char* path : {"a", "a/b", "a/other"}) fs.add(path, kFolder);
  fs.add("a/b/file", kFile);
  fs.add("a/b/foreign", kFile, kTreeStranger);
  fs.remove("a", 1);
  CHECK(noticesOf(fs.restore({.path = "a/b/foreign"}, kTreeStranger)) ==
        only(TrashNotice::kRefused, "a/b/foreign", EACCES));
  CHECK(fs.find("a") == kNoInode);
  CHECK(fs.restore({.path = "a/b/foreign", .to = "mine"}, kTreeStranger).done.files == 1);

  CHECK(fs.restore({.path = "a/b/file"}).notices.empty());
  CHECK((fs.find("a/b/file") != kNoInode && fs.find("a/other") == kNoInode));
  CHECK(fs.restore({.path = "a"}).notices.empty());
  CHECK(fs.listPaths().empty());
}

TEST_CASE("a partial restore is reported, also when it is repeated", "[mds]") {
  TrashWalkFixture fs;
  fs.add("top", kFolder);
  const InodeId inner = fs.add("top/inner", kFolder);
  fs.add("top/inner/old", kFile);
  Notices expected;
  SECTION("an entry was too new") {
    fs.minAgeSeconds = 60;
    fs.now.seconds += 60;
    fs.add("top/inner/new", kFile);
    fs.remove("top", 1);
    expected = only(TrashNotice::kIncomplete, "top/inner", 1);
  }
  SECTION("the directory was opted out") {
    REQUIRE(fs.mark(inner, kBypassesTrash) == 0);
    fs.remove("top", 1);
    expected = only(TrashNotice::kBypassed, "top/inner");
  }
  SECTION("its closing record has expired") {
    fs.remove("top", 1);
    const auto closing = parseRemovedNameKey(keysOf(*fs.view(), removedNamesPrefix(inner)).front());
    REQUIRE(fs.error(TrashOp{{{.kind = TrashAction::kPurge, .removed = *closing}}}) == 0);
    expected = only(TrashNotice::kExpired, "top/inner");
  }
  SECTION("the user may not see an entry, or not enter the directory") {
    const InodeId foreign = fs.add("top/foreign", kFolder, kTreeStranger);
    fs.add("top/foreign/file", kFile, kTreeStranger);
    SECTION("readable") {}
    SECTION("closed") {
      REQUIRE(fs.error(SetAttrOp{.inode = foreign, .mask = kSetMode, .mode = 0700}) == 0);
    }
    fs.remove("top", 1, kTreeAdministrator);
    expected = only(TrashNotice::kRefused, "top/foreign", EACCES);
  }
  for (int repeats = 0; repeats < 2; ++repeats)
    CHECK(noticesOf(fs.restore({.path = "top", .filter = {1}})) == expected);
  CHECK(fs.find("top/inner/old") != kNoInode);
}

TEST_CASE("a restore reports an entry that is purged while it is in the directory", "[mds]") {
  TrashWalkFixture fs;
  fs.add("top", kFolder);
  fs.add("top/first", kFile);
  const InodeId second = fs.add("top/second", kFile);
  fs.remove("top", 1);
  TrashRequest request{.path = "top"};
  SECTION("of any removal") {}
  SECTION("of one removal") {
    request.filter.removal = 1;
  }
  auto part = fs.partOf(TrashVerb::kRestore, request, kTreeOwner);
  fs.surroundings.isBusy = [second](InodeId inode) { return inode == second; };
  REQUIRE(fs.takeRound(part)->busy == second);
  fs.surroundings = {};
  REQUIRE(fs.purge({.path = "top/second"}).done.files == 1);
  CHECK(noticesOf(fs.finish(part)) == only(TrashNotice::kIncomplete, "top", 1));
}

TEST_CASE("a restore reports a tree that is purged whole while it is inside", "[mds]") {
  TrashWalkFixture fs;
  fs.add("top", kFolder);
  fs.add("top/below", kFolder);
  fs.add("top/below/first", kFile);
  const InodeId second = fs.add("top/below/second", kFile);
  fs.remove("top", 1);
  auto part = fs.partOf(TrashVerb::kRestore, {.path = "top", .filter = {.removal = 1}}, kTreeOwner);
  fs.surroundings.isBusy = [second](InodeId inode) { return inode == second; };
  REQUIRE(fs.takeRound(part)->busy == second);
  fs.surroundings = {};
  REQUIRE(fs.purge({.path = "top"}).done.files == 1);
  CHECK(noticesOf(fs.finish(part)) == only(TrashNotice::kExpired, "top"));
}

TEST_CASE("a restore stops at a quota, and continues later", "[mds]") {
  TrashWalkFixture fs;
  fs.add("top", kFolder);
  for (const char* path : {"top/a", "top/b", "top/c"}) fs.add(path, kFile);
  fs.remove("top", 1);
  REQUIRE(fs.error(SetQuotaOp{.id = 1000, .inodesHard = 2}) == 0);
  auto part = fs.partOf(TrashVerb::kRestore, {.path = "top"}, kTreeOwner);
  CHECK(fs.takeRound(part).errnoOrZero() == EDQUOT);
  CHECK(fs.listPaths() == Paths{"top", "top/b", "top/c"});
  REQUIRE(fs.error(SetQuotaOp{.id = 1000}) == 0);
  CHECK(fs.finish(part).notices.empty());
  CHECK(fs.entriesOf(fs.find("top")).size() == 3);
}

TEST_CASE("an old link in the trash does not reach a file that lived on", "[mds]") {
  TrashWalkFixture fs;
  fs.add("public", S_IFDIR | 0777);
  fs.add("private", S_IFDIR | 0700);
  fs.add("private/file", kFile);
  fs.link("private/file", "public/link");
  fs.remove("public/link", 1);
  SECTION("it exists") {}
  SECTION("it was removed later") {
    fs.remove("private/file", 2);
  }
  const TreeUser claimant{.identity = {2000, 2000, {}}, .isRestricted = true};
  for (const auto& user : {kTreeStranger, claimant, kTreeTenant})
    CHECK(noticesOf(fs.restore({.path = "public"}, user)) ==
          only(TrashNotice::kRefused, "public/link", EPERM));
  CHECK(fs.restore({.path = "public"}, kTreeOwner).done.files == 1);
}

// ---- emptying ----

TEST_CASE("emptying counts a directory only when it leaves the trash", "[mds]") {
  TrashWalkFixture fs;
  fs.add("top", kFolder);
  for (const char* path : {"top/early", "top/late"}) fs.add(path, kFile);
  fs.remove("top/early", 1);
  fs.remove("top", 2);
  const auto first = fs.purge({.filter = {2}});
  CHECK((first.done.files == 1 && first.done.directories == 0));
  CHECK(fs.listPaths() == Paths{"top", "top/early"});
  const auto second = fs.purge({.path = "top"});
  CHECK((second.done.files == 1 && second.done.directories == 1));
  CHECK(!fs.view()->hasAny(kRemovedNamesPrefix));
  CHECK(!fs.view()->hasAny(kKeptInodesPrefix));
}

TEST_CASE("only its owner purges a file that has another name in the trash", "[mds]") {
  TrashWalkFixture fs;
  fs.add("first", kFile);
  fs.link("first", "last");
  fs.remove("first", 1);
  fs.remove("last", 2);
  SECTION("the owner") {
    CHECK(fs.purge({.path = "first"}).notices.empty());
    CHECK(noticesOf(fs.restore({.path = "last"})) == only(TrashNotice::kExpired, "last"));
  }
  SECTION("others") {
    TreeUser user = kTreeStranger;
    SECTION("another user") {}
    SECTION("a restricted key that claims to be the owner") {
      user = {.identity = kTreeOwner.identity, .isRestricted = true};
    }
    CHECK(noticesOf(fs.purge({.path = "first"}, user)) == only(TrashNotice::kStillLinked, "first"));
    CHECK(fs.restore({.path = "last"}).done.files == 1);
  }
}

}  // namespace trainfs::mds::trash_walk_test
