// FUSE handlers for names and attributes.
#include <stdio.h>
#include <sys/stat.h>

#include "client/client.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

// More open files than this and an unlink asks for the inode behind the name instead of naming all
// of them.
constexpr size_t kKeepOpenMax = 32;

// Lookups for one caller for whom others remove each time what is found.
constexpr int kLookupsMax = 16;

// `ifGone`: what to do if it is, unless that is an error.
void giveNewest(const RequestPtr& request, const InodePtr& inode, const ToldName& name,
                const std::function<void()>& ifGone = nullptr) {
  request->client().files().attributes(inode, [=](Result<Inodes::Taken> newest) {
    if (ifGone && isGone(newest.errnoOrZero())) return ifGone();
    if (!newest) return request->error(newest.error().code());
    request->entry(inode, *newest, name);
  });
}

// "." comes with file handles (open_by_handle_at) of inodes that the kernel has forgotten.
void lookUp(const RequestPtr& request, InodeId directory, const std::string& name,
            int lookupsLeft) {
  auto& client = request->client();
  const auto askedAt = client.inodes().now();
  if (client.coherence().mayCache() && client.inodes().names().lacks(directory, name))
    return request->noEntry({directory, name, true, askedAt});
  auto found = [=](Result<LookedUp> looked, Instant askedAt) {
    if (!looked) return request->error(looked.error().code());
    ToldName told{directory, name, looked->keepName, askedAt};
    if (!looked->node) return request->noEntry(told);
    auto& client = request->client();
    auto inode = client.inodes().obtain(looked->node->attributes.inode);
    auto taken = client.inodes().take(*inode, *looked->node, askedAt);
    if (name != "." && name != "..") client.inodes().setParent(*inode, directory);
    std::function<void()> again;
    if (lookupsLeft != 0 && name != ".")
      again = [=] { lookUp(request, directory, name, lookupsLeft - 1); };
    if (again && !S_ISDIR(taken.attributes.mode) && client.secondTries().has(request->caller())) {
      return client.secondTries().keep(request->caller(), inode, [=](Status kept) {
        if (isGone(kept.errnoOrZero())) return again();
        giveNewest(request, inode, told, again);
      });
    }
    if (taken.current) return request->entry(inode, taken, told);
    // Something has changed meanwhile, or has to be told first.
    giveNewest(request, inode, told, again);
  };
  if (name == ".") {
    return client.mds().getattr(directory, [=](Result<Node> node) {
      found(node ? Result<LookedUp>(LookedUp{.node = *std::move(node)}) : node.error(), askedAt);
    });
  }
  if (!client.secondTries().has(request->caller()))
    if (auto ahead = client.namesAhead().take(directory, name))
      return found(LookedUp{.node = std::move(ahead->node), .keepName = true}, ahead->askedAt);
  client.mds().lookup(directory, name, [=](Result<LookedUp> looked) {
    if (looked && looked->node && looked->keepName)
      request->client().namesAhead().lookedUp(directory);
    found(std::move(looked), askedAt);
  });
}

void lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto request = Request::begin(req);
  InodeId directory = inodeOf(req, parent);
  // After what killed callers may have left under way: names are what they change.
  request->client().abandonedChanges().afterAll([=, name = std::string(name)] {
    if (!request->answered()) lookUp(request, directory, name, kLookupsMax);
  });
}

void getattr(fuse_req_t req, fuse_ino_t id, fuse_file_info*) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  client.files().attributesForStat(inode, [request, inode](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    request->attributes(*inode, *taken);
  });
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

// The kernel has not asked whether the caller may, since it leaves these bits to the file system.
bool mayTakePrivileges(Inode& inode, const Identity& caller) {
  std::lock_guard lock(inode.mutex);
  auto& attributes = inode.attributes;
  return caller.uid == 0 || caller.uid == attributes.uid || S_ISDIR(attributes.mode) ||
         (attributes.mode & (S_ISUID | S_ISGID)) == 0;
}

void setattr(fuse_req_t req, fuse_ino_t id, struct stat* attr, int valid, fuse_file_info*) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  auto op = decodeSetAttr(inode->id, *attr, valid);
  auto done = [request, inode](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    // The caller was killed, and the kernel may have asked again before it happened.
    if (request->answered()) request->client().invalidator().invalidateAttributes(inode->id, [] {});
    request->attributes(*inode, *taken);
  };
  if (op.mask == 0) {  // chown(2) to the present owners
    if (!mayTakePrivileges(*inode, request->identity())) return request->error(EPERM);
    op.mask = kKillPrivileges;
  }
  request->setAttributes(inode, op, done);
}

