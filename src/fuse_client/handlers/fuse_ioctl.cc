// FUSE handler for ioctl(2): the flags of files and directories (ioctl_iflags(2)), and the control
// of a mount.
#include <linux/fs.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "client/file/bucket_calls.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/clone_ops.h"
#include "fuse_client/handlers/fuse_cache.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/relay/bucket_relay.h"
#include "protocol/cache_control.h"
#include "protocol/move_control.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::client {

namespace {

// A snapshot mount is read-only anyway, and overlayfs would make its copies of the files immutable.
uint32_t shownFlags(Request& request, const Attributes& attributes) {
  return attributes.flags & ~(request.client().snapshot() != nullptr ? FS_IMMUTABLE_FL : 0);
}

void getFlags(fuse_req_t req, fuse_ino_t node, uint32_t shown) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  request->client().files().attributes().get(inode, [=](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    uint32_t flags = shownFlags(*request, taken->attributes) & shown;
    request->ioctlDone(std::as_bytes(std::span(&flags, 1)));
  });
}

// The kernel has seen to it that the caller owns the file, and may change `i` and `a`.
void change(const RequestPtr& request, const InodePtr& inode, const SetAttrOp& op) {
  ops::setAttributesAndInvalidate(request, inode, op, [request](Status status) {
    if (!status) return request->error(status.error().code());
    request->ioctlDone({});
  });
}

void setFlags(fuse_req_t req, fuse_ino_t node, uint32_t flags) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  change(request, inode, {.inode = inode->id, .mask = kSetFlags, .flags = flags});
}

// ---- the same flags in the words of XFS, which the kernel asks for before it sets any, and the
// project, which has no others ----

constexpr std::pair<uint32_t, uint32_t> kExtendedFlags[] = {
    {FS_XFLAG_IMMUTABLE, FS_IMMUTABLE_FL}, {FS_XFLAG_APPEND, FS_APPEND_FL},
    {FS_XFLAG_SYNC, FS_SYNC_FL},           {FS_XFLAG_NOATIME, FS_NOATIME_FL},
    {FS_XFLAG_NODUMP, FS_NODUMP_FL},       {FS_XFLAG_PROJINHERIT, FS_PROJINHERIT_FL}};

fsxattr extendedOf(const Attributes& attributes) {
  fsxattr extended{};
  for (auto [extendedFlag, flag] : kExtendedFlags)
    if (attributes.flags & flag) extended.fsx_xflags |= extendedFlag;
  extended.fsx_projid = attributes.project;
  return extended;
}

void getExtended(fuse_req_t req, fuse_ino_t node) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  request->client().files().attributes().get(inode, [request](Result<Inodes::Taken> taken) {
    if (!taken) return request->error(taken.error().code());
    taken->attributes.flags = shownFlags(*request, taken->attributes);
    auto extended = extendedOf(taken->attributes);
    request->ioctlDone(std::as_bytes(std::span(&extended, 1)));
  });
}

// Flags that have no extended one stay as they are.
void setExtended(fuse_req_t req, fuse_ino_t node, const fsxattr& extended) {
  auto request = Request::begin(req);
  auto inode = request->client().inodes().obtain(inodeOf(req, node));
  uint32_t unknown = extended.fsx_xflags & ~uint32_t{FS_XFLAG_HASATTR};
  SetAttrOp op{.inode = inode->id, .mask = kSetFlags | kSetProject, .project = extended.fsx_projid};
  uint32_t replaced = 0;
  for (auto [extendedFlag, flag] : kExtendedFlags) {
    replaced |= flag;
    if (extended.fsx_xflags & extendedFlag) op.flags |= flag;
    unknown &= ~extendedFlag;
  }
  if (unknown != 0) return request->error(EOPNOTSUPP);
  request->client().files().attributes().get(inode, [=](Result<Inodes::Taken> taken) mutable {
    if (!taken) return request->error(taken.error().code());
    op.flags |= taken->attributes.flags & ~(replaced | kInodeMarks);
    change(request, inode, op);
  });
}

// The MDS checks that the caller is root or the owner.
void changeMarks(fuse_req_t req, fuse_ino_t node, const void* in) {
  auto request = Request::begin(req);
  MarkRequest wanted;
  std::memcpy(&wanted, in, sizeof wanted);
  if (wanted.name.back() != '\0' || wanted.remove > 1) return request->error(EINVAL);
  if (request->mount().isReadOnly() || hasOnlyReadOnlyMounts(*request))
    return request->error(EROFS);
  const SetAttrOp op{.inode = inodeOf(req, node),
                     .mask = wanted.remove != 0 ? kRemoveMarks : kAddMarks,
                     .flags = wanted.marks};
  ops::changeMarks(request, op, wanted.name.data(), [request](Status status) {
    if (!status) return request->error(status.error().code());
    request->ioctlDone({});
  });
}

void wantMdt(fuse_req_t req, fuse_ino_t directory, const void* in) {
  uint32_t mdt;
  std::memcpy(&mdt, in, sizeof mdt);
  if (mdt >= kMdtsMax) {
    fuse_reply_err(req, ENODEV);
    return;
  }
  auto& wanted = mountOf(req).wantedMdts();
  wanted.want(fuse_req_ctx(req)->pid, inodeOf(req, directory), static_cast<uint16_t>(mdt));
  fuse_reply_ioctl(req, 0, nullptr, 0);
}

void replyToBucketCall(Request& request, const BucketReply& reply) {
  const auto call = std::make_unique<BucketCall>();
  const auto message = fitBucketReply(reply.message, call->message.size());
  if (!message) return request.error(message.error().code());
  call->error = reply.error;
  call->messageBytes = message->copy(call->message.data(), call->message.size());
  request.ioctlDone(std::as_bytes(std::span(call.get(), 1)));
}

