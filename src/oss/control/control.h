// The OSS's side of the control plane: keeps every OST registered with every MDT, asks them about
// their sessions on behalf of the data workers, and carries out what they order (oss.capnp).
//
// Belongs to the main thread and its kj event loop, but for check(). The only kj user in the OSS,
// with control_rpc and main.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "auth/keyring.h"
#include "mds.capnp.h"
#include "oss.capnp.h"
#include "oss/control/chain_agent.h"
#include "oss/control/leader_watch.h"
#include "oss/control/lease_renewals.h"
#include "oss/control/session_checks.h"
#include "oss/data/data_worker.h"
#include "protocol/identity.h"
#include "trainfs/base/config.h"

namespace trainfs::oss {

class Control final : public SessionVerifier, private kj::TaskSet::ErrorHandler {
 public:
  struct Config {
    std::string advertisedHost;   // empty: the address by which this process reaches the MDS
    std::vector<uint16_t> ports;  // of the data workers
    bool acceptOlderCopy = false;
    std::string node, rack;  // for the cluster map
    // The other addresses to register together with a host. Null: none.
    std::function<std::vector<std::string>(const std::string& host)> furtherHosts = {};
    std::shared_ptr<auth::Keyring> keyring = {};  // not null
    bool listensBeyondLoopback = false;
  };

  Control(kj::AsyncIoContext& io, Config config, std::span<const std::unique_ptr<Ost>> osts,
          SessionTable& sessions);
  ~Control();

  // Serves with these workers until `stop` resolves: then true. False: a bug ended it.
  kj::Promise<bool> run(Workers workers, kj::Promise<void> stop);

  // What is asked and will be asked gets no answer from the MDS any more. After run().
  void endChecks();

  void check(uint32_t ost, SessionId session, uint32_t epoch, bool withKey,
             std::function<void(SessionCheck)> done) override;

 private:
  struct Check {
    uint32_t ost;
    SessionId session;
    uint32_t epoch;
    bool withKey;
    std::function<void(SessionCheck)> done;
  };
  static constexpr kj::Duration kConnectMax = 5 * kj::SECONDS;
  // The pause before an OST registers again is at least this for each OST of the OSS.
  static constexpr kj::Duration kRetryPerOst = 30 * kj::MILLISECONDS;
  static constexpr kj::Duration kBackoffLeast = 200 * kj::MILLISECONDS;
  static constexpr kj::Duration kBackoffMost = 300 * kj::MILLISECONDS;  // clients wait for us then
  static constexpr kj::Duration kRefusedMax = 30 * kj::SECONDS;  // then the MDS is asked again
  static constexpr kj::Duration kDeniedBackoff = 1 * kj::SECONDS;

  static constexpr kj::Duration kStrangerLogEvery = 60 * kj::SECONDS;

  // The MDS allows 16 pending registrations per connection.
  static constexpr size_t kOffersMax = 8;

  // An OST and an MDT.
  struct Registration {
    uint32_t number = 0;  // of the OST
    uint16_t mdt = 0;
    std::optional<rpc::OstLease::Client> client;  // none: not registered
    uint32_t termMilliseconds = 0;
    uint64_t numberAtMds = 0;  // of this registration
    bool hasGoneBack = false;  // the MDS has said so, and has not accepted the OST since
    std::string refusal;  // the last one that was logged
    // The last write of the start record. It continues when the connection is lost.
    kj::ForkedPromise<void> indexWrite = kj::Promise<void>(kj::READY_NOW).fork();
  };
  // The connection to one MDT, which all OSTs share. The MDS may move from one server to another.
  struct Link {
    uint16_t mdt = 0;
    std::string node;                  // HOST:PORT that was asked last
    std::vector<std::string> servers;  // of the MDT, as MDT0 says; none of MDT0 itself
    std::vector<std::string> told;     // the same, by the last server that answered
    bool served = false;               // an OST has registered over this connection
    bool reported = false;             // that the MDS is unreachable: once is enough
    std::shared_ptr<const auth::Credential> credential;  // when this connection was made
    bool authenticated = false;        // this connection has a key
    std::string denial;                // why the MDS denies access, as last logged
    FileSystemId identity;             // of the server of this connection
    uint32_t highestLevel = 0;         // likewise
    std::optional<kj::TimePoint> strangerLogged;  // when a server was last refused in the log
    size_t offers = 0;                 // registerOst calls in flight
    std::vector<Registration> osts;    // by number
    std::vector<kj::Own<kj::PromiseFulfiller<void>>> waitingOffers;  // until `offers` falls
    std::unique_ptr<SessionChecks> checks;
    std::unique_ptr<LeaderWatch> watch;
    std::unique_ptr<LeaseRenewals> renewals;
  };

