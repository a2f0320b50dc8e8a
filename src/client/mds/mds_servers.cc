#include "client/mds/mds_servers.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "protocol/hello.h"
#include "trainfs/base/jitter.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::client {

namespace {

// How long a renewal goes without a reply before the client asks the other servers who leads.
constexpr auto kRenewalSilenceMax = 500 * kj::MILLISECONDS;
constexpr size_t kToldServersMax = 16;

}  // namespace

std::vector<HostPort> MdsServers::candidates() const {
  std::vector<HostPort> all;
  auto add = [&](const HostPort& server) {
    if (std::ranges::find(all, server) == all.end()) all.push_back(server);
  };
  if (leader_) add(*leader_);
  for (auto& server : given_) add(server);
  for (auto& server : told_) add(server);
  if (auto last = std::find(all.begin(), all.end(), unreachable_); last != all.end())
    std::rotate(last, last + 1, all.end());
  return all;
}

void MdsServers::endSearch() {
  leader_.reset();
  unreachable_.reset();
  parked_.clear();
}

kj::Promise<kj::Own<MdsConnection>> MdsServers::contact(HostPort server) {
  auto failed = kj::defer([&] { unreachable_ = server; });
  kj::Own<MdsConnection> connection;
  auto parked = std::find_if(parked_.begin(), parked_.end(),
                             [&](const auto& each) { return each->server == server; });
  if (parked == parked_.end()) {
    connection = co_await connectTo(server);
  } else {
    connection = kj::mv(*parked);
    parked_.erase(parked);
    co_await greet(*connection);
  }
  failed.cancel();
  co_return kj::mv(connection);
}

void MdsServers::prefetchNames() const {
  for (auto& server : given_) NameCache::shared()->prefetch(server.host);
}

kj::Promise<kj::Own<MdsConnection>> MdsServers::connectTo(HostPort server) {
  auto stream = co_await connectByName(network_, timer_, server, kConnectTimeout);
  auto connection = kj::refcounted<MdsConnection>(kj::mv(stream));
  connection->server = std::move(server);
  co_await greet(*connection);
  connection->host = peerHostOf(*connection->stream);
  co_return kj::mv(connection);
}

// Learns which server this is and whether it leads. It can be repeated.
kj::Promise<void> MdsServers::greet(MdsConnection& connection) {
  auto request = makeHelloRequest(connection.mds);
  auto hello = co_await timer_.timeoutAfter(kConnectTimeout, request.send());
  if (auto mismatch = protocolMismatch(hello); !mismatch.empty())
    connection.wrong = std::move(mismatch);
  else if (hello.getFsname() != fsname_.c_str())
    connection.wrong = fmt::format("the server belongs to file system '{}', not '{}'",
                                   hello.getFsname().cStr(), fsname_);
  else if (hello.getMdtIndex() != mdt_)
    connection.wrong =
        fmt::format("the server serves a different MDT, MDT{:04x}", hello.getMdtIndex());
  else
    learnServers(hello.getServers());
  connection.term = hello.getTerm();
}

void MdsServers::learnServers(capnp::List<capnp::Text>::Reader told) {
  std::vector<HostPort> servers;
  for (auto address : told) {
    HostPort server;
    if (servers.size() < kToldServersMax && parseHostPort(address.cStr(), kDefaultMdsPort, server))
      servers.push_back(server);
  }
  told_ = std::move(servers);
  for (auto& server : told_) NameCache::shared()->prefetch(server.host);
}

// A server that hangs or loses power does not close its connections. Silence can also mean load,
// so the client leaves it only when another server says that it leads.
kj::Promise<void> MdsServers::whenReplaced(const MdsConnection& silent) {
  if (!hasReplicas()) co_await kj::Promise<void>(kj::NEVER_DONE);
  co_await timer_.afterDelay(randomDelay(kRenewalSilenceMax, kRenewalSilenceMax + spread_));
  kj::Promise<void> any = kj::NEVER_DONE;
  for (auto& server : candidates())
    if (server != silent.server) any = any.exclusiveJoin(whenLeads(server, silent.term));
  co_await any;
}

// All clients of an overloaded leader do this at the same time, so each reuses its connection.
kj::Promise<void> MdsServers::whenLeads(HostPort server, uint64_t afterTerm) {
  kj::Own<MdsConnection> connection;
  for (;;) {
    try {
      if (connection.get() == nullptr)
        connection = co_await connectTo(server);
      else
        co_await greet(*connection);
      if (connection->wrong.empty() && connection->term > afterTerm) {
        leader_ = server;
        co_return;
      }
    } catch (const kj::Exception&) {
      connection = nullptr;
    }
    co_await pause(kElectionDelayMax);
  }
}

kj::Promise<void> MdsServers::pause(kj::Duration delay) {
  auto duration = randomDelay(delay / 2, delay + spread_);
  if (duration == 0 * kj::SECONDS) return kj::READY_NOW;
  return timer_.afterDelay(duration);
}

}  // namespace trainfs::client
