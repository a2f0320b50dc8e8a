// The user as whom a request of a restricted key acts, and what Linux lets that user do with one
// inode. Pure.
#pragma once

#include <cerrno>
#include <cstdint>
#include <optional>
#include <string>

#include "auth/key_info.h"
#include "mds/state/model/command.h"
#include "protocol/permissions.h"

namespace trainfs::mds {

// What the checks need to know of an inode.
struct InodeFacts {
  Attributes attributes;
  InodeId parent;              // the directory of its first name
  std::string acl;             // the access ACL; empty: it has none
  bool hasCapability = false;  // security.capability
};

struct Verdict {
  static constexpr int kUndecided = -1;  // a fact is missing

  int error = 0;
  const char* reason = nullptr;  // for the audit log; null: an ordinary failure

  bool isAllowed() const { return error == 0; }
  bool isUndecided() const { return error == kUndecided; }
  bool isRefused() const { return error > 0; }
};

inline constexpr Verdict kReadOnlyKey{EROFS, "the key is read-only"};
inline constexpr Verdict kNoPermission{EACCES, "the mode or ACL does not allow it"};
inline constexpr Verdict kNotTheOwner{EPERM, "only the owner may do that"};

// Replaces a claimed identity by the one that the key acts as.
void mapIdentity(const auth::KeyInfo& key, Identity& identity);

class Caller {
 public:
  // For a request with that identity, which is mapped already.
  Caller(const auth::KeyInfo& key, Identity identity);
  // For a request without an identity: the key's user, or else any user other than root.
  explicit Caller(const auth::KeyInfo& key);

  // False: the key has no user and does not squash root, so no mode applies.
  bool isChecked() const { return isChecked_; }
  bool isRoot() const { return !isChecked_ || (user_ && user_->uid == 0); }

  bool may(const InodeFacts& inode, uint8_t wanted) const;  // kMayRead and so on
  // Root counts as the owner of every inode, and as a member of every group.
  bool owns(const Attributes& inode) const;
  bool isInGroup(uint32_t gid) const;

  // kGrantRead and kGrantWrite. As in NFS, the owner has both, and execute permission allows
  // reading a regular file.
  uint8_t dataAccess(const InodeFacts& inode) const;
  // A program in the file would run with rights that this user could not give it.
  bool hasForeignPrivileges(const InodeFacts& file) const;

 private:
  bool isChecked_;
  std::optional<Identity> user_;
};

}  // namespace trainfs::mds
