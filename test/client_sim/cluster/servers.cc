#include "client_sim/cluster/servers.h"

#include "client_sim/base/link.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"
#include "mds/state/settings/cluster_config.h"
#include "sim/mds.h"

namespace trainfs::client_sim {
namespace {

bool queuesRenames = false;  // the same for all replicas

void formatWithWriteBehind(mds::Txn& txn) {
  mds::setFeatureLevels(txn, {kFeatureLevelMax, kFeatureLevelMax});
  ClusterConfig config{.version = 1};
  mds::storeParameter(config, kWriteBehind.name, 1);
  mds::storeParameter(config, kQueuedRenames.name, queuesRenames ? 1 : 0);
  mds::storeParameter(config, kReservedPort.name, 0);
  txn.put(mds::kClusterConfigKey, mds::encodeClusterConfig(config));
}

mds::RenameGuards& guardsOf(sim::Mds& server) {
  return server.core().clients.leases.holds().guards();
}

std::string hostOf(const sim::Mds& server) {
  return server.self.address.substr(0, server.self.address.find(':'));
}

}  // namespace

// Clients cache nothing of a contended directory, so most schedules end that state at once. The
// addresses are numeric, so that no thread resolves them. No socket is ever opened.
Servers::Servers(uint16_t mdts, size_t replicas) {
  const auto quiet = chance(80) ? 1 * kj::MICROSECONDS : 200 * kj::MILLISECONDS;
  const auto configure = [quiet](mds::ServerOptions& options) {
    options.clientTerm = kClientTerm.count() * kj::NANOSECONDS;
    options.ostTerm = kOstTerm.count() * kj::NANOSECONDS;
    options.contentionQuiet = quiet;
  };
  queuesRenames = chance(80);
  auto* scope = new kj::WaitScope(*new kj::EventLoop);
  world_ = new sim::World(*scope, below(UINT64_MAX), mdts, replicas, true,
                          {"127.0.0.", formatWithWriteBehind, configure});
  addStepped(*this);
}

uint16_t Servers::mdts() const {
  return world_->mdts;
}

bool Servers::areJoined() {
  sim::Mds* first = leader(0);
  return first != nullptr &&
         std::ranges::count(first->core().osts.map().mdts, true, &MdtAddress::active) >= mdts();
}

std::vector<std::string> Servers::hostsOfMdt0() const {
  std::vector<std::string> hosts;
  for (const auto& server : world_->servers)
    if (server->mdt == 0) hosts.push_back(hostOf(*server));
  return hosts;
}

sim::Mds* Servers::leader(uint16_t mdt) {
  for (const auto& server : world_->servers)
    if (server->mdt == mdt && server->alive() && server->replica().isServing()) return server.get();
  return nullptr;
}

Link* Servers::connect(Host& from, sim::Mds& server, const Duration& cutUntil) {
  auto* link = new Link(from, host_, cutUntil);
  server.accept(link->stream(1));
  return link;
}

Link* Servers::connect(Host& from, const std::string& host, const Cuts& cuts) {
  for (const auto& server : world_->servers)
    if (server->alive() && hostOf(*server) == host)
      return connect(from, *server, cuts.at(server->mdt));
  return nullptr;
}

Link* Servers::connectToLeader(Host& from, uint16_t mdt) {
  static constexpr Duration kNotCut{};
  sim::Mds* server = leader(mdt);
  return server == nullptr ? nullptr : connect(from, *server, kNotCut);
}

void Servers::killLeader(uint16_t mdt, Duration downTime) {
  sim::Mds* server = leader(mdt);
  if (server == nullptr) return;
  count(world_->replicas == 1 ? Counted("mds-restart") : Counted("mds-failover"));
  server->kill();
  after(downTime, [server] { server->start(); });
}

void Servers::evict(SessionId session) {
  sim::Mds* server = leader(session.mdt());
  const auto found = server == nullptr ? nullptr : server->core().clients.sessions.find(session);
  if (!found || found->ending) return;
  count("eviction");
  server->core().service.evict(found, "an administrator has asked for it");
}

void Servers::guard(InodeId file) {
  static const std::string kStranger = "stranger";
  if (sim::Mds* server = leader(file.birthMdt())) guardsOf(*server).add(&kStranger, file);
}

bool Servers::refusesRenameOf(InodeId file, const std::string& clientName) {
  sim::Mds* server = leader(file.birthMdt());
  return server != nullptr && guardsOf(*server).refusesRenameOf(file, clientName);
}

Result<bool> Servers::isValid(SessionId session, uint32_t epoch) {
  sim::Mds* server = leader(session.mdt());
  if (server == nullptr) return Errno(EAGAIN);
  return server->core().service.valid(session, epoch);
}

Result<Attributes> Servers::attributes(InodeId inode) {
  sim::Mds* server = leader(inode.birthMdt());
  if (server == nullptr) return Errno(EAGAIN);
  const auto node = mds::loadNode(*server->store().snapshot(), inode);
  if (!node) return node.error();
  Attributes stored = node->attributes;
  for (const DirectoryStripe& stripe : node->stripes) {
    sim::Mds* other = leader(stripe.mdt);
    if (other == nullptr) continue;
    if (const auto copy = mds::findInode(*other->store().snapshot(), inode))
      stored.ctime = std::max(stored.ctime, copy->attributes.ctime);
  }
  return stored;
}

bool Servers::isRemoved(InodeId inode) {
  const auto stored = attributes(inode);
  return !stored || stored->links == 0;
}

Result<InodeId> Servers::entry(InodeId directory, const std::string& name) {
  sim::Mds* server = leader(directory.birthMdt());
  if (server == nullptr) return Errno(EAGAIN);
  if (server->core().crossMdt.promised.has(directory)) return Errno(EAGAIN);
  const auto node = mds::lookup(*server->store().snapshot(), directory, name);
  if (node) return node->attributes.inode;
  if (node.errnoOrZero() == ENOENT) return kNoInode;
  return node.error();
}

Duration Servers::nextEvent() {
  const auto next = world_->nextEvent(world_->timer.now() + 1 * kj::SECONDS);
  return Duration((next - sim::World::kStart) / kj::NANOSECONDS);
}

void Servers::beforeStep() {
  world_->advanceTo(sim::World::kStart + now().count() * kj::NANOSECONDS);
}

void Servers::afterStep() {
  world_->scope.poll();
}

}  // namespace trainfs::client_sim
