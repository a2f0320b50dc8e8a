// The servers of one MDT as a client knows them: how to find the leader and connect to it, and
// whether another has replaced a silent leader. Owned by an MdsSession, on the MDS thread.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "auth/keyring.h"
#include "client/mds/mds_client.h"
#include "client/mds/session/mds_connection.h"
#include "protocol/identity_choice.h"
#include "protocol/refusal_log.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::client {

class MdsServers {
 public:
  // For each server and each step of connecting.
  static constexpr kj::Duration kConnectTimeout = 3 * kj::SECONDS;
  // The range of delays between attempts to connect, or to send a request.
  static constexpr kj::Duration kRetryDelayMin = 50 * kj::MILLISECONDS;
  static constexpr kj::Duration kRetryDelayMax = 1 * kj::SECONDS;
  // The longest pause between attempts while servers reply but none leads.
  static constexpr kj::Duration kElectionDelayMax = 200 * kj::MILLISECONDS;

  // Makes a connection, usually with auth::connectRpc. Empty: a plain one through the network.
  using Connect =
      std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(std::vector<SocketAddress> to)>;

  // `keyring` learns the policy from the servers; it may be null.
  MdsServers(uint16_t mdt, std::string fsname, std::vector<HostPort> given, kj::Network& network,
             kj::Timer& timer, std::shared_ptr<auth::Keyring> keyring, Connect connect)
      : mdt_(mdt),
        fsname_(std::move(fsname)),
        network_(network),
        timer_(timer),
        keyring_(std::move(keyring)),
        connect_(std::move(connect)),
        given_(std::move(given)) {}

  void setGiven(std::vector<HostPort> servers) { given_ = std::move(servers); }
  // Of the file system; empty until a server has reported it. All MDTs must report the same one.
  const std::string& uuid() const { return identity_.uuid; }
  void expectUuid(const std::string& uuid) {
    if (identity_.uuid.empty()) identity_.uuid = uuid;
  }
  bool hasReplicas() const { return !told_.empty(); }
  // The newly found leader, then the given servers, then those that a server has named. The one
  // that was unreachable most recently comes last.
  std::vector<HostPort> candidates() const;

  // Throws if the server is unreachable. Sets `wrong` if it replies but is unusable.
  kj::Promise<kj::Own<MdsConnection>> contact(HostPort server);
  // Another connection to the same server, without a greeting. It takes no reserved port.
  kj::Promise<kj::Own<MdsConnection>> connectAgain(MdsConnection& first);
  // Tries the candidates in rounds, until `open` succeeds on the connection to a leader. Each round
  // without success goes to `onFailure`. `isMounting`: the mount has never had a session.
  using Open = std::function<kj::Promise<void>(MdsConnection&)>;
  using OnFailure = std::function<void(const NoSession&)>;
  kj::Promise<kj::Own<MdsConnection>> findLeader(Open open, OnFailure onFailure, bool isMounting);

  void learnPolicy(MdsConnection& connection, const std::string& policy);

  // Resolves when another server leads in a later term than `silent`, which is not replying.
  kj::Promise<void> whenReplaced(const MdsConnection& silent);
  // The client has a session again: closes parked connections, and resets the order of candidates.
  void endSearch();

  // Thousands of clients lose a server at the same moment. Each waits for at least half of
  // `delay`, and at most for all of it plus the spread.
  kj::Promise<void> pause(kj::Duration delay);
  void setSpread(kj::Duration spread) { spread_ = spread; }
  kj::Duration spread() const { return spread_; }

 private:
  kj::Promise<kj::Own<MdsConnection>> connectTo(HostPort server);
  kj::Promise<kj::Own<kj::AsyncIoStream>> dial(HostPort server);
  kj::Promise<void> greet(MdsConnection& connection);
  kj::Promise<void> identify(MdsConnection& first);
  kj::Promise<void> addIdentityOf(HostPort server, std::vector<ServerIdentity>& identities);
  void admit(MdsConnection& connection);
  std::string refusalOf(const MdsConnection& connection) const;
  void learnServers(const std::vector<std::string>& told);
  kj::Promise<void> whenLeads(HostPort server, uint64_t afterTerm);

  const uint16_t mdt_;
  const std::string fsname_;
  kj::Network& network_;
  kj::Timer& timer_;
  const std::shared_ptr<auth::Keyring> keyring_;
  const Connect connect_;
  std::vector<HostPort> given_;  // by the mount, or by MDT0's map
  std::vector<HostPort> told_;   // all replicas, from the last hello; empty if there is only one
  FileSystemId identity_;
  RefusalLog refusals_;
  std::optional<HostPort> leader_, unreachable_;
  std::vector<kj::Own<MdsConnection>> parked_;     // to followers, at most one for each
  kj::Duration contactTimeout_ = kConnectTimeout;  // grows during a search
  kj::Duration spread_ = 0 * kj::SECONDS;
};

}  // namespace trainfs::client
