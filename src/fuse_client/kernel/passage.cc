#include "fuse_client/kernel/passage.h"

#include "striping/layout.h"

namespace trainfs::client {

std::optional<ObjectRef> onlyObject(InodeId inode, const Layout& layout) {
  if (layout.components.size() != 1 || layout.components[0].stripeCount != 1) return std::nullopt;
  auto objects = striping::objectsOf(inode, layout, true);
  // Passthrough cannot be revoked when a replica goes stale.
  if (objects.empty() || isReplicated(objects[0].chain)) return std::nullopt;
  return ObjectRef{objects[0].object, objects[0].chain};
}

}  // namespace trainfs::client
