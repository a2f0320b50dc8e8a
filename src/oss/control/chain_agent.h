// Connects one OST's ChainBoard and scrubber with MDT0: rows and parameters come in, reports and
// progress go out. Belongs to the control thread.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

#include "oss.capnp.h"
#include "oss/control/known_rows.h"
#include "oss/control/scrubber.h"
#include "oss/store/ost.h"

namespace trainfs::oss {

class ChainAgent {
 public:
  ChainAgent(kj::Timer& timer, Ost& ost, Workers workers);
  ~ChainAgent();
  KJ_DISALLOW_COPY_AND_MOVE(ChainAgent);

  void describe(rpc::OstRegistration::Builder registration);
  void fillStats(rpc::OstStats::Builder stats);
  // `mdsHost`: where this server reaches MDT0.
  void apply(rpc::ChainUpdate::Reader update, const std::string& mdsHost);
  // Runs for as long as the registration lasts; throws when it ends.
  kj::Promise<void> follow(rpc::OstLease::Client lease, std::string mdsHost);
  // Before the server stops, so that writers need not wait for its lease. Null: not registered.
  kj::Promise<void> resignAll(kj::Maybe<rpc::OstLease::Client> lease);
  // The same for an OST that has given up its lease, and may register again.
  kj::Promise<void> reportStopped(kj::Maybe<rpc::OstLease::Client> lease);

  Scrubber& scrubber() { return scrubber_; }

 private:
  kj::Promise<void> watch(rpc::OstLease::Client lease, std::string mdsHost);
  kj::Promise<void> sendReports(rpc::OstLease::Client lease);

  kj::Timer& timer_;
  Ost& ost_;
  Scrubber scrubber_;
  KnownRows knownRows_{ost_.directory};
  uint64_t version_ = 0;  // of the last update
  std::mutex mutex_;      // guards wake_
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> wake_;
};

}  // namespace trainfs::oss
