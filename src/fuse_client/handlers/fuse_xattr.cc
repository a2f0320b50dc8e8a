// FUSE handlers for extended attributes.
#include <sys/xattr.h>

#include "client/client.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/handlers/mount_attributes.h"
#include "striping/directory_stripes.h"
#include "striping/layout_text.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::client {

namespace {

// They are not stored among the others.
bool isOwnXattr(std::string_view name) {
  return name == striping::kLayoutXattr || name == striping::kStripesXattr;
}

// 0: an attribute can have that name, see xattr(7).
int refusalOf(std::string_view name) {
  if (isOwnXattr(name) || aclNamed(name)) return 0;
  for (std::string_view space : {"user.", "trusted.", "security."})
    if (name.starts_with(space)) return name == space ? EINVAL : 0;
  return EOPNOTSUPP;
}

// What the inode was asked for at that instant is still true, and will be until it is recalled.
bool isKeptSince(Client& client, Inode& inode, Instant askedAt) {
  std::lock_guard lock(inode.mutex);
  return client.coherence().mayCache() && inode.known && inode.kept && inode.changedAt <= askedAt;
}

// All of `absent`: without a question to the MDS.
bool isAbsent(Client& client, Inode& inode, uint8_t absent) {
  if (!isKeptSince(client, inode, client.inodes().now())) return false;
  std::lock_guard lock(inode.mutex);
  return (inode.attributes.absentXattrs & absent) == absent;
}

bool hasAcls(Inode& inode) {
  std::lock_guard lock(inode.mutex);
  return inode.attributes.acls != 0;
}

// The kernel asks for the ACL of each file that somebody else than its owner uses, and for both at
// each `ls -l`; and keeps it until it asks for attributes again, which fgetxattr(2) does not. So
// while others may change it, it is told to keep nothing.
void getAcl(const RequestPtr& request, const InodePtr& inode, AclBits which, const char* name,
            size_t size) {
  auto& client = request->client();
  Instant askedAt = client.inodes().now();
  if (isKeptSince(client, *inode, askedAt)) {
    std::unique_lock lock(inode->mutex);
    bool absent = (inode->attributes.acls & which) == 0;
    lock.unlock();
    if (absent) return request->error(ENODATA);
  }
  client.mds().getxattr(inode->id, name, [=](Result<std::string> value) {
    if (request->answered()) return;  // the caller is gone, and the kernel's inode may be going
    auto& client = request->client();
    if (!isKeptSince(client, *inode, askedAt)) client.invalidator().forgetAcls(inode->id);
    if (!value) return request->error(value.error().code());
    request->xattr(*value, size);
  });
}

void getxattr(fuse_req_t req, fuse_ino_t id, const char* name, size_t size) {
  if (std::string_view(name).starts_with(kMountAttributes))
    return mountAttribute(Request::begin(req), name, size);
  if (int refusal = refusalOf(name)) {
    fuse_reply_err(req, refusal);
    return;
  }
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  if (auto acl = aclNamed(name)) return getAcl(request, inode, *acl, name, size);
  if (!isOwnXattr(name) && isAbsent(client, *inode, absentBitOf(name)))
    return request->error(ENODATA);
  client.mds().getxattr(inode->id, name, [request, size](Result<std::string> value) {
    if (!value) return request->error(value.error().code());
    request->xattr(*value, size);
  });
}

void listxattr(fuse_req_t req, fuse_ino_t id, size_t size) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  if (isAbsent(client, *inode, kNoXattrs) && !hasAcls(*inode)) return request->xattr({}, size);
  client.mds().listxattr(inode->id, [request, size](Result<std::vector<std::string>> names) {
    if (!names) return request->error(names.error().code());
    std::string list;
    for (auto& name : *names) list.append(name).push_back('\0');
    request->xattr(list, size);
  });
}

// Runs a change of an xattr, and forgets what it may have changed besides: ctime, for
// trainfs.layout the layout, for an ACL the mode. Keeps `pass` until it is done, and runs `again`
// if the MDS wants something else to be done first.
void change(const RequestPtr& request, InodeId id, Identity identity, Operation op,
            FileIo::Pass pass = nullptr, std::function<void()> again = nullptr) {
  auto& client = request->client();
  auto inode = client.inodes().obtain(id);
  request->execute(
      std::move(identity), std::move(op),
      [request, inode, pass, again, askedAt = client.inodes().now()](Result<Outcome> outcome) {
        if (again && outcome.errnoOrZero() == EINPROGRESS)
          return request->client().recalls().afterAll(again);
        auto& inodes = request->client().inodes();
        if (outcome && outcome->node)
          inodes.takeChange(*inode, *outcome->node, askedAt);
        else
          inodes.forgetState(inode->id);  // it may have happened all the same
        request->error(outcome.errnoOrZero());
      });
}

// A file's layout can be set while it has no data, and what was written here the MDS may not know
// yet. The objects of a layout that is replaced are destroyed.
void changeLayout(const RequestPtr& request, InodeId id, SetXattrOp op) {
  auto& client = request->client();
  auto inode = client.inodes().obtain(id);
  client.files().exclusivelyReported(
      inode, [request, id, op = std::move(op)](Status reported, FileIo::Pass pass) {
        if (!reported) return request->error(reported.error().code());
        change(request, id, request->identity(), op, std::move(pass),
               [request, id, op] { changeLayout(request, id, op); });
      });
}

void setxattr(fuse_req_t req, fuse_ino_t id, const char* name, const char* value, size_t size,
              int flags) {
  auto request = Request::begin(req);
  if (int refusal = refusalOf(name)) return request->error(refusal);
  auto inode = inodeOf(req, id);
  SetXattrOp op{.inode = inode,
                .name = name,
                .value = std::string(value, size),
                .create = (flags & XATTR_CREATE) != 0,
                .replace = (flags & XATTR_REPLACE) != 0};
  if (op.name == striping::kLayoutXattr) return changeLayout(request, inode, std::move(op));
  // Who is not in the file's group loses its set-group-ID bit with the ACL.
  auto groups = aclNamed(name) ? Request::Groups::kYes : Request::Groups::kNo;
  change(request, inode, request->identity(groups), std::move(op));
}

void removexattr(fuse_req_t req, fuse_ino_t id, const char* name) {
  auto request = Request::begin(req);
  if (int refusal = refusalOf(name)) return request->error(refusal);
  auto inode = inodeOf(req, id);
  change(request, inode, request->identity(), RemoveXattrOp{.inode = inode, .name = name});
}

}  // namespace

void addXattrOps(fuse_lowlevel_ops& ops) {
  ops.getxattr = getxattr;
  ops.listxattr = listxattr;
  ops.setxattr = setxattr;
  ops.removexattr = removexattr;
}

}  // namespace trainfs::client
