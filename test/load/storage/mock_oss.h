// A simulated OSS with a few OSTs. It speaks the real control protocol to the MDS: it registers,
// renews, checks sessions, and answers fence, stat, truncate and destroy. Owned by MockStorage.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "load/base/dialer.h"
#include "load/base/simulation.h"
#include "load/storage/mock_ost.h"
#include "mds.capnp.h"
#include "oss/control/leader_watch.h"
#include "oss/control/lease_renewals.h"
#include "oss/control/session_checks.h"
#include "oss/data/session_table.h"
#include "trainfs/base/growing_timeout.h"
#include "trainfs/types.h"

namespace trainfs::load {

// All copies of an object are equal, so all OSTs share one record of it.
struct MockObject {
  uint64_t sizeBytes = 0;
  Time mtime;
};
using MockObjects = std::unordered_map<ObjectId, MockObject>;

class MockOss {
 public:
  static constexpr uint32_t kOstsMax = 8;

  // Has the OSTs from `number` * kOstsMax on. It is switched off at first.
  MockOss(Simulation& simulation, MockObjects& objects, uint32_t number, uint32_t ostCount);

  void powerOn();
  // Closes the connection. The OSTs do not resign, so their chains wait for the leases to expire.
  void powerOff();
  // Zero while it is on.
  Clock::duration offFor() const;
  // Takes one OST down, or lets it register again.
  void setUp(uint32_t ost, bool up);

  uint32_t rack() const { return number_ % simulation_.settings.racks; }
  MockOst& at(uint32_t ost) { return osts_.at(ost % kOstsMax); }
  // False: try again later. Fails if the MDS does not know the session.
  kj::Promise<bool> admit(uint32_t ost, SessionId session, uint32_t epoch);
  // The number of sessions at the MDS whose client name begins with `prefix`.
  kj::Promise<size_t> countSessions(std::string prefix);

 private:
  class Control;
  class PendingRenewals;

  kj::Promise<void> acceptProbes();
  kj::Promise<void> stayConnected();
  std::vector<std::string> replicas() const;
  kj::Promise<kj::Own<kj::AsyncIoStream>> connect(const std::string& replica);
  kj::Promise<void> serve(std::string replica);
  kj::Promise<void> keepRegistered(MockOst& ost);
  kj::Promise<void> registerOst(MockOst& ost);
  kj::Promise<void> keepRenewing(MockOst& ost, PendingRenewals& pending);
  kj::Promise<void> renew(MockOst& ost);
  kj::Promise<void> untilWantedIs(const MockOst& ost, bool wanted);
  std::optional<rpc::OstLease::Client> leaseOf(uint32_t ost);
  void fence(uint64_t session, uint32_t epoch);

  Simulation& simulation_;
  MockObjects& objects_;
  const uint32_t number_;
  Dialer dialer_;
  kj::Own<kj::ConnectionReceiver> dataPort_;
  std::deque<MockOst> osts_;
  uint64_t serverId_ = 0;
  std::optional<Clock::time_point> offSince_;
  std::optional<rpc::Mds::Client> mds_;
  bool hasRegistered_ = false;  // over the present connection
  GrowingTimeout connectTimeout_{simulation_.nodeTimer, 2};
  oss::LeaderWatch watch_;
  oss::LeaseRenewals renewals_{simulation_.timer};
  oss::SessionTable fences_;
  oss::SessionChecks checks_;
  std::unordered_set<uint64_t> validSessions_;  // stands for the open data connections
  Condition wantedChanged_;
  kj::Promise<void> running_ = nullptr;  // last: it uses all of the above
};

}  // namespace trainfs::load
