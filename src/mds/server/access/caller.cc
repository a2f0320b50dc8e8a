#include "mds/server/access/caller.h"

#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "auth/grants.h"

namespace trainfs::mds {

void mapIdentity(const auth::KeyInfo& key, Identity& identity) {
  if (key.user) identity = {key.user->uid, key.user->gid, key.user->groups};
  if (!key.rootSquash) return;
  if (identity.uid == 0) identity.uid = auth::kNobody;
  if (identity.gid == 0) identity.gid = auth::kNobody;
  std::ranges::replace(identity.groups, 0U, auth::kNobody);
}

Caller::Caller(const auth::KeyInfo& key, Identity identity)
    : isChecked_(key.hasPermissionsChecked()), user_(std::move(identity)) {}

Caller::Caller(const auth::KeyInfo& key) : isChecked_(key.hasPermissionsChecked()) {
  if (key.user) mapIdentity(key, user_.emplace());
}

bool Caller::may(const InodeFacts& inode, uint8_t wanted) const {
  if (!isChecked_) return true;
  const auto& attributes = inode.attributes;
  const InodePermissions permissions{attributes.mode, attributes.uid, attributes.gid, inode.acl};
  if (!user_) return permitsSomeNonRootUser(permissions, wanted);
  return permits(permissions, {user_->uid, user_->gid, user_->groups}, wanted);
}

bool Caller::owns(const Attributes& inode) const {
  return isRoot() || (user_ ? user_->uid == inode.uid : inode.uid != 0);
}

bool Caller::isInGroup(uint32_t gid) const {
  if (isRoot()) return true;
  return user_ ? Credentials{user_->uid, user_->gid, user_->groups}.isInGroup(gid) : gid != 0;
}

uint8_t Caller::dataAccess(const InodeFacts& inode) const {
  const auto& attributes = inode.attributes;
  const bool isRegular = S_ISREG(attributes.mode);
  const bool ownsFile = isRegular && owns(attributes);
  const bool reads = ownsFile || may(inode, kMayRead) || (isRegular && may(inode, kMayExecute));
  const bool isImmutable = (attributes.flags & (kSealed | kUncharged)) != 0 ||
                           (isChecked_ && (attributes.flags & FS_IMMUTABLE_FL) != 0);
  const bool writes = !isImmutable && (ownsFile || may(inode, kMayWrite));
  return (reads ? auth::kGrantRead : 0) | (writes ? auth::kGrantWrite : 0);
}

bool Caller::hasForeignPrivileges(const InodeFacts& file) const {
  const auto& attributes = file.attributes;
  if (isRoot() || !S_ISREG(attributes.mode)) return false;
  const bool setsUser = (attributes.mode & S_ISUID) != 0;
  const bool setsGroup = runsWithFileGroup(attributes.mode);
  return file.hasCapability || ((setsUser || setsGroup) && !owns(attributes)) ||
         (setsGroup && !isInGroup(attributes.gid));
}

}  // namespace trainfs::mds
