// Several replicas of an MDT over a network that the test holds, with a clock that moves when it
// says so: who leads, what survives whom, and that nobody answers who may be replaced already.
#include <kj/async-io.h>
#include <kj/timer.h>
#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <functional>
#include <memory>
#include <set>
#include <string>

#include "lib/cpp/long_form.h"
#include "lib/cpp/mem_replica.h"
#include "lib/cpp/mem_store.h"
#include "lib/cpp/seed.h"

namespace trainfs::replicas_test {

using namespace trainfs::mds;
using trainfs::test::Random;

constexpr uint64_t kSchedulesShort = 15;
constexpr kj::Duration kStep = 5 * kj::MILLISECONDS;

class Replicas {
 public:
  struct Node final : ReplicaPeers {
    Node(Replicas& all, Member self, const Members& first) : all(all), self(std::move(self)) {
      auto txn = store->begin();
      if (first.empty()) {
        formatReplica(*txn, "trainfs", 0, {1, 0});
      } else {
        format(*txn, "trainfs", 0, {1, 0});
        setMembers(*txn, kFirstPosition.index, encodeMembers(first));
        setPosition(*txn, kFirstPosition);
      }
      txn->commit();
      storage = std::make_unique<MemReplicaStorage>(*store);
    }
    void start() {
      replica = std::make_unique<Replica>(
          *storage, *this, all.timer, all.timer,
          Replica::Options{.self = self,
                           .seed = static_cast<uint32_t>(all.random.between(1, 1u << 30)),
                           .startWait = all.startWait});
    }
    void kill() { replica = nullptr; }
    // As trainfs-mds does it, at once.
    void copyFrom(Node& source) {
      replica = nullptr;
      auto vote = storage->vote();
      auto marks = storage->marks;
      storage = nullptr;
      store = std::make_unique<MemStore>();
      auto txn = store->begin();
      source.store->snapshot()->scan("", "", [&](std::string_view key, std::string_view value) {
        txn->put(key, value);
        return true;
      });
      txn->commit();
      storage = std::make_unique<MemReplicaStorage>(*store);
      storage->saveVote(vote);
      storage->marks = marks;
      start();
    }
    void send(const Member& to, ReplicaLetter letter) override {
      all.carry(self.id, to.id, letter);
    }
    std::string describe() {
      auto text = "replica " + std::to_string(self.id) + ": ";
      if (replica == nullptr) return text + "killed";
      return text + (replica->isServing() ? "serves" : "follows") + ", term " +
             std::to_string(replica->term()) + ", applied " +
             std::to_string(replica->appliedIndex()) + ", log to " +
             std::to_string(storage->lastIndex()) + ", names " + std::to_string(names());
    }
    size_t names() {
      auto page = readdir(*store->snapshot(), kRootInode, 0, 1000);
      return page ? page->entries.size() : 0;
    }

    Replicas& all;
    const Member self;
    std::unique_ptr<MemStore> store = std::make_unique<MemStore>();
    std::unique_ptr<MemReplicaStorage> storage;
    std::unique_ptr<Replica> replica;
  };

  explicit Replicas(uint64_t count, uint64_t seed = 1) : random(seed) {
    for (uint64_t id = 1; id <= count; ++id) members.push_back(member(id));
    for (auto& one : members) add(one, members);
  }
  ~Replicas() { nodes.clear(); }
  static Member member(uint64_t id) { return {.id = id, .address = "mds" + std::to_string(id)}; }
  Node& add(const Member& self, const Members& first = {}) {
    nodes.push_back(std::make_unique<Node>(*this, self, first));
    nodes.back()->start();
    return *nodes.back();
  }

  // From one to another letters keep their order.
  void carry(ReplicaId from, ReplicaId to, const ReplicaLetter& letter) {
    if (cut.contains({from, to}) || random.chance(lossPercent)) return;
    auto& last = lastArrival[{from, to}];
    auto now = timer.now() - kj::origin<kj::TimePoint>();
    last = kj::max(last, now + random.between(0, 3) * kj::MILLISECONDS + delays[to]);
    tasks.add(timer.afterDelay(last - now).then([this, to, letter] {
      for (auto& node : nodes)
        if (node->self.id == to && node->replica != nullptr) node->replica->receive(letter);
    }));
  }
  void isolate(ReplicaId id) {
    for (auto& node : nodes) cut.insert({id, node->self.id}), cut.insert({node->self.id, id});
  }

