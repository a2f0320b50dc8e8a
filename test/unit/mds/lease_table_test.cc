#include "mds/coordination/leases/lease_table.h"
#include "mds/coordination/leases/shedding.h"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <list>
#include <map>
#include <numeric>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "lib/cpp/seed.h"

namespace trainfs::lease_table_test {

using namespace trainfs::mds;

constexpr SessionId kA{1}, kB{2}, kC{3};
constexpr InodeId kParent{9}, kDir{10}, kOther{11}, kFile{20}, kNewer{30};
constexpr auto kAnyTime = kj::origin<kj::TimePoint>();

Outdated data(InodeId inode, InodeId directory = kDir) {
  return {.names = {}, .inodes = {{inode, {directory}, true, false}}};
}
Outdated attributes(InodeId inode) {
  return {.names = {}, .inodes = {{inode, {kDir}, false, false}}};
}
Outdated name(const std::string& name, InodeId directory = kDir) {
  return {.names = {{directory, name}}, .inodes = {}};
}
// An entry of kDir comes or goes, and with it the data of `file`.
Outdated entry(const std::string& name, InodeId file = kNoInode) {
  Outdated outdated{.names = {{kDir, name}}, .inodes = {{kDir, {kParent}, false, false}}};
  if (file != kNoInode) outdated.inodes.push_back({file, {kDir}, true, true});
  return outdated;
}
using Recalls = std::vector<Recall>;
using Recalled = std::map<SessionId, Recalls>;

Recalled answerAll(LeaseTable& table) {
  Recalled recalled;
  auto& ledger = table.ledger();
  while (!ledger.empty()) {
    for (auto session : ledger.debtors()) {
      for (auto& recall : ledger.takeBatch(session, kAnyTime)) {
        ledger.answered(session, recall);
        recalled[session].push_back(recall);
      }
    }
  }
  return recalled;
}

// Runs a mutation from start to end, and returns what was recalled for it.
Recalled mutate(LeaseTable& table, SessionId by, const Outdated& outdated) {
  LeaseTable::Mutation mutation{.by = by};
  table.declare(mutation, outdated);
  Recalled recalled;
  while (table.revoke(mutation)) recalled.merge(answerAll(table));
  table.declare(mutation, {});
  return recalled;
}

// Sessions 1 to N, which have all looked at kDir and for a name in it.
struct LeasedCrowd {
  explicit LeasedCrowd(uint64_t size) : order(size) {
    std::iota(order.begin(), order.end(), 1);
    for (auto i : order) {
      table.keepInode({i}, kParent, kDir);
      table.keepName({i}, kDir, "absent", false);
    }
  }
  // One mutation per session: all at once, or each after the one before.
  void mutateAll(bool atOnce, const auto& outdated, const auto& after) {
    std::list<LeaseTable::Mutation> waiting;
    auto finish = [&] {
      answerAll(table);
      for (; !waiting.empty(); waiting.pop_front()) {
        while (table.revoke(waiting.front())) answerAll(table);
        after(waiting.front().by);
        table.declare(waiting.front(), {});
      }
    };
    for (auto i : order) {
      auto& mutation = waiting.emplace_back(LeaseTable::Mutation{.by = {i}});
      table.declare(mutation, outdated(i));
      table.revoke(mutation);
      if (!atOnce) finish();
    }
    finish();
  }
  uint64_t recallsEach() { return table.ledger().added() / order.size(); }
  uint64_t stepsEach() const { return table.index().steps() / order.size(); }

  LeaseTable table;
  std::vector<uint64_t> order;
};

TEST_CASE("what a session was granted is recalled from it, and from nobody else") {
  LeaseTable table;
  CHECK(table.keepInode(kA, kDir, kFile));
  CHECK(table.keepNames(kB, kDir));
  CHECK(mutate(table, kA, data(kFile)).empty());
  CHECK(mutate(table, kB, data(kNewer)).empty());
  CHECK(mutate(table, kB, data(kFile, kOther)).empty());
  CHECK(mutate(table, kB, name("a")).empty());
  CHECK(mutate(table, kB, data(kFile)) == Recalled{{kA, {{Kept::kData, kFile}}}});
  CHECK(mutate(table, kA, name("a")) == Recalled{{kB, {{Kept::kNames, kDir, "a"}}}});
}

TEST_CASE("what was recalled is not recalled again before it is granted again") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  CHECK(!mutate(table, kB, data(kFile)).empty());
  CHECK(mutate(table, kB, data(kFile)).empty());
  CHECK(table.keepInode(kA, kDir, kFile));
  CHECK(!mutate(table, kB, data(kFile)).empty());
}

