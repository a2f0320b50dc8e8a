// Replicas that agree, over a network that loses and delays, on disks that forget what was
// not flushed, killed at any moment: what was committed is everywhere the same, for ever, and when
// the trouble is over they go on. TRAINFS_SCHEDULES=100000 is the long form, TRAINFS_SEED replays
// one.
#include "mds/replica/raft/consensus.h"

#include <catch2/catch_test_macros.hpp>
#include <deque>
#include <functional>
#include <map>
#include <set>

#include "lib/cpp/long_form.h"
#include "lib/cpp/seed.h"
#include "mds/replica/raft/consensus_message.h"

namespace trainfs::consensus_test {

using namespace trainfs::mds;
using trainfs::test::Random;
using Instant = Consensus::Instant;
using std::chrono::milliseconds;

constexpr uint64_t kSchedulesShort = 300;

// What happens, in the order of its time.
class Agenda {
 public:
  Instant now{1};
  void in(milliseconds delay, std::function<void()> act) {
    events_.emplace(std::pair(now + delay, number_++), std::move(act));
  }
  void runUntil(Instant end) {
    while (!events_.empty() && events_.begin()->first.first <= end) {
      auto event = events_.extract(events_.begin());
      now = event.key().first;
      event.mapped()();
    }
    now = end;
  }

 private:
  std::map<std::pair<Instant, uint64_t>, std::function<void()>> events_;
  uint64_t number_ = 0;
};

// As much of an MDT as consensus sees: a log, and a store that is the list of what was applied.
class Replica {
 public:
  struct World {
    Agenda agenda;
    Random random;
    std::map<ReplicaId, std::unique_ptr<Replica>> replicas;
    std::map<uint64_t, std::string> committed;      // by index; the same for all
    std::map<uint64_t, ReplicaId> leaders;          // by term; one each
    std::set<std::pair<ReplicaId, ReplicaId>> cut;  // from, to
    std::map<std::pair<ReplicaId, ReplicaId>, Instant> lastArrival;
    unsigned lossPercent = 0;
    uint64_t copies = 0;  // Completed store copies.
    explicit World(uint64_t seed) : random(seed) {}
  };

  Replica(World& world, ReplicaId id, const Members& first) : world_(world), id_(id) {
    if (first.empty()) return;  // joins later
    disk_.vote = {.term = 1};
    disk_.log = {{.term = 1,
                  .kind = LogEntry::Kind::kMembers,
                  .bytes = std::make_shared<std::string>(encodeMembers(first))}};
  }

  bool alive() const { return consensus_ != nullptr; }
  bool leads() const { return alive() && consensus_->isLeader(); }
  const Consensus& consensus() const { return *consensus_; }
  uint64_t applied() const { return store_.snapshot.last.index; }

  void start() {
    ++life_;
    inFlight_.clear();
    installing_ = false;
    store_ = disk_.store;
    log_ = disk_.log;
    firstIndex_ = disk_.firstIndex;
    Consensus::Options options{.self = id_,
                               .address = addressOf(id_),
                               .seed = static_cast<uint32_t>(world_.random.between(1, 1u << 30))};
    consensus_ = std::make_unique<Consensus>(options);
    handle(consensus_->start(now(), disk_.vote, store_.snapshot, firstIndex_, log_));
  }
  void kill() {
    consensus_ = nullptr;
    ++life_;
  }

  bool submit(const std::string& command) {
    auto effects = consensus_->submit(now(), LogEntry::Kind::kCommands,
                                      std::make_shared<std::string>(command));
    if (effects) handle(std::move(*effects));
    return effects.has_value();
  }
  bool changeMembers(const Members& members) {
    auto effects = consensus_->submit(now(), LogEntry::Kind::kMembers,
                                      std::make_shared<std::string>(encodeMembers(members)));
    if (effects) handle(std::move(*effects));
    return effects.has_value();
  }
  bool transfer(ReplicaId to) {
    auto effects = consensus_->transfer(now(), to);
    if (effects) handle(std::move(*effects));
    return effects.has_value();
  }
  // Makes the store durable, and cuts the log behind it but for a few entries.
  void compact() {
    auto& last = store_.snapshot.last;
    if (!alive() || last.index < firstIndex_ + 5 || installing_) return;
    disk_.store = store_;
    uint64_t keepFrom = last.index - world_.random.between(0, 3);
    dropBefore(disk_.log, disk_.firstIndex, keepFrom);
    dropBefore(log_, firstIndex_, keepFrom);
    handle(consensus_->compacted(now(), store_.snapshot, firstIndex_));
  }

