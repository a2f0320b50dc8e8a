#include "tfs/move/target_layout.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "striping/layout.h"
#include "striping/pools.h"

namespace trainfs::tfs {
namespace {

using Scope = LayoutChange::Scope;

// The values that a file keeps when it gets other components: those of its last placed component,
// and the most copies that any of its data has.
Component representativeOf(const Layout& layout) {
  const auto& components = layout.components;
  auto chosen = std::find_if(components.rbegin(), components.rend(),
                             [](const Component& each) { return each.instantiated(); });
  if (chosen == components.rend())
    chosen = std::find_if(components.rbegin(), components.rend(),
                          [](const Component& each) { return !each.isOnMdt(); });
  if (chosen == components.rend()) return {.stripeBytes = striping::kDefaultStripeBytes};
  Component kept{
      .stripeBytes = chosen->stripeBytes, .pool = chosen->pool, .copies = chosen->copies};
  uint32_t copies = 0;
  for (const Component& component : components)
    for (const ChainId chain : component.chains) copies = std::max(copies, copiesOf(chain));
  if (copies != 0) kept.copies = static_cast<uint8_t>(copies);
  return kept;
}

Layout withNewComponents(const Layout& present, const LayoutChange& change) {
  const Component kept = representativeOf(present);
  Layout target = change.layout;
  for (Component& component : target.components) {
    if (component.isOnMdt()) continue;
    if (change.scope == Scope::kPlain && !change.hasStripeSize)
      component.stripeBytes = kept.stripeBytes;
    if (!change.hasPool) component.pool = kept.pool;
    if (component.copies == 0) component.copies = kept.copies;
  }
  return target;
}

Layout withNewFields(const Layout& present, const LayoutChange& change) {
  Layout target = presentShape(present);
  if (target.components.empty()) target.components.push_back(representativeOf(present));
  if (change.layout.components.empty()) return target;
  const Component& given = change.layout.components.front();
  uint32_t firstOst = given.stripeOffset;
  for (Component& component : target.components) {
    if (component.isOnMdt()) continue;
    if (change.hasStripeSize) component.stripeBytes = given.stripeBytes;
    if (change.hasPool) component.pool = given.pool;
    if (given.copies != 0) component.copies = given.copies;
    component.stripeOffset = std::exchange(firstOst, kAnyOst);
  }
  return target;
}

// A move leaves the data on the MDT where it is.
std::string keepPartOnMdt(Layout& target, const Layout& present) {
  const uint64_t kept = striping::bytesOnMdt(present, {0, kMdtBytesMax});
  const uint64_t wanted = striping::bytesOnMdt(target, {0, kMdtBytesMax});
  if (kept == wanted) return {};
  if (wanted != 0) return "existing data cannot be moved to the MDT; omit the -L mdt component";
  auto& components = target.components;
  if (components.front().endBytes <= kept) components.erase(components.begin());
  if (!components.empty()) components.front().startBytes = kept;
  components.insert(components.begin(), present.components.front());
  return {};
}

// OSTs that the user names win over a pool that the file merely had.
void leavePoolsForNamedOsts(Layout& target, const ClusterStatus& status) {
  for (Component& component : target.components)
    if (!component.pool.empty() &&
        !striping::checkPools({.components = {component}}, status.config.pools).empty())
      component.pool.clear();
}

std::string addCopies(Layout& target, int added, const ClusterStatus& status) {
  // A component without data, and without a number of its own, follows the others.
  int most = 0;
  for (const Component& component : target.components)
    if (!component.isOnMdt() && component.copies != 0) most = std::max<int>(most, component.copies);
  for (Component& component : target.components) {
    if (component.isOnMdt()) continue;
    if (component.copies == 0) component.copies = static_cast<uint8_t>(most);
    const auto has = static_cast<int>(copiesOfComponent(&status, component));
    const std::string hasText = "it has " + std::to_string(has) + (has == 1 ? " copy" : " copies");
    if (has + added < 1) return hasText + ", and must keep at least one";
    if (has + added > static_cast<int>(kCopiesMax))
      return hasText + ", and the limit is " + std::to_string(kCopiesMax);
    component.copies = static_cast<uint8_t>(has + added);
  }
  return {};
}

bool hasStripeCount(const Component& present, const Component& target,
                    const ClusterStatus& status) {
  if (present.stripeCount == target.stripeCount) return true;
  if (!present.instantiated() || present.stripeCount > target.stripeCount) return false;
  // Placement gives a component no more stripes than there are OSTs.
  const auto usable = std::ranges::count_if(
      status.osts, [&](const TargetStatus& ost) { return takesObjects(status, ost, target.pool); });
  return std::cmp_greater_equal(present.stripeCount, usable);
}

bool isStripeInPlace(const Component& present, size_t stripe, const Component& target,
                     const LayoutChange& change, const ClusterStatus& status) {
  const auto osts = ostsOf(&status, present.chains[stripe]);
  const auto includes = [&osts](uint32_t ost) { return std::ranges::count(osts, ost) != 0; };
  if (stripe < target.ostList.size() && !includes(target.ostList[stripe])) return false;
  if (stripe == 0 && present.startBytes == target.startBytes && target.stripeOffset != kAnyOst &&
      !includes(target.stripeOffset))
    return false;
  const Pool* pool = striping::findPool(status.config.pools, target.pool);
  bool isNear = change.node.empty() && change.rack.empty();
  for (const uint32_t index : osts) {
    if (pool != nullptr && !std::ranges::binary_search(pool->osts, index)) return false;
    const TargetStatus* ost = findOst(status, index);
    isNear = isNear || (ost != nullptr && (change.node.empty() || ost->node == change.node) &&
                        (change.rack.empty() || ost->rack == change.rack));
  }
  return isNear;
}

bool isComponentInPlace(const Component& present, const Component& target,
                        const LayoutChange& change, const ClusterStatus& status) {
  if (present.isOnMdt() || target.isOnMdt()) return present.pattern == target.pattern;
  if (present.stripeBytes != target.stripeBytes || present.pool != target.pool ||
      !hasStripeCount(present, target, status) ||
      copiesOfComponent(&status, present) != copiesOfComponent(&status, target))
    return false;
  if (!present.instantiated())
    return (target.ostList.empty() || present.ostList == target.ostList) &&
           (target.stripeOffset == kAnyOst || present.stripeOffset == target.stripeOffset);
  for (size_t stripe = 0; stripe < present.chains.size(); ++stripe)
    if (!isStripeInPlace(present, stripe, target, change, status)) return false;
  return true;
}

}  // namespace

bool LayoutChange::isOnlyOfPool() const {
  const auto isOpen = [](const Component& each) {
    return each.copies == 0 && each.stripeOffset == kAnyOst;
  };
  return scope == Scope::kFields && !hasStripeSize && addedCopies == 0 && node.empty() &&
         rack.empty() && std::ranges::all_of(layout.components, isOpen);
}

Layout presentShape(Layout layout) {
  for (Component& component : layout.components)
    if (component.instantiated())
      component.copies = static_cast<uint8_t>(copiesOf(component.chains.front()));
  return striping::shapeOf(layout);
}

Layout templateShape(const Layout& layout) {
  Layout shape = presentShape(layout);
  if (!shape.parity) shape.parity = layout.code;
  return shape;
}

TargetLayout targetFor(const Layout& present, const LayoutChange& change,
                       const ClusterStatus& status) {
  Layout target = change.scope == Scope::kWhole    ? change.layout
                  : change.scope == Scope::kFields ? withNewFields(present, change)
                                                   : withNewComponents(present, change);
  if (!change.hasPool && change.scope != Scope::kWhole) leavePoolsForNamedOsts(target, status);
  auto error = keepPartOnMdt(target, present);
  if (error.empty() && change.addedCopies != 0)
    error = addCopies(target, change.addedCopies, status);
  if (!error.empty()) return {{}, std::move(error)};
  if (error = striping::checkLayout(target); !error.empty())
    return {{}, "the options do not fit its components (" + error + "); add -c or -E"};
  return {std::move(target), {}};
}

// The file may have more components than the target, because a full OST has split one.
bool isInPlace(const Layout& present, const Layout& target, const LayoutChange& change,
               const ClusterStatus& status) {
  auto wanted = target.components.begin();
  for (const Component& component : present.components) {
    if (wanted == target.components.end() || component.endBytes > wanted->endBytes ||
        !isComponentInPlace(component, *wanted, change, status))
      return false;
    if (component.endBytes == wanted->endBytes) ++wanted;
  }
  return wanted == target.components.end();
}

bool takesObjects(const ClusterStatus& status, const TargetStatus& ost, const std::string& pool) {
  if (!ost.isWritable() || isLost(status, ost) || status.config.isDraining(ost.index) ||
      status.config.isRemoved(ost.index))
    return false;
  const Pool* members = striping::findPool(status.config.pools, pool);
  return members == nullptr || std::ranges::binary_search(members->osts, ost.index);
}

}  // namespace trainfs::tfs
