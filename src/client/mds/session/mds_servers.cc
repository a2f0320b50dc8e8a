#include "client/mds/session/mds_servers.h"

#include <kj/debug.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "auth/rpc_link.h"
#include "auth/rpc_stream.h"
#include "client/mds/mds_wire.h"
#include "protocol/hello.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/jitter.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::client {

namespace {

// How long a renewal goes without a reply before the client asks the other servers who leads.
constexpr auto kRenewalSilenceMax = 500 * kj::MILLISECONDS;
// An MDS gives a handshake this long.
constexpr auto kContactTimeoutMax = 10 * kj::SECONDS;
constexpr size_t kToldServersMax = 16;
// How long a new mount waits for the other servers of its source once a file system that is in use
// has replied.
constexpr auto kOtherServersWait = 1 * kj::SECONDS;

ServerIdentity identityOf(const MdsConnection& connection) {
  return {hostPortText(connection.server), connection.identity, connection.members};
}

// Whether a denial is about this client's key, or its lack of one; the handshake then names the
// file. Otherwise the server has no valid key, which a running mount treats like an outage.
bool blamesClient(const kj::Exception& denial, auth::Keyring* keyring) {
  const auto own = keyring != nullptr ? keyring->credential() : nullptr;
  return !own || (denial.getType() == kj::Exception::Type::FAILED &&
                  auth::accessDenial(denial).find(own->origin) != std::string::npos);
}

}  // namespace

kj::Promise<kj::Own<MdsConnection>> MdsServers::findLeader(Open open, OnFailure onFailure,
                                                           bool isMounting) {
  for (auto& server : given_) NameCache::shared()->prefetch(server.host);
  auto delay = kRetryDelayMin;
  bool told = false;
  const auto begun = timer_.now();
  for (;;) {
    NoSession failure{.wrongServers = true};
    bool answered = false;
    // A single replica may have an old policy or a bad key, so most of them have to agree.
    int denials = 0, followers = 0;
    std::string denial;
    // A server that drops a handshake looks like one without a key, but not for long.
    const bool isEarly = timer_.now() - begun < kRetryDelayMax;
    bool quiet = false, timedOut = false;
    for (auto& server : candidates()) {
      const auto name = hostPortText(server) + ": ";
      std::string reason;
      bool leads = false;
      try {
        auto connection = co_await contact(server);
        answered = true;
        if (!connection->wrong.empty()) {
          reason = "unusable MDS: " + connection->wrong;
        } else if (connection->term == 0 && hasReplicas()) {
          reason = "this replica is not the leader of the MDT";
          failure.wrongServers = false;
          ++followers;
          // During an election all clients ask all replicas again and again, and a new connection
          // costs many times as much as a request.
          parked_.push_back(kj::mv(connection));
        } else {
          leads = true;
          co_await open(*connection);
          co_return kj::mv(connection);
        }
      } catch (const kj::Exception& exception) {
        timedOut |= exception.getType() == kj::Exception::Type::OVERLOADED;
        reason = auth::accessDenial(exception);
        quiet |= isEarly && !reason.empty();
        if (reason.empty()) {
          reason = words(exception);
        } else if (leads || blamesClient(exception, keyring_.get()) || (isMounting && !isEarly)) {
          ++denials;
          failure.denied |= leads;
          if (denial.empty() || leads) denial = name + reason;
        }
        failure.wrongServers = false;
      }
      failure.reasons.append(failure.reasons.empty() ? "" : "; ").append(name).append(reason);
    }
    failure.denied |= denials > followers;
    if (failure.denied) failure.reasons = denial;
    onFailure(failure);
    if (!failure.denied && !quiet && !std::exchange(told, true))
      spdlog::warn("no MDS session yet, retrying: {}", failure.reasons);
    answered &= !failure.denied;
    // The leader may be busy with thousands of handshakes. If several servers fail while another
    // replies, they are more likely down.
    if (timedOut && (followers == 0 || followers + 1 == std::ssize(candidates())))
      contactTimeout_ = kj::min(contactTimeout_ * 2, kContactTimeoutMax);
    co_await pause(delay);
    delay = kj::min(delay * 2, answered ? kElectionDelayMax : kRetryDelayMax);
  }
}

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
  contactTimeout_ = kConnectTimeout;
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
  if (connection->wrong.empty() && identity_.uuid.empty() && !connection->identity.uuid.empty())
    co_await identify(*connection);
  admit(*connection);
  failed.cancel();
  co_return kj::mv(connection);
}

kj::Promise<kj::Own<kj::AsyncIoStream>> MdsServers::dial(HostPort server) {
  if (!connect_) co_return co_await connectByName(network_, timer_, server, kConnectTimeout);
  auto addresses = co_await resolveServer(timer_, server, kLookUpWait);
  co_return co_await timer_.timeoutAfter(contactTimeout_, connect_(std::move(addresses)));
}

kj::Promise<kj::Own<MdsConnection>> MdsServers::connectTo(HostPort server) {
  const auto credential = keyring_ ? keyring_->credential() : nullptr;
  auto stream = co_await dial(server);
  auto connection = kj::refcounted<MdsConnection>(kj::mv(stream));
  connection->keyId = credential ? credential->key.id : 0;
  connection->server = std::move(server);
  co_await greet(*connection);
  connection->host = peerHostOf(*connection->stream);
  co_return kj::mv(connection);
}

