#include "fuse_client/handlers/fuse_ops.h"

#include <spdlog/spdlog.h>

#include <cstdlib>
#include <string_view>

#include "client/ops/attribute_ops.h"
#include "fuse_client/handlers/fuse_counting.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_request.h"

namespace trainfs::client {

namespace {

constexpr uint32_t kReadaheadBytes = 4 << 20;
// Read-ahead, write-back and asynchronous direct requests in flight. From this number on, the
// kernel reads ahead only what a process waits for. At kBackgroundMax, all of them wait.
constexpr uint32_t kCongestedAt = 128;

struct Feature {
  uint64_t flag;
  const char* name;
};
constexpr Feature kWanted[] = {
    {FUSE_CAP_ASYNC_READ, "async_read"},
    {FUSE_CAP_ASYNC_DIO, "async_dio"},
    {FUSE_CAP_PARALLEL_DIROPS, "parallel_dirops"},
    {FUSE_CAP_READDIRPLUS, "readdirplus"},
    {FUSE_CAP_READDIRPLUS_AUTO, "readdirplus_auto"},
    {FUSE_CAP_EXPLICIT_INVAL_DATA, "explicit_inval_data"},
    {FUSE_CAP_DIRECT_IO_ALLOW_MMAP, "direct_io_allow_mmap"},
    {FUSE_CAP_HANDLE_KILLPRIV_V2, "handle_killpriv_v2"},
    {FUSE_CAP_EXPORT_SUPPORT, "export_support"},
    {FUSE_CAP_CACHE_SYMLINKS, "cache_symlinks"},
    {FUSE_CAP_POSIX_ACL, "posix_acl"},
    {FUSE_CAP_DONT_MASK, "dont_mask"},  // the MDS knows whether the umask counts
};
constexpr Feature kForLocks[] = {{FUSE_CAP_POSIX_LOCKS, "posix_locks"},
                                 {FUSE_CAP_FLOCK_LOCKS, "flock_locks"}};
// Each would break something: stale bytes (library defaults), sizes that the kernel owns, O_TRUNC
// without SETATTR.
constexpr uint64_t kUnwanted[] = {FUSE_CAP_AUTO_INVAL_DATA, FUSE_CAP_WRITEBACK_CACHE,
                                  FUSE_CAP_ATOMIC_O_TRUNC, FUSE_CAP_SPLICE_READ,
                                  FUSE_CAP_SPLICE_WRITE};

// Lets tests see the client as it is on older kernels. Linux 6.9 can resend requests, but corrupts
// its lists if their callers are killed.
bool isResendHidden() {
  const char* hidden = std::getenv("TRAINFS_HIDE_RESEND");
  return hidden != nullptr && std::string_view(hidden) == "1";
}

void init(void* userdata, fuse_conn_info* connection) {
  auto& mount = *static_cast<FuseMount*>(userdata);
  auto& features = mount.kernelFeatures();
  auto want = [&](const Feature& wanted) {
    bool set = fuse_set_feature_flag(connection, wanted.flag);
    (set ? features.inUse : features.missing).emplace_back(wanted.name);
  };
  for (auto& wanted : kWanted) want(wanted);
  for (auto flag : kUnwanted) fuse_unset_feature_flag(connection, flag);
  // Without them the kernel keeps locks itself, among the processes of this mount.
  for (auto& wanted : kForLocks) {
    if (mount.locking() == Locking::kLocal)
      fuse_unset_feature_flag(connection, wanted.flag);
    else
      want(wanted);
  }
  connection->max_write = kRequestBytesMax;
  connection->max_readahead = std::min(connection->max_readahead, kReadaheadBytes);
  connection->max_background = kBackgroundMax;
  connection->congestion_threshold = kCongestedAt;
  connection->time_gran = 1;
  // ReceiveLoop handles interrupts itself. libfuse would list all requests under one mutex for them.
  connection->no_interrupt = 1;
  features.offersUring = (connection->capable_ext & FUSE_CAP_OVER_IO_URING) != 0;
  features.mapsDirectIo = fuse_get_feature_flag(connection, FUSE_CAP_DIRECT_IO_ALLOW_MMAP);
  if (!features.mapsDirectIo)
    spdlog::info(
        "this kernel cannot map a descriptor that was opened with O_RDWR|O_APPEND as MAP_SHARED "
        "(ENODEV), and reads files that other clients write more slowly; Linux 6.6 has neither limit");
  features.dropsWrittenPages = isLinuxAtLeast(6, 19);
  features.resendsRequests = isLinuxAtLeast(6, 10) && !isResendHidden();
  features.protocolMajor = connection->proto_major;
  features.protocolMinor = connection->proto_minor;
  features.maxWriteBytes = connection->max_write;
}

void dropLookups(FuseMount& mount, InodeId inode, uint64_t lookups) {
  auto& inodes = mount.client().inodes();
  inodes.forget(inode, lookups);
  if (!inodes.isLookedUp(inode)) mount.movedDirectories().forget(inode);
}

void forget(fuse_req_t req, fuse_ino_t node, uint64_t lookups) {
  dropLookups(mountOf(req), inodeOf(req, node), lookups);
  fuse_reply_none(req);
}

void forgetMulti(fuse_req_t req, size_t count, fuse_forget_data* forgets) {
  for (size_t i = 0; i < count; ++i)
    dropLookups(mountOf(req), inodeOf(req, forgets[i].ino), forgets[i].nlookup);
  fuse_reply_none(req);
}

void statfs(fuse_req_t req, fuse_ino_t node) {
  auto request = Request::begin(req);
  if (fuse_req_is_uring(req)) request->mount().kernelFeatures().cameByUring = true;
  if (request->mount().unmountRequests().takesStatfs(request)) return;
  ops::statfs(request, inodeOf(req, node), request->replyWith(&Request::statfs));
}

}  // namespace

fuse_lowlevel_ops fuseOps(bool ofSnapshot) {
  fuse_lowlevel_ops ops{};
  ops.init = init;
  ops.forget = forget;
  ops.forget_multi = forgetMulti;
  ops.statfs = statfs;
  addLookupOps(ops);
  addMetaOps(ops);
  addXattrOps(ops);
  addDirOps(ops);
  addFileOps(ops);
  addDataOps(ops);
  addCreateOps(ops);
  addSpaceOps(ops);
  addLockOps(ops);
  addIoctlOps(ops);
  if (ofSnapshot) {  // libfuse replies ENOSYS, and the kernel sends no more of these
    ops.flush = nullptr;
    ops.fsync = ops.fsyncdir = nullptr;
  }
  countRequests(ops);
  return ops;
}

}  // namespace trainfs::client
