#include "manager/core/cluster.h"

#include <algorithm>
#include <utility>

#include "auth/rpc_link.h"
#include "auth/rpc_stream.h"
#include "protocol/config_wire.h"
#include "protocol/hello.h"
#include "protocol/map_update.h"
#include "protocol/pages.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::manager {
namespace {

constexpr kj::Duration kConnectTimeout = 2 * kj::SECONDS;
constexpr std::chrono::seconds kKeepAliveInterval{10};
constexpr size_t kServersMax = 16;  // of one MDT

template <typename Texts>
std::vector<HostPort> parseAddresses(const Texts& texts) {
  std::vector<HostPort> servers;
  for (const auto& text : texts) {
    HostPort server;
    if (servers.size() < kServersMax &&
        parseHostPort({text.begin(), text.end()}, kDefaultMdsPort, server))
      servers.push_back(server);
  }
  return servers;
}

}  // namespace

ServerDirectory::ServerDirectory(std::string fsname, std::vector<HostPort> configured,
                                 std::shared_ptr<auth::Keyring> keyring)
    : fsname_(std::move(fsname)),
      configured_(std::move(configured)),
      keyring_(std::move(keyring)) {}

std::vector<HostPort> ServerDirectory::serversOf(uint16_t mdt) const {
  const std::lock_guard lock(mutex_);
  const auto found = learnt_.find(mdt);
  auto servers = found == learnt_.end() ? std::vector<HostPort>() : found->second;
  if (mdt == 0)
    for (const auto& server : configured_)
      if (std::ranges::count(servers, server) == 0) servers.push_back(server);
  return servers;
}

void ServerDirectory::learn(uint16_t mdt, std::vector<HostPort> servers) {
  const std::lock_guard lock(mutex_);
  if (!servers.empty()) learnt_[mdt] = std::move(servers);
}

std::string ServerDirectory::admit(uint16_t mdt, const FileSystemId& identity) {
  const std::lock_guard lock(mutex_);
  const FileSystemId known{.uuid = identities_[0].uuid, .generation = identities_[mdt].generation};
  auto mismatch = identityMismatch(known, identity);
  if (mismatch.empty() && !identity.uuid.empty()) identities_[mdt] = identity;
  return mismatch;
}

struct Cluster::Connection {
  explicit Connection(kj::Own<kj::AsyncIoStream> connected)
      : stream(kj::mv(connected)),
        client(*stream),
        mds(client.bootstrap().castAs<rpc::Mds>()),
        watch(client.onDisconnect().then([this] { closed = true; }).eagerlyEvaluate(nullptr)) {}

  kj::Own<kj::AsyncIoStream> stream;
  capnp::TwoPartyClient client;
  rpc::Mds::Client mds;
  kj::Maybe<rpc::ManagerService::Client> service;
  bool closed = false;
  kj::Promise<void> watch;
  Clock::time_point greeted = Clock::now();
};

Cluster::Cluster(ServerDirectory& directory, const StopSignal& stop)
    : directory_(directory),
      stop_(stop),
      io_(kj::setupAsyncIo()),
      stopObserver_(io_.unixEventPort, stop.descriptor(),
                    kj::UnixEventPort::FdObserver::OBSERVE_READ) {}

Cluster::~Cluster() noexcept(false) = default;

ClusterState Cluster::state(StatusSections sections) {
  const auto reply = fetchStatus(mds(0), sections, [this](auto& request) { return call(request); });
  const auto status = joinedStatus(*reply);
  const auto map = status.getMap();
  ClusterState state{.map = {.version = map.getVersion(),
                             .fsname = map.getFsname().cStr(),
                             .osts = decodeOsts(map.getOsts()),
                             .mdts = decodeMdts(map.getMdts()),
                             .config = decodeConfig(map.getConfig()),
                             .featureLevel = map.getFeatureLevel(),
                             .chains = decodeChains(map.getChains())}};
  for (const auto ost : status.getOsts()) state.space[ost.getIndex()] = decodeSpace(ost);
  for (const auto& mdt : state.map.mdts) {
    state.mdts.push_back(mdt.index);
    if (mdt.index != 0) directory_.learn(mdt.index, parseAddresses(mdt.servers));
  }
  return state;
}

