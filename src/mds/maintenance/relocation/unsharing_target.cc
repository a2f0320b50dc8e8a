#include "mds/maintenance/relocation/unsharing_target.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/maintenance/relocation/move_target.h"
#include "mds/maintenance/relocation/redundancy.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

bool takesClones(ChainId chain, const OstTable& osts) {
  if (!isReplicated(chain)) {
    const Ost* ost = osts.find(chain.value);
    return ost != nullptr && ost->isWritable() && !osts.isLost(chain.value) &&
           !osts.config().isDraining(chain.value);
  }
  const ChainRow* row = osts.chain(chain);
  return row != nullptr && row->isWritable() &&
         std::ranges::none_of(row->members, [&](const ChainMember& member) {
           return osts.config().isDraining(member.ost);
         });
}

bool allTakeClones(const Layout& layout, const OstTable& osts) {
  for (const Component& component : layout.components)
    for (const ChainId chain : component.chains)
      if (!takesClones(chain, osts)) return false;
  return true;
}

Layout onSameChains(const Layout& source) {
  Layout target{.components = source.components, .parity = source.parity};
  for (Component& component : target.components)
    component.exists.assign(component.chains.size(), false);
  return target;
}

// The default number of copies may have changed since the file was written. The former shape of
// an encoded file names its copies.
Layout onNewChains(const Layout& source, bool keepsPools, const Choices& choices) {
  Layout target = striping::shapeOf(source);
  for (Component& component : target.components) {
    if (!keepsPools) component.pool.clear();
    if (source.isEncoded()) continue;
    const uint32_t present = copiesIn(source, component.startBytes, component.endBytes);
    if (present != 0 && present != choices.copiesFor(component))
      component.copies = static_cast<uint8_t>(present);
  }
  return target;
}

}  // namespace

Refusal placeUnshared(Layout& target, const Node& file, bool sameChains, Choices& choices,
                      const OstTable& osts) {
  const Layout source = file.layout();
  if (sameChains && !source.isEncoded() && allTakeClones(source, osts)) {
    target = onSameChains(source);
    return {};
  }
  const auto place = [&](Layout candidate) {
    choices.moveEnded(file.attributes.inode);  // what an earlier candidate was promised
    target = std::move(candidate);
    return placeTarget(target, file.attributes, {}, true, choices);
  };
  auto inPool = place(onNewChains(source, true, choices));
  if (inPool.error == 0) return inPool;
  if (source.isEncoded()) {
    auto anywhere = inPool.error == EAGAIN ? inPool : place(onNewChains(source, false, choices));
    return anywhere.error == 0 ? anywhere : inPool;
  }
  // The file's own chains take writes although its pool has too few nodes for new ones.
  auto other = place(onSameChains(source));
  // EINVAL: one of its OSTs is draining or lost, and the pool has no replacement.
  if (other.error == EINVAL) other = place(onNewChains(source, false, choices));
  if (other.error == 0 || other.error == EAGAIN || other.error == EHOSTDOWN) return other;
  return inPool;
}

bool hasSameStripes(const Layout& source, const Layout& target) {
  return std::ranges::equal(
      source.components, target.components, [](const Component& one, const Component& other) {
        return one.endBytes == other.endBytes && one.pattern == other.pattern &&
               one.stripeBytes == other.stripeBytes && one.chains == other.chains;
      });
}

}  // namespace trainfs::mds
