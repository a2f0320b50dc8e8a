// FUSE handlers for names and attributes.
#include <spdlog/spdlog.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>

#include "client/ops/attribute_ops.h"
#include "client/ops/key_access.h"
#include "client/ops/namespace_ops.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/thread_progress.h"

namespace trainfs::client {

namespace {

// If the revalidation of an entry fails with any error but ENOMEM, the kernel drops the entry and
// detaches all mounts at or below it. A soft mount's timeout must not do that.
void failLookup(Request& request, ToldDirectories::Name name, int error) {
  if (error == EIO && request.mount().toldDirectories().isDirectory(name)) {
    spdlog::warn(
        "the lookup of a subdirectory of {:#x} failed with an I/O error; returning ENOMEM, so that "
        "mounts below it stay",
        name.parent.value);
    error = ENOMEM;
  }
  request.error(error);
}

// A lookup of a directory that another client has moved. The kernel only tries the locks that it
// needs to move its entry, and fails with ESTALE if one is held. So the reply waits for them.
class MoveWait {
 public:
  MoveWait(RequestPtr lookup, MovedDirectories::Move move)
      : lookup_(std::move(lookup)), move_(move) {}

  bool isBlocked() {
    if (lookup_->answered() || lookup_->age() > kWaitMax) return false;
    for (const auto& each : lookup_->mount().inFlight().all()) {
      const auto other = each.lock();
      if (!other || other == lookup_ || !mayHoldLock(*other)) continue;
      holder_ = other->caller();
      cpuTime_.reset();
      return true;
    }
    if (holder_ == 0 && lookup_->age() < kNewHoldersTime)
      holder_ = lookup_->mount().movedDirectories().renamer().exchange(0);
    return isHolderApplyingReply();
  }

  void whenFree(const std::function<void()>& next) const {
    const auto pause = std::chrono::microseconds(250) + lookup_->age() / 16;
    lookup_->client().alarms().after(pause, [wait = *this, next]() mutable {
      if (wait.isBlocked()) return wait.whenFree(next);
      next();
    });
  }

 private:
  static constexpr std::chrono::seconds kWaitMax{5};
  // Later requests are ignored, so that a stream of them cannot hold the lookup up.
  static constexpr std::chrono::milliseconds kNewHoldersTime{100};
  // A rename looks its names up under its locks. Those lookups look like any others.
  static constexpr std::chrono::milliseconds kLookupsTime{20};
  static constexpr std::chrono::milliseconds kApplyCpuTime{2};

  bool mayHoldLock(const Request& other) const {
    if (other.isLookup()) return move_.mayBeRetry && lookup_->age() < kLookupsTime;
    return other.receivedAt() < lookup_->receivedAt() + kNewHoldersTime &&
           other.blocksMoveFrom(lookup_->client().inodes().nodeOf(move_.oldParent));
  }

  bool isHolderApplyingReply() {
    if (holder_ == 0) return false;
    const auto progress = progressOf(holder_);
    if (progress.state != ThreadProgress::State::kRunnable) return false;
    if (!cpuTime_) cpuTime_ = progress.cpuTime;
    return progress.cpuTime - *cpuTime_ < kApplyCpuTime;
  }

  RequestPtr lookup_;
  MovedDirectories::Move move_;
  int holder_ = 0;
  std::optional<std::chrono::nanoseconds> cpuTime_;  // of the holder, after its reply
};

void lookUpName(const RequestPtr& request, InodeId directory, const char* name);

// True: the lookup starts again later, because its result can change during the wait.
bool waitsForMove(const RequestPtr& request, const ops::Entry& found) {
  const ToldName& name = found.name;
  if (!found.inode || !S_ISDIR(found.taken.attributes.mode) || name.name == "." ||
      name.name == "..")
    return false;
  auto& moved = request->mount().movedDirectories();
  const MovedDirectories::Entry entry{name.directory, found.inode->id};
  const auto move = moved.find(entry, request->receivedAt());
  if (!move) return false;
  MoveWait wait(request, *move);
  if (!wait.isBlocked()) {
    if (!request->answered()) moved.replied(entry, MovedDirectories::Clock::now());
    return false;
  }
  wait.whenFree([request, name, entry] {
    request->client().inodes().dropIfUnused(entry.directory);
    if (!request->answered()) lookUpName(request, name.directory, name.name.c_str());
  });
  return true;
}

void lookUpName(const RequestPtr& request, InodeId directory, const char* name) {
  ops::lookup(request, directory, name,
              [request, directory, name = std::string(name)](const Result<ops::Entry>& entry) {
                if (!entry) return failLookup(*request, {directory, name}, entry.error().code());
                if (!waitsForMove(request, *entry)) request->entry(entry);
              });
}

// "." and ".." come from file handles. A squashed root may find a subdirectory that the kernel has
// for another user, because a refusal would detach the mounts below it. Its contents stay closed.
bool needsSearchPermission(Request& request, InodeId directory, const std::string& name) {
  if (name == "." || name == "..") return false;
  return !request.client().key().needsGroups() ||
         !request.mount().toldDirectories().isDirectory({directory, name});
}

void lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  auto request = Request::begin(req);
  const InodeId directory = inodeOf(req, parent);
  if (!ops::actsAsOtherUser(*request) || !needsSearchPermission(*request, directory, name))
    return lookUpName(request, directory, name);
  ops::checkKeyAccess(request, directory, kMayExecute,
                      [request, directory, name = std::string(name)](Status allowed) {
                        if (allowed) return lookUpName(request, directory, name.c_str());
                        failLookup(*request, {directory, name}, allowed.error().code());
                      });
}

// With a handle, the kernel asks on behalf of a read or a seek, which must not end at an estimate.
// So does a thread of this process (SizeRefresh).
void getattr(fuse_req_t req, fuse_ino_t id, fuse_file_info* file) {
  auto request = Request::begin(req);
  auto& client = request->client();
  auto inode = client.inodes().obtain(inodeOf(req, id));
  if (file == nullptr) {
    return client.files().attributesForStat(inode, [request, inode](Result<Inodes::Taken> taken) {
      auto reply = request->replyToStat(inode, &Request::attributes);
      if (taken && taken->estimated && tgkill(getpid(), request->caller(), 0) == 0)
        return request->client().files().attributes(inode, std::move(reply));
      reply(std::move(taken));
    });
  }
  auto reply = [request, inode](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    request->attributes(*inode, *taken);
  };
  client.files().attributesForStat(inode, [&client, inode, reply](Result<Inodes::Taken> taken) {
    if (taken && taken->estimated) return client.files().attributes(inode, reply);
    reply(std::move(taken));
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
  ops::readlink(request, inodeOf(req, id), [request](Result<std::string> target) {
    if (!target) return request->error(target.error().code());
    request->link(*target);
  });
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
  ops.lookup = lookup;
  ops.getattr = getattr;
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
