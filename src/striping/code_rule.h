// Which sets of OSTs can hold an erasure code. Pure. docs/design/parity.md.
#pragma once

#include <string>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::striping {

// A node has at most one member of a group. If the nodes are in several racks, a rack has at most
// code.parity members.
struct NodeInRack {
  std::string node, rack;  // the rack may be empty
};

// Empty if a group fits these nodes, also without any one of them. Otherwise what is missing, for
// the user. A node may be listed several times.
std::string checkCode(ParityCode code, const std::vector<NodeInRack>& nodes);

}  // namespace trainfs::striping
