// FUSE handlers for names and attributes.
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>

#include "client/ops/attribute_ops.h"
#include "client/ops/namespace_ops.h"
#include "client/ops/snapshot_ops.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

Answer<Inodes::Taken> replyWithAttributes(RequestPtr request, InodePtr inode) {
  return [request = std::move(request), inode = std::move(inode)](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    request->attributes(*inode, *taken);
  };
}

// With a handle, the kernel asks on behalf of a read or a seek, which must not end at an estimate.
// So does a thread of this process (SizeRefresh).
void getattr(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  const bool hasHandle = file != nullptr;
  ops::getAttributes(request, inode, [request, inode, hasHandle](Result<Inodes::Taken> taken) {
    auto reply = hasHandle ? replyWithAttributes(request, inode)
                           : request->replyToStat(inode, &Request::attributes);
    if (taken && taken->estimated && (hasHandle || tgkill(getpid(), request->caller(), 0) == 0))
      return request->client().files().attributes().get(inode, std::move(reply));
    reply(std::move(taken));
  });
}

// The kernel sends it for the birth time (Linux 6.6).
void statx(fuse_req_t req, fuse_ino_t id, int, int, fuse_file_info*) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  ops::getAttributes(request, inode, request->replyToStat(inode, &Request::attributesWithBirth));
}

SetAttrOp decodeSetAttr(InodeId inode, const struct stat& attr, int valid) {
  SetAttrOp op{.inode = inode};
  static constexpr std::pair<int, uint32_t> kBits[] = {
      {FUSE_SET_ATTR_MODE, kSetMode},
      {FUSE_SET_ATTR_UID, kSetUid},
      {FUSE_SET_ATTR_GID, kSetGid},
      {FUSE_SET_ATTR_SIZE, kSetSize},
      {FUSE_SET_ATTR_KILL_SUID, kKillPrivileges},  // the kernel's FATTR_KILL_SUIDGID
  };
  for (auto [fuseBit, bit] : kBits)
    if (valid & fuseBit) op.mask |= bit;
  if (valid & FUSE_SET_ATTR_ATIME)
    op.mask |= valid & FUSE_SET_ATTR_ATIME_NOW ? kSetAtimeNow : kSetAtime;
  if (valid & FUSE_SET_ATTR_MTIME)
    op.mask |= valid & FUSE_SET_ATTR_MTIME_NOW ? kSetMtimeNow : kSetMtime;
  op.mode = attr.st_mode & 07777;
  op.uid = attr.st_uid;
  op.gid = attr.st_gid;
  op.sizeBytes = static_cast<uint64_t>(attr.st_size);
  op.atime = {attr.st_atim.tv_sec, static_cast<uint32_t>(attr.st_atim.tv_nsec)};
  op.mtime = {attr.st_mtim.tv_sec, static_cast<uint32_t>(attr.st_mtim.tv_nsec)};
  return op;
}

void setattr(fuse_req_t req, fuse_ino_t id, struct stat* attr, int valid, fuse_file_info*) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  const Resizes::Call call{inode->id, request->caller(), request->receivedAt()};
  const bool mayExtend = (valid & FUSE_SET_ATTR_SIZE) != 0 && attr->st_size != 0;
  if (mayExtend) request->mount().resizes().begin(call);
  auto pages = valid & FUSE_SET_ATTR_SIZE ? request->mount().invalidator().pages().find(inode->id)
                                          : nullptr;
  if (pages)
    request->locksPages(pages->hold(PageUse::Lock::Kind::kTruncation, {}, PageUse::Clock::now()));
  // Other processes can see the new size before the kernel has this reply. This drops the kernel's
  // attributes, and it caches none while it truncates.
  if (valid & FUSE_SET_ATTR_SIZE) request->mount().invalidator().invalidateAcls(inode->id);
  ops::setAttributes(request, inode, decodeSetAttr(inode->id, *attr, valid),
                     [request, inode, call, mayExtend](Result<Inodes::Taken> taken) {
                       if (taken)
                         request->attributes(*inode, *taken);
                       else
                         request->error(taken.error().code());
                       if (mayExtend)
                         request->mount().resizes().replied(call, Resizes::Clock::now());
                     });
}

void readlink(fuse_req_t req, fuse_ino_t id) {
  auto request = Request::begin(req);
  ops::readlink(request, inodeOf(req, id), request->replyWith(&Request::link));
}

// ---- making names ----

void makeNode(fuse_req_t req, CreateOp op) {
  auto request = Request::begin(req);
  ops::makeNode(request, std::move(op), [request](const Result<ops::Entry>& entry) {
    if (entry) request->mount().toldDirectories().forget({entry->name.directory, entry->name.name});
    request->entry(entry);
  });
}

void mknod(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t device) {
  makeNode(req, {.parent = inodeOf(req, parent), .name = name, .mode = mode, .device = device});
}

