#include "mds/force_new_cluster.h"

#include <kj/debug.h>
#include <spdlog/fmt/chrono.h>

#include <algorithm>
#include <optional>
#include <stdexcept>

#include "mds/cluster/chains/adoption.h"
#include "mds/replica/log/generation.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// One MDT on its way to being served.
struct Startup {
  MdtConfig& mdt;
  Journal* journal;  // null: it is damaged
  IdentityRecord record;
  bool recovers = false;

  std::string storeDirectory() const { return mdt.directory + "/mdt"; }
};

void loadRecord(Startup& startup, bool force) {
  auto record = loadIdentityRecord(startup.storeDirectory());
  KJ_REQUIRE(record.has_value() || !force,
             "the file mdt/identity is corrupt, so --force-new-cluster may already have taken "
             "effect; start the server once without the option");
  if (record)
    startup.record = std::move(*record);
  else
    spdlog::error(
        "{}/identity is corrupt; its content will be learned again from the other servers",
        startup.storeDirectory());
  if (force || (record && startup.record.forcedIn == 0)) return;
  startup.record.forcedIn = 0;
  saveIdentityRecord(startup.storeDirectory(), startup.record);
}

kj::Promise<std::optional<ServerGreeting>> tryToGreet(const Network& network, std::string address) {
  try {
    co_await network.lookUp(address);
    co_return (co_await connectToServer(network, address))->greeting;
  } catch (const kj::Exception&) {
    co_return std::nullopt;
  }
}

// A second leader would split the file system in two.
void requireNoLeader(kj::AsyncIoContext& io, const Startup& startup) {
  const auto network = kernelNetwork(io, io.provider->getTimer(), startup.mdt.server.keyring);
  const auto members = latestMembers(*startup.journal);
  auto requests = kj::heapArrayBuilder<kj::Promise<std::optional<ServerGreeting>>>(members.size());
  for (const auto& member : members) requests.add(tryToGreet(network, member.address));
  const auto greetings = kj::joinPromises(requests.finish()).wait(io.waitScope);
  const auto& target = startup.mdt.target;
  FileSystemId own{.uuid = fileSystemUuid(*startup.journal->store().snapshot())};
  if (own.uuid.empty()) own.uuid = startup.record.uuid;
  for (size_t i = 0; i < members.size(); ++i) {
    const auto& greeting = greetings[i];
    if (!greeting || greeting->fsname != target.fsname || greeting->mdtIndex != target.index ||
        !identityMismatch(own, greeting->identity).empty())
      continue;
    const auto& address = members[i].address;
    if (greeting->term != 0 || greeting->isElected)
      throw std::runtime_error(
          fmt::format("{}: refusing --force-new-cluster, because {} still has a leader at {}; "
                      "start without the "
                      "option, or stop all other replicas first",
                      startup.mdt.directory, targetName(target), address));
    if (greeting->appliedIndex > startup.journal->log().lastIndex())
      throw std::runtime_error(fmt::format(
          "{}: refusing --force-new-cluster, because the replica at {} has newer metadata; use the "
          "option there, or stop that server to discard what only it has",
          startup.mdt.directory, address));
  }
}

void decide(kj::AsyncIoContext& io, Startup& startup) {
  if (startup.record.forcedIn != 0) {
    spdlog::warn(
        "{}: ignoring --force-new-cluster, because it has already taken effect; remove the option. "
        "To recover from another loss, start the server once without it, then again with it",
        targetName(startup.mdt.target));
    return;
  }
  KJ_REQUIRE(startup.journal != nullptr,
             "--force-new-cluster cannot open this replica; use another one, or tfs recover",
             startup.mdt.damage);
  KJ_REQUIRE(
      prefixOf(*startup.journal->store().snapshot()).last.index != 0,
      "this replica is empty, so --force-new-cluster has nothing to serve; use the option on "
      "a replica that holds the metadata, or on a copy of one");
  requireNoLeader(io, startup);
  startup.recovers = true;
}

void report(const std::string& name, const NewGeneration& result) {
  std::string former;
  for (const auto& member : result.formerMembers)
    former += (former.empty() ? "" : ", ") + member.address;
  spdlog::warn("{}: --force-new-cluster: this is now the only replica (generation {}); removed: {}",
               name, result.generation, former.empty() ? "none" : former);
  spdlog::warn(
      "{}: its log ends at entry {}, and its last operation is from {:%F %T} UTC. Later operations "
      "may be missing even if they were acknowledged: new files may be gone, and files that were "
      "removed or truncated may be back without their data",
      name, result.lastIndex, fmt::gmtime(static_cast<time_t>(result.lastMutation.seconds)));
  spdlog::warn(
      "{}: {} client sessions are evicted; the clients reconnect, but lose their locks and "
      "buffered "
      "writes. Next, run tfs fsck --repair, and add replicas with mkfs.trainfs --mdt --replica and "
      "tfs mds add",
      name, result.sessions);
}

void recover(Startup& startup) {
  const auto result =
      startGeneration(*startup.journal, replicaOf(startup.mdt), systemTime(), chains::suspended);
  if (hasReplicaMark(startup.storeDirectory(), ReplicaMark::kDamaged))
    spdlog::warn(
        "{}: this replica was found damaged, and can no longer be repaired from the others; see "
        "DAMAGED REPLICAS in trainfs-mds(8)",
        targetName(startup.mdt.target));
  for (const auto mark : {ReplicaMark::kDamaged, ReplicaMark::kIncomplete, ReplicaMark::kForked})
    setReplicaMark(startup.storeDirectory(), mark, false);
  report(targetName(startup.mdt.target), result);
  startup.record.forcedIn = 1;
  saveIdentityRecord(startup.storeDirectory(), startup.record);
}

template <typename Step>
void forEach(std::vector<Startup>& startups, const Step& step) {
  for (auto& startup : startups) {
    try {
      step(startup);
    } catch (const kj::Exception& exception) {
      throw std::runtime_error(startup.mdt.directory + ": " + words(exception));
    }
  }
}

}  // namespace

void prepareMdts(kj::AsyncIoContext& io, std::vector<MdtConfig>& mdts,
                 const std::vector<std::unique_ptr<Journal>>& journals, bool force) {
  std::vector<Startup> startups;
  startups.reserve(mdts.size());
  for (size_t i = 0; i < mdts.size(); ++i) startups.push_back({mdts[i], journals[i].get(), {}});
  forEach(startups, [&](Startup& startup) {
    loadRecord(startup, force);
    if (force) decide(io, startup);
  });
  forEach(startups, [](Startup& startup) {
    if (startup.recovers) recover(startup);
    startup.mdt.server.identity =
        std::make_shared<IdentityKeeper>(startup.storeDirectory(), startup.record);
  });
}

}  // namespace trainfs::mds
