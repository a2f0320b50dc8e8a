// The session with one MDT, on the MDS thread: finds a server, opens or resumes the session, renews
// it, runs calls through it. Everything here belongs to that thread's event loop.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>
#include <kj/timer.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/mds/given_up_changes.h"
#include "client/mds/map_receiver.h"
#include "client/mds/mds_call.h"
#include "client/mds/mds_client.h"
#include "client/mds/mds_slots.h"

namespace trainfs::client {

class MdsSession final : private kj::TaskSet::ErrorHandler {
 public:
  // Called once, with nothing when the first session is open; or each time a round over all servers
  // failed.
  using FirstSession = std::function<void(std::optional<NoSession> failure)>;

  MdsSession(uint16_t mdt, std::vector<HostPort> servers, const MdsClientOptions& options,
             MdsEvents& events, MdsInbox& inbox, kj::AsyncIoContext& io, FirstSession onFirst);
  ~MdsSession() noexcept(false);

  // What its map says of all MDTs.
  using OnMdts = std::function<void(const std::vector<MdtAddress>& mdts)>;
  void onMdts(OnMdts call) { onMdts_ = std::move(call); }
  void setServers(std::vector<HostPort> servers) { given_ = std::move(servers); }
  void submit(std::unique_ptr<MdsCall> call);
  void check();  // renew now
  // Ends the session at the server, once every mutation submitted before is answered.
  // `settled`: see `end` in mds.capnp.
  kj::Promise<void> end(bool settled = false);

 private:
  // One connection. Lives until it is lost and no call uses it.
  struct Connection : kj::Refcounted {
    Connection(kj::Own<kj::AsyncIoStream> stream)
        : stream(kj::mv(stream)), rpc(*this->stream), mds(rpc.bootstrap().castAs<rpc::Mds>()) {}
    // Every call on it fails now: those under way hold it, and its peer may say nothing any more.
    void breakOff();

    kj::Own<kj::AsyncIoStream> stream;
    capnp::TwoPartyClient rpc;
    rpc::Mds::Client mds;
    std::optional<rpc::Session::Client> session;
    std::string host;         // numeric
    std::string wrong;        // with this server: not one of the file system
    uint64_t term = 0;        // in which this server leads; 0: it does not, or does not say
    uint64_t mapVersion = 0;  // the newest of this server's maps; each server counts its own
    // A map update that overtook the reply to openSession. Its call waits for the fulfiller.
    kj::Own<rpc::MapUpdate::Reader> earlyUpdate;
    kj::Own<kj::PromiseFulfiller<void>> earlyUpdateTaken;
  };
  class Callback;

  kj::Promise<void> stayConnected();
  kj::Promise<kj::Own<Connection>> findServer();
  std::vector<HostPort> servers() const;
  void learnServers(capnp::List<capnp::Text>::Reader told);
  kj::Promise<kj::Own<Connection>> connectTo(const HostPort& server);
  kj::Promise<void> openSession(Connection& connection);
  void adopt(Connection& connection, rpc::SessionOpened::Reader opened, bool fresh,
             BootClock::time_point asked);
  void takeMap(Connection& connection, ClusterMap map);
  kj::Promise<void> takeUpdate(Connection& connection, rpc::MapUpdate::Reader update);
  void takeEarlyUpdate(Connection& connection);
  kj::Promise<void> pauseBeforeConnecting(kj::Duration delay);
  kj::Promise<void> renewUntilLost(Connection& connection);
  kj::Promise<void> replaced(uint64_t term);
  kj::Promise<void> beginsToLead(HostPort server, uint64_t term);
  void noteHeard(BootClock::time_point sent);
  kj::Promise<void> lapseAfter(kj::Duration delay);
  void awaitAnswer();
  void noteAnswer();
  kj::Promise<void> watchSilence();

  kj::Promise<void> run(std::unique_ptr<MdsCall> call);
  kj::Promise<bool> comesToItsTurn(MdsCall& call);
  kj::Promise<bool> getsSlot(MdsCall& call);
  kj::Promise<void> attempts(MdsCall& call);
  bool mayLinger(const MdsCall& call, bool& lingering);
  void giveUp(MdsCall& call);
  kj::Promise<void> nextConnection();
  void reportFailure(const kj::Exception& exception);
  void taskFailed(kj::Exception&& exception) override;

  const uint16_t mdt_;
  const MdsClientOptions& options_;
  MdsEvents& events_;
  MdsInbox& inbox_;
  kj::Network& network_;
  kj::Timer& timer_;
  FirstSession onFirst_;
  OnMdts onMdts_ = [](auto&) {};
  std::vector<HostPort> given_;     // by the mount, or MDT0's map
  std::vector<HostPort> told_;      // by the last server that was asked: all replicas of the MDT
  std::optional<HostPort> leader_;  // says that it replaced the one that there was a session with

  kj::Own<Connection> connection_;  // with a session; null while there is none
  std::vector<kj::Own<kj::PromiseFulfiller<void>>> awaitConnection_;
  kj::Own<kj::PromiseFulfiller<void>> renewNow_;
  MapReceiver maps_{mdt_};
  std::string wildcardHost_;  // what replaced wildcard hosts of OSTs; empty: there were none
  kj::Duration spread_ = 0 * kj::SECONDS;  // of attempts to reconnect, as the MDS asks
  MdsSlots slots_;
  HeldLeases leases_;
  GivenUpChanges givenUp_;
  std::map<uint16_t, uint64_t> creates_;  // that open the file, not answered: slot, sequence
  uint64_t sessionId_ = 0;                // 0: none yet
  uint32_t epoch_ = 0;
  uint64_t resumptions_ = 0;  // asked for
  uint64_t incarnation_ = 0;  // counts sessions, not connections
  kj::Duration term_ = 10 * kj::SECONDS;
  kj::Promise<void> lapse_ = nullptr;  // waits for the end of what the last answer is good for
  uint32_t mutations_ = 0;             // submitted, not answered
  uint32_t awaited_ = 0;               // answers that do not wait for other clients
  kj::TimePoint silentSince_ = kj::origin<kj::TimePoint>();  // while some are awaited
  bool watchesSilence_ = false;
  size_t lingering_ = 0;                       // calls that have failed, and are sent all the same
  kj::Own<kj::PromiseFulfiller<void>> quiet_;  // somebody waits for that
  bool ended_ = false;
  bool endAccepted_ = false;  // the MDS has refused a renewal since end() was sent
  kj::TaskSet tasks_;
};

}  // namespace trainfs::client