  std::string describe() const {
    auto number = [](uint64_t value) { return std::to_string(value); };
    return "replica " + number(id_) + (leads() ? " leads" : "") + ", log " + number(firstIndex_) +
           " to " + number(firstIndex_ + log_.size() - 1) + ", applied " + number(applied()) +
           ", committed " + number(consensus_->committedIndex()) +
           (installing_ ? ", installing" : "");
  }
  static std::string addressOf(ReplicaId id) { return "mds" + std::to_string(id) + ":7171"; }

 private:
  struct Store {
    LogPrefix snapshot;
    std::map<uint64_t, std::string> applied;
  };
  struct Append {
    uint64_t firstIndex = 0;
    std::vector<LogEntry> entries;
    uint64_t validEnd = 0;  // what a later one has not replaced
  };

  Instant now() const { return world_.agenda.now; }

  static void dropBefore(std::vector<LogEntry>& log, uint64_t& first, uint64_t index) {
    if (index <= first) return;
    log.erase(log.begin(), log.begin() + std::min<uint64_t>(index - first, log.size()));
    first = index;
  }
  static void put(std::vector<LogEntry>& log, uint64_t first, const Append& append) {
    REQUIRE(append.firstIndex >= first);
    REQUIRE(append.firstIndex <= first + log.size());
    log.resize(append.firstIndex - first);
    log.insert(log.end(), append.entries.begin(), append.entries.end());
  }

  // Runs it if this life goes on until then.
  void later(milliseconds delay, std::function<void()> act) {
    world_.agenda.in(delay, [this, life = life_, act = std::move(act)] {
      if (life == life_) act();
    });
  }

  void handle(Consensus::Effects effects) {
    if (effects.voted) disk_.vote = consensus_->vote();
    if (effects.install) return install(effects.installFrom);
    if (!effects.append.empty()) append(effects.firstIndex, std::move(effects.append));
    for (auto& message : effects.messages) send(message);
    if (consensus_->isLeader()) {
      auto& leader = world_.leaders.try_emplace(consensus_->vote().term, id_).first->second;
      REQUIRE(leader == id_);
    }
    if (effects.committed) apply();
    auto at = std::max(consensus_->timeoutAt(), now() + milliseconds(1));
    later(at - now(), [this] {
      if (consensus_->timeoutAt() <= now()) handle(consensus_->timeout(now()));
    });
  }

  void append(uint64_t firstIndex, std::vector<LogEntry> entries) {
    Append append{firstIndex, std::move(entries), firstIndex};
    append.validEnd += append.entries.size();
    for (auto& earlier : inFlight_) earlier.validEnd = std::min(earlier.validEnd, firstIndex);
    put(log_, firstIndex_, append);
    inFlight_.push_back(std::move(append));
    if (inFlight_.size() == 1) writeNext();
  }

  void writeNext() {
    later(milliseconds(world_.random.between(0, 20)), [this] {
      auto append = std::move(inFlight_.front());
      inFlight_.pop_front();
      put(disk_.log, disk_.firstIndex, append);
      if (!inFlight_.empty()) writeNext();
      if (append.validEnd > append.firstIndex)
        handle(consensus_->persisted(now(), append.validEnd - 1));
      apply();
    });
  }

  // As ServedMdt does: the replica takes no more steps, copies the sender's current store, and
  // restarts on the copy with an empty log. If the copy fails, it keeps its own store and log.
  void install(ReplicaId from) {
    installing_ = true;
    ++life_;  // Cancels the timeout and the log writes in flight.
    later(milliseconds(world_.random.between(1, 300)), [=, this] {
      auto& source = *world_.replicas.at(from);
      if (source.alive() && !world_.cut.contains({from, id_})) {
        disk_.store = source.store_;
        disk_.log.clear();
        disk_.firstIndex = source.applied() + 1;
        ++world_.copies;
      }
      start();
    });
  }

