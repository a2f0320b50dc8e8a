// Tries schedules of a metadata cluster: the servers that ship, of one MDT or several, on simulated
// disks, network and clocks. Whatever is killed, frozen or cut off, what clients were answered has
// to have happened once, in one order, which explains what they find in their caches, too.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <stdexcept>
#include <string>
#include <vector>

#include "lib/cpp/store_problems.h"
#include "mds/maintenance/fsck/name_check.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "sim/client.h"
#include "sim/event_loop.h"
#include "sim/history.h"
#include "sim/mds.h"
#include "trainfs/base/config.h"

namespace trainfs::sim {
namespace {

struct Settings {
  uint32_t seed = 0, seeds = 1, seconds = 20, mdts = 1, replicas = 3, clients = 4;
  bool verbose = false, soundDisks = false;
};

constexpr kj::Duration kRecoveryMax = 180 * kj::SECONDS;
constexpr World::Host kFirstClient = 101;
constexpr unsigned kMovesPercent = 5;              // so many steps have one before them
constexpr unsigned kBusyPercent = 10;              // of schedules, in which clients pause little
constexpr uint64_t kStepMicrosecondsMax = 20'000;  // that most take if nothing is wrong

// Throws std::runtime_error: this is wrong.
class Schedule {
 public:
  Schedule(kj::WaitScope& scope, uint64_t seed, const Settings& settings)
      : settings_(settings),
        world_(scope, seed, settings.mdts, settings.replicas, settings.soundDisks) {
    for (uint32_t i = 0; i < settings.clients; ++i)
      clients_.push_back(std::make_unique<Client>(world_, books_, kFirstClient + i));
  }

  void run() {
    for (uint32_t i = 0; i < kDirectories; ++i)
      await(clients_[0]->makeDirectory(static_cast<uint16_t>((i + 1) % settings_.mdts)));
    std::vector<kj::Promise<void>> work;
    for (auto& client : clients_) work.push_back(workOf(*client).eagerlyEvaluate(nullptr));
    for (auto end = world_.elapsed() + timeOfTrouble(); world_.elapsed() < end;) {
      troubleNear_.notify();
      world_.advance(world_.random.between(0, kStepMicrosecondsMax) * kj::MICROSECONDS);
      makeTrouble();
      world_.advance(world_.random.between(1, 1500) * kj::MILLISECONDS);
    }
    endTrouble();
    stopping_ = true;
    troubleNear_.notify();
    for (auto& one : work) await(kj::mv(one));
    for (uint32_t name = 0; name < kAllNames; ++name) await(clients_[0]->step({.name = name}));
    requireExplained();
    requireAgreement();
    requireTree();
    for (auto& server : world_.servers)
      if (server->replica().isServing()) requireSound(*server);
  }
  std::string describe() {
    std::string text;
    for (auto& server : world_.servers) text += server->describe() + "\n";
    return text;
  }
  size_t operations() const { return books_.history.size(); }
  // After the first one of each MDT.
  uint64_t elections() {
    constexpr uint64_t kFirstTerm = mds::kFirstPosition.term + 1;
    uint64_t terms = 0;
    for (auto& server : world_.servers)
      if (server->replica().isServing())
        terms += std::max(server->replica().term() % mds::TermSkip::kUnit, kFirstTerm) - kFirstTerm;
    return terms;
  }
  // The same each time a seed is tried, or it does not replay.
  size_t fingerprint() const { return std::hash<std::string>()(sim::describe(books_.history)); }

 private:
  kj::Promise<void> workOf(Client& client) {
    while (!stopping_) {
      if (settings_.mdts > 1 && world_.random.chance(kMovesPercent)) co_await client.moveNames();
      if (world_.random.chance(kMovesPercent)) co_await client.moveDirectory();
      auto step = client.randomStep();
      co_await client.step(step);
      for (auto& other : clients_)  // now it would show if one were out of date
        if (other.get() != &client)
          for (auto name : {step.name, step.newName}) other->lookIntoCache(name);
      if (!stopping_ && world_.random.chance(50)) co_await pause();
    }
  }
  // Steps that nothing disturbs take most of the time and show least. So clients are mostly slow,
  // and all begin a step just before something goes wrong.
  kj::Promise<void> pause() {
    auto time = world_.random.between(0, isBusy_ ? 200 : 2000) * kj::MILLISECONDS;
    return world_.timer.afterDelay(time).exclusiveJoin(troubleNear_.wait());
  }

  // Mostly short ones, which differ in what comes first; some go on for as long as they may.
  kj::Duration timeOfTrouble() {
    auto most = world_.random.between(0, settings_.seconds * 1000) * kj::MILLISECONDS;
    return most * world_.random.between(0, 1000) / 1000;
  }
  // More often than not one that leads.
  Mds& victim() {
    auto& any = world_.anyServer();
    if (world_.random.chance(50)) return any;
    for (auto& server : world_.servers)
      if (server->mdt == any.mdt && server->alive() && server->replica().isServing())
        return *server;
    return any;
  }
  void makeTrouble() {
    auto& random = world_.random;
    auto& one = victim();
    switch (random.between(0, world_.soundDisks ? 10 : 11)) {
      case 0:
        return one.kill();
      case 1:
      case 2:
        return world_.anyServer().start();
      case 3:
        return world_.freeze(one.self.id);
      case 4:
        return world_.thaw(world_.anyServer().self.id);
      case 5:
        return world_.isolate(one.self.id);
      case 6:
        return world_.cut(one.self.id, world_.anyServer().self.id);
      case 7:
        return one.setClock();
      case 8:
        return one.handOver();
      case 9:
        return world_.isolate(kFirstClient + random.between(0, settings_.clients - 1));
      case 11:
        return one.loseEndOfLog();
      default:
        return world_.heal();
    }
  }
  void endTrouble() {
    world_.heal();
    for (auto& server : world_.servers) world_.thaw(server->self.id), server->start();
  }