void readlink(fuse_req_t req, fuse_ino_t id) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().find(inodeOf(req, id));
  request->client().mds().readlink(inodeOf(req, id), [request, inode](Result<std::string> target) {
    if (!target) return request->error(target.error().code());
    if (inode) request->client().accessTimes().read(inode);
    request->link(*target);
  });
}

// ---- making names ----

void makeNode(fuse_req_t req, CreateOp op) {
  auto request = Request::begin(req);
  ToldName name{
      .directory = op.parent, .name = op.name, .askedAt = request->client().inodes().now()};
  request->create(std::move(op), [request, name](Result<Outcome> outcome) mutable {
    auto& inodes = request->client().inodes();
    if (!outcome) return request->error(outcome.error().code());
    if (!outcome->node) return request->error(EIO);
    auto inode = inodes.obtain(outcome->node->attributes.inode);
    auto taken = inodes.takeChange(*inode, *outcome->node, name.askedAt);
    inodes.setParent(*inode, name.directory);
    if (outcome->keepNames && request->client().invalidator().hasEpochs())
      inodes.names().made(inode->id, name.askedAt);
    name.keep = outcome->keepName;
    request->client().toldDirectories().forget({name.directory, name.name});
    request->entry(inode, taken, name);
  });
}

void mknod(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, dev_t device) {
  makeNode(req, {.parent = inodeOf(req, parent), .name = name, .mode = mode, .device = device});
}

void mkdir(fuse_req_t req, fuse_ino_t node, const char* name, mode_t mode) {
  InodeId parent = inodeOf(req, node);
  auto& wanted = static_cast<Client*>(fuse_req_userdata(req))->wantedMdts();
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
  LinkOp op{.inode = inodeOf(req, id), .parent = inodeOf(req, newParent), .name = name};
  auto askedAt = request->client().inodes().now();
  request->execute(request->identity(), op, [request, op, askedAt](Result<Outcome> outcome) {
    auto& inodes = request->client().inodes();
    if (!outcome) return request->error(outcome.error().code());
    if (!outcome->node) return request->error(EIO);
    auto inode = inodes.obtain(outcome->node->attributes.inode);
    ToldName name{op.parent, op.name, outcome->keepName, askedAt};
    auto taken = inodes.takeChange(*inode, *outcome->node, askedAt);
    if (taken.current) return request->entry(inode, taken, name);
    giveNewest(request, inode, name);
  });
}

// ---- removing names ----

// Calls `next` with the open inodes among which the one behind the name is, if it is open here.
void withOpenInodes(const RequestPtr& request, InodeId parent, const std::string& name,
                    std::function<void(std::vector<InodeId>)> next) {
  auto& client = request->client();
  if (auto all = client.inodes().openInodes(kKeepOpenMax)) return next(std::move(*all));
  client.mds().lookup(parent, name,
                      [&inodes = client.inodes(), next = std::move(next)](Result<LookedUp> found) {
                        std::vector<InodeId> open;
                        if (found && found->node && inodes.isOpen(found->node->attributes.inode))
                          open.push_back(found->node->attributes.inode);
                        next(std::move(open));
                      });
}

// Which directory is to lose the name, for the MDS; false: the kernel has to look it up again.
template <typename Op>
bool sayWhichIsMeant(Client& client, Op& op, InodeId parent, const std::string& name) {
  auto meant = client.toldDirectories().meant({parent, name});
  op.meant = meant.value_or(kNoInode);
  return meant.has_value();
}

// The inode that lost a name. Somebody may be about to open it who has looked the name up before.
void noteUnlinked(Client& client, const Outcome& outcome, Instant askedAt) {
  client.inodes().forgetRemoved(outcome.removed);
  if (!outcome.node) return;
  auto inode = client.inodes().find(outcome.node->attributes.inode);
  if (!inode) return;
  client.inodes().takeChange(*inode, *outcome.node, askedAt);
  client.files().noteUnlinked(inode);
}

