#include "mds/maintenance/trees/tree_user.h"

#include "mds/state/model/keys.h"
#include "protocol/permissions.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {

bool TreeUser::isInGroup(uint32_t gid) const {
  return isRoot() || Credentials{identity.uid, identity.gid, identity.groups}.isInGroup(gid);
}

bool TreeUser::may(const View& view, const InodeRecord& inode, uint8_t wanted) const {
  const auto& attributes = inode.attributes;
  std::string_view acl;
  if ((attributes.acls & kHasAccessAcl) != 0)
    acl = view.get(xattrKey(attributes.inode, kAccessAclXattr)).value_or("");
  return permits({attributes.mode, attributes.uid, attributes.gid, acl},
                 {identity.uid, identity.gid, identity.groups}, wanted);
}

}  // namespace trainfs::mds