rpc::Mds::Client Cluster::mds(uint16_t mdt) {
  return leaderOf(mdt).mds;
}

rpc::ManagerService::Client Cluster::managerService(uint16_t mdt) {
  auto& leader = leaderOf(mdt);
  if (leader.service == nullptr)
    leader.service = service<rpc::ManagerService>(leader.mds.managerServiceRequest());
  return KJ_ASSERT_NONNULL(leader.service);
}

void Cluster::disconnect() {
  leaders_.clear();
}

void Cluster::keepAlive() {
  for (auto& [mdt, leader] : leaders_) {
    if (leader->closed || Clock::now() < leader->greeted + kKeepAliveInterval) continue;
    leader->greeted = Clock::now();
    const auto refresh = [this, &leader = leader] {
      learnPolicy(*leader, greet(*leader, kCallTimeout));
    };
    if (kj::runCatchingExceptions(refresh) != nullptr) leader->closed = true;
  }
}

capnp::Response<rpc::Mds::HelloResults> Cluster::greet(Connection& connection,
                                                       kj::Duration timeout) {
  auto request = makeHelloRequest(connection.mds);
  request.setPolicyVersion(directory_.keyring()->policyVersion());
  return call(request, timeout);
}

void Cluster::learnPolicy(Connection& connection, rpc::Mds::HelloResults::Reader hello) {
  if (!auth::isAuthenticated(*connection.stream) && directory_.keyring()->credential()) return;
  const auto policy = hello.getPolicy().asChars();
  directory_.keyring()->learn({policy.begin(), policy.size()});
}

// The timer's clock advances only while the event loop runs.
kj::Timer& Cluster::refreshedTimer() {
  io_.waitScope.poll();
  return io_.provider->getTimer();
}

kj::Promise<void> Cluster::stopped() {
  if (stop_.isRaised()) return kj::READY_NOW;
  return stopObserver_.whenBecomesReadable();
}

Cluster::Connection& Cluster::leaderOf(uint16_t mdt) {
  io_.waitScope.poll();
  if (const auto found = leaders_.find(mdt); found != leaders_.end() && !found->second->closed)
    return *found->second;
  leaders_.erase(mdt);
  std::string reasons;
  for (const auto& server : directory_.serversOf(mdt)) {
    try {
      auto connection = connect(mdt, server);
      return *(leaders_[mdt] = std::move(connection));
    } catch (const kj::Exception& exception) {
      if (stop_.isRaised()) throw;
      reasons += (reasons.empty() ? ": " : "; ") + hostPortText(server) + ": " + words(exception);
    }
  }
  kj::throwFatalException(kj::Exception(kj::Exception::Type::DISCONNECTED, __FILE__, __LINE__,
                                        kj::str("MDT ", mdt, " has no leader", reasons.c_str())));
}

std::unique_ptr<Cluster::Connection> Cluster::connect(uint16_t mdt, const HostPort& server) {
  auto addresses = wait(resolveServer(refreshedTimer(), server, kLookUpWait), kConnectTimeout);
  auto connection = std::make_unique<Connection>(wait(
      auth::connectRpc(io_, directory_.keyring(), std::move(addresses), auth::PlainPort::kReserved),
      kConnectTimeout));
  const auto hello = greet(*connection, kConnectTimeout);
  auto wrong = protocolMismatch(hello);
  if (wrong.empty() && hello.getFsname() != directory_.fsname().c_str())
    wrong = std::string("the server belongs to the file system ") + hello.getFsname().cStr();
  if (wrong.empty() && hello.getMdtIndex() != mdt) wrong = "the server has another MDT";
  if (wrong.empty()) wrong = directory_.admit(mdt, decodeFileSystemId(hello.getIdentity()));
  if (wrong.empty()) learnPolicy(*connection, hello);
  if (wrong.empty()) directory_.learn(mdt, parseAddresses(hello.getServers()));
  if (wrong.empty() && hello.getTerm() == 0) wrong = "the server is not the leader";
  if (wrong.empty()) return connection;
  kj::throwFatalException(
      kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::str(wrong.c_str())));
}

}  // namespace trainfs::manager
