#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <random>
#include <set>
#include <sstream>

#include "backup/plan/proof_sample.h"
#include "backup/plan/restore_errors.h"
#include "backup/plan/restore_plan.h"
#include "backup_formats/policy.h"
#include "backup_formats/quota_text.h"

namespace trainfs::restore_plan_test {

using namespace trainfs::backup;
using Kind = ManifestEntry::Kind;
using Paths = std::vector<std::string>;

ManifestEntry dir(std::string path, uint64_t inode) {
  return {.kind = Kind::kDirectory, .path = std::move(path), .inode = inode};
}
ManifestEntry file(std::string path, uint64_t inode, uint64_t bytes = 0) {
  return {.path = std::move(path), .inode = inode, .sizeBytes = bytes};
}
ManifestEntry linkTo(std::string path, uint64_t inode, std::string target) {
  return {
      .kind = Kind::kSymlink, .path = std::move(path), .inode = inode, .target = std::move(target)};
}
ManifestEntry lost(std::string path, uint64_t inode) {
  return {.kind = Kind::kMissing, .path = std::move(path), .inode = inode};
}

struct Backups {
  void add(uint32_t chain, int64_t seconds, const std::vector<ManifestEntry>& entries,
           const Paths& removed = {}) {
    std::stringstream manifest;
    std::stringstream removals;
    writeManifestHeader(manifest, {seconds, 0});
    writeManifestEntry(manifest, dir("", 1));
    for (const auto& entry : entries) writeManifestEntry(manifest, entry);
    for (const auto& path : removed) writeRemovedPath(removals, path);
    stored.add(chain, seconds, manifest, &removals);
  }

  void addVersion1(uint32_t chain, int64_t seconds, const std::vector<ManifestEntry>& entries) {
    std::stringstream manifest;
    manifest << "trainfs manifest 1" << '\0';
    for (const auto& entry : entries)
      manifest << static_cast<char>(entry.kind) << ' ' << entry.inode << " 0 0 0 0 0" << '\0'
               << entry.path << '\0' << '\0';
    stored.add(chain, seconds, manifest, nullptr);
  }

  // "PATH@BACKUP" for all but directories, sorted.
  std::string files(const Paths& paths = {}) const {
    const MergedTree tree(stored);
    const auto plan = planRestore(tree, paths, "/mnt/fs");
    std::set<std::string> found;
    for (NodeId id = 0; id < tree.size(); ++id)
      if (plan.isSelected[id] && !tree[id].isDirectory)
        found.insert(tree.pathOf(id) + "@" + std::to_string(tree.entryOf(id).backup));
    std::string text;
    for (const auto& each : found) text += (text.empty() ? "" : " ") + each;
    return text;
  }

  RestorePlan plan(const Paths& paths = {}) const {
    return planRestore(MergedTree(stored), paths, "/mnt/fs");
  }

