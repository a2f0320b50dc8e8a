// Interprets the chain table in a ClusterStatus: where the copies of a stripe are, and how healthy
// a chain is. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"

namespace trainfs::tfs {

// Both return null if there is none.
const ChainRow* findChain(const ClusterStatus& status, ChainId chain);
const TargetStatus* findOst(const ClusterStatus& status, uint32_t index);

// One member of a chain or parity group.
struct Copy {
  uint32_t ost = 0;
  std::string node, rack;
  // nameOf(MemberState), or "lost". A member whose OST is down is "offline" at once, although MDT0
  // changes the row only when the OST's lease is over.
  std::string state;
  bool up = false, lost = false, serves = false, syncs = false, complete = false, leaving = false;
  std::optional<uint32_t> fragment = {};  // only in a parity group
};
std::vector<Copy> copiesIn(const ClusterStatus& status, const ChainRow& row);
nlohmann::json copyJson(const Copy& copy);

// The worst first. A parity group is lost or unavailable as soon as it has too few fragments.
enum class ChainHealth {
  kLost,         // every member has been declared lost
  kUnavailable,  // no member serves
  kReadOnly,     // too few members serve for writes
  kDegraded,     // a copy is missing, and no member is catching up
  kRebuilding,   // a copy is missing, and a member is catching up
  kMoving,       // all copies serve, but a member is still being replaced
  kHealthy,
};
inline constexpr size_t kChainHealthCount = 7;
ChainHealth healthOf(const ClusterStatus& status, const ChainRow& row);
const char* nameOf(ChainHealth health);

// True if the chain has no head, and no member could become its head without `tfs chain force`.
// False for a parity group.
bool needsForce(const ClusterStatus& status, const ChainRow& row);

// The member that `tfs chain force --all` makes the head: the first of `preferred` that is up. If
// that list is empty, any member that is up, a replaced disk last.
std::optional<uint32_t> memberToForce(const ClusterStatus& status, const ChainRow& row,
                                      const std::vector<uint32_t>& preferred);

// The functions below take a null `status` if the MDS could not be queried.

// The OSTs that store a stripe, the head first, or in the order of their fragments. Empty if the
// chain is unknown.
std::vector<uint32_t> ostsOf(const ClusterStatus* status, ChainId chain);

// The copies that a component has, or would get now. 0 if that is unknown.
uint32_t copiesOfComponent(const ClusterStatus* status, const Component& component);

// How many copies the pool, or the file system if `pool` is empty, can keep apart.
uint32_t failureDomains(const ClusterStatus& status, const std::string& pool);

// Why the file system cannot give a layout its copies. Empty if it can.
std::string checkCopies(const ClusterStatus& status, const Layout& layout);

}  // namespace trainfs::tfs