TEST_CASE("a session whose attributes were recalled still caches the data") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  CHECK(mutate(table, kB, attributes(kFile)) == Recalled{{kA, {{Kept::kAttributes, kFile}}}});
  CHECK(mutate(table, kB, attributes(kFile)).empty());
  CHECK(mutate(table, kB, data(kFile)) == Recalled{{kA, {{Kept::kData, kFile}}}});
}

TEST_CASE("what one session is changing is granted to no other") {
  LeaseTable table;
  auto change = data(kFile);
  change.names = {{kDir, "a"}};
  LeaseTable::Mutation mutation{.by = kB};
  table.declare(mutation, change);
  CHECK(!table.keepInode(kA, kDir, kFile));
  CHECK(!table.keepNames(kA, kDir));
  CHECK(!table.keepName(kA, kDir, "a"));
  CHECK(table.keepName(kA, kDir, "b"));
  CHECK(table.keepInode(kA, kDir, kNewer));
  CHECK(table.keepInode(kB, kDir, kFile));
  table.declare(mutation, {});
  CHECK(table.keepInode(kA, kDir, kFile));
  CHECK(table.keepNames(kA, kDir));
}

TEST_CASE("a second mutation waits for the recall of the first, but not for its own session") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  const Recall recall{Kept::kData, kFile};
  CHECK(table.revoke({kB, data(kFile)}) == recall);
  CHECK(table.revoke({kC, attributes(kFile)}) == recall);
  CHECK(!table.revoke({kA, data(kFile)}));
  CHECK(!table.keepInode(kA, kDir, kFile));
  CHECK(answerAll(table) == Recalled{{kA, {recall}}});
}

TEST_CASE("a delegation whose inodes others keep changing is recalled as a whole") {
  LeaseTable table;
  const InodeId last{100 + LeaseTable::kRecallsInRowMax - 1};
  table.keepInode(kA, kDir, last);
  for (InodeId file{100}; file < last; ++file.value)
    CHECK(mutate(table, kB, attributes(file)).at(kA).size() == 1);
  table.revoke({kB, attributes(last)});
  CHECK(table.isLosingDirectory({kA, name("a")}));
  CHECK(!table.keepInode(kA, kDir, kFile));
  CHECK(table.revoke({kB, data(kFile)}) == Recall{Kept::kDirectory, kDir});
  answerAll(table);
  CHECK(table.size() == 0);
  CHECK(table.keepInode(kA, kDir, kFile));
}

TEST_CASE("names that others keep changing are recalled all at once, and files stay cached") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  table.keepNames(kA, kDir);
  for (uint32_t i = 1; i < LeaseTable::kRecallsInRowMax; ++i)
    CHECK(mutate(table, kB, name(std::to_string(i))).at(kA).front().name == std::to_string(i));
  CHECK(mutate(table, kB, name("last")) == Recalled{{kA, {{Kept::kNames, kDir}}}});
  CHECK(mutate(table, kB, name("a")).empty());
  CHECK(!mutate(table, kB, data(kFile)).empty());
  CHECK(table.keepName(kA, kDir, "a"));
  CHECK(!mutate(table, kB, name("a")).empty());
}

TEST_CASE("a session that may cache everything is asked for that once") {
  LeaseTable table;
  table.awaitReclaim(kA);
  table.mayKeepEverything(kA);
  CHECK(!table.reclaim(kA, {}));
  CHECK(mutate(table, kA, data(kFile)).empty());
  CHECK(mutate(table, kB, {}).empty());
  CHECK(mutate(table, kB, name("a")) == Recalled{{kA, {{Kept::kEverything, kNoInode}}}});
  CHECK(mutate(table, kB, name("a")).empty());
}

