#include "mds/maintenance/trash/trash_user.h"

#include <sys/stat.h>

#include "protocol/permissions.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {

bool TrashUser::may(const Attributes& directory, std::string_view acl, uint8_t wanted) const {
  const auto& identity = user_.identity;
  return !user_.isBarredFrom(directory) &&
         permits({directory.mode, directory.uid, directory.gid, acl},
                 {identity.uid, identity.gid, identity.groups}, wanted);
}

bool TrashUser::maySee(const RemovedName& name) const {
  const uint32_t uid = user_.identity.uid;
  if (user_.isRoot() || uid == name.owner || uid == name.remover.uid) return true;
  const Attributes directory{
      .mode = name.directoryMode, .uid = name.directoryUid, .gid = name.directoryGid};
  return !isStickyFor(user_, directory) &&
         may(directory, name.directoryAcl, kMayWrite | kMayExecute);
}

bool TrashUser::mayTake(const RemovedName& name, const RestoreSource& source) const {
  const auto& file = source.record.attributes;
  if ((S_ISCHR(file.mode) || S_ISBLK(file.mode)) && !user_.mayCreateDevices) return false;
  if (user_.isBarredFrom(file)) return false;
  const bool wentWithName =
      !source.isLinked && !source.wasRestored && source.lastRemoval == name.removal;
  return wentWithName || is(name.remover) || (source.wasRestored && is(source.restorer)) ||
         (!user_.isRestricted && user_.owns(file));
}

// A restricted key may be able to claim any user, and the file may have lived on beyond its reach.
bool TrashUser::mayDestroy(const RemovedName& name, const RestoreSource& source) const {
  return user_.owns(source.record.attributes) &&
         (!user_.isRestricted || source.lastRemoval == name.removal);
}

// Root with a restricted key is not the administrator.
bool TrashUser::is(const TrashActor& actor) const {
  return actor.uid == user_.identity.uid && (!user_.isRestricted || actor.keyId == keyId_);
}

std::string_view accessAclIn(const Xattrs& acls) {
  for (const auto& [name, value] : acls)
    if (name == kAccessAclXattr) return value;
  return {};
}

}  // namespace trainfs::mds
