// Directory totals on several MDTs, against a recount of their inodes.
#include <map>

#include "lib/cpp/seed.h"
#include "mds/state/accounting/totals.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/inodes.h"
#include "mdt_tree.h"

namespace trainfs::mds::totals_test {

constexpr uint16_t kMdts = 3;

// Does by direct calls what the leaders do in the background.
struct CountedTree : MdtTree {
  CountedTree() : MdtTree(kMdts) {}

  std::unique_ptr<View> viewAt(uint16_t mdt) { return store(mdt).snapshot(); }
  void raise(uint16_t mdt) {
    REQUIRE(apply(mdt, RaiseLevelOp{kLevelScale, kLevelScale}).error == 0);
  }
  void raiseAll() {
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt) raise(mdt);
  }

  // These return whether there was work.
  bool count(uint16_t mdt) {
    if (TotalsCursor(*viewAt(mdt)).isComplete()) return false;
    return apply(mdt, CountTotalsOp{}).error == 0;
  }
  bool pass(uint16_t mdt, size_t most = kTotalsPerCommandMax) {
    PassTotalsOp op;
    for (const auto& id : totalsIds(*viewAt(mdt), {TotalsKey::kUnpassed}, kEndOfShares, most))
      op.directories.push_back(id.first);
    return !op.directories.empty() && apply(mdt, op).error == 0;
  }
  std::vector<TotalsShare> shares(uint16_t from, uint16_t to, TotalsKey::Kind kind) {
    const auto view = viewAt(from);
    std::vector<TotalsShare> found;
    for (const auto& id :
         totalsIds(*view, {kind, firstShareOf(to)}, firstShareOf(to + 1), kTotalsPerCommandMax)) {
      const auto share = findTotals<OutgoingShare>(*view, {TotalsKey::kOutgoing, id}).value();
      found.push_back({id, kind == TotalsKey::kUnsent ? share.present : share.sent});
    }
    return found;
  }
  bool send(uint16_t from, uint16_t to) {
    if (const auto unsent = shares(from, to, TotalsKey::kUnsent); !unsent.empty())
      return apply(to, ReceiveTotalsOp{from, unsent}).error == 0 &&
             apply(from, AcknowledgeTotalsOp{unsent}).error == 0;
    if (shareDigest(*viewAt(from), TotalsKey::kSentDigest, to) ==
        shareDigest(*viewAt(to), TotalsKey::kReceivedDigest, from))
      return false;
    const auto all = shares(from, to, TotalsKey::kOutgoing);
    return apply(to, ReceiveTotalsOp{from, all, {}, kEndOfShares}).error == 0;
  }
  void rest() {
    for (int round = 0, work = 1; work != 0; ++round) {
      REQUIRE(round < 200);
      work = 0;
      for (uint16_t mdt = 0; mdt < kMdts; ++mdt) {
        work += static_cast<int>(count(mdt));
        work += static_cast<int>(pass(mdt));
        for (uint16_t to = 0; to < kMdts; ++to) work += static_cast<int>(send(mdt, to));
      }
    }
  }

  DirectoryTotals totals(InodeId directory) {
    const auto view = viewAt(directory.birthMdt());
    return visibleTotals(
        findInode(*view, directory).value(),
        findTotals<TotalsRecord>(*view, {TotalsKey::kDirectory, {directory, 0}}).value());
  }

