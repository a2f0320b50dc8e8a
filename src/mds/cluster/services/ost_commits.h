// How far the index of each OST has got, by which the MDS recognizes a disk that has gone back to
// an earlier moment of the same run. Owned by the MDS event loop. docs/formats/ost.md.
#pragma once

#include <kj/timer.h>

#include <cstdint>
#include <map>

#include "mds/base/condition.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/state/store/store.h"
#include "oss.capnp.h"

namespace trainfs::mds {

class OstCommitTracker {
 public:
  OstCommitTracker(Store& store, OwnCommands& commands, const OstTable& osts, kj::Timer& timer)
      : store_(store), commands_(commands), osts_(osts), timer_(timer) {}

  // What the target may lack of the changes that it has acknowledged.
  enum class Loss : uint8_t { kNothing, kReplicas, kSingleCopies };
  Loss lossOf(rpc::OstRegistration::Reader registration) const;

  void registered(rpc::OstRegistration::Reader registration);
  void renewed(uint32_t ost, rpc::OstStats::Reader stats);
  // Stores the reports for the next leader. Runs as long as the server does.
  kj::Promise<void> run();

 private:
  OstCommits lastReport(uint32_t ost) const;
  StoreOstCommitsOp takeDue();

  Store& store_;
  OwnCommands& commands_;
  const OstTable& osts_;
  kj::Timer& timer_;
  // All by the index of the OST.
  std::map<uint32_t, uint64_t> starts_;  // of the current registrations
  std::map<uint32_t, OstCommits> reports_;
  std::map<uint32_t, kj::TimePoint> unstoredSince_;
  Condition reported_;
};

}  // namespace trainfs::mds
