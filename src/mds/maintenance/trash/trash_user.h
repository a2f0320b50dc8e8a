// What the caller of a walk through the trash may do. No kernel checks this, so the MDS does, for
// every key. docs/design/trash.md has the rules. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "mds/maintenance/trees/tree_user.h"
#include "mds/state/txn/trash_messages.h"

namespace trainfs::mds {

class TrashUser {
 public:
  explicit TrashUser(const TrashWalkPart& part)
      : user_{part.identity, part.isRestricted, part.mayCreateDevices}, keyId_(part.keyId) {}

  bool may(const Attributes& directory, std::string_view acl, uint8_t wanted) const;
  // It could give itself any permission.
  bool controls(const Attributes& inode) const { return user_.controls(inode); }
  bool maySee(const RemovedName& name) const;
  // Whether the name may bring back the file as it is now.
  bool mayTake(const RemovedName& name, const RestoreSource& source) const;
  // Whether it may purge the file although other removed names refer to it.
  bool mayDestroy(const RemovedName& name, const RestoreSource& source) const;

 private:
  bool is(const TrashActor& actor) const;

  const TreeUser user_;
  const uint64_t keyId_;
};

std::string_view accessAclIn(const Xattrs& acls);

}  // namespace trainfs::mds
