// Turns files and chains into candidates for the balancer, and plans into target layouts. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "manager/space/balancer.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::manager {

struct ScannedFile {
  InodeId inode;
  uint64_t sizeBytes = 0, usedBytes = 0;
  Layout layout;
};

// Nothing if the file must stay: the user has named its OSTs, it is replicated or encoded, or it
// has a stripe on an OST that is down or draining. The candidate refers to both arguments.
std::optional<Candidate> fileCandidate(const ScannedFile& file, const ClusterMap& map);
// The file's layout with the chains of the plan.
Layout plannedLayout(const ScannedFile& file, const MovePlan& plan, const ClusterConfig& config);

// One member of a chain or parity group, which stores `bytes`. Nothing if the chain is
// degraded or is being changed. The candidate refers to `row` and `map`.
std::optional<Candidate> memberCandidate(const ChainRow& row, uint32_t member, uint64_t bytes,
                                         const ClusterMap& map);

// A target with the file's striping, pool and copies, whose OSTs the MDS chooses.
Layout drainedLayout(const ScannedFile& file, const ClusterConfig& config);

// Null if the map has no such OST.
const OstAddress* findOst(const ClusterMap& map, uint32_t index);

}  // namespace trainfs::manager