  void send(const Consensus::Message& message) {
    std::vector<LogEntry> entries;
    for (size_t i = 0; i < message.entries; ++i)
      entries.push_back(log_.at(message.firstIndex + i - firstIndex_));
    bool lost = world_.cut.contains({id_, message.to}) || world_.random.chance(world_.lossPercent);
    if (lost || !world_.replicas.contains(message.to)) return;
    // What one sends to another keeps its order, as on a connection.
    auto& last = world_.lastArrival[{id_, message.to}];
    last = std::max(
        last, now() + milliseconds(world_.random.between(0, world_.random.chance(5) ? 400 : 5)));
    world_.agenda.in(last - now(), [&world = world_, from = id_, to = message.to,
                                    head = message.head, entries = std::move(entries)] {
      auto& receiver = *world.replicas.at(to);
      if (!receiver.alive() || receiver.installing_) return;
      auto effects =
          receiver.consensus_->receive(world.agenda.now, {from, addressOf(from)}, head, entries);
      REQUIRE(effects.has_value());
      receiver.handle(std::move(*effects));
    });
  }

  void apply() {
    uint64_t committed = consensus_->committedIndex();
    for (auto& append : inFlight_) committed = std::min(committed, append.firstIndex - 1);
    while (applied() < committed) {
      uint64_t index = applied() + 1;
      LogEntry entry = log_.at(index - firstIndex_);
      auto text = std::to_string(entry.term) + ":" + (entry.bytes ? *entry.bytes : "");
      auto& known = world_.committed.try_emplace(index, text).first->second;
      REQUIRE(known == text);
      store_.applied[index] = text;
      store_.snapshot.last = {index, entry.term};
      if (entry.kind != LogEntry::Kind::kMembers) continue;
      store_.snapshot.members = decodeMembers(*entry.bytes);
      store_.snapshot.membersIndex = index;
      handle(consensus_->membersApplied(now(), index, store_.snapshot.members));
    }
  }

  World& world_;
  const ReplicaId id_;
  uint64_t life_ = 0;
  std::unique_ptr<Consensus> consensus_;
  struct {
    Vote vote;
    uint64_t firstIndex = 1;
    std::vector<LogEntry> log;
    Store store;
  } disk_;
  Store store_;
  uint64_t firstIndex_ = 1;
  std::vector<LogEntry> log_;
  std::deque<Append> inFlight_;
  bool installing_ = false;
};

class Schedule {
 public:
  Schedule(uint64_t seed, uint64_t replicas) : world_(seed) {
    Members members;
    for (ReplicaId id = 1; id <= replicas; ++id) members.push_back({id, Replica::addressOf(id)});
    for (auto& member : members)
      world_.replicas[member.id] = std::make_unique<Replica>(world_, member.id, members);
    for (auto& [id, replica] : world_.replicas) replica->start();
  }

  void trouble(unsigned rounds) {
    auto& random = world_.random;
    for (; rounds > 0; --rounds) {
      auto& one = *std::next(world_.replicas.begin(), random.between(0, world_.replicas.size() - 1))
                       ->second;
      switch (random.between(0, 9)) {
        case 0:
          one.alive() ? one.kill() : one.start();
          break;
        case 1:
          world_.lossPercent = random.chance(50) ? 0 : random.between(1, 40);
          break;
        case 2:
          world_.cut.clear();
          break;
        case 3:
          world_.cut.emplace(random.between(1, world_.replicas.size()),
                             random.between(1, world_.replicas.size()));
          break;
        case 4:
          one.compact();
          break;
        case 5:
          if (one.leads()) one.transfer(0);
          break;
        default:
          submitSome();
      }
      world_.agenda.runUntil(world_.agenda.now + milliseconds(random.between(1, 400)));
    }
  }

  // All is well again: what is submitted now is committed, and all have all of it.
  void settle() {
    world_.lossPercent = 0;
    world_.cut.clear();
    for (auto& [id, replica] : world_.replicas)
      if (!replica->alive()) replica->start();
    bool done = false;
    for (int second = 0; second < 60 && !done; ++second) {
      if (second % 5 == 0) submitSome();
      world_.agenda.runUntil(world_.agenda.now + milliseconds(1000));
      uint64_t last = world_.committed.empty() ? 0 : world_.committed.rbegin()->first;
      done = last > settledBefore_ && second > 5;
      for (auto& [id, replica] : world_.replicas) done &= replica->applied() == last;
    }
    for (auto& [id, replica] : world_.replicas) UNSCOPED_INFO(replica->describe());
    REQUIRE(done);
    settledBefore_ = world_.committed.rbegin()->first;
  }

