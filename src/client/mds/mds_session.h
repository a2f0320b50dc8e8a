// The life cycle of the session with one MDT: opens it, resumes it after a lost connection,
// replaces it after an eviction, and ends it. Its parts in session/ do the rest. Belongs to the MDS
// thread.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <memory>
#include <optional>
#include <vector>

#include "client/mds/session/call_runner.h"
#include "client/mds/session/lifeline.h"
#include "client/mds/session/map_feed.h"

namespace trainfs::client {

class MdsSession final {
 public:
  // Called with nothing when a session is open. Until the first one, it is also called each time a
  // round over all servers has failed. Later it is called when calls begin to fail with EACCES.
  using FirstSession = std::function<void(std::optional<NoSession> failure)>;

  MdsSession(uint16_t mdt, std::vector<HostPort> servers, const MdsClientOptions& options,
             MdsEvents& events, MdsInbox& inbox, kj::Network& network, kj::Timer& timer,
             FirstSession onFirst, MdsServers::Connect connect = {});
  ~MdsSession() noexcept(false);

  // Resumes the session of an earlier process. Call it right after the constructor.
  void inherit(Recorded<MdsSessionRecord> record);
  CallRunner& calls() { return calls_; }
  void decodeMapsWith(MapReceiver::Decode decode) { maps_.decodeWith(std::move(decode)); }
  void onMap(MapFeed::OnMap call) { maps_.onMap(std::move(call)); }
  void setServers(std::vector<HostPort> servers) { servers_.setGiven(std::move(servers)); }
  MdsServers& servers() { return servers_; }
  void submit(std::unique_ptr<MdsCall> call) { calls_.submit(std::move(call)); }
  void check() { renewal_.renewNow(); }
  void wake() { renewal_.wake(); }
  // Waits until there is a session. Throws while the key is refused.
  kj::Promise<kj::Own<MdsConnection>> connected();
  // Ends the session at the server, once every mutation submitted before is answered.
  // `settled`: see `end` in mds.capnp.
  kj::Promise<void> end(bool settled = false);

 private:
  using Connection = MdsConnection;

  kj::Promise<void> stayConnected();
  void noteDenial(const NoSession& failure);
  void noteLost(const kj::Exception& exception);
  kj::Promise<void> openSession(Connection& connection);
  void adopt(Connection& connection, rpc::SessionOpened::Reader opened, bool fresh,
             BootClock::time_point asked);
  kj::Promise<void> renewUntilLost(Connection& connection);
  void startLifeline(Connection& connection, rpc::SessionOpened::Reader opened, bool fresh);
  kj::Promise<void> attachLifeline(kj::Own<Connection> connection, SessionLifeline::Offer offer,
                                   bool fresh);

  const MdsClientOptions& options_;
  MdsEvents& events_;
  MdsInbox& inbox_;
  kj::Timer& timer_;
  FirstSession onFirst_;
  MdsServers servers_;
  SessionLink link_;
  MapFeed maps_{link_, events_};
  HeldLeases leases_{options_.grants.get()};
  SessionRenewal renewal_{link_, servers_, options_, events_, timer_};
  CallRunner calls_{link_, renewal_, leases_, options_, events_, timer_};

  uint32_t epoch_ = 0;
  uint64_t keyId_ = 0;                        // that the session belongs to; 0: none
  std::optional<kj::TimePoint> deniedSince_;  // the servers have refused the key in every round
  uint64_t resumptions_ = 0;                  // asked for
  bool isUnannounced_ = false;                // the session is new, and `events_` does not know
  std::vector<InodeId> removed_;              // from the first reply of that session
  bool hasOpened_ = false;
  bool ended_ = false;
  bool endAccepted_ = false;  // the MDS has refused a renewal since end() was sent
  kj::Promise<void> attaching_ = nullptr;  // the lifeline of the present connection
  kj::TaskSet tasks_{link_};
};

}  // namespace trainfs::client