TEST_CASE("a session that has reclaimed is asked for what it reclaimed, and no more") {
  LeaseTable table;
  const InodeId newer{kFile.value + 1}, filled{kFile.value + 2};
  table.awaitReclaim(kA);
  CHECK(table.revoke({kB, name("a")}) == Recall{Kept::kEverything, kNoInode});
  REQUIRE(table.reclaim(kA, {{{kDir, kFile}, {kDir, kFile}}, {filled}}));
  CHECK(table.delegations(kA) == 1);
  CHECK(mutate(table, kB, name("a", kOther)).empty());
  CHECK(mutate(table, kB, data(newer)).empty());
  CHECK(mutate(table, kB, name("a")) == Recalled{{kA, {{Kept::kNames, kDir, "a"}}}});
  CHECK(mutate(table, kB, data(kFile)) == Recalled{{kA, {{Kept::kData, kFile}}}});
  table.revokePages(kB, filled);
  CHECK(table.pendingPages(kB, filled) == Recall{Kept::kData, filled});
}

TEST_CASE("pages that are filled during their recall are recalled again") {
  LeaseTable table;
  REQUIRE(table.fill(kA, kFile));
  table.revokePages(kB, kFile);
  auto sent = table.ledger().takeBatch(kA, kAnyTime);
  REQUIRE(table.fill(kA, kFile));
  table.revokePages(kB, kFile);
  table.ledger().answered(kA, sent.at(0));
  CHECK(table.pendingPages(kB, kFile));
  CHECK(answerAll(table) == Recalled{{kA, sent}});
}

TEST_CASE("a session that has ended caches and owes nothing") {
  LeaseTable table;
  table.keepInode(kA, kDir, kFile);
  table.revoke({kB, data(kFile)});
  table.mayKeepEverything(kA);
  table.drop(kA);
  CHECK(!table.revoke({kB, data(kFile)}));
  CHECK(table.size() == 0);
}

TEST_CASE("a full table delegates no further directory until it has shed some") {
  LeaseTable table(4);
  CHECK(table.keepNames(kA, kDir));
  CHECK(table.keepNames(kA, kOther));
  CHECK(!table.keepNames(kB, kDir));
  CHECK(table.keepInode(kA, kDir, kFile));
  table.awaitReclaim(kC);
  CHECK(!table.reclaim(kC, {{{kDir, kFile}}, {}}));
  table.shed(kA, 1);
  CHECK(answerAll(table).at(kA).at(0).what == Kept::kDirectory);
  CHECK(table.keepNames(kB, kDir));
}

TEST_CASE("the last part of a full table is for sessions that have few delegations") {
  LeaseTable table(320);
  REQUIRE(table.keepNames(kB, kDir));
  uint64_t granted = 0;
  while (table.keepNames(kA, {1000 + granted})) ++granted;
  CHECK(granted == 149);
  for (uint64_t i = 0; i < 10; ++i) CHECK(table.keepNames(kC, {5000 + i}));
  CHECK(table.size() == 320);
}

TEST_CASE("shedding spares the directories on a path, and those in use") {
  LeaseTable table;
  table.keepNames(kA, kDir);
  table.noteSubdirectory(kA, kDir);
  for (uint64_t i = 0; i < 200; ++i) table.keepNames(kA, {1000 + i});
  table.keepNames(kA, kOther);
  table.shed(kA, 100);
  answerAll(table);
  table.keepNames(kA, kOther);
  while (table.delegations(kA) > 2) {
    table.keepNames(kA, kOther);
    table.shed(kA, 1);
    const auto recalled = answerAll(table).at(kA).at(0).inode;
    REQUIRE((recalled != kDir && recalled != kOther));
  }
}

TEST_CASE("shedding levels the largest holders, a little at a time") {
  using Holdings = std::vector<Holding>;
  const Holdings holdings{{kC, 10}, {kA, 1000}, {kB, 990}};
  CHECK(planShedding(holdings, 4) == Holdings{{kA, 4}});
  CHECK(planShedding(holdings, 30) == Holdings{{kA, 20}, {kB, 10}});
  CHECK(planShedding(holdings, 900) == Holdings{{kA, 125}, {kB, 124}});
  CHECK(planShedding({{kA, 2}, {kB, 2}, {kC, 2}}, 2).size() == 2);
  CHECK(planShedding({}, 2).empty());
}