kj::Promise<kj::Own<MdsConnection>> MdsServers::connectAgain(MdsConnection& first) {
  auto stream = auth::isAuthenticated(*first.stream)
                    ? dial(first.server)
                    : connectByName(network_, timer_, first.server, kConnectTimeout);
  co_return kj::refcounted<MdsConnection>(co_await stream);
}

// Learns which server this is and whether it leads. It can be repeated.
kj::Promise<void> MdsServers::greet(MdsConnection& connection) {
  auto request = makeHelloRequest(connection.mds);
  encodeFileSystemId(identity_, request.initExpected());
  if (keyring_) request.setPolicyVersion(keyring_->policyVersion());
  auto hello = co_await timer_.timeoutAfter(contactTimeout_, request.send());
  if (auto mismatch = protocolMismatch(hello); !mismatch.empty())
    connection.wrong = std::move(mismatch);
  else if (hello.getFsname() != fsname_.c_str())
    connection.wrong = fmt::format("the server belongs to file system '{}', not '{}'",
                                   hello.getFsname().cStr(), fsname_);
  else if (hello.getMdtIndex() != mdt_)
    connection.wrong =
        fmt::format("the server serves a different MDT, MDT{:04x}", hello.getMdtIndex());
  connection.term = hello.getTerm();
  connection.policy = toString(hello.getPolicy());
  connection.identity = decodeFileSystemId(hello.getIdentity());
  connection.members.clear();
  for (auto address : hello.getServers())
    if (connection.members.size() < kToldServersMax)
      connection.members.emplace_back(address.cStr());
  // An empty replica knows no members, which does not mean that the MDT has only one.
  if (hello.hasIdentity() && hello.getAppliedIndex() == 0)
    for (auto& server : told_) connection.members.push_back(hostPortText(server));
}

// The first identity binds the mount for good, so all servers of the source have a say in it.
kj::Promise<void> MdsServers::identify(MdsConnection& first) {
  if (mdt_ != 0 || !refusalOf(first).empty()) co_return;
  std::vector<ServerIdentity> identities{identityOf(first)};
  kj::Vector<kj::Promise<void>> requests;
  for (auto& server : given_)
    if (server != first.server) requests.add(addIdentityOf(server, identities));
  const size_t others = requests.size();
  if (others == 0) co_return;
  co_await kj::joinPromises(requests.releaseAsArray())
      .exclusiveJoin(
          timer_.afterDelay(first.identity.unused ? kConnectTimeout : kOtherServersWait));
  const auto choice = chooseIdentity(identities);
  first.wrong = choice.conflict;
  if (!first.wrong.empty()) co_return;
  // An older program reports no identity, but its list of replicas can expose a stranger.
  for (auto& each : identities)
    if (each.identity.uuid.empty() && !each.members.empty()) learnServers(each.members);
  if (choice.identity.uuid == first.identity.uuid) {
    if (!refusalOf(first).empty()) co_return;
    KJ_REQUIRE(!first.identity.unused || !first.members.empty() || identities.size() > others,
               "the server has an empty file system without OSTs or replicas, and other servers "
               "of the source do not respond; to mount it anyway, list only this server");
  }
  identity_ = choice.identity;
  for (auto& each : identities)
    if (auto wrong = identityMismatch(identity_, each.identity);
        !wrong.empty() && refusals_.isDue(each.address))
      spdlog::error("refusing the MDS at {}: {}; {}", each.address, wrong, kStrangerAdvice);
  co_await greet(first);  // so that a stranger logs the refusal too
}

kj::Promise<void> MdsServers::addIdentityOf(HostPort server,
                                            std::vector<ServerIdentity>& identities) {
  try {
    auto connection = co_await connectTo(server);
    identities.push_back(connection->wrong.empty() ? identityOf(*connection) : ServerIdentity{});
  } catch (const kj::Exception&) {
    co_return;  // a server that is down has no say
  }
}

std::string MdsServers::refusalOf(const MdsConnection& connection) const {
  if (identity_.uuid.empty() && hasReplicas() && connection.identity.unused &&
      connection.members.empty())
    return "the server belongs to another, empty file system of the same name";
  return identityMismatch(identity_, connection.identity);
}

// Only a server of this file system may change what the client remembers.
void MdsServers::admit(MdsConnection& connection) {
  if (!connection.wrong.empty()) return;
  connection.wrong = refusalOf(connection);
  if (connection.wrong.empty()) {
    if (!connection.identity.uuid.empty()) identity_ = connection.identity;
    learnServers(connection.members);
    learnPolicy(connection, std::exchange(connection.policy, {}));
  } else if (auto address = hostPortText(connection.server); refusals_.isDue(address)) {
    spdlog::error("refusing the MDS at {}: {}; {}", address, connection.wrong, kStrangerAdvice);
  }
}

// A forged policy with a high version would hide all later ones.
void MdsServers::learnPolicy(MdsConnection& connection, const std::string& policy) {
  if (!keyring_ || policy.empty()) return;
  if (auth::isAuthenticated(*connection.stream) || !keyring_->credential()) keyring_->learn(policy);
}

void MdsServers::learnServers(const std::vector<std::string>& told) {
  std::vector<HostPort> servers;
  for (auto& address : told) {
    HostPort server;
    if (servers.size() < kToldServersMax && parseHostPort(address, kDefaultMdsPort, server))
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
      admit(*connection);
      if (!connection->wrong.empty()) {
        connection = nullptr;
      } else if (connection->term > afterTerm) {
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
