// One thread's connections to the leaders of the MDTs, as an administrator and without a client
// session. All calls block, and belong to the thread that made the object. They throw kj::Exception
// if a server is unreachable, times out or has stopped leading, and when the stop signal is raised.
// Call disconnect() after that; the next call then looks for the leader again.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>
#include <kj/async-unix.h>
#include <kj/debug.h>

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "auth/keyring.h"
#include "manager.capnp.h"
#include "manager/core/stop_signal.h"
#include "mds.capnp.h"
#include "protocol/identity.h"
#include "protocol/sections.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::manager {

inline constexpr kj::Duration kCallTimeout = 10 * kj::SECONDS;

// As MDT0 knows it.
struct ClusterState {
  ClusterMap map;                   // with the configuration and the chains
  std::map<uint32_t, Space> space;  // by OST index; a few seconds old
  std::vector<uint16_t> mdts;       // all indexes, ascending
};

// The file system's name, the manager's key for it, and the servers and identities of its MDTs as
// last seen. Thread-safe.
class ServerDirectory {
 public:
  ServerDirectory(std::string fsname, std::vector<HostPort> configured,
                  std::shared_ptr<auth::Keyring> keyring);

  const std::string& fsname() const { return fsname_; }
  const std::shared_ptr<auth::Keyring>& keyring() const { return keyring_; }
  // For MDT0, the configured servers follow those that were learnt.
  std::vector<HostPort> serversOf(uint16_t mdt) const;
  void learn(uint16_t mdt, std::vector<HostPort> servers);
  // Returns why a server with that identity must be refused, or an empty string.
  std::string admit(uint16_t mdt, const FileSystemId& identity);

 private:
  const std::string fsname_;
  const std::vector<HostPort> configured_;
  const std::shared_ptr<auth::Keyring> keyring_;
  mutable std::mutex mutex_;
  std::map<uint16_t, std::vector<HostPort>> learnt_;
  std::map<uint16_t, FileSystemId> identities_;
};

class Cluster {
 public:
  Cluster(ServerDirectory& directory, const StopSignal& stop);
  ~Cluster() noexcept(false);

  // The lists of other sections may be empty.
  ClusterState state(StatusSections sections = kStatusChains | kStatusOsts);

  // The leader of an MDT.
  rpc::Mds::Client mds(uint16_t mdt);
  rpc::ManagerService::Client managerService(uint16_t mdt);
  // For example: service<rpc::TierService>(mds(mdt).tierServiceRequest()).
  template <typename Service, typename Request>
  Service::Client service(Request request) {
    auto reply = call(request);
    KJ_REQUIRE(reply.getError() == 0,
               "the MDS refuses the manager; give it an admin key with --key, or run it as root if "
               "the file system has no keys");
    return reply.getService().template castAs<Service>();
  }

  template <typename Request>
  auto call(Request&& request, kj::Duration timeout = kCallTimeout) {
    return wait(request.send().dropPipeline(), timeout);
  }

  void disconnect();
  // An MDS closes a silent connection after a minute. MoveQueue calls this while it waits. It also
  // refreshes the authentication policy.
  void keepAlive();

 private:
  struct Connection;

  template <typename T>
  T wait(kj::Promise<T> promise, kj::Duration timeout) {
    auto& timer = refreshedTimer();
    auto stop = stopped().then([]() -> kj::Promise<T> { return KJ_EXCEPTION(FAILED, "stopped"); });
    return timer.timeoutAfter(timeout, kj::mv(promise))
        .exclusiveJoin(kj::mv(stop))
        .wait(io_.waitScope);
  }
  kj::Timer& refreshedTimer();
  kj::Promise<void> stopped();
  capnp::Response<rpc::Mds::HelloResults> greet(Connection& connection, kj::Duration timeout);
  void learnPolicy(Connection& connection, rpc::Mds::HelloResults::Reader hello);
  Connection& leaderOf(uint16_t mdt);
  std::unique_ptr<Connection> connect(uint16_t mdt, const HostPort& server);

  ServerDirectory& directory_;
  const StopSignal& stop_;
  kj::AsyncIoContext io_;
  kj::UnixEventPort::FdObserver stopObserver_;
  std::map<uint16_t, std::unique_ptr<Connection>> leaders_;
};

}  // namespace trainfs::manager