  void advance(kj::Duration duration) {
    for (auto end = timer.now() + duration; timer.now() < end;) {
      timer.advanceTo(timer.now() + kStep);
      io.waitScope.poll();
      requireOneAnswers();
      for (auto& node : nodes) copyIfNeeded(*node);
    }
  }
  void until(const std::function<bool()>& condition) {
    for (int step = 0; step < 12'000 && !condition(); ++step) advance(kStep);
    for (auto& node : nodes) UNSCOPED_INFO(node->describe());
    REQUIRE(condition());
  }
  // Of those that serve, the one with the latest term; it begins to, if it has just been elected.
  Node* leader() {
    Node* found = nullptr;
    for (auto& node : nodes) {
      if (node->replica == nullptr) continue;
      if (!node->replica->isServing() && !node->replica->serve()) continue;
      if (found == nullptr || node->replica->term() > found->replica->term()) found = node.get();
    }
    return found;
  }
  Node& awaitLeader() {
    until([&] { return leader() != nullptr; });
    return *leader();
  }
  kj::Promise<Outcome> make(Node& node, const std::string& name) {
    return node.replica->append({.now = {5, 0},
                                 .op = CreateOp{.parent = kRootInode,
                                                .name = name,
                                                .mode = S_IFDIR | 0755,
                                                .newInode = {100 + made++}}});
  }

  kj::AsyncIoContext io = kj::setupAsyncIo();
  kj::TimerImpl timer{kj::origin<kj::TimePoint>() + 1000 * kj::SECONDS};
  Random random;
  Members members;
  std::set<std::pair<ReplicaId, ReplicaId>> cut;  // from, to
  unsigned lossPercent = 0;
  std::chrono::seconds startWait{0};
  std::map<ReplicaId, kj::Duration> delays;  // of all that is sent to it
  bool copies = true;                        // of whole stores
  std::map<std::pair<ReplicaId, ReplicaId>, kj::Duration> lastArrival;
  uint64_t made = 0;
  std::vector<std::unique_ptr<Node>> nodes;

 private:
  struct Errors final : kj::TaskSet::ErrorHandler {
    void taskFailed(kj::Exception&& e) override { FAIL(kj::str(e).cStr()); }
  };
  // Whoever would answer a question at once must know all that was answered before.
  void requireOneAnswers() {
    size_t answering = 0;
    for (auto& node : nodes)
      if (node->replica != nullptr && node->replica->isServing())
        answering += node->replica->confirm().poll(io.waitScope);
    REQUIRE(answering <= 1);
  }
  void copyIfNeeded(Node& node) {
    if (!copies || node.replica == nullptr || !node.replica->copyFrom()) return;
    for (auto& source : nodes)
      if (source->self.id == node.replica->copyFrom()->id && source->replica != nullptr)
        return node.copyFrom(*source);
    node.start();  // it cannot be had
  }

  Errors errors;
  kj::TaskSet tasks{errors};
};

TEST_CASE("what one of three replicas has answered the next leader has") {
  Replicas all(3);
  auto& first = all.awaitLeader();
  for (int i = 0; i < 10; ++i) {
    auto made = all.make(first, "d" + std::to_string(i));
    all.until([&] { return made.poll(all.io.waitScope); });
    CHECK(made.wait(all.io.waitScope).error == 0);
  }
  all.isolate(first.self.id);
  auto late = all.make(first, "late");
  all.until([&] { return all.leader() != nullptr && all.leader() != &first; });
  CHECK(all.leader()->names() == 10);
  all.until([&] { return !first.replica->isServing(); });
  CHECK(kj::runCatchingExceptions([&] { late.wait(all.io.waitScope); }) != nullptr);

  all.cut.clear();
  auto& second = *all.leader();
  auto made = all.make(second, "after");
  all.until([&] { return first.names() == 11; });
  CHECK(made.wait(all.io.waitScope).error == 0);
  CHECK(!lookup(*first.store->snapshot(), kRootInode, "late").ok());
}

TEST_CASE("what a leader did not find never happens after all") {
  Replicas all(3);
  auto& first = all.awaitLeader();
  auto made = all.make(first, "d");
  all.until([&] { return made.poll(all.io.waitScope); });
  all.advance(1 * kj::SECONDS);  // everybody knows that it counts
  all.isolate(first.self.id);
  auto late = all.make(first, "late");
  all.until([&] { return all.leader() != nullptr && all.leader() != &first; });
  auto& second = *all.leader();
  CHECK(second.names() == 1);

  // Of the other two, only the first leader has the late one.
  all.cut.clear();
  all.isolate(second.self.id);
  all.until([&] { return all.leader() != nullptr && all.leader() != &second; });
  CHECK(all.leader()->names() == 1);
}

TEST_CASE("leading is handed over without waiting for an election") {
  Replicas all(3);
  auto& first = all.awaitLeader();
  all.advance(1 * kj::SECONDS);
  auto begin = all.timer.now();
  REQUIRE(first.replica->handOver(0));
  all.until([&] { return all.leader() != nullptr && all.leader() != &first; });
  CHECK(all.timer.now() - begin < 500 * kj::MILLISECONDS);
}

TEST_CASE("who asks one to lead that does not answer refuses nothing, and goes on as before") {
  Replicas all(3);
  auto& first = all.awaitLeader();
  all.advance(1 * kj::SECONDS);
  ReplicaId chosen = first.self.id == 1 ? 2 : 1;
  all.isolate(chosen);
  REQUIRE(first.replica->handOver(chosen));
  auto made = all.make(first, "meanwhile");
  CHECK(!first.replica->confirm().poll(all.io.waitScope));
  all.until([&] { return made.poll(all.io.waitScope); });
  CHECK(made.wait(all.io.waitScope).error == 0);
  CHECK(first.replica->isServing());
  all.advance(100 * kj::MILLISECONDS);
  CHECK(first.replica->confirm().poll(all.io.waitScope));
}

TEST_CASE("nobody is asked to lead who does not answer") {
  Replicas all(3);
  auto& first = all.awaitLeader();
  ReplicaId lost = first.self.id == 1 ? 2 : 1;
  all.isolate(lost);
  all.advance(5 * kj::SECONDS);
  CHECK(!first.replica->handOver(lost));
  REQUIRE(first.replica->handOver(0));
  all.until([&] { return all.leader() != nullptr && all.leader() != &first; });
  CHECK(all.leader()->self.id != lost);
}

TEST_CASE("a replica gets the log before it gets a vote, and one that is removed is not missed") {
  Replicas all(1);
  auto& first = all.awaitLeader();
  for (uint64_t id : {2, 3}) {
    auto& next = all.add(Replicas::member(id), {Replicas::member(1)});
    auto changed = all.members;
    changed.push_back({.id = id, .address = next.self.address, .role = Member::Role::kStandby});
    auto standby = first.replica->changeMembers(changed);
    all.until([&] { return standby.poll(all.io.waitScope); });
    standby.wait(all.io.waitScope);
    auto caughtUp = first.replica->caughtUp(id);
    all.until([&] { return caughtUp.poll(all.io.waitScope); });
    REQUIRE(caughtUp.wait(all.io.waitScope));
    changed.back().role = Member::Role::kVoter;
    auto voter = first.replica->changeMembers(changed);
    all.until([&] { return voter.poll(all.io.waitScope); });
    voter.wait(all.io.waitScope);
    all.members = changed;
  }
  auto made = all.make(first, "d");
  all.until([&] { return all.nodes[1]->names() == 1 && all.nodes[2]->names() == 1; });
  CHECK(made.wait(all.io.waitScope).error == 0);

  auto fewer = all.members;
  fewer.erase(fewer.begin() + 1);
  auto removed = first.replica->changeMembers(fewer);
  all.until([&] { return removed.poll(all.io.waitScope); });
  removed.wait(all.io.waitScope);
  all.nodes[1]->kill();
  all.advance(5 * kj::SECONDS);
  CHECK(first.replica->isServing());
}

TEST_CASE(
    "whatever is cut, late, lost or killed, one replica answers, and knows what was answered") {
  uint64_t schedules = trainfs::test::longForm("TRAINFS_SCHEDULES", kSchedulesShort);
  uint64_t first = trainfs::test::testSeed();
  for (uint64_t seed = first; seed < first + schedules; ++seed) {
    INFO("replay with TRAINFS_SCHEDULES=1 TRAINFS_SEED=" << seed);
    const uint64_t count = seed % 2 == 0 ? 3 : 5;
    Replicas all(count, seed);
    std::set<std::string> answered;
    std::vector<kj::Promise<void>> waiting;
    for (int round = 0; round < 60; ++round) {
      auto& random = all.random;
      auto& one = *all.nodes[random.between(0, count - 1)];
      switch (random.between(0, 9)) {
        case 0:
          one.replica != nullptr ? one.kill() : one.start();
          break;
        case 1:
          all.isolate(one.self.id);
          break;
        case 2:
          all.cut.insert({random.between(1, count), random.between(1, count)});
          break;
        case 3:
          all.cut.clear();
          break;
        case 4:
          all.lossPercent = random.chance(50) ? 0 : random.between(1, 30);
          break;
        case 5:
          all.delays[one.self.id] = random.between(0, 2000) * kj::MILLISECONDS;
          break;
        case 6:
          if (auto* leader = all.leader()) leader->replica->handOver(random.between(0, count));
          break;
        default:
          break;
      }
      if (auto* leader = all.leader()) {
        auto name = "d" + std::to_string(all.made);
        waiting.push_back(
            all.make(*leader, name)
                .then([&answered, name](Outcome) { answered.insert(name); }, [](kj::Exception&&) {})
                .eagerlyEvaluate(nullptr));
      }
      all.advance(random.between(1, 400) * kj::MILLISECONDS);
    }
    all.cut.clear();
    all.lossPercent = 0;
    all.delays.clear();
    for (auto& node : all.nodes)
      if (node->replica == nullptr) node->start();
    auto last = all.make(all.awaitLeader(), "last")
                    .then([](Outcome) { return true; }, [](kj::Exception&&) { return false; });
    all.until([&] { return last.poll(all.io.waitScope); });
    auto& leader = all.awaitLeader();
    for (auto& name : answered) CHECK(lookup(*leader.store->snapshot(), kRootInode, name).ok());
    all.until([&] {
      return std::ranges::all_of(all.nodes,
                                 [&](auto& node) { return node->names() == leader.names(); });
    });
    waiting.clear();
  }
}

void makeAll(Replicas& all, Replicas::Node& leader, int count) {
  for (int i = 0; i < count; ++i) {
    auto made = all.make(leader, "d" + std::to_string(all.made));
    all.until([&] { return made.poll(all.io.waitScope); });
  }
}

TEST_CASE("every replica retains what an absent one lacks, and it gets each entry once") {
  Replicas all(3);
  all.copies = false;
  auto& first = all.awaitLeader();
  auto& absent = *all.nodes[first.self.id % 3];
  auto& other = *all.nodes[absent.self.id % 3];
  makeAll(all, first, 2);
  all.advance(1 * kj::SECONDS);
  absent.kill();
  const uint64_t has = absent.storage->lastIndex();
  makeAll(all, first, 20);
  CHECK(first.storage->keptFrom == has);
  CHECK(other.storage->keptFrom == has);

  first.kill();
  first.storage->cachesLog = other.storage->cachesLog = false;
  first.start();
  auto& second = all.awaitLeader();
  all.advance(1 * kj::SECONDS);
  CHECK(first.storage->keptFrom <= has);
  CHECK(other.storage->keptFrom <= has);
  const uint64_t readBefore = second.storage->rangeEntriesRead;
  all.advance(2 * kj::SECONDS);
  CHECK(second.storage->rangeEntriesRead == readBefore);

  absent.start();
  all.until([&] { return absent.names() == 22; });
  CHECK(second.storage->rangeEntriesRead - readBefore == second.storage->lastIndex() - has);
  all.until([&] { return first.storage->keptFrom > has && other.storage->keptFrom > has; });
}

TEST_CASE("a replica gets a copy if the retained log is dropped while nothing is written") {
  Replicas all(3);
  auto& leader = all.awaitLeader();
  auto& absent = *all.nodes[leader.self.id % 3];
  makeAll(all, leader, 2);
  absent.kill();
  makeAll(all, leader, 5);
  leader.storage->cut();
  absent.start();
  all.until([&] { return absent.names() == 7; });
}

TEST_CASE("writers keep pace with a copy that is short of log, but not with a dead copier") {
  Replicas all(3);
  auto& leader = all.awaitLeader();
  auto& copier = *all.nodes[leader.self.id % 3];
  copier.kill();
  makeAll(all, leader, 2);
  const uint64_t from = leader.replica->appliedIndex();
  const auto progress = [&](uint64_t bytes) {
    leader.replica->copying(copier.self.id, from, bytes);
  };
  progress(0);
  makeAll(all, leader, 2);  // half of the limit is not used yet

  leader.storage->reportedRetention = {.bytes = kGiB / 2, .limitBytes = kGiB, .storeBytes = kGiB};
  auto slowed = all.make(leader, "slowed");
  for (int i = 0; i < 20; ++i) {
    progress(0);
    all.advance(100 * kj::MILLISECONDS);
  }
  CHECK(!slowed.poll(all.io.waitScope));
  progress(4 * kKiB);
  all.advance(100 * kj::MILLISECONDS);
  CHECK(slowed.poll(all.io.waitScope));
  makeAll(all, leader, 30);
}

TEST_CASE("a slow copier delays a queue of commands only for a few seconds") {
  Replicas all(3);
  auto& leader = all.awaitLeader();
  auto& copier = *all.nodes[leader.self.id % 3];
  copier.kill();
  makeAll(all, leader, 2);
  const uint64_t from = leader.replica->appliedIndex();
  leader.storage->reportedRetention = {.bytes = kGiB / 2, .limitBytes = kGiB, .storeBytes = kGiB};
  const auto crawl = [&](int steps) {
    for (int i = 0; i < steps; ++i) {
      leader.replica->copying(copier.self.id, from, 0);
      all.advance(100 * kj::MILLISECONDS);
    }
  };
  crawl(1);
  std::vector<kj::Promise<Outcome>> queue;
  queue.reserve(50);
  for (int i = 0; i < 50; ++i) queue.push_back(all.make(leader, "q" + std::to_string(i)));
  crawl(20);
  auto later = all.make(leader, "later");
  crawl(20);
  CHECK(queue.back().poll(all.io.waitScope));
  CHECK(!later.poll(all.io.waitScope));
}

TEST_CASE("an empty replica asks for a copy of the store") {
  Replicas all(1);
  all.copies = false;
  auto& first = all.awaitLeader();
  auto& empty = all.add(Replicas::member(2));
  auto members = all.members;
  members.push_back({.id = 2, .address = "mds2", .role = Member::Role::kStandby});
  auto standby = first.replica->changeMembers(members);
  all.until([&] { return empty.replica->copyFrom().has_value(); });
  standby.wait(all.io.waitScope);
  CHECK(empty.replica->copyFrom()->id == 1);
}

// ---- replicas whose disks have failed them ----

struct Trio : Replicas {
  Trio() : Replicas(3) {}
  template <typename T>
  T await(kj::Promise<T> promise) {
    until([&] { return promise.poll(io.waitScope); });
    return promise.wait(io.waitScope);
  }
  // `first` and `second` commit a name without `third`. Then all are down, and `second` has lost it.
  void forgetOnSecond() {
    advance(1 * kj::SECONDS);
    third.kill();
    REQUIRE(await(make(first, "acknowledged")).error == 0);
    first.kill();
    second.copyFrom(third);
    second.kill();
  }
  static void rot(Node& node, const char* value) {
    auto txn = node.store->begin();
    txn->put("rot", value);
    txn->commit();
  }

