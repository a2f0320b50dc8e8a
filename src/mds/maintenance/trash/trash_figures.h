// Counts the trash of this MDT every second, gets the totals of the others, and lets the OSTs and
// the MDT show that space as free. It waits without a timer while the trash is off and empty. Owned
// by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <cstdint>
#include <map>
#include <memory>

#include "mds/base/condition.h"
#include "mds/coordination/multi_mdt/trash_space_peer.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/trash/trash_census.h"

namespace trainfs::mds {

class TrashFigures {
 public:
  TrashFigures(const PolicyParts& parts, TrashSpacePeers peers);

  // Runs as long as the server does.
  kj::Promise<void> run();
  // The configuration may have changed.
  void kick();
  // The trash is on, or may have entries.
  bool isActive() const { return isActive_; }
  // After each regular count.
  kj::Promise<void> counted() { return counted_.wait(); }

  // Afterwards, census() and own() have what was in the store at the call.
  kj::Promise<void> recount();
  bool hasCounted() const { return installed_ != 0; }
  std::shared_ptr<const TrashCensus> census() const { return census_; }
  // How long the last count took.
  kj::Duration cost() const { return cost_; }

  const TrashTotals& own() const { return own_; }
  // Of all MDTs as they were last heard of, without the list of OSTs.
  TrashTotals sum() const;
  void notePurgedEarly();

 private:
  struct Other {
    TrashTotals totals;
    kj::TimePoint heardAt = kj::origin<kj::TimePoint>();
    bool isAsked = false;
  };

  bool isOn() const;
  kj::Promise<void> countWhileActive();
  kj::Promise<void> ask(uint16_t mdt);
  void install(TrashCensus census);
  void publish();

  PolicyParts parts_;
  const TrashSpacePeers peers_;
  bool isActive_ = false;
  std::shared_ptr<const TrashCensus> census_ = std::make_shared<TrashCensus>();
  uint64_t begun_ = 0, installed_ = 0;  // the numbers of counts
  kj::Duration cost_ = 0 * kj::SECONDS;
  TrashTotals own_;
  std::map<uint16_t, Other> others_;
  Condition switchedOn_, counted_;
};

}  // namespace trainfs::mds
