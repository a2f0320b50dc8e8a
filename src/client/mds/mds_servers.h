// The servers of one MDT as a client knows them: in which order to try them, how to connect, and
// whether one has replaced a silent leader. Owned by an MdsSession, on the MDS thread.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/mds/mds_connection.h"
#include "trainfs/base/host_port.h"

namespace trainfs::client {

class MdsServers {
 public:
  // For each server and each step of connecting.
  static constexpr kj::Duration kConnectTimeout = 3 * kj::SECONDS;
  // The longest pause between attempts while servers reply but none leads.
  static constexpr kj::Duration kElectionDelayMax = 200 * kj::MILLISECONDS;

  MdsServers(uint16_t mdt, std::string fsname, std::vector<HostPort> given,
             kj::AsyncIoProvider& provider)
      : mdt_(mdt),
        fsname_(std::move(fsname)),
        network_(provider.getNetwork()),
        timer_(provider.getTimer()),
        given_(std::move(given)) {}

  void setGiven(std::vector<HostPort> servers) { given_ = std::move(servers); }
  bool hasReplicas() const { return !told_.empty(); }
  // The newly found leader, then the given servers, then those that a server has named.
  std::vector<HostPort> candidates() const;
  // Starts to resolve the names of the given servers.
  void prefetchNames() const;

  // Throws if the server is unreachable. Sets `wrong` if it replies but is unusable.
  kj::Promise<kj::Own<MdsConnection>> connectTo(HostPort server);

  // Resolves when another server leads in a later term than `silent`, which is not replying.
  kj::Promise<void> whenReplaced(const MdsConnection& silent);
  // The client has a session again, so the leader that whenReplaced() found loses its priority.
  void forgetLeader() { leader_.reset(); }

  // Thousands of clients lose a server at the same moment. Each waits for at least half of
  // `delay`, and at most for all of it plus the spread.
  kj::Promise<void> pause(kj::Duration delay);
  void setSpread(kj::Duration spread) { spread_ = spread; }
  kj::Duration spread() const { return spread_; }

 private:
  kj::Promise<void> greet(MdsConnection& connection);
  void learnServers(capnp::List<capnp::Text>::Reader told);
  kj::Promise<void> whenLeads(HostPort server, uint64_t afterTerm);

  const uint16_t mdt_;
  const std::string fsname_;
  kj::Network& network_;
  kj::Timer& timer_;
  std::vector<HostPort> given_;  // by the mount, or by MDT0's map
  std::vector<HostPort> told_;   // all replicas, from the last hello; empty if there is only one
  std::optional<HostPort> leader_;
  kj::Duration spread_ = 0 * kj::SECONDS;
};

}  // namespace trainfs::client