  uint64_t committed() const { return world_.committed.size(); }
  uint64_t copies() const { return world_.copies; }

 private:
  void submitSome() {
    for (auto& [id, replica] : world_.replicas)
      if (replica->leads()) replica->submit("command " + std::to_string(++commands_));
  }

  Replica::World world_;
  uint64_t commands_ = 0, settledBefore_ = 0;
};

// One of three, in term 5, that is handed single messages of the first.
struct Follower {
  Follower() { consensus.start(Instant(1), {.term = 5}, store, store.last.index + 1, {}); }
  Consensus::Effects receive(const raft_message& message, std::vector<LogEntry> entries = {}) {
    return consensus.receive(Instant(2), store.members[0], encodeMessage(message, store), entries)
        .value();
  }
  void append(LogPosition after, std::vector<LogEntry> entries) {
    raft_message message{.type = RAFT_APPEND_ENTRIES};
    message.append_entries = {.term = entries.back().term,
                              .prev_log_index = after.index,
                              .prev_log_term = after.term,
                              .n_entries = static_cast<unsigned>(entries.size())};
    REQUIRE(receive(message, entries).append.size() == entries.size());
  }
  LogPrefix store{.last = {2, 1}, .members = {{1, "a"}, {2, "b"}, {3, "c"}}, .membersIndex = 2};
  Consensus consensus{{.self = 2, .address = "b"}};
};

TEST_CASE("a pre-vote that comes late begins no term") {
  Follower follower;
  raft_message vote{.type = RAFT_REQUEST_VOTE_RESULT};
  vote.request_vote_result = {.version = 2, .term = 6, .vote_granted = true, .pre_vote = true};
  follower.receive(vote);
  CHECK(follower.consensus.vote().term == 5);
}

TEST_CASE("the answer to an earlier leader says nothing of the log") {
  Follower follower;
  raft_message entries{.type = RAFT_APPEND_ENTRIES}, snapshot{.type = RAFT_INSTALL_SNAPSHOT};
  entries.append_entries = {.term = 4, .prev_log_index = 9, .prev_log_term = 4};
  snapshot.install_snapshot = {.term = 4, .last_index = 9, .last_term = 4, .conf_index = 2};
  for (auto& message : {entries, snapshot}) {
    LogPrefix none;
    auto answer = decodeMessage(follower.receive(message).messages.at(0).head, none).value();
    CHECK(answer.append_entries_result.term == 5);
    CHECK(answer.append_entries_result.rejected == 0);
    CHECK(answer.append_entries_result.last_log_index == 0);
  }
}

TEST_CASE("when a change of members leaves the log, those count that were members before it") {
  Follower follower;
  auto barrier = [](uint64_t term) { return LogEntry{term, LogEntry::Kind::kBarrier}; };
  auto members = follower.store.members;
  auto add = [&](ReplicaId id) {
    members.push_back({id, std::to_string(id)});
    return LogEntry{5, LogEntry::Kind::kMembers,
                    std::make_shared<std::string>(encodeMembers(members))};
  };
  SECTION("it came behind another entry") {
    follower.append({2, 1}, {barrier(5), add(4)});
  }
  SECTION("it came with another change") {
    follower.append({2, 1}, {add(4), add(5)});
  }
  SECTION("it came before another change was applied") {
    follower.append({2, 1}, {add(4)});
    follower.append({3, 5}, {add(5)});
  }
  REQUIRE(follower.consensus.members().size() == members.size());
  follower.append({3, 5}, {barrier(6)});
  CHECK(follower.consensus.members().size() == members.size() - 1);
}

TEST_CASE("replicas agree whatever is lost, late or killed") {
  uint64_t schedules = trainfs::test::longForm("TRAINFS_SCHEDULES", kSchedulesShort);
  uint64_t first = trainfs::test::testSeed(), committed = 0, copies = 0;
  for (uint64_t seed = first; seed < first + schedules; ++seed) {
    INFO("replay with TRAINFS_SCHEDULES=1 TRAINFS_SEED=" << seed);
    Schedule schedule(seed, seed % 3 * 2 + 1);
    for (int i = 0; i < 2; ++i) {
      schedule.trouble(40);
      schedule.settle();
    }
    committed += schedule.committed();
    copies += schedule.copies();
  }
  CHECK(committed > schedules * 10);
  if (schedules >= kSchedulesShort) CHECK(copies > 0);
}

}  // namespace trainfs::consensus_test
