// Renews the leases that the OSTs of an OSS have with one MDT, all in one call. Belongs to the
// control thread.
#pragma once

#include <capnp/message.h>
#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <memory>
#include <vector>

#include "oss.capnp.h"

namespace trainfs::oss {

class LeaseRenewals final : private kj::TaskSet::ErrorHandler {
 public:
  static constexpr kj::Duration kInterval = 2 * kj::SECONDS;

  struct Renewal {
    rpc::OstLease::Client lease;
    uint32_t index = 0;
    uint64_t registration = 0;                   // from the MDS; 0: it takes no batches
    kj::Own<capnp::MallocMessageBuilder> stats;  // an rpc::OstStats
    uint64_t policyVersion = 0;
  };
  using Reply = capnp::Response<rpc::OstLease::RenewResults>;
  struct Renewed {
    uint32_t chainVersion = 0;
    std::shared_ptr<Reply> reply;  // for what is the same for all OSTs
  };

  explicit LeaseRenewals(kj::Timer& timer);

  // When the next renewal is due after one that begins now. It is the same for all OSTs.
  kj::TimePoint nextDue() const;
  // Joins the renewals that begin before the event loop polls again. Throws DISCONNECTED if the
  // lease has ended.
  kj::Promise<Renewed> renew(Renewal renewal);

 private:
  struct Waiter {
    Renewal renewal;
    kj::Own<kj::PromiseFulfiller<Renewed>> done;
  };

  static kj::Promise<Renewed> renewAlone(Renewal renewal);
  static kj::Promise<void> renewTogether(std::vector<Waiter> batch);
  void sendWaiting();
  void taskFailed(kj::Exception&& exception) override;

  kj::Timer& timer_;
  const kj::TimePoint origin_;  // random, so that OSSs that start together do not renew together
  std::vector<Waiter> waiting_;
  kj::TaskSet tasks_{*this};
};

}  // namespace trainfs::oss