TEST_CASE("a contended directory is not delegated until it is quiet") {
  LeasedCrowd crowd(100);
  auto& table = crowd.table;
  table.keepInode(kA, kDir, kFile);
  CHECK(mutate(table, kA, entry("a")).size() == 99);
  CHECK(!table.contention().has(kDir));
  for (uint64_t i = 2; i < 6; ++i) mutate(table, {i}, entry(std::to_string(i)));
  REQUIRE(table.contention().has(kDir));
  CHECK(!table.keepNames(kA, kDir));
  CHECK(!table.keepName(kA, kDir, "absent", false));
  CHECK(!table.keepInode(kA, kParent, kDir));
  CHECK(!table.keepInode(kB, kDir, kFile, true));
  CHECK(table.keepInode(kA, kDir, kFile, true));
  CHECK(table.keepName(kA, kParent, "dir"));
  CHECK(table.keepName(kA, kDir, "a"));
  CHECK(mutate(table, {5}, entry("b")).empty());
  CHECK(mutate(table, {5}, entry("a")) == Recalled{{kA, {{Kept::kNames, kDir, "a"}}}});
  table.endPeriod();
  REQUIRE(table.contention().has(kDir));
  SECTION("nothing changes") {
    table.keepNames(kA, kDir);
  }
  SECTION("one client is left") {
    mutate(table, {5}, entry("c"));
  }
  table.endPeriod();
  CHECK(table.keepNames(kA, kDir));
  CHECK(table.keepInode(kA, kParent, kDir));
}

TEST_CASE("the work for one mutation of each session does not grow with their number") {
  SEEDED(random);
  LeasedCrowd crowd(500);
  auto& table = crowd.table;
  std::ranges::shuffle(crowd.order, std::mt19937_64(seed));
  auto fileOf = [](uint64_t i) { return InodeId{1000 + i}; };
  auto nothing = [](SessionId) {};
  for (bool atOnce : {false, true}) {
    DYNAMIC_SECTION("create and rename, at once: " << atOnce) {
      crowd.mutateAll(
          atOnce, [](uint64_t i) { return entry(std::to_string(i)); },
          [&](SessionId by) {
            table.noteNew(by, kDir, fileOf(by.value));
            table.keepInode(by, kDir, fileOf(by.value));
            table.keepName(by, kDir, std::to_string(by.value));
            table.keepInode(by, kParent, kDir);
          });
      crowd.mutateAll(
          atOnce, [&](uint64_t i) { return entry(std::to_string(i), fileOf(i)); }, nothing);
      CHECK(crowd.recallsEach() <= 6);
      CHECK(crowd.stepsEach() <= 10);
    }
    DYNAMIC_SECTION("unlink old files, at once: " << atOnce) {
      for (auto i : crowd.order) table.keepInode({i}, kDir, fileOf(i));
      crowd.mutateAll(
          atOnce, [&](uint64_t i) { return entry(std::to_string(i), fileOf(i)); }, nothing);
      CHECK(crowd.recallsEach() <= LeaseTable::kRecallsInRowMax + 8);
      CHECK(crowd.stepsEach() <= LeaseTable::kRecallsInRowMax + 12);
    }
  }
}

// Sessions that really cache what they are granted, and answer recalls late and in any order.
class LeaseModel {
 public:
  LeaseModel(test::Random& random, size_t trackedMax)
      : random_(random), table_(SIZE_MAX, trackedMax) {}

  void step() {
    const SessionId session{1 + pick(kSessions)};
    const auto choice = pick(100);
    if (choice < 30)
      grant(session);
    else if (choice < 45 && running_.size() < 6)
      start(session);
    else if (choice < 75)
      answer(session);
    else if (choice < 98)
      advance();
    else if (pick(20) == 0)
      table_.endPeriod();
    else if (pick(10) == 0)
      table_.shed(session, 1);
  }
  uint64_t admitted() const { return admitted_; }

 private:
  static constexpr uint64_t kSessions = 6, kItems = 12;
  uint64_t pick(uint64_t count) { return random_.between(0, count - 1); }
  // Directory D names the inodes D * 100 and up. 100 and 101 are directories themselves.
  InodeId anyDirectory() { return {pick(3) == 0 ? 1 : 100 + pick(2)}; }
  InodeId anyInode(InodeId directory) { return {directory.value * 100 + pick(kItems)}; }

