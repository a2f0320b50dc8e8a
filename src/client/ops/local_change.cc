#include "client/ops/local_change.h"

#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <mutex>
#include <variant>

#include "client/dirops/async_dirops.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"
#include "trainfs/protocol/clock_skew.h"

namespace trainfs::client::ops {

namespace {

// A create with open(2) and without special mode bits, or null.
const CreateOp* plainCreate(const Operation& op) {
  const auto* create = std::get_if<CreateOp>(&op);
  const bool isPlain = create != nullptr && !create->unnamed && create->opening != Opening::kNot &&
                       (create->mode & ~uint32_t{ACCESSPERMS}) == S_IFREG;
  return isPlain ? create : nullptr;
}

}  // namespace

std::optional<LocalChange> LocalChange::plan(Client& client, const Identity& identity,
                                             const Operation& op) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  const auto* create = plainCreate(op);
  const auto* unlink = std::get_if<UnlinkOp>(&op);
  if (dirops == nullptr || (create == nullptr && unlink == nullptr)) return std::nullopt;
  // Only the MDS knows whether such a key may do this, and who will own the file.
  if (client.key().hasPermissionsChecked()) return std::nullopt;
  const InodeId directory = create != nullptr ? create->parent : unlink->parent;
  LocalChange local(client, dirops->ticketFor(directory));
  // The kernel's lock on the directory no longer keeps an abandoned mutation apart from this one.
  if (local.ticket_ == 0 || !client.coherence().mayCache() ||
      client.abandonedChanges().anyMetadata() || !local.readDirectory(directory))
    return std::nullopt;
  local.change_ = {.directory = directory, .uid = identity.uid, .gid = identity.gid};
  const bool planned = create != nullptr ? local.planCreate(*create) : local.planUnlink(*unlink);
  if (!planned || local.change_.name.size() > kNameBytesMax) return std::nullopt;
  return local;
}

bool LocalChange::readDirectory(InodeId id) {
  const auto inode = client_.inodes().find(id);
  if (!inode) return false;
  const MutexLock lock(inode->mutex);
  directory_ = {.attributes = inode->attributes, .layout = inode->layout, .lease = inode->lease};
  return inode->isCached() && inode->attributes.links != 0 &&
         (inode->attributes.flags & kFlagsAgainstHolds) == 0;
}

bool LocalChange::planCreate(const CreateOp& op) {
  const auto entry = client_.inodes().entries().find({op.parent, op.name});
  if (!entry || entry->target.inode != kNoInode ||
      (directory_.attributes.acls & kHasDefaultAcl) != 0)
    return false;
  change_.kind = BatchedChange::Kind::kCreate;
  change_.name = op.name;
  change_.permissions = op.mode & ACCESSPERMS & ~op.umask;
  change_.writing = op.opening == Opening::kWriting;
  return true;
}

// An open file would live on, and its handles need the attributes from the MDS's reply.
bool LocalChange::planUnlink(const UnlinkOp& op) {
  auto& inodes = client_.inodes();
  const auto entry = inodes.entries().find({op.parent, op.name});
  if (!entry || entry->target.inode == kNoInode || !onSameMdt(entry->target.inode, op.parent))
    return false;
  change_.kind = BatchedChange::Kind::kUnlink;
  change_.name = op.name;
  change_.inode = entry->target.inode;
  auto inode = inodes.findCached(change_.inode);
  if (!inode) return false;
  MutexLock lock(inode->mutex);
  const auto& file = inode->attributes;
  const bool isPlain = inode->isCached() && inode->lease == op.parent &&
                       !inode->open.hasHandles() && S_ISREG(file.mode) && file.links == 1 &&
                       (file.flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) == 0;
  lock.unlock();
  inode.reset();
  inodes.dropIfUnused(change_.inode);
  return isPlain;
}

std::optional<Outcome> LocalChange::run() {
  if (change_.kind == BatchedChange::Kind::kCreate) return create();
  const auto time = client_.mds().asyncDirops()->unlink(ticket_, change_);
  if (!time) return std::nullopt;
  return Outcome{.removed = change_.inode, .directories = {touchedDirectory(*time)}};
}

// The attributes must be those that the MDS gives a new file
// (src/mds/state/namespace/new_inode.cc).
std::optional<Outcome> LocalChange::create() {
  auto isUsable = [this](const Layout& layout) {
    return !layout.components.empty() &&
           std::ranges::none_of(layout.components.front().chains, [this](ChainId chain) {
             return client_.data().isDown(change_.directory.birthMdt(), chain);
           });
  };
  const auto created = client_.mds().asyncDirops()->create(ticket_, change_, isUsable);
  if (!created) return std::nullopt;
  const Attributes& parent = directory_.attributes;
  Attributes file{.inode = created->inode,
                  .mode = S_IFREG | change_.permissions,
                  .uid = change_.uid,
                  .gid = (parent.mode & S_ISGID) != 0 ? parent.gid : change_.gid,
                  .links = 1,
                  .flags = parent.flags & (FS_NODUMP_FL | FS_NOATIME_FL),
                  .absentXattrs = kNoXattrs,
                  .project = (parent.flags & FS_PROJINHERIT_FL) != 0 ? parent.project : kNoProject};
  file.atime = file.mtime = file.ctime = file.btime = created->time;
  return Outcome{.node = Node{.attributes = file, .layout = created->layout, .lease = parent.inode},
                 .keepName = true,
                 .directories = {touchedDirectory(created->time)},
                 .local = true};
}

Node LocalChange::touchedDirectory(Time time) const {
  Node node = directory_;
  if (isFarAhead(node.attributes.ctime, time)) node.attributes.ctime = time;  // as the MDS does
  node.attributes.mtime = node.attributes.ctime = std::max(node.attributes.ctime, time);
  return node;
}

void noteSynchronous(Client& client, const Identity& identity, const Operation& op) {
  AsyncDirops* dirops = client.mds().asyncDirops();
  if (dirops == nullptr || client.key().hasPermissionsChecked()) return;
  if (const auto* create = plainCreate(op)) dirops->noteSynchronous(create->parent, &identity);
  if (const auto* unlink = std::get_if<UnlinkOp>(&op))
    dirops->noteSynchronous(unlink->parent, nullptr);
}

}  // namespace trainfs::client::ops
