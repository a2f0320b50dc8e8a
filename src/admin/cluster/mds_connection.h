// A connection of tfs to one MDS: greeted, checked to serve the file system, with a bound on the
// time that everything on it takes together. The mount must outlive it. Throws kj::Exception.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mounts.h"
#include "mds.capnp.h"
#include "protocol/identity.h"
#include "protocol/replica_condition.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::tfs {

// Some requests need an admin key or, without a key, a reserved port.
enum class AskAs { kAnybody, kRoot };

// The server responds, but is not the file system or the generation that this command has met.
class StrangerError final : public kj::Exception {
 public:
  explicit StrangerError(const std::string& reason)
      : kj::Exception(Type::FAILED, __FILE__, __LINE__, kj::str(reason.c_str())) {}
};

class MdsConnection {
  auto bounded(auto promise) {
    return timer_.timeoutAt(deadline_, kj::mv(promise)).wait(io_.waitScope);
  }

 public:
  MdsConnection(kj::AsyncIoContext& io, const HostPort& server, const Mount& mount, AskAs who,
                kj::Duration patience);

  rpc::Mds::Client mds() { return client_->bootstrap().castAs<rpc::Mds>(); }
  const Mount& mount() const { return mount_; }
  const HostPort& server() const { return server_; }
  uint16_t mdtIndex() const { return mdtIndex_; }
  bool leads() const { return term_ != 0; }
  void requireLeader() const;
  // See `hello` in mds.capnp.
  uint64_t term() const { return term_; }
  uint64_t appliedIndex() const { return appliedIndex_; }
  uint32_t highestLevel() const { return highestLevel_; }
  std::optional<int64_t> clockAheadMs() const { return clockAheadMs_; }  // of this node's, at least
  const FileSystemId& identity() const { return identity_; }
  const ReplicaCondition& condition() const { return condition_; }
  // All servers of the MDT, as this one says; none if it is the only one.
  const std::vector<HostPort>& servers() const { return servers_; }

  template <typename Request>
  auto call(Request&& request) {
    return bounded(request.send());
  }
  // The same of one that may take as long as it likes, while the server answers other questions.
  template <typename Request>
  auto callWithPatience(Request&& request) {
    auto promise = request.send();
    while (!promise.poll(io_.waitScope)) {
      pause();
      greet();
    }
    return promise.wait(io_.waitScope);
  }
  // Between questions that go on and on; the bound begins anew.
  void pause();
  // The same without a delay. The timer's own time stands still while the caller blocks elsewhere.
  void extendDeadline() { extendDeadline(patience_); }
  void extendDeadline(kj::Duration by) { deadline_ = kj::systemPreciseMonotonicClock().now() + by; }
  // The MDS closes a connection that has been idle for a minute.
  void keepAlive() {
    extendDeadline();
    greet();
  }

 private:
  void open(std::vector<SocketAddress> addresses, bool reservedPort);
  void greet();

  kj::AsyncIoContext& io_;
  kj::Timer& timer_;
  const Mount& mount_;
  const HostPort server_;
  const kj::Duration patience_;
  kj::TimePoint deadline_;
  std::shared_ptr<auth::Keyring> keyring_;  // null: this connection has no key
  kj::Own<kj::AsyncIoStream> stream_;
  kj::Own<capnp::TwoPartyClient> client_;
  uint16_t mdtIndex_ = 0;
  uint64_t term_ = 0, appliedIndex_ = 0;
  uint32_t highestLevel_ = 0;
  std::optional<int64_t> clockAheadMs_;
  FileSystemId identity_;
  ReplicaCondition condition_;
  std::vector<HostPort> servers_;
};

// What askServers() does when a server fails. It starts new rounds for at most 15 s.
enum class Retry {
  // Tries the other servers. Starts a new round if enough replicas respond to elect a leader, and
  // no leader has got the request.
  kDuringElection,
  // The same for a change that must not run twice: only a leader gets the request, and the first
  // one that fails ends the search.
  kAtMostOnce,
  // Starts a new round once any replica has responded.
  kIdempotent,
};

// Asks the servers of the mount, and those of which they tell, one after another until one has
// answered: an exception of `question` is no answer. Returns nothing then; else why nobody has, for
// a person to read. The servers of the mount share `timeout`.
using Question = std::function<void(MdsConnection&)>;
std::string askServers(const Mount& mount, const Question& question, AskAs who = AskAs::kAnybody,
                       Retry retry = Retry::kDuringElection,
                       std::chrono::seconds timeout = kPatience);

}  // namespace trainfs::tfs
