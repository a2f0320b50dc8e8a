// The session with one MDT, on the MDS thread: finds a server, opens or resumes the session, renews
// it, runs calls through it. Everything here belongs to that thread's event loop.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/mds/mds_call.h"
#include "client/mds/mds_client.h"
#include "client/mds/mds_slots.h"
#include "client/mds/session/given_up_changes.h"
#include "client/mds/session/map_receiver.h"
#include "client/mds/session/mds_servers.h"
#include "client/records/records.h"

namespace trainfs::client {

class MdsSession final : private kj::TaskSet::ErrorHandler {
 public:
  // Called once, with nothing when the first session is open; or each time a round over all servers
  // failed.
  using FirstSession = std::function<void(std::optional<NoSession> failure)>;

  MdsSession(uint16_t mdt, std::vector<HostPort> servers, const MdsClientOptions& options,
             MdsEvents& events, MdsInbox& inbox, kj::Network& network, kj::Timer& timer,
             FirstSession onFirst, MdsServers::Connect connect = {});
  ~MdsSession() noexcept(false);

  // Resumes the session of an earlier process. Call it right after the constructor.
  void inherit(Recorded<MdsSessionRecord> record);
  MdsSlots& slots() { return slots_; }
  // The MDS may yet apply a mutation of that process, whose caller gets EIO and may then look for
  // its effect. So questions wait until an AccessedOp has followed it through the log.
  void noteUnsettled() { unsettled_ = true; }

  // What its map says of all MDTs.
  using OnMdts = std::function<void(const std::vector<MdtAddress>& mdts)>;
  void onMdts(OnMdts call) { onMdts_ = std::move(call); }
  void setServers(std::vector<HostPort> servers) { servers_.setGiven(std::move(servers)); }
  MdsServers& servers() { return servers_; }
  void submit(std::unique_ptr<MdsCall> call);
  void check();  // renew now
  // Waits until there is a session. Throws while the key is refused.
  kj::Promise<kj::Own<MdsConnection>> connected();
  // Ends the session at the server, once every mutation submitted before is answered.
  // `settled`: see `end` in mds.capnp.
  kj::Promise<void> end(bool settled = false);

 private:
  using Connection = MdsConnection;
  class Callback;

  kj::Promise<void> stayConnected();
  kj::Promise<kj::Own<Connection>> findServer();
  void noteDenial(const NoSession& failure);
  void noteLost(const kj::Exception& exception);
  void wakeWaiters();
  kj::Promise<void> openSession(Connection& connection);
  void adopt(Connection& connection, rpc::SessionOpened::Reader opened, bool fresh,
             BootClock::time_point asked);
  void takeMap(Connection& connection, ClusterMap map);
  kj::Promise<void> takeUpdate(Connection& connection, rpc::MapUpdate::Reader update);
  void takeEarlyUpdate(Connection& connection);
  kj::Promise<void> renewUntilLost(Connection& connection);
  void noteHeard(BootClock::time_point sent);
  kj::Promise<void> lapseAfter(kj::Duration delay);
  void awaitAnswer();
  void noteAnswer();
  kj::Promise<void> watchSilence();

  kj::Promise<void> run(std::unique_ptr<MdsCall> call);
  kj::Promise<bool> comesToItsTurn(MdsCall& call);
  kj::Promise<bool> getsSlot(MdsCall& call);
  kj::Promise<void> attempts(MdsCall& call);
  kj::Promise<bool> backOff(MdsCall& call, kj::Duration delay);
  bool mayLinger(const MdsCall& call, bool& lingering);
  void giveUp(MdsCall& call);
  kj::Promise<void> nextConnection();
  void reportFailure(const kj::Exception& exception);
  void taskFailed(kj::Exception&& exception) override;

  const uint16_t mdt_;
  const MdsClientOptions& options_;
  MdsEvents& events_;
  MdsInbox& inbox_;
  kj::Timer& timer_;
  FirstSession onFirst_;
  OnMdts onMdts_ = [](auto&) {};
  MdsServers servers_;

  kj::Own<Connection> connection_;  // with a session; null while there is none
  std::vector<kj::Own<kj::PromiseFulfiller<void>>> awaitConnection_;
  kj::Own<kj::PromiseFulfiller<void>> renewNow_;
  MapReceiver maps_{mdt_};
  std::string wildcardHost_;  // what replaced wildcard hosts of OSTs; empty: there were none
  MdsSlots slots_;
  HeldLeases leases_{options_.grants.get()};
  GivenUpChanges givenUp_;
  std::map<uint16_t, uint64_t> creates_;  // that open the file, not answered: slot, sequence
  uint64_t sessionId_ = 0;                // 0: none yet
  uint32_t epoch_ = 0;
  uint64_t keyId_ = 0;                        // that the session belongs to; 0: none
  std::optional<kj::TimePoint> deniedSince_;  // the servers have refused the key in every round
  bool denied_ = false;                       // for so long that calls fail
  uint64_t resumptions_ = 0;  // asked for
  uint64_t incarnation_ = 0;  // counts sessions, not connections
  kj::Duration term_ = 10 * kj::SECONDS;
  kj::Promise<void> lapse_ = nullptr;  // waits for the end of what the last answer is good for
  uint32_t mutations_ = 0;             // submitted, not answered
  uint32_t awaited_ = 0;               // answers that do not wait for other clients
  kj::TimePoint silentSince_ = kj::origin<kj::TimePoint>();  // while some are awaited
  bool watchesSilence_ = false;
  uint32_t refused_ = 0;  // calls that wait to be sent again
  size_t lingering_ = 0;                       // calls that have failed, and are sent all the same
  kj::Own<kj::PromiseFulfiller<void>> quiet_;  // somebody waits for that
  Recorded<MdsSessionRecord> record_;
  bool unsettled_ = false;
  bool ended_ = false;
  bool endAccepted_ = false;  // the MDS has refused a renewal since end() was sent
  kj::TaskSet tasks_;
};

}  // namespace trainfs::client
