#include "striping/copies.h"

#include <algorithm>

#include "striping/pools.h"

namespace trainfs::striping {

bool usesCopies(const Layout& layout) {
  return std::ranges::any_of(layout.components, [](const Component& component) {
    return component.copies != 0 || std::ranges::any_of(component.chains, isReplicated);
  });
}

uint32_t requestedCopies(const Component& component, const std::vector<Pool>& pools) {
  if (component.isOnMdt()) return 1;
  if (component.copies != 0) return component.copies;
  const Pool* pool = findPool(pools, component.pool);
  return pool == nullptr ? 0 : pool->copies;
}

uint32_t copiesFor(const Component& component, const std::vector<Pool>& pools,
                   uint32_t defaultCopies, uint32_t domains) {
  uint32_t requested = requestedCopies(component, pools);
  return requested != 0 ? requested : std::max(1U, std::min(defaultCopies, domains));
}

}  // namespace trainfs::striping