  std::map<InodeId, DirectoryTotals> recount() {
    std::map<InodeId, InodeRecord> inodes;
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt)
      viewAt(mdt)->forEach(kInodesPrefix, [&](auto key, auto value) {
        const InodeId inode = inodeOfKey(key);
        if (inode.birthMdt() == mdt) inodes[inode] = decodeInode(inode, value);
      });
    std::erase_if(inodes, [](const auto& each) { return each.second.attributes.links == 0; });
    std::map<InodeId, DirectoryTotals> sums;
    const auto addFrom = [&](InodeId directory, const DirectoryTotals& totals) {
      for (size_t depth = 0; inodes.contains(directory) && depth <= inodes.size(); ++depth) {
        sums[directory] += totals;
        const auto& record = inodes.at(directory);
        if (directory == kRootInode || !inodes.contains(record.parent)) return;
        const auto& parent = inodes.at(record.parent);
        if ((parent.attributes.flags & kHasSnapshots) != 0 &&
            striping::hashOfCookie(record.place) == nameHash(parent.hashSeed, kSnapshotsName))
          return;
        directory = record.parent;
      }
    };
    for (const auto& [inode, record] : inodes) {
      const auto view = viewAt(inode.birthMdt());
      const auto& attributes = record.attributes;
      auto totals =
          totalsOfInode(attributes.mode, attributes.sizeBytes, (attributes.usedBytes + 511) / 512);
      totals.replicatedBytes = totals.regularBytes;
      totals.inUse = writersOf(*view, inode).empty() ? 0 : 1;
      addFrom(record.isDirectory() ? inode : record.parent, totals);
      for (const auto& key : keysOf(*view, linksPrefix(inode)))
        addFrom(placeOfLink(key).parent, {.furtherNames = 1});
    }
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt)
      for (const auto& key : keysOf(*viewAt(mdt), kHoldsPrefix))
        addFrom(parseHoldKey(key).second, {.inUse = 1});
    return sums;
  }
  void requireExact() {
    rest();
    for (const auto& [directory, wanted] : recount()) {
      INFO("directory " << directory.value);
      const auto found = totals(directory);
      for (const auto counter : kTotalsCounters) REQUIRE(found.*counter == wanted.*counter);
    }
  }
};

class RandomChanges {
 public:
  RandomChanges(CountedTree& tree, test::Random& random) : tree_(tree), random_(random) {
    for (uint16_t mdt = 0; mdt < kMdts; ++mdt) reopen(mdt);
  }

  void changeNames() {
    const auto first = path(), second = path();
    if (!hasParent(first) || !hasParent(second)) return;
    const uint16_t mdt = anyMdt();
    const auto kind = random_.between(0, 9);
    if (kind < 2) tree_.make(first, S_IFREG | 0644, 0);
    if (kind == 2 || kind == 3) tree_.make(first, S_IFDIR | 0755, mdt);
    if (kind == 4) tree_.link(first, second);
    if (kind == 5) tree_.remove(first, mdt == 0);
    if (kind == 6) tree_.spread(first, {mdt, static_cast<uint16_t>((mdt + 1) % kMdts)});
    if (kind > 6) tree_.rename(first, second, mdt == 0);
  }

  // An operation that does not suit the inode fails, and must then change nothing.
  void changeInode() {
    const auto name = path();
    const InodeId inode = tree_.at(name);
    if (inode == kNoInode) return;
    const uint16_t mdt = inode.birthMdt();
    const auto record = findInode(*tree_.viewAt(mdt), inode).value();
    const uint64_t bytes = random_.between(0, kGiB);
    const uint32_t marks = random_.chance(50) ? kAddMarks : kRemoveMarks;
    const std::vector<Operation> ops{
        SetAttrOp{.inode = inode, .mask = kSetSize, .sizeBytes = bytes},
        SetAttrOp{.inode = inode, .mask = marks, .flags = kHasSnapshots},
        OpenWriteOp{inode},
        ReportOp{.inode = inode,
                 .sizeBytes = bytes,
                 .usedBytes = bytes / 2,
                 .settings = record.attributes.settings},
        ReleaseOp{inode},
        HoldDirectoryOp{.directory = inode}};
    tree_.apply(mdt, ops[random_.between(0, ops.size() - 1)], sessions_[mdt]);
    if (random_.chance(5)) unlinkWhileOpen(name, record);
    if (random_.chance(5)) {
      tree_.apply(mdt, EndSessionOp{sessions_[mdt]});
      reopen(mdt);
    }
  }

  // Some of the background work, with lost acknowledgements, late requests and new counts.
  void propagate() {
    const uint16_t from = anyMdt(), to = anyMdt();
    tree_.pass(from, random_.between(1, 3));
    if (random_.chance(3)) tree_.apply(from, MendOp{.key = std::string(kTotalsPrefix)});
    if (from == to) return;
    if (random_.chance(20)) tree_.apply(to, late_[to]);
    const ReceiveTotalsOp op{from, tree_.shares(from, to, TotalsKey::kUnsent)};
    if (random_.chance(20)) late_[to] = op;
    if (tree_.apply(to, op).error != 0 || random_.chance(30)) return;
    changeInode();
    tree_.apply(from, AcknowledgeTotalsOp{op.shares});
  }