  StoredEntries stored;
};

TEST_CASE("a delta removes paths of the earlier state, and then adds its entries") {
  Backups backups;
  backups.add(0, 1, {dir("a", 2), file("a/x", 3), file("b", 4), file("c", 5), file("d", 5)});
  backups.add(0, 2, {file("a/y", 7), dir("a", 6), file("b", 8)}, {"a", "d", "absent/name"});
  CHECK(backups.files() == "a/y@1 b@1 c@0");
}

TEST_CASE("older files follow renamed directories") {
  const uint32_t secondChain = GENERATE(0U, 1U);
  Backups backups;
  backups.add(0, 1, {dir("a", 2), file("a/x", 3), dir("a/b", 4), file("a/b/y", 5)});
  backups.add(secondChain, 2, {dir("a", 4), dir("a/b", 2)});
  CHECK(backups.files() == "a/b/x@0 a/y@0");
  CHECK(backups.files({"a/b"}) == "a/b/x@0");
  CHECK(backups.plan({"a/x"}).unknown == Paths{"a/x"});
}

TEST_CASE("the newest manifest gives all names of a file") {
  Backups backups;
  backups.add(0, 5, {file("new", 2), file("other", 2)});
  backups.add(1, 1, {file("old", 2), file("other", 2)});
  CHECK(backups.files() == "new@0 other@0");
}

TEST_CASE("an older entry of another class keeps its data when it loses its name") {
  Backups backups;
  backups.add(0, 1, {file("f", 2), dir("d", 3), file("d/x", 4), dir("m", 5), file("m/x", 6)});
  backups.add(1, 2, {file("f", 7), file("d", 8), dir("m", 9), file("m/y", 10)});
  CHECK(backups.files() == "d.older-3/x@0 d@1 f.older-2@0 f@1 m/x@0 m/y@1");
}

TEST_CASE("manifests of version 1 are merged by path") {
  Backups backups;
  backups.addVersion1(0, 1, {dir("", 1), dir("a", 2), file("a/x", 3), file("f", 4)});
  backups.add(1, 2, {dir("b", 2), file("b/y", 3), file("f", 9)});
  backups.stored.addSpecial(0, "fifo");
  CHECK(backups.files() == "a/x@0 b/y@1 f@1 fifo@0");
}

TEST_CASE("a path brings the targets of its symlinks") {
  Backups backups;
  backups.add(0, 1,
              {dir("m", 2), linkTo("m/a", 3, "../via/a"), linkTo("m/b", 4, "/mnt/fs/blobs/b"),
               linkTo("m/loop", 5, "loop"), linkTo("m/out", 6, "../../blobs/c"),
               linkTo("m/root", 7, "/blobs/c"), linkTo("via", 8, "blobs"), dir("blobs", 9),
               file("blobs/a", 10), file("blobs/b", 11), file("blobs/c", 12)});
  CHECK(backups.files({"m"}) == "blobs/a@0 blobs/b@0 m/a@0 m/b@0 m/loop@0 m/out@0 m/root@0 via@0");
}

TEST_CASE("only wanted entries count as lacking, until a later backup has them") {
  Backups backups;
  backups.add(0, 1, {dir("d", 2), file("d/x", 3), file("bad", 4), file("good", 5)});
  backups.add(0, 2, {lost("d", 2), lost("bad", 4)});
  CHECK(backups.plan().lacking == Paths{"d", "bad"});
  CHECK(backups.plan({"good", "d/x"}).lacking.empty());
  CHECK(backups.plan({"d/new"}).lacking == Paths{"d/new"});
  backups.add(0, 3, {dir("d", 2), file("bad", 4)});
  CHECK(backups.plan().lacking.empty());
  CHECK(backups.files() == "bad@2 d/x@0 good@0");
}

bool isIncluded(const std::vector<IncludeRule>& rules, const std::string& path) {
  bool result = false;
  for (const auto& [kind, top] : rules)
    if (path == top ? kind != IncludeRule::Kind::kExcludeChildren
                    : top.empty() || path.starts_with(top + "/"))
      result = kind == IncludeRule::Kind::kInclude;
  return result;
}

TEST_CASE("coarse rules still leave out a large superseded file") {
  Backups backups;
  std::vector<ManifestEntry> entries = {file("huge", 2, uint64_t{1} << 40)};
  Paths removed = {"huge"};
  for (int i = 0; i < 100; ++i) {
    entries.push_back(file(std::to_string(i), 10 + i, 100));
    if (i % 2 == 0) removed.push_back(std::to_string(i));
  }
  backups.add(0, 1, entries);
  backups.add(0, 2, {}, removed);
  const auto rules = includeRules(backups.stored, 0, backups.plan().isNeeded, 10);
  CHECK(rules.size() <= 10);
  CHECK(isIncluded(rules, "1"));
  CHECK_FALSE(isIncluded(rules, "huge"));
}

TEST_CASE("only an unchanged subtree is moved whole") {
  Backups backups;
  backups.add(0, 1, {dir("a", 2), file("a/x", 3), dir("b", 4), file("b/x", 5), file("b/y", 6)});
  backups.add(0, 2, {}, {"b/y"});
  const MergedTree tree(backups.stored);
  const auto plan = planRestore(tree, {}, "/");
  const auto isWhole = findWholeSubtrees(tree, plan, plan.isNeeded);
  CHECK(isWhole[tree.find(kRootNode, "a")]);
  CHECK_FALSE(isWhole[tree.find(kRootNode, "b")]);
}

TEST_CASE("contradictory manifests give a tree, and exact rules for it") {
  for (unsigned seed = 0; seed < 500; ++seed) {
    INFO("seed " << seed);
    std::mt19937 random(seed);
    const auto path = [&] {
      std::string text(1, "abc"[random() % 3]);
      while (random() % 2 == 0) text += std::string("/") + "abc"[random() % 3];
      return text;
    };
    Backups backups;
    for (uint32_t backup = 0; backup < 6; ++backup) {
      std::vector<ManifestEntry> entries(6);
      for (auto& entry : entries)
        entry = {static_cast<Kind>("dddffm"[random() % 6]), path(), random() % 12};
      backups.add(backup / 3, static_cast<int64_t>(random() % 5), entries, {path()});
    }
    const MergedTree tree(backups.stored);
    for (NodeId id = 1; id < tree.size(); ++id)
      REQUIRE((tree[id].parent < id && tree[tree[id].parent].isDirectory &&
               tree.find(tree[id].parent, tree[id].name) == id));
    const auto plan = planRestore(tree, {}, "/");
    for (uint32_t backup = 0; backup < 6; ++backup) {
      const auto& ids = backups.stored.manifests()[backup].entries;
      std::set<std::string> paths;
      for (const EntryId id : ids) paths.insert(backups.stored.pathOf(id));
      if (paths.size() != ids.size()) continue;  // no rule can tell two such entries apart
      const auto rules = includeRules(backups.stored, backup, plan.isNeeded);
      for (const EntryId id : ids)
        if (plan.isNeeded[id] || !backups.stored[id].isDirectory())
          REQUIRE(isIncluded(rules, backups.stored.pathOf(id)) == plan.isNeeded[id]);
    }
  }
}

TEST_CASE("saved quotas are read back, and nothing else is") {
  SavedQuotas quotas;
  quotas[2] = {60, 70, {{7, 1, UINT64_MAX, 3, 4}}};
  const auto text = formatSavedQuotas(quotas);
  CHECK(parseSavedQuotas(text) == quotas);
  CHECK_FALSE(parseSavedQuotas(""));
  CHECK_FALSE(parseSavedQuotas(text.substr(0, text.size() - 1)));
  CHECK_FALSE(parseSavedQuotas(text + "limit project -1 0 0 0 0\n"));
}

TEST_CASE("the sample of a proof is bounded") {
  ProofSample sample(1);
  sample.offer(0, dir("d", 2));
  CHECK(sample.take().empty());
  sample.offer(0, file("larger", 3, 3 * kProofBytesMax));
  sample.offer(0, file("large", 4, 2 * kProofBytesMax));
  CHECK(sample.take().at(0).entry.path == "large");
  for (int i = 0; i < 1000; ++i) sample.offer(0, file("f", 5 + i, kProofBytesMax / 4));
  CHECK(sample.take().size() == 4);
}

TEST_CASE("a proof is due after its interval") {
  CHECK(isProofDue(0, 100, 50));
  CHECK_FALSE(isProofDue(1000, 100, 1099));
  CHECK(isProofDue(1000, 100, 1100));
  CHECK(isProofDue(9000, 100, 1000));
  const auto secondsOf = [](const std::string& text) {
    return parsePolicy("source = '/m'\nprove-every = '" + text + "'\n[destination.d]\npath = '/b'")
        .policy.proveEverySeconds;
  };
  CHECK(secondsOf("2h") == 7200);
  CHECK_FALSE(isProofDue(0, secondsOf("never"), 1000));
}

TEST_CASE("each error of restic must match an entry") {
  Backups backups;
  backups.add(0, 1, {file("a\n\nb: c", 2), file("d", 3)});
  const auto affected = [&](const Paths& paths) {
    std::string output;
    for (const auto& path : paths) output += "ignoring error for " + path + ": read: failed\n";
    const auto errors = parseRestoreErrors(output + "Fatal: There were " +
                                           std::to_string(paths.size()) + " errors\n");
    const auto entries = entriesWithErrors(backups.stored, 0, errors);
    if (errors.empty() || !entries) return Paths{"?"};
    Paths found;
    for (const auto id : *entries) found.push_back(backups.stored.pathOf(id));
    return found;
  };
  CHECK(affected({"/data", "/data/a\n\nb: c", "/data/d"}) == Paths{"", "a\n\nb: c", "d"});
  for (const char* other :
       {"/data/device", "/database", "/manifest", "/data/d: x\nignoring error for /data/d"})
    CHECK(affected({"/data/d", other}) == Paths{"?"});
  CHECK(parseRestoreErrors("ignoring error for /data/d: failed\n").empty());
}

}  // namespace trainfs::restore_plan_test
