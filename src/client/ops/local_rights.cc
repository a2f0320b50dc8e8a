#include "client/ops/local_rights.h"

#include <sys/stat.h>

#include <algorithm>

#include "protocol/permissions.h"

namespace trainfs::client::ops {

LocalRights::LocalRights(const MountKey& key, const Identity& caller)
    : key_(key.hasPermissionsChecked() ? key.get() : nullptr) {
  const bool hasUser = key_ && key_->user;
  identity_.uid = hasUser ? key_->user->uid : caller.uid;
  identity_.gid = hasUser ? key_->user->gid : caller.gid;
  if (!key_ || !key_->rootSquash) return;
  if (identity_.uid == 0) identity_.uid = auth::kNobody;
  if (identity_.gid == 0) identity_.gid = auth::kNobody;
}

// An ACL does not affect the owner. Only a key with a user tells the client the groups.
bool LocalRights::mayChangeEntries(const Attributes& directory) const {
  if (!key_) return true;
  if (key_->readOnly || (directory.mode & S_ISVTX) != 0) return false;
  const bool knowsRule = key_->user && (directory.acls & kHasAccessAcl) == 0 && directory.gid != 0;
  if (directory.uid != identity_.uid && !knowsRule) return false;
  Credentials user{identity_.uid, identity_.gid, {}};
  if (key_->user) user.groups = key_->user->groups;
  return permits({directory.mode, directory.uid, directory.gid, {}}, user, kMayWrite | kMayExecute);
}

// No quota limits root, so only its changes of owner cannot fail.
bool LocalRights::maySet(const Attributes& before, const Attributes& after) const {
  const bool keepsOwners = after.uid == before.uid && after.gid == before.gid;
  if (!keepsOwners && identity_.uid != 0) return false;
  if (!key_) return true;
  if (key_->readOnly || before.uid != identity_.uid) return false;
  const bool isInGroup =
      after.gid == identity_.gid ||
      (key_->user && after.gid != 0 && std::ranges::count(key_->user->groups, after.gid) != 0);
  if ((after.mode & S_ISGID) != 0 && !isInGroup) return false;
  // Requests for what is below a directory do not wait for its mode, but the MDS checks their path.
  return !S_ISDIR(before.mode) || after.mode == before.mode ||
         (key_->user && (before.mode & after.mode & S_IXUSR) != 0);
}

}  // namespace trainfs::client::ops