// `file` is null for a directory.
void relayBucketCall(fuse_req_t req, const fuse_file_info* file, const void* in) {
  const auto request = Request::begin(req);
  if (file == nullptr) return request->error(EISDIR);
  const KernelHandle* handle = handleOf(*request, file);
  if (handle == nullptr) return;
  if (!handle->file.mappable) return request->error(EBADF);
  const auto call = std::make_unique<BucketCall>();
  std::memcpy(call.get(), in, sizeof *call);
  if (call->messageBytes > call->message.size()) return request->error(EINVAL);
  std::string message(call->message.data(), call->messageBytes);
  const auto use = checkBucketRequest(message);
  if (!use) return request->error(use.error().code());
  if (*use == BucketRequestUse::kChanges &&
      (request->mount().isReadOnly() || hasOnlyReadOnlyMounts(*request)))
    return request->error(EROFS);
  auto place = request->admitRestoreWait();
  if (!place) return request->error(ENOBUFS);
  request->keep(std::move(place));
  auto caller = request->identity().uid == 0 ? request->identity() : request->identityWithGroups();
  auto& mds = request->client().mds();
  const InodePtr inode = handle->file.inode;
  auto send = [&mds, request, id = inode->id, caller = std::move(caller),
               message = std::move(message)] {
    bucketCall(mds, id.birthMdt(), id, caller, message, request->replyWith(replyToBucketCall));
  };
  // Until the last report of a closed file, the MDS takes it to be open for writing.
  mds.hurry();
  inode->access->shared([&mds, id = inode->id, send = std::move(send)](const Pass& /*turn*/) {
    mds.afterLocalChanges(id, send);
  });
}

void ioctl(fuse_req_t req, fuse_ino_t node, unsigned command, void*, fuse_file_info* file,
           unsigned kind, const void* in, size_t inBytes, size_t outBytes) {
  const fuse_file_info* const regular = (kind & FUSE_IOCTL_DIR) != 0 ? nullptr : file;
  for (const auto transfer : {SharedTransfer::kRead, SharedTransfer::kWrite})
    if (isSharedBatch(command, transfer))
      return transferBatch(req, transfer, regular, {static_cast<const std::byte*>(in), inBytes});
  if (command == kRegisterBuffer && inBytes == sizeof(BufferRegistration))
    return registerBuffer(req, in);
  if (command == kOfferReads && outBytes == sizeof(ReadOffer)) return offerReads(req, regular);
  uint32_t flags;
  // The kernel sends an int for both, whatever size their numbers name.
  if (command == FS_IOC_GETFLAGS && outBytes == sizeof flags)
    return getFlags(req, node, ~kInodeMarks);
  if (command == FS_IOC_SETFLAGS && inBytes == sizeof flags) {
    std::memcpy(&flags, in, sizeof flags);
    return setFlags(req, node, flags);
  }
  if (command == FS_IOC_FSGETXATTR && outBytes == sizeof(fsxattr)) return getExtended(req, node);
  if (command == FS_IOC_FSSETXATTR && inBytes == sizeof(fsxattr)) {
    fsxattr extended;
    std::memcpy(&extended, in, sizeof extended);
    return setExtended(req, node, extended);
  }
  if (command == kWantMdt && inBytes == sizeof(uint32_t)) return wantMdt(req, node, in);
  if (command == kCacheControl && inBytes == sizeof(CacheCall) && outBytes == inBytes)
    return controlCache(req, node, (kind & FUSE_IOCTL_DIR) != 0 ? nullptr : file, in);
  if ((command == kStartMoveJob && inBytes == sizeof(MoveJobRequest)) ||
      (command == kGetMoveJobStatus && outBytes == sizeof(MoveJobStatus)) ||
      command == kCancelMoveJob)
    return controlMoveJob(req, command, (kind & FUSE_IOCTL_DIR) != 0 ? nullptr : file, in);
  if ((command == kOfferClone && outBytes == sizeof(CloneOffer)) ||
      (command == kCloneFile && inBytes == sizeof(CloneRequest)))
    return controlClone(req, command, (kind & FUSE_IOCTL_DIR) != 0 ? nullptr : file, in);
  if (command == kChangeMarks && inBytes == sizeof(MarkRequest)) return changeMarks(req, node, in);
  if (command == kGetMarks && outBytes == sizeof flags) return getFlags(req, node, kInodeMarks);
  if (command == kOfferDirectory && outBytes == sizeof(uint64_t)) return offerDirectory(req, node);
  if (command == kTreeStep && inBytes == sizeof(TreeStepCall) && outBytes == inBytes)
    return stepThroughTree(req, in);
  if (command == kTrashStep && inBytes == sizeof(TrashCall) && outBytes == inBytes)
    return stepThroughTrash(req, node, in);
  if (command == kRevokeWriteGrants && inBytes == sizeof(uint32_t))
    return revokeWriteGrants(req, in);
  if (command == kGetTotals && inBytes == sizeof(TotalsCall) && outBytes == inBytes)
    return getDirectoryTotals(req, node, in);
  if (command == kIsCountedHere && inBytes == sizeof(uint64_t) && outBytes == inBytes)
    return checkCountedHere(req, node, in);
  if (command == kBucketCall && inBytes == sizeof(BucketCall) && outBytes == inBytes)
    return relayBucketCall(req, (kind & FUSE_IOCTL_DIR) != 0 ? nullptr : file, in);
  controlMount(req, node, command, in, inBytes, outBytes);
}

}  // namespace

void addIoctlOps(fuse_lowlevel_ops& ops) {
  ops.ioctl = ioctl;
}

}  // namespace trainfs::client
