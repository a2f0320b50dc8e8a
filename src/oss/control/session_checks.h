// Asks one MDT whether sessions are valid. One call is in flight at a time; the checks that arrive
// meanwhile share the next call, with each session listed once. Valid sessions are
// cached briefly, because a client opens several connections. Belongs to the control thread.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "oss.capnp.h"
#include "oss/data/session_table.h"
#include "trainfs/base/growing_timeout.h"

namespace trainfs::oss {

class SessionChecks {
 public:
  // Returns the lease of an OST of this process, or nothing while that OST is not registered. All
  // leases must belong to the same connection.
  using LeaseOf = std::function<std::optional<rpc::OstLease::Client>(uint32_t ost)>;
  using Done = std::function<void(SessionCheck)>;

  SessionChecks(kj::Timer& timer, const SessionTable& fences, LeaseOf leaseOf)
      : timer_(timer), fences_(fences), leaseOf_(std::move(leaseOf)) {}
  // Unanswered checks end with kUnknown.
  ~SessionChecks();
  KJ_DISALLOW_COPY_AND_MOVE(SessionChecks);

  // See SessionVerifier::check().
  void add(uint32_t ost, SessionId session, uint32_t epoch, bool needsKey, Done done);
  // An OST has registered. Earlier answers do not hold for it.
  void clearCache();
  // Sends the checks. Never resolves.
  kj::Promise<void> run();

 private:
  using Key = std::pair<uint64_t, uint32_t>;  // session, epoch
  struct Waiter {
    uint32_t ost;
    Done done;
  };
  using Checks = std::map<Key, std::vector<Waiter>>;

  std::optional<rpc::OstLease::Client> takeBatch();
  kj::Promise<std::vector<SessionCheck>> ask(rpc::OstLease::Client lease);
  kj::Promise<std::vector<SessionCheck>> askOneByOne(rpc::OstLease::Client lease);
  void dropStaleCache();
  static void abandon(Checks& checks);

  kj::Timer& timer_;
  GrowingTimeout timeout_{timer_, 8};
  const SessionTable& fences_;
  const LeaseOf leaseOf_;
  Checks waiting_, sent_;  // the data workers limit how many checks are unanswered
  kj::Own<kj::PromiseFulfiller<void>> wake_;

  std::map<Key, SessionKey> cache_;  // valid sessions
  uint64_t cacheGeneration_ = 0;
  uint64_t cacheFences_ = 0;  // SessionTable::fenceCount() when the cache was last cleared
  kj::TimePoint cacheExpiry_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::oss
