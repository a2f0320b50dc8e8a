#include "mds/maintenance/relocation/redundancy.h"

#include <algorithm>
#include <set>
#include <string_view>

namespace trainfs::mds {
namespace {

bool storesPartOf(const Component& component, uint64_t startBytes, uint64_t endBytes) {
  return !component.isOnMdt() &&
         std::max(component.startBytes, startBytes) < std::min(component.endBytes, endBytes);
}

uint32_t fewestCopies(const Component& component, const Choices& choices) {
  if (!component.instantiated()) return choices.copiesFor(component);
  uint32_t fewest = kCopiesMax;
  for (const ChainId chain : component.chains) fewest = std::min(fewest, copiesOf(chain));
  return fewest;
}

// Of a component's weakest chain.
struct ServingSpread {
  size_t members = kCopiesMax, racks = kCopiesMax;
};

ServingSpread servingSpreadOf(const Component& component, const OstTable& osts) {
  ServingSpread least;
  for (const ChainId chain : component.chains) {
    const ChainRow* row = isReplicated(chain) ? osts.chain(chain) : nullptr;
    if (row == nullptr) return {1, 1};
    std::set<std::string_view> racks;
    for (const ChainMember& member : row->members)
      if (const Ost* ost = osts.find(member.ost); ost != nullptr && member.serves())
        racks.insert(ost->record.rack);
    // A group counts as the copies that survive as many failures.
    const auto serving = static_cast<size_t>(std::max(row->margin() + 1, 0));
    least.members = std::min<size_t>({least.members, serving, row->copies()});
    least.racks = std::min<size_t>({least.racks, racks.size(), row->copies()});
  }
  return least;
}

bool isWeakerComponent(const Component& from, const Component& to, const Choices& choices,
                       const OstTable& osts) {
  if (fewestCopies(to, choices) < fewestCopies(from, choices)) return true;
  if (!from.instantiated() || !to.instantiated()) return false;
  const auto before = servingSpreadOf(from, osts), after = servingSpreadOf(to, osts);
  return after.members < before.members || after.racks < before.racks;
}

}  // namespace

uint32_t copiesIn(const Layout& layout, uint64_t startBytes, uint64_t endBytes) {
  uint32_t most = 0;
  for (const Component& component : layout.components)
    if (storesPartOf(component, startBytes, endBytes))
      for (const ChainId chain : component.chains) most = std::max(most, copiesOf(chain));
  return most;
}

bool losesCopies(const Layout& source, const Layout& target, uint64_t sizeBytes,
                 const Choices& choices) {
  return std::ranges::any_of(target.components, [&](const Component& to) {
    return !to.isOnMdt() && fewestCopies(to, choices) <
                                copiesIn(source, to.startBytes, std::min(to.endBytes, sizeBytes));
  });
}

bool isWeaker(const Layout& source, const Layout& target, const Choices& choices,
              const OstTable& osts) {
  if (target.components.back().endBytes < source.components.back().endBytes) return true;
  for (const Component& from : source.components)
    for (const Component& to : target.components)
      if (!from.isOnMdt() && storesPartOf(to, from.startBytes, from.endBytes) &&
          isWeakerComponent(from, to, choices, osts))
        return true;
  return false;
}

}  // namespace trainfs::mds