  template <typename T>
  T await(kj::Promise<T> promise) {
    auto end = world_.elapsed() + kRecoveryMax;
    while (!promise.poll(world_.scope)) {
      if (world_.elapsed() > end) throw std::runtime_error("the cluster makes no progress");
      world_.advance(20 * kj::MILLISECONDS);
    }
    return promise.wait(world_.scope);
  }

  void requireExplained() {
    if (!books_.wrong.empty()) throw std::runtime_error(books_.wrong);
    if (!isExplained(books_.history))
      throw std::runtime_error("no valid order of operations explains these replies:\n" +
                               sim::describe(upToTheWrongAnswer(books_.history)));
  }
  // What all MDTs have had a part in is done; the replicas of each have the same.
  void requireAgreement() {
    auto agree = [&](auto& server) {
      auto& first = world_.servers[server->mdt * settings_.replicas];
      return contentOf(server->store()) == contentOf(first->store());
    };
    auto isSettled = [&](auto& server) {
      auto view = server->store().snapshot();
      return mds::promises(*view).empty() && mds::decisions(*view).empty();
    };
    auto isServing = [](auto& server) { return server->replica().isServing(); };
    auto end = world_.elapsed() + kRecoveryMax;
    auto& servers = world_.servers;
    while (std::ranges::count_if(servers, isServing) != settings_.mdts ||
           !std::ranges::all_of(servers, isSettled) || !std::ranges::all_of(servers, agree)) {
      if (world_.elapsed() > end)
        throw std::runtime_error(std::ranges::all_of(servers, isSettled)
                                     ? "the replicas do not agree"
                                     : "a cross-MDT transaction is unresolved");
      world_.advance(100 * kj::MILLISECONDS);
    }
  }
  // No directory is below itself.
  void requireTree() {
    for (auto directory : books_.directories) {
      for (uint32_t above = 0; directory != kRootInode; ++above) {
        if (above > kDirectories) throw std::runtime_error("the directory tree has a cycle");
        auto& server = world_.servers[directory.birthMdt() * settings_.replicas];
        directory = mds::findInode(*server->store().snapshot(), directory)->parent;
      }
    }
  }
  // As tfs fsck has it.
  void requireSound(Mds& leader) {
    auto problems = mds::problemsOf(*leader.store().snapshot());
    auto& core = leader.core();
    mds::NameCheck names(mds::NameCheck::Task::kFind,
                         {core.leader.store, core.crossMdt.participant, core.crossMdt.coordinator,
                          core.mutations.choices, core.leader.timer, core.leader.readers});
    for (bool end = false; !end;) {
      auto found = await(names.next());
      end = found.end;
      problems.insert(problems.end(), found.problems.begin(), found.problems.end());
    }
    for (auto& problem : problems)
      throw std::runtime_error("the metadata is inconsistent: " + leader.self.address + ": " +
                               problem);
  }

  const Settings& settings_;
  World world_;
  const bool isBusy_ = world_.random.chance(kBusyPercent);
  mds::Condition troubleNear_;
  Books books_;
  std::vector<std::unique_ptr<Client>> clients_;
  bool stopping_ = false;
};

int run(int argc, char** argv) {
  Settings settings;
  ProgramOptions options("sim", "Runs seeded fault schedules on a simulated metadata cluster.");
  options.add("seed", settings.seed, "seed of the first schedule", 0, UINT32_MAX);
  options.add("seeds", settings.seeds, "number of schedules", 1, UINT32_MAX);
  options.add("seconds", settings.seconds, "time limit for faults, in simulated seconds", 0, 86400);
  options.add("mdts", settings.mdts, "number of MDTs; directories migrate if several", 1, 8);
  options.add("replicas", settings.replicas, "replicas per MDT", 1, 7);
  options.add("clients", settings.clients, "number of clients", 1, 16);
  options.add("sound-disks", settings.soundDisks, "lose no log entries, and scrub no store");
  options.add("verbose", settings.verbose, "print a summary of each schedule");
  options.addExamples(
      "  tools/sim --seeds 1000\n  tools/sim --seeds 1000 --mdts 3\n  tools/sim --seed 17 "
      "--verbose --log-level debug\n");
  options.parseOrExit(argc, argv);

  EventLoop loop;
  uint64_t operations = 0, elections = 0;
  auto begun = std::chrono::steady_clock::now();
  for (uint64_t seed = settings.seed, end = seed + settings.seeds; seed < end; ++seed) {
    Schedule schedule(loop.scope(), seed, settings);
    try {
      schedule.run();
    } catch (const std::exception& wrong) {
      std::printf("seed %llu: %s\n%sreplay with --seed %llu\n",
                  static_cast<unsigned long long>(seed), wrong.what(), schedule.describe().c_str(),
                  static_cast<unsigned long long>(seed));
      return 1;
    }
    operations += schedule.operations();
    elections += schedule.elections();
    if (settings.verbose)
      std::printf("seed %llu: %zu operations, history %016zx\n%s",
                  static_cast<unsigned long long>(seed), schedule.operations(),
                  schedule.fingerprint(), schedule.describe().c_str());
  }
  std::chrono::duration<double> took = std::chrono::steady_clock::now() - begun;
  std::printf(
      "%u schedules, %llu operations, %llu new elections in %.1f s: all histories are valid\n",
      settings.seeds, static_cast<unsigned long long>(operations),
      static_cast<unsigned long long>(elections), took.count());
  return 0;
}

}  // namespace
}  // namespace trainfs::sim

int main(int argc, char** argv) {
  return trainfs::sim::run(argc, argv);
}