  Node& first = awaitLeader();
  Node& second = *nodes[first.self.id % 3];
  Node& third = *nodes[second.self.id % 3];
};

TEST_CASE_METHOD(Trio, "a replica that may have forgotten an entry waits for the absent one") {
  forgetOnSecond();
  SECTION("it knows of its loss") { second.storage->setMark(ReplicaMark::kIncomplete, true); }
  SECTION("both have just started") { startWait = std::chrono::seconds(30); }
  second.start();
  third.start();
  advance(20 * kj::SECONDS);
  CHECK(leader() == nullptr);
  first.start();
  until([&] { return second.names() == 1 && third.names() == 1; });
  until([&] { return !second.storage->hasMark(ReplicaMark::kIncomplete); });
}

TEST_CASE_METHOD(Trio, "a replica keeps the committed entries that a later leader lacks") {
  forgetOnSecond();
  if (GENERATE(false, true)) {  // both are from before the election, and would repeat its term
    Node image(*this, member(9), members);
    for (auto* node : {&second, &third}) {
      node->storage->saveVote(image.storage->vote());
      node->copyFrom(image);
    }
  }
  startWait = std::chrono::seconds(5);
  second.start();
  third.start();
  for (auto* name : {"a", "b", "c"}) await(make(awaitLeader(), name));
  first.start();
  until([&] { return first.replica->condition().fault == ReplicaFault::kForked; });
  leader()->storage->cut();
  first.start();
  advance(5 * kj::SECONDS);
  CHECK(first.names() == 1);
  CHECK(first.replica->condition().fault == ReplicaFault::kForked);
}

TEST_CASE_METHOD(Trio, "a replica with a newer log and one with a much later term elect a leader") {
  forgetOnSecond();
  third.storage->saveVote({.term = 5000});
  first.start();
  third.start();
  CHECK(&awaitLeader() == &first);
}

TEST_CASE_METHOD(Trio, "a candidate that is left alone skips terms only once") {
  forgetOnSecond();
  startWait = std::chrono::seconds(1);
  for (auto* node : {&second, &third}) delays[node->self.id] = 50 * kj::MILLISECONDS, node->start();
  auto latest = [&] { return std::max(second.replica->term(), third.replica->term()); };
  until([&] { return latest() > TermSkip::kUnit; });
  isolate(second.self.id);
  advance(1 * kj::SECONDS);
  const uint64_t term = latest();
  advance(10 * kj::SECONDS);
  CHECK((latest() > term && latest() < term + TermSkip::kUnit));
}

TEST_CASE_METHOD(Trio, "a follower that returns from an old image catches up") {
  Node image(*this, member(9), members);
  await(make(first, "acknowledged"));
  until([&] { return second.names() == 1; });
  second.copyFrom(image);
  until([&] { return second.names() == 1 && !second.storage->hasMark(ReplicaMark::kIncomplete); });
}

TEST_CASE_METHOD(Trio, "the majority decides between stores that differ") {
  SECTION("none") { CHECK(await(first.replica->compareReplicas()).problems.empty()); }
  SECTION("a follower") {
    rot(second, "1");
    const auto found = await(first.replica->compareReplicas());
    CHECK((found.isConfirmed && found.problems.size() == 1));
    until([&] { return second.replica->isDamaged(); });
    CHECK(await(make(first, "later")).error == 0);
    CHECK(second.names() == 0);
  }
  SECTION("a distant follower that was down for the last step") {
    second.kill();
    await(first.replica->compareReplicas());
    rot(second, "1");
    delays[second.self.id] = 50 * kj::MILLISECONDS;
    second.start();
    advance(1 * kj::SECONDS);
    CHECK(await(first.replica->compareReplicas()).problems.size() == 1);
  }
  SECTION("the leader") {
    rot(first, "1");
    CHECK_THROWS_AS(await(first.replica->compareReplicas()), kj::Exception);
    CHECK((first.replica->isDamaged() && !first.replica->isServing()));
  }
  SECTION("no majority") {
    rot(first, "1");
    rot(second, "2");
    CHECK_FALSE(await(first.replica->compareReplicas()).isConfirmed);
    CHECK(first.replica->condition().fault == ReplicaFault::kDiverged);
    CHECK_FALSE(second.replica->isDamaged());
  }
  SECTION("in the background") {
    rot(second, "1");
    advance(ScrubPace{}.start);
    until([&] { return second.replica->isDamaged(); });
  }
  CHECK_FALSE(third.replica->isDamaged());
}

TEST_CASE_METHOD(Trio, "a full leader leaves the lead to a replica with space") {
  second.storage->setRoom(Room::kReserve);
  advance(1 * kj::SECONDS);
  first.storage->setRoom(Room::kReserve);
  until([&] { return leader() == &third; });
  third.storage->setRoom(Room::kReserve);
  CHECK(await(make(third, "refused")).error == ENOSPC);
}

}  // namespace trainfs::replicas_test
