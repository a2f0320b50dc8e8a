// Adds up the reads that clients report, and stores the heat of files in batches at a bounded
// rate. A change of the leader loses what is not stored yet. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <deque>
#include <optional>
#include <random>
#include <unordered_map>

#include "mds.capnp.h"
#include "mds/base/condition.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/tiers/tier_table.h"
#include "mds/state/namespace/stored_heat.h"
#include "tiering/heat.h"

namespace trainfs::mds {

class HeatTable {
 public:
  static constexpr size_t kFilesMax = 262'144;  // about 25 MiB

  HeatTable(const PolicyParts& parts, const TierTable& tiers) : parts_(parts), tiers_(tiers) {}

  // Returns an errno. EBUSY: the table is overloaded, and the client should skip its next reports.
  int report(capnp::List<rpc::FileReads>::Reader reads);
  tiering::Heat heatOf(HeatReader& stored, InodeId inode) const;
  tiering::Heat heatOf(const std::optional<tiering::Heat>& stored, InodeId inode) const;
  tiering::HeatClock clock() const;
  uint64_t dropped() const { return dropped_; }

  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  struct Queued {
    InodeId inode;
    kj::TimePoint since;
  };
  // For a file that is not in the table: by how much its reads are multiplied; 0 if they are
  // dropped.
  unsigned sampleWeight();
  kj::Promise<void> storeBatch();

  PolicyParts parts_;
  const TierTable& tiers_;
  std::unordered_map<InodeId, tiering::Heat> files_;  // newer than the store
  std::deque<Queued> queue_;                          // those that are not on their way there
  Condition queued_;
  std::minstd_rand random_;
  uint64_t dropped_ = 0;
};

}  // namespace trainfs::mds
