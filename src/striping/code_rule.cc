#include "striping/code_rule.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::striping {
namespace {

using NodesByRack = std::map<std::string_view, size_t>;

std::string describeNodesByRack(const NodesByRack& racks) {
  std::string text;
  for (const auto& [rack, count] : racks) {
    text += (text.empty() ? "" : ", ") + std::to_string(count);
    text += rack.empty() ? " without a rack" : " in rack '" + std::string(rack) + "'";
  }
  return text;
}

}  // namespace

std::string checkCode(ParityCode code, const std::vector<NodeInRack>& nodes) {
  std::set<std::string_view> seen;
  NodesByRack racks;
  for (const NodeInRack& each : nodes)
    if (seen.insert(each.node).second) ++racks[each.rack];
  const size_t width = code.fragments();
  if (seen.size() <= width) {
    return codeName(code) + " needs OSTs on " + std::to_string(width + 1) +
           " nodes, so that any one node can be rebuilt, but there are OSTs on " +
           std::to_string(seen.size()) + "; add " + std::to_string(width + 1 - seen.size()) +
           " more";
  }
  if (racks.size() == 1) return {};

  size_t places = 0;
  bool allHaveSpare = true;
  for (const auto& [rack, count] : racks) {
    places += std::min<size_t>(count, code.parity);
    allHaveSpare = allHaveSpare && count > code.parity;
  }
  if (places >= width + (allHaveSpare ? 0 : 1)) return {};
  const size_t racksNeeded = (width + code.parity - 1) / code.parity;
  return codeName(code) + " puts at most " + std::to_string(code.parity) +
         " fragments in a rack, and any one node must be rebuilt within that rule; that needs " +
         std::to_string(racksNeeded) + " racks of " + std::to_string(code.parity + 1) +
         " nodes, or more racks, but the nodes are: " + describeNodesByRack(racks);
}

}  // namespace trainfs::striping
