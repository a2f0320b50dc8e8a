#include "mds/maintenance/relocation/move_target.h"

#include <algorithm>
#include <utility>

#include "striping/layout.h"
#include "striping/placement.h"
#include "striping/pools.h"

namespace trainfs::mds {
namespace {

Refusal keepPartOnMdt(Layout& target, const Layout& source) {
  const uint64_t kept = striping::bytesOnMdt(source, {0, kMdtBytesMax});
  const uint64_t wanted = striping::bytesOnMdt(target, {0, kMdtBytesMax});
  if (kept == wanted) return {};
  if (wanted != 0) return {EINVAL, "existing data cannot be moved to the MDT"};
  auto& components = target.components;
  if (components.front().endBytes <= kept) components.erase(components.begin());
  if (!components.empty()) components.front().startBytes = kept;
  components.insert(components.begin(), source.components.front());
  return {};
}

Refusal checkNamedOsts(const Component& component, const OstTable& osts) {
  auto named = component.ostList;
  if (component.stripeOffset != kAnyOst) named.push_back(component.stripeOffset);
  for (const uint32_t ost : named)
    if (osts.find(ost) == nullptr || osts.isLost(ost))
      return {EINVAL, "OST " + std::to_string(ost) + " does not exist; see `tfs osts`"};
  return {};
}

}  // namespace

Refusal admitTarget(Layout& target, const Node& file, const Choices& choices,
                    const OstTable& osts) {
  if (target.components.empty()) return {EINVAL, "the new layout has no components"};
  if (target.isEncoded())
    return {EINVAL, "a layout cannot name parity groups; use `tfs migrate --parity`"};
  // The file gets the setting of the target, so a move can remove it. One that it has already may
  // stay.
  if (target.parity != file.layout().parity)
    if (auto admitted = choices.admitParitySetting(target); admitted.error != 0)
      return {admitted.error, std::move(admitted.message)};
  if (auto refusal = keepPartOnMdt(target, file.layout()); refusal.error != 0) return refusal;
  for (auto& component : target.components) {
    if (auto refusal = checkNamedOsts(component, osts); refusal.error != 0) return refusal;
    if (component.startBytes >= file.attributes.sizeBytes) component.chains.clear();
    component.exists.assign(component.chains.size(), false);
  }
  auto wrong = striping::checkLayout(target);
  if (wrong.empty()) wrong = striping::checkPools(target, osts.config().pools);
  if (!wrong.empty()) return {EINVAL, wrong};
  if (const auto admitted = choices.admitCopies(target); !admitted)
    return {admitted.error().code(),
            "its pool has fewer storage nodes than copies; add a node, or ask for fewer copies"};
  return {};
}

Refusal placeTarget(Layout& target, const Attributes& file, PlacementWish wish, bool recheck,
                    Choices& choices) {
  if (target.components.back().endBytes < file.sizeBytes)
    return {EFBIG, "the new layout ends before the file does; end its last component with -E -1"};
  wish.file = file.inode;
  for (auto& component : target.components) {
    if (component.isOnMdt() || component.startBytes >= file.sizeBytes) continue;
    if (component.instantiated() && !recheck) continue;
    const uint64_t covered = std::min(component.endBytes, file.sizeBytes) - component.startBytes;
    wish.sizeBytes = std::min(covered, file.usedBytes);
    auto placed = choices.placeFor(component, wish);
    if (placed.error != 0) return {placed.error, std::move(placed.message)};
    component.pool = std::move(placed.pool);
    striping::setChains(component, std::move(placed.chains));
  }
  return {};
}

}  // namespace trainfs::mds