 private:
  uint16_t anyMdt() { return static_cast<uint16_t>(random_.between(0, kMdts - 1)); }
  std::string path() {
    static constexpr std::array kNames{"/a", "/b", "/.snapshots"};
    std::string path;
    for (int depth = 0; depth < 4 && (depth == 0 || random_.chance(60)); ++depth)
      path += kNames[random_.between(0, kNames.size() - 1)];
    return path;
  }
  bool hasParent(const std::string& path) {
    return tree_.at(path.substr(0, path.rfind('/'))) != kNoInode;
  }
  void reopen(uint16_t mdt) { sessions_[mdt] = {tree_.apply(mdt, OpenSessionOp{"test"}).value}; }
  void unlinkWhileOpen(const std::string& path, const InodeRecord& file) {
    const InodeId inode = file.attributes.inode;
    const uint16_t mdt = inode.birthMdt();
    const size_t slash = path.rfind('/');
    const InodeId parent = tree_.at(path.substr(0, slash));
    if (!file.isRegular() || parent.birthMdt() != mdt) return;
    tree_.apply(mdt, UnlinkOp{parent, path.substr(slash + 1), {{inode, sessions_[mdt]}}});
  }

  CountedTree& tree_;
  test::Random& random_;
  std::map<uint16_t, SessionId> sessions_;
  std::map<uint16_t, ReceiveTotalsOp> late_;  // by receiver
};

TEST_CASE("directory totals equal a recount once the tree rests", "[mds]") {
  SEEDED(random);
  CountedTree tree;
  RandomChanges changes(tree, random);
  const uint16_t restored = seed % kMdts;
  MemStore::Map older;
  for (int step = 1; step <= 2000; ++step) {
    INFO("step " << step);
    if (step % 50 == 0 && step / 50 <= kMdts) tree.raise((step / 50) - 1);
    changes.changeNames();
    changes.changeInode();
    if (random.chance(40)) changes.propagate();
    if (step == 1900) older = contentOf(*tree.viewAt(restored));
    if (step % 200 != 0) continue;
    tree.requireSound();
    tree.requireExact();
    tree.requireSound();
  }

  // A directory may now be its own ancestor on two MDTs, so only the shares are compared.
  const auto keys = keysOf(*tree.viewAt(restored), "");
  auto txn = tree.store(restored).begin();
  for (const auto& key : keys) txn->erase(key);
  for (const auto& [key, value] : older) txn->put(key, value);
  txn->commit();
  txn.reset();
  for (uint16_t from = 0; from < kMdts; ++from)
    for (uint16_t to = 0; to < kMdts; ++to) {
      for (int round = 0; round < 3; ++round) tree.send(from, to);
      CHECK(!tree.send(from, to));
    }
  tree.requireSound();
}

TEST_CASE("the count goes on in pages while the tree changes", "[mds]") {
  CountedTree tree;
  REQUIRE(tree.make("/d", S_IFDIR | 0755, 0) == 0);
  REQUIRE(tree.make("/e", S_IFDIR | 0755, 1) == 0);
  const auto file = [](int number) { return "/d/" + std::to_string(number); };
  // One transaction for all is faster.
  auto txn = tree.store(0).begin();
  const InodeId directory = lookup(*txn, kRootInode, "d")->attributes.inode;
  for (int i = 0; i < 2100; ++i) {
    const CreateOp op{.parent = directory,
                      .name = std::to_string(i),
                      .mode = S_IFIFO | 0644,
                      .newInode = nextInode(*txn)};
    REQUIRE(apply({.now = {1000, 0}, .op = op}, *txn).error == 0);
  }
  txn->commit();
  txn.reset();
  tree.raiseAll();
  int pages = 0;
  do {
    REQUIRE(tree.remove(file(pages), false) == 0);
    REQUIRE(tree.rename(file(2000 + pages), "/e/moved" + std::to_string(pages), false) == 0);
    REQUIRE(tree.link(file(1500 + pages), "/e/link" + std::to_string(pages)) == 0);
    tree.requireSound();
    ++pages;
  } while (tree.count(0));
  CHECK(pages == 3);
  tree.requireExact();
  CHECK(tree.totals(kRootInode).files == 2097);
  CHECK(tree.totals(tree.at("/e")).files == 3);
}

