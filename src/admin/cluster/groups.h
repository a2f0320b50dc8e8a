// Interprets the parity groups in a ClusterStatus. Unlike the row itself, these functions count a
// member as absent as soon as its OST is down. Pure. docs/operators/parity.md.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster/chains.h"

namespace trainfs::tfs {

bool hasGroups(const ClusterStatus& status);

// ChainRow::margin() if the OSTs `without` were down too.
int marginOf(const ClusterStatus& status, const ChainRow& row,
             const std::set<uint32_t>& without = {});

// Whether too few copies or fragments remain for good, if the OSTs `alsoLost` were lost too.
bool isBeyondRepair(const ClusterStatus& status, const ChainRow& row,
                    const std::set<uint32_t>& alsoLost = {});

// Whether a group serves what its disks still have, because it lost too many fragments to rebuild.
bool servesRemains(const ChainRow& row);

// A group's member is the target of an unfinished member move. Any other new member may still have
// its fragments: after a recovery of MDT0, that includes all whose OSTs are down.
bool isUnfinishedSuccessor(const ChainRow& row, const ChainMember& member);

// Whether the scrub of that OST has reported fragments, or more objects than it lists.
bool mayHaveCorruptFragments(const TargetStatus& ost);

// Whether single objects may be gone although the row looks healthy, or a member's scrub says so.
// A group: more of its present and former members have lost a disk than it can bear at once.
// A chain: one of them has, or the chain may have been rebuilt from a single member.
bool mayLackObjects(const ClusterStatus& status, const ChainRow& row);

// What declaring `osts` lost would do to a chain or group that has one of them.
enum class LossOutcome : uint8_t {
  kLost,     // or left with stale data
  kWaiting,  // unreadable until other OSTs return
  kRebuilt,
};
LossOutcome outcomeOfLoss(const ClusterStatus& status, const ChainRow& row,
                          const std::set<uint32_t>& osts);

// healthOf() for a group. It is never kReadOnly.
ChainHealth groupHealthOf(const ClusterStatus& status, const ChainRow& row);

// The readable groups that depend on `osts`, once the OSTs in maintenance are down too.
std::vector<ChainId> groupsThatNeed(const ClusterStatus& status, const std::set<uint32_t>& osts);

// The racks of the OSTs that are not lost. OSTs without a rack count as one more.
size_t rackCount(const ClusterStatus& status);

// Where a group breaks the rules of striping/code_rule.h. Leaving members do not count.
struct Crowding {
  std::set<uint32_t> onOneNode, inOneRack;  // OSTs
  bool any() const { return !onOneNode.empty() || !inOneRack.empty(); }
};
// `racks` is rackCount(). The result is empty for a replicated chain.
Crowding crowdingOf(const ClusterStatus& status, const ChainRow& row, size_t racks);

// striping::checkCode() for the OSTs of the pool, or all if it is empty, that are neither lost nor
// draining.
std::string whyCodeDoesNotFit(const ClusterStatus& status, ParityCode code,
                              const std::string& pool);

// "4+2-1, 4+2-7 and 20 more".
std::string chainList(const std::vector<ChainId>& chains);

}  // namespace trainfs::tfs
