#include "client/cache/compact_inode.h"

#include <utility>

namespace trainfs::client {

std::unique_ptr<CompactInode> CompactInode::of(const InodeState& inode, SharedValues& values) {
  if (!inode.inTable || !inode.isCached() || inode.attributes.links == 0 || inode.isUnmeasured())
    return nullptr;
  auto compact = std::make_unique<CompactInode>();
  if (inode.layout) {
    compact->layout = values.share(*inode.layout);
    if (!compact->layout) return nullptr;
  }
  compact->attributes = inode.attributes;
  compact->attributes.atime = inode.present().atime;
  compact->parent = inode.parent;
  compact->data = inode.data;
  compact->linkTarget = inode.linkTarget;
  if (inode.hasValidAcls()) compact->acls = inode.acls;
  return compact;
}

void CompactInode::restore(InodeState& inode) {
  inode.inTable = inode.known = inode.kept = inode.recent = true;
  inode.attributes = attributes;
  inode.parent = parent;
  inode.layout = std::move(layout);
  inode.data = std::move(data);
  inode.linkTarget = std::move(linkTarget);
  inode.acls = std::move(acls);
  inode.aclsAt = inode.changedAt;
}

}  // namespace trainfs::client
