// Which sets of OSTs can hold an erasure code. Pure. docs/design/parity.md.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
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

// Collects the members of one group. Offering the OSTs from best to worst finds a group if there is
// one, and makes its worst member as good as possible. `Name` identifies a node or a rack.
template <typename Name>
class GroupDraft {
 public:
  GroupDraft(ParityCode code, bool hasSeveralRacks)
      : width_(code.fragments()), perRackMax_(hasSeveralRacks ? code.parity : width_) {}

  bool isComplete() const { return nodes_.size() == width_; }
  bool allows(const Name& node, const Name& rack) const {
    return !isComplete() && std::ranges::find(nodes_, node) == nodes_.end() &&
           std::cmp_less(std::ranges::count(racks_, rack), perRackMax_);
  }
  // False: the rule does not allow it.
  bool add(const Name& node, const Name& rack) {
    if (!allows(node, rack)) return false;
    nodes_.push_back(node);
    racks_.push_back(rack);
    return true;
  }

 private:
  size_t width_, perRackMax_;
  std::vector<Name> nodes_, racks_;
};

}  // namespace trainfs::striping
