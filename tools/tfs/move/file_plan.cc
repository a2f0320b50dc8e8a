#include "tfs/move/file_plan.h"

#include <algorithm>
#include <utility>

#include "tiering/parity_rule.h"
#include "tiering/rule_match.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs {
namespace {

bool asksForCopies(const LayoutChange& change) {
  if (change.parity) return !*change.parity;
  if (change.scope == LayoutChange::Scope::kWhole) return !change.layout.parity;
  return std::ranges::any_of(change.layout.components,
                             [](const Component& each) { return each.copies != 0; });
}

FilePlan encodingPlan(const Layout& present, uint64_t sizeBytes, ParityCode code,
                      const LayoutChange& change) {
  const bool namesPool = change.hasPool || change.scope == LayoutChange::Scope::kWhole;
  const std::string pool = namesPool && !change.layout.components.empty()
                               ? change.layout.components.back().pool
                               : tiering::poolOfData(present);
  if (present.code == code && pool == tiering::poolOfData(present))
    return {.kind = FilePlan::Kind::kInPlace};
  if (sizeBytes < kEncodedFileBytesMin || present.components.empty())
    return {.kind = FilePlan::Kind::kTooSmall};
  FilePlan plan{.kind = FilePlan::Kind::kEncode, .target = tiering::layoutInPool(present, pool)};
  plan.target.parity = code;
  return plan;
}

// The components that had no data follow the others, because new striping may give them some.
Layout formerShapeToRestripe(const Layout& encoded) {
  Layout shape = presentShape(encoded);
  uint8_t most = 0;
  for (const Component& each : shape.components) most = std::max(most, each.copies);
  for (Component& each : shape.components)
    if (!each.isOnMdt() && each.copies == 0) each.copies = most;
  return shape;
}

}  // namespace

FilePlan planFor(const Layout& present, uint64_t sizeBytes, const LayoutChange& change, bool force,
                 const ClusterStatus& status) {
  const bool isWhole = change.scope == LayoutChange::Scope::kWhole;
  if (change.parity && *change.parity)
    return encodingPlan(present, sizeBytes, *change.parity, change);
  if (present.isEncoded() && !asksForCopies(change)) {
    if (isWhole) return encodingPlan(present, sizeBytes, change.layout.parity, change);
    if (change.isOnlyOfPool()) return encodingPlan(present, sizeBytes, present.code, change);
    return {.error = "it is encoded as " + codeName(present.code) +
                     ", so it has no copies or striping to change; decode it with 'tfs migrate "
                     "--parity none'"};
  }
  auto target =
      targetFor(present.isEncoded() ? formerShapeToRestripe(present) : present, change, status);
  if (!target.error.empty()) return {.error = std::move(target.error)};
  // With the setting, the manager would encode the file again at once.
  if (present.isEncoded() || change.parity)
    target.layout.parity = {};
  else if (!isWhole || !target.layout.parity)
    target.layout.parity = present.parity;
  // Only a move changes the setting. That is not worth it for a file that is too small for a code.
  const bool changesSetting =
      target.layout.parity != present.parity && sizeBytes >= kEncodedFileBytesMin;
  const bool mustMove = force || present.isEncoded() || changesSetting;
  if (!mustMove && isInPlace(present, target.layout, change, status))
    return {.kind = FilePlan::Kind::kInPlace};
  return {.target = std::move(target.layout)};
}

}  // namespace trainfs::tfs