  Lease& leaseOf(const Registration& own) { return osts_[own.number]->leases[own.mdt]; }
  void addLink(uint16_t mdt, std::vector<std::string> servers);
  std::vector<std::string> nodesOf(const Link& link) const;
  kj::Promise<kj::Own<kj::AsyncIoStream>> connect(std::string node);
  kj::Promise<void> keepConnected(Link& link);
  kj::Promise<void> holdConnection(Link& link, std::string node);
  kj::Promise<void> greet(Link& link, rpc::Mds::Client mds);
  bool hasNewKey(const Link& link) { return config_.keyring->credential() != link.credential; }
  bool noteDenial(Link& link, const kj::Exception& exception);
  void learnPolicy(const Link& link, capnp::Data::Reader policy);
  void warnIfUnprotected();
  FileSystemId knownIdentity(uint32_t number, uint16_t mdt) const;
  FileSystemId expectedIdentity(uint16_t mdt) const;
  std::string whyStranger(const FileSystemId& offered, uint16_t mdt) const;
  void logStranger(Link& link, const std::string& reason);
  void noteRefusal(Registration& own, int error, const std::string& message);
  kj::Promise<void> keepRegistered(Link& link, Registration& own, rpc::Mds::Client mds,
                                   std::string host);
  // Returns 0, or the errno with which the MDS refuses the OST.
  kj::Promise<int> registerOst(Registration& own, rpc::Mds::Client mds, std::string host);
  kj::Promise<void> writeStart(Registration& own,
                               void (ObjectIndex::*write)(uint16_t, ObjectIndex::Done));
  using Registered = capnp::Response<rpc::Mds::RegisterOstResults>;
  kj::Promise<Registered> offerStart(const Registration& own, rpc::Mds::Client mds,
                                     std::string host,
                                     std::chrono::steady_clock::time_point& sent);
  kj::Promise<void> keepRenewing(Link& link, Registration& own, bool& reported);
  kj::Promise<void> stayWithdrawn(Link& link, const Ost& ost, rpc::Mds::Client mds);
  kj::Promise<void> resignAll();
  kj::Promise<void> renew(Link& link, Registration& own);
  void learnMdts(uint32_t number, capnp::List<rpc::Mdt>::Reader mdts);
  void learnOfMdt0(uint32_t number, std::vector<std::string> servers);
  std::chrono::steady_clock::time_point endOfLease(
      const Registration& own, std::chrono::steady_clock::time_point sent);
  bool fillStats(const Registration& own, rpc::OstStats::Builder stats);
  kj::Promise<void> answerChecks();
  void taskFailed(kj::Exception&& exception) override;

  kj::AsyncIoContext& io_;
  kj::Timer& timer_;
  GrowingTimeout connectTimeout_{timer_, 2};  // the MDS gives a handshake 10 s
  const Config config_;
  const std::span<const std::unique_ptr<Ost>> osts_;
  SessionTable& sessions_;
  Workers workers_;
  const uint64_t serverId_;         // OstRegistration.server
  std::vector<std::unique_ptr<ChainAgent>> agents_;  // by number
  std::map<uint16_t, Link> links_;  // by MDT
  kj::Own<kj::PromiseFulfiller<void>> fatal_;
  bool warnedOfNoKeys_ = false;

  std::mutex mutex_;                                     // guards what follows
  std::vector<Check> checks_;                            // at most one per connection
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> wake_;  // null: nobody waits
  bool ended_ = false;

  kj::TaskSet tasks_;  // last: it uses all of the above
};

}  // namespace trainfs::oss
