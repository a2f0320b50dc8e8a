#include "striping/pools.h"

#include <algorithm>

namespace trainfs::striping {
namespace {

std::string checkPool(const Component& component, const std::vector<Pool>& pools) {
  auto name = "pool '" + component.pool + "' ";
  const Pool* pool = findPool(pools, component.pool);
  if (pool == nullptr) return name + "does not exist";
  if (pool->osts.empty()) return name + "has no OSTs";
  auto wanted = component.ostList;
  if (component.stripeOffset != kAnyOst) wanted.push_back(component.stripeOffset);
  for (uint32_t ost : wanted)
    if (!std::ranges::binary_search(pool->osts, ost))
      return name + "does not contain OST " + std::to_string(ost);
  return {};
}

}  // namespace

const Pool* findPool(const std::vector<Pool>& pools, const std::string& name) {
  auto found = std::ranges::find(pools, name, &Pool::name);
  return found == pools.end() ? nullptr : &*found;
}

std::string checkPools(const Layout& layout, const std::vector<Pool>& pools) {
  for (auto& component : layout.components) {
    if (component.pool.empty()) continue;
    if (auto wrong = checkPool(component, pools); !wrong.empty()) return wrong;
  }
  return {};
}

}  // namespace trainfs::striping