TEST_CASE("a file counts at its next name when the primary one goes", "[mds]") {
  CountedTree tree;
  tree.raiseAll();
  REQUIRE(tree.make("/a", S_IFDIR | 0755, 1) == 0);
  REQUIRE(tree.make("/b", S_IFDIR | 0755, 2) == 0);
  REQUIRE(tree.make("/a/file", S_IFREG | 0644, 0) == 0);
  REQUIRE(tree.link("/a/file", "/b/link") == 0);
  tree.rest();
  CHECK(tree.totals(tree.at("/b")).files == 0);
  CHECK(tree.totals(tree.at("/b")).furtherNames == 1);
  REQUIRE(tree.remove("/a/file", false) == 0);
  tree.rest();
  CHECK(tree.totals(tree.at("/a")).files == 0);
  CHECK(tree.totals(tree.at("/b")).files == 1);
  CHECK(tree.totals(kRootInode).furtherNames == 0);

  REQUIRE(tree.remove("/b/link", false) == 0);
  REQUIRE(tree.remove("/a", true) == 0);
  REQUIRE(tree.remove("/b", true) == 0);
  tree.rest();
  CHECK(keysOf(*tree.viewAt(0), kTotalsPrefix).size() == 1);  // the root's
  CHECK(!tree.viewAt(1)->hasAny(kTotalsPrefix));
  CHECK(!tree.viewAt(2)->hasAny(kTotalsPrefix));
}

TEST_CASE("fsck finds and repairs any lost or corrupt record of the totals", "[mds]") {
  const auto build = [](CountedTree& tree) {
    tree.raiseAll();
    REQUIRE(tree.make("/a", S_IFDIR | 0755, 1) == 0);
    REQUIRE(tree.make("/a/b", S_IFDIR | 0755, 1) == 0);
    REQUIRE(tree.make("/a/b/c", S_IFDIR | 0755, 2) == 0);
    tree.rest();
    REQUIRE(tree.make("/a/b/file", S_IFREG | 0644, 0) == 0);
  };
  CountedTree intact;
  build(intact);
  auto keys = keysOf(*intact.viewAt(1), kTotalsPrefix);
  REQUIRE(keys.size() == 7);
  keys.emplace_back(kTotalsCursorKey);
  for (const auto& key : keys) {
    CountedTree tree;
    build(tree);
    const bool isMark = key.starts_with(totalsPrefix(TotalsKey::kUnpassed));
    auto txn = tree.store(1).begin();
    if (isMark || key == kTotalsCursorKey || key.back() % 2 == 0)
      txn->erase(key);
    else
      txn->put(key, "corrupt");
    txn->commit();
    txn.reset();
    const auto problems = damageOf(*tree.viewAt(1));
    REQUIRE(problems.size() == 1);
    CHECK(problems[0].text == "wrong directory totals");
    REQUIRE(tree.apply(1, problems[0].mend).error == 0);
    tree.requireExact();
    tree.requireSound();
  }
}

TEST_CASE("a corrupt record of the totals fails no operation", "[mds]") {
  CountedTree tree;
  tree.raiseAll();
  auto txn = tree.store(0).begin();
  txn->put(totalsKey({TotalsKey::kDirectory, {kRootInode, 0}}), "corrupt");
  txn->commit();
  txn.reset();
  REQUIRE(tree.make("/file", S_IFREG | 0644, 0) == 0);
  CHECK(!TotalsCursor(*tree.viewAt(0)).isComplete());
  tree.requireExact();
}

TEST_CASE("the stored form of directory totals stays", "[mds]") {
  using namespace std::string_literals;
  const auto number = [](char low) { return low + std::string(7, '\0'); };
  const TotalsRecord record{.own = {.files = 2, .apparentBytes = 3},
                            .passed = {{{4}, 5}, true, {.inUse = 6}}};
  const auto bytes =
      "\1\5"s + number(2) + number(3) + "\0\0"s + number(4) + number(5) + "\1\x80" + number(6);
  CHECK(encodeTotals(record) == bytes);
  CHECK((decodeTotals<TotalsRecord>(bytes) == record));
  CHECK(encodeTotals(OutgoingShare{.sent = {.directories = 7}}) == "\1\0\2"s + number(7));
  CHECK(encodeTotals(IncomingShare{{.files = 7}, true}) == "\1\1"s + number(7) + "\1");
  CHECK(encodeTotals(ShareDigest{7}) == "\1"s + number(7));
  CHECK(totalsKey({TotalsKey::kIncoming, {{1}, 2}, 3}) ==
        "Ai\0\3\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\2"s);
}

}  // namespace trainfs::mds::totals_test
