#include "mds/state/namespace/inode_acls.h"

#include <kj/debug.h>
#include <sys/stat.h>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/privileges.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kPermissions = S_IRWXU | S_IRWXG | S_IRWXO;

std::string keyOf(const InodeRecord& record, AclBits which) {
  return xattrKey(record.attributes.inode,
                  which == kHasAccessAcl ? kAccessAclXattr : kDefaultAclXattr);
}

Acl loadAcl(const View& view, const InodeRecord& record, AclBits which) {
  auto value = view.get(keyOf(record, which));
  KJ_REQUIRE(value.has_value(), "the ACL of an inode is missing", record.attributes.inode.value);
  auto acl = decodeAcl(*value);
  KJ_REQUIRE(acl.ok(), "corrupt ACL", record.attributes.inode.value);
  return *std::move(acl);
}

void put(Txn& txn, InodeRecord& record, AclBits which, const Acl& acl) {
  txn.put(keyOf(record, which), encodeAcl(acl));
  record.attributes.acls |= which;
}

void erase(Txn& txn, InodeRecord& record, AclBits which) {
  if (!(record.attributes.acls & which)) return;
  txn.erase(keyOf(record, which));
  record.attributes.acls &= static_cast<uint8_t>(~which);
}

// The mode and the access ACL that agree with it.
void setAccessAcl(Txn& txn, InodeRecord& record, const Acl& acl) {
  auto& mode = record.attributes.mode;
  mode = (mode & ~kPermissions) | permissionsOf(acl);
  if (isMinimal(acl))
    erase(txn, record, kHasAccessAcl);
  else
    put(txn, record, kHasAccessAcl, acl);
}

}  // namespace

Status setAcl(Txn& txn, InodeRecord& record, AclBits which, std::string_view value,
              const Identity& identity) {
  auto& attributes = record.attributes;
  if (S_ISLNK(attributes.mode)) return Errno(EOPNOTSUPP);
  auto acl = decodeAcl(value);
  if (!acl) return acl.error();
  if (which == kHasDefaultAcl) {
    if (!record.isDirectory()) return Errno(EACCES);
    put(txn, record, which, *acl);
    return Done{};
  }
  if (!maySetGroupId(identity, attributes.gid)) attributes.mode &= ~uint32_t{S_ISGID};
  setAccessAcl(txn, record, *acl);
  return Done{};
}

Result<bool> removeAcl(Txn& txn, InodeRecord& record, AclBits which) {
  if (S_ISLNK(record.attributes.mode)) return Errno(EOPNOTSUPP);
  if (!(record.attributes.acls & which)) return false;
  erase(txn, record, which);
  return true;
}

void changeMode(Txn& txn, InodeRecord& record, uint32_t mode) {
  auto& attributes = record.attributes;
  attributes.mode = (attributes.mode & S_IFMT) | (mode & 07777);
  if (!(attributes.acls & kHasAccessAcl)) return;
  auto acl = loadAcl(txn, record, kHasAccessAcl);
  setPermissions(acl, mode);
  put(txn, record, kHasAccessAcl, acl);
}

Xattrs aclsOf(const View& view, const InodeRecord& record) {
  Xattrs acls;
  for (auto which : {kHasAccessAcl, kHasDefaultAcl})
    if (record.attributes.acls & which)
      acls.emplace_back(which == kHasAccessAcl ? kAccessAclXattr : kDefaultAclXattr,
                        encodeAcl(loadAcl(view, record, which)));
  return acls;
}

Xattrs inheritAcls(const View& view, const InodeRecord& parent, uint32_t umask,
                   InodeRecord& record) {
  auto& attributes = record.attributes;
  if (S_ISLNK(attributes.mode)) return {};
  if (!(parent.attributes.acls & kHasDefaultAcl)) {
    attributes.mode &= ~(umask & kPermissions);
    return {};
  }
  Xattrs xattrs;
  auto inherited = loadAcl(view, parent, kHasDefaultAcl);
  auto own = inheritedAcl(inherited, attributes.mode);
  attributes.mode = (attributes.mode & ~kPermissions) | permissionsOf(own);
  if (!isMinimal(own)) {
    xattrs.emplace_back(kAccessAclXattr, encodeAcl(own));
    attributes.acls |= kHasAccessAcl;
  }
  if (record.isDirectory()) {
    xattrs.emplace_back(kDefaultAclXattr, encodeAcl(inherited));
    attributes.acls |= kHasDefaultAcl;
  }
  return xattrs;
}

}  // namespace trainfs::mds
