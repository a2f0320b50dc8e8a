#include "mds/server/rpc/endpoint.h"

#include <kj/debug.h>

#include <utility>

#include "auth/keyring.h"
#include "mds/replica/net/wire.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

ServerOptions withKeyring(ServerOptions options) {
  if (!options.keyring) options.keyring = std::make_shared<auth::Keyring>(nullptr);
  return options;
}

}  // namespace

Endpoint::Endpoint(const Network& network, Store& store, Replica& replica, const Member& self,
                   Statistics& statistics, ServerOptions options)
    : fsname(mds::fsname(*store.snapshot())),
      mdtIndex(mds::mdtIndex(*store.snapshot())),
      identity(
          {.self = self,
           .fsname = fsname,
           .mdtIndex = mdtIndex,
           .keeper = options.identity ? options.identity : std::make_shared<IdentityKeeper>()}),
      options(withKeyring(std::move(options))),
      statistics(statistics),
      store(store),
      readers(store, statistics.readers,
              {this->options.readerThreads, network.yield, this->options.lastPoll}),
      replica(replica),
      membership(network, replica, identity),
      connections(this->options, statistics, network.timer) {
  identity.keeper->open(*store.snapshot(), replica.term());
}

void Endpoint::stop() {
  stopped = true;
  if (core != nullptr) core->stop();
  core = nullptr;
  membership.stop();
  readers.stop();
  copied.clear();
  check = nullptr;
}

void Endpoint::requireRunning() const {
  if (stopped) kj::throwFatalException(KJ_EXCEPTION(DISCONNECTED, "this server is stopping"));
}

const std::shared_ptr<Core>& Endpoint::leading() const {
  if (core == nullptr) kj::throwFatalException(refusal());
  return core;
}

kj::Exception Endpoint::refusal() const {
  if (stopped) return KJ_EXCEPTION(DISCONNECTED, "this server is stopping");
  return KJ_EXCEPTION(DISCONNECTED, "this replica is not the leader of the MDT");
}

uint64_t Endpoint::leadingTerm() const {
  return core != nullptr && replica.isServing() ? replica.term() : 0;
}

ReplicaCondition Endpoint::condition() const {
  auto condition = replica.condition();
  const Space space = options.space();
  condition.availableBytes = space.availableBytes;
  if (space.totalBytes != 0) condition.storeBytes = replica.storeBytes();
  return condition;
}

std::string Endpoint::wrongFsname(std::string_view given) const {
  if (given == fsname) return {};
  return fmt::format("this server serves file system \"{}\", not \"{}\"", fsname,
                     given.substr(0, kTextBytesMax));
}

std::vector<std::string> Endpoint::servers() const {
  if (replica.members().size() == 1) return {};
  return replicas();
}

std::vector<std::string> Endpoint::replicas() const {
  std::vector<std::string> addresses;
  auto leader = replica.leader();
  if (leader) addresses.push_back(leader->address);
  for (auto& member : replica.members())
    if (!leader || member.id != leader->id) addresses.push_back(member.address);
  return addresses;
}

}  // namespace trainfs::mds