template <typename Op>
void removeName(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto request = Request::begin(req);
  Op op{.parent = inodeOf(req, parent), .name = name, .keepOpen = {}};
  if constexpr (requires { op.meant; })
    if (!sayWhichIsMeant(request->client(), op, op.parent, op.name)) return request->error(ESTALE);
  auto identity = request->identity();
  auto removing = request->client().files().removing();
  withOpenInodes(request, op.parent, op.name, [=](std::vector<InodeId> open) mutable {
    op.keepOpen = std::move(open);
    auto askedAt = request->client().inodes().now();
    request->execute(identity, op, [request, removing, op, askedAt](Result<Outcome> outcome) {
      if (outcome) noteUnlinked(request->client(), *outcome, askedAt);
      if (outcome || outcome.error().code() == ESTALE)
        request->client().toldDirectories().forget({op.parent, op.name});
      request->error(outcome.errnoOrZero());
    });
  });
}

void rename(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t newParent,
            const char* newName, unsigned flags) {
  auto request = Request::begin(req);
  if (flags & ~(RENAME_NOREPLACE | RENAME_EXCHANGE | RENAME_WHITEOUT))
    return request->error(EINVAL);
  RenameOp op{.parent = inodeOf(req, parent),
              .name = name,
              .newParent = inodeOf(req, newParent),
              .newName = newName,
              .noReplace = (flags & RENAME_NOREPLACE) != 0,
              .exchange = (flags & RENAME_EXCHANGE) != 0,
              .whiteout = (flags & RENAME_WHITEOUT) != 0};
  auto& client = request->client();
  if (!op.exchange && !sayWhichIsMeant(client, op, op.newParent, op.newName))
    return request->error(ESTALE);
  auto identity = request->identity();
  auto removing = request->client().files().removing();
  withOpenInodes(request, op.newParent, op.newName, [=](std::vector<InodeId> open) mutable {
    op.keepOpen = std::move(open);
    auto askedAt = request->client().inodes().now();
    request->execute(identity, op, [request, removing, op, askedAt](Result<Outcome> outcome) {
      auto& inodes = request->client().inodes();
      auto& told = request->client().toldDirectories();
      if (!outcome && outcome.error().code() == ESTALE) told.forget({op.newParent, op.newName});
      if (!outcome) return request->error(outcome.error().code());
      told.renamed({op.parent, op.name}, {op.newParent, op.newName}, op.exchange);
      auto take = [&](const std::optional<Node>& node, InodeId directory) {
        if (!node) return;
        auto moved = inodes.obtain(node->attributes.inode);
        inodes.takeChange(*moved, *node, askedAt);
        inodes.setParent(*moved, directory);
      };
      take(outcome->node, op.newParent);
      take(outcome->exchanged, op.parent);
      inodes.forgetRemoved(outcome->removed);
      auto& kernel = request->client().invalidator();
      if (outcome->removed != kNoInode) kernel.invalidatePages(outcome->removed);
      if (op.exchange && !outcome->exchanged) inodes.forgetAll();
      if (!op.exchange && !op.noReplace) {
        // What was replaced is not in the answer; what is known of it may be out of date.
        for (auto id : op.keepOpen) request->client().files().noteReplaced(id);
        inodes.forgetHardLinked();
        if (outcome->resent) {
          inodes.recall({{Kept::kEverything, kNoInode}});
          kernel.invalidateAll([] {});
        }
      }
      // The kernel takes a name along as it was looked up. Which of them is a directory's is not
      // known.
      auto& names = inodes.names();
      auto keep = [&](InodeId directory, const std::string& name) {
        return names.add({directory, name, outcome->keepName, askedAt}, NameOf::kDirectory);
      };
      // The kernel has looked the same name up twice and found two files, since another client has
      // put one there meanwhile. Now it has both by that name, and would forget one at a time.
      bool same = op.parent == op.newParent && op.name == op.newName;
      bool kept =
          !kernel.hasEpochs() ||  // it keeps none
          (!same && keep(op.newParent, op.newName) && (!op.exchange || keep(op.parent, op.name)));
      if (!kept) kernel.expireNames();
      request->error(0);
    });
  });
}

}  // namespace

void addMetaOps(fuse_lowlevel_ops& ops) {
  ops.lookup = lookup;
  ops.getattr = getattr;
  ops.setattr = setattr;
  ops.readlink = readlink;
  ops.mknod = mknod;
  ops.mkdir = mkdir;
  ops.symlink = symlink;
  ops.link = link;
  ops.unlink = removeName<UnlinkOp>;
  ops.rmdir = removeName<RmdirOp>;
  ops.rename = rename;
}

}  // namespace trainfs::client