void mkdir(fuse_req_t req, fuse_ino_t node, const char* name, mode_t mode) {
  InodeId parent = inodeOf(req, node);
  auto& wanted = mountOf(req).wantedMdts();
  makeNode(req, {.parent = parent,
                 .name = name,
                 .mode = (mode & 07777) | S_IFDIR,
                 .mdt = wanted.take(fuse_req_ctx(req)->pid, parent, kAnyMdt)});
}

void symlink(fuse_req_t req, const char* target, fuse_ino_t parent, const char* name) {
  makeNode(
      req,
      {.parent = inodeOf(req, parent), .name = name, .mode = S_IFLNK | 0777, .target = target});
}

void link(fuse_req_t req, fuse_ino_t id, fuse_ino_t newParent, const char* name) {
  auto request = Request::begin(req);
  request->setNewParent(newParent);
  LinkOp op{.inode = inodeOf(req, id), .parent = inodeOf(req, newParent), .name = name};
  ops::link(request, op, [request](const Result<ops::Entry>& entry) { request->entry(entry); });
}

// ---- removing names ----

// Which directory is to lose the name, for the MDS; false: the kernel has to look it up again.
template <typename Op>
bool sayWhichIsMeant(FuseMount& mount, Op& op, InodeId parent, const std::string& name) {
  auto meant = mount.toldDirectories().meant({parent, name});
  op.meant = meant.value_or(kNoInode);
  return meant.has_value();
}

Answer<Done> replyToRemoval(const RequestPtr& request, InodeId parent, std::string name) {
  return [request, parent, name = std::move(name)](Status status) {
    if (status || status.error() == Errno(ESTALE))
      request->mount().toldDirectories().forget({parent, name});
    request->error(status.errnoOrZero());
  };
}

void unlink(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto request = Request::begin(req);
  UnlinkOp op{.parent = inodeOf(req, parent), .name = name};
  ops::unlink(request, op, replyToRemoval(request, op.parent, op.name));
}

void rmdir(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto request = Request::begin(req);
  RmdirOp op{.parent = inodeOf(req, parent), .name = name};
  if (!sayWhichIsMeant(request->mount(), op, op.parent, op.name)) return request->error(ESTALE);
  ops::rmdir(request, op, replyToRemoval(request, op.parent, op.name));
}

// The kernel moves an entry's timeout to the new name. Unless that name is delegated, no recall
// would wait for it, so the rename does.
void finishRename(const RequestPtr& request, const RenameOp& op) {
  request->ignoreKill();  // after an error the kernel would keep the old name until it expires
  auto& leases = request->mount().invalidator().leases();
  std::vector<StaleName> undelegated{{op.newParent, op.newName}};
  if (op.exchange) {
    undelegated.push_back({op.parent, op.name});
  } else {
    leases.moved({op.parent, op.name}, {op.newParent, op.newName});
    if (request->client().inodes().entries().find({op.newParent, op.newName})) undelegated.clear();
  }
  leases.afterExpiry(undelegated, [request] { request->error(0); });
}

// In a rename by this mount, the kernel moves its entry itself.
void noteOwnMove(FuseMount& mount, ToldDirectories::Name name) {
  const InodeId directory = mount.toldDirectories().find(name);
  if (directory == kNoInode) return;
  mount.movedDirectories().forget(directory);
  mount.movedDirectories().add({name.parent, directory});
}

void rename(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t newParent,
            const char* newName, unsigned flags) {
  auto request = Request::begin(req);
  request->setNewParent(newParent);
  if (newParent != parent) request->mount().movedDirectories().renamer() = request->caller();
  if (flags & ~(RENAME_NOREPLACE | RENAME_EXCHANGE | RENAME_WHITEOUT))
    return request->error(EINVAL);
  RenameOp op{.parent = inodeOf(req, parent),
              .name = name,
              .newParent = inodeOf(req, newParent),
              .newName = newName,
              .noReplace = (flags & RENAME_NOREPLACE) != 0,
              .exchange = (flags & RENAME_EXCHANGE) != 0,
              .whiteout = (flags & RENAME_WHITEOUT) != 0};
  if (!op.exchange && !sayWhichIsMeant(request->mount(), op, op.newParent, op.newName))
    return request->error(ESTALE);
  ops::rename(request, op, [request, op](Status status) {
    auto& told = request->mount().toldDirectories();
    if (status) told.renamed({op.parent, op.name}, {op.newParent, op.newName}, op.exchange);
    if (status.errnoOrZero() == ESTALE) told.forget({op.newParent, op.newName});
    if (!status) return request->error(status.error().code());
    noteOwnMove(request->mount(), {op.newParent, op.newName});
    if (op.exchange) noteOwnMove(request->mount(), {op.parent, op.name});
    finishRename(request, op);
  });
}

}  // namespace

void addMetaOps(fuse_lowlevel_ops& ops) {
  ops.getattr = getattr;
  ops.statx = statx;
  ops.setattr = setattr;
  ops.readlink = readlink;
  ops.mknod = mknod;
  ops.mkdir = mkdir;
  ops.symlink = symlink;
  ops.link = link;
  ops.unlink = unlink;
  ops.rmdir = rmdir;
  ops.rename = rename;
}

}  // namespace trainfs::client