  void grant(SessionId session) {
    const auto directory = anyDirectory(), inode = anyInode(directory);
    const auto text = std::to_string(pick(kItems));
    auto& cache = caches_[session];
    const auto what = pick(8);
    if (what == 0 && table_.keepNames(session, directory))
      for (uint64_t i = 0; i < kItems; ++i)
        cache.insert({Kept::kNames, directory, std::to_string(i)});
    if (what > 0 && what < 4 && table_.keepName(session, directory, text, pick(2) == 0))
      cache.insert({Kept::kNames, directory, text});
    if (what >= 4 && table_.keepInode(session, directory, inode, pick(4) == 0))
      cache.insert({{Kept::kData, inode}, {Kept::kAttributes, inode}});
  }

  void start(SessionId session) {
    const auto directory = anyDirectory();
    Outdated change{.names = {}, .inodes = {{anyInode(directory), {directory}, pick(2) == 0}}};
    if (pick(3) != 0) change.names = {{directory, std::to_string(pick(kItems))}};
    if (pick(40) == 0) change.names = {{directory, "", pick(2) == 0}};
    auto& mutation = running_.emplace_back(LeaseTable::Mutation{.by = session});
    table_.declare(mutation, change);
    table_.revoke(mutation);
  }

  // A client forgets when the recall arrives. What it is granted before it answers stays.
  void answer(SessionId session) {
    auto& calls = calls_[session];
    if (!calls.empty() && pick(2) == 0) {
      std::swap(calls[pick(calls.size())], calls.back());
      for (auto& recall : calls.back()) table_.ledger().answered(session, recall);
      calls.pop_back();
    } else if (auto batch = table_.ledger().takeBatch(session, kAnyTime); !batch.empty()) {
      for (auto& recall : batch)
        std::erase_if(caches_[session], [&](auto& item) { return covers(recall, item); });
      calls.push_back(batch);
    }
  }

  static bool covers(const Recall& recall, const Recall& item) {
    if (item.what == Kept::kNames)
      return item.inode == recall.inode &&
             (recall.what == Kept::kDirectory ||
              (recall.what == Kept::kNames && (recall.name.empty() || recall.name == item.name)));
    if (recall.what == Kept::kDirectory) return item.inode.value / 100 == recall.inode.value;
    return item.inode == recall.inode && (recall.what == Kept::kData || recall.what == item.what);
  }

  void advance() {
    if (running_.empty()) return;
    auto at = std::next(running_.begin(), static_cast<ptrdiff_t>(pick(running_.size())));
    if (!at->admitted) {
      table_.admit(*at, !table_.revoke(*at) && !table_.isLosingDirectory(*at));
      return;
    }
    ++admitted_;
    Recalls stale;
    for (auto& [directory, text, whole] : at->outdated.names)
      stale.push_back({whole ? Kept::kDirectory : Kept::kNames, directory, text});
    for (auto& changed : at->outdated.inodes)
      stale.push_back({changed.data ? Kept::kData : Kept::kAttributes, changed.inode});
    for (auto& [session, cache] : caches_)
      for (auto& recall : stale)
        if (session != at->by)
          REQUIRE(std::ranges::none_of(cache, [&](auto& item) { return covers(recall, item); }));
    table_.declare(*at, {});
    running_.erase(at);
  }

  test::Random& random_;
  LeaseTable table_;
  std::map<SessionId, std::set<Recall>> caches_;
  std::map<SessionId, std::vector<Recalls>> calls_;
  std::list<LeaseTable::Mutation> running_;
  uint64_t admitted_ = 0;
};

TEST_CASE("no session caches what another one changes") {
  SEEDED(random);
  for (size_t trackedMax : {size_t{16}, DelegationIndex::kTrackedMax}) {
    LeaseModel model(random, trackedMax);
    for (int step = 0; step < 30'000; ++step) model.step();
    CHECK(model.admitted() > 100);
  }
}

TEST_CASE("the index tracks a limited number of items and holders") {
  DelegationIndex index(100);
  for (uint64_t i = 1; i <= 1000; ++i) {
    index.obtain({i}, kDir);
    index.grantInode({i}, kDir, {100 + i % 7}, true);
    index.grantName({i}, kDir, std::to_string(i), true);
    REQUIRE(index.tracked() <= 100);
  }
  auto cachers = index.takeName(kA, kDir, "2");
  CHECK(std::ranges::count(cachers.presumed, kB) == 1);
}

}  // namespace trainfs::lease_table_test
