#include "fuse_client/restart/request_class.h"

#include <fcntl.h>

#include <cstring>

#include "protocol/restart_control.h"
#include "protocol/shared_buffers.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::client {

namespace {

constexpr uint32_t kFuseStatx = 52;  // Linux 6.6, which is newer than some distributions' headers

template <typename Argument>
Argument argumentOf(const RequestRecord& request) {
  Argument argument{};
  std::memcpy(&argument, &request.bytes[sizeof(fuse_in_header)], sizeof argument);
  return argument;
}

// The client chooses the offset of an append. Write-back of a mapping is never one.
RequestClass classOfWrite(const fuse_write_in& write) {
  const bool appends = (write.flags & O_APPEND) != 0 && (write.write_flags & FUSE_WRITE_CACHE) == 0;
  return appends ? RequestClass::kMutation : RequestClass::kWrite;
}

// Programs probe every file that they open, for example with TCGETS.
RequestClass classOfIoctl(const fuse_ioctl_in& call) {
  if (call.cmd == kRestartClient) return RequestClass::kRestart;
  if (isSharedBatch(call.cmd, SharedTransfer::kWrite)) return RequestClass::kWrite;
  if (isSharedBatch(call.cmd) || call.cmd == kRegisterBuffer) return RequestClass::kRepeatable;
  if (call.cmd == kGetTotals || call.cmd == kIsCountedHere || call.cmd == kBucketCall)
    return RequestClass::kRepeatable;
  return call.in_size == 0 ? RequestClass::kRepeatable : RequestClass::kMutation;
}

}  // namespace

fuse_in_header headerOf(const RequestRecord& request) {
  fuse_in_header header{};
  std::memcpy(&header, request.bytes.data(), sizeof header);
  return header;
}

bool usesSharedBuffer(const RequestRecord& request) {
  return headerOf(request).opcode == FUSE_IOCTL &&
         isSharedBatch(argumentOf<fuse_ioctl_in>(request).cmd);
}

bool isWhole(const RequestRecord& request) {
  return headerOf(request).len <= request.bytes.size();
}

RequestClass classOf(const RequestRecord& request) {
  switch (headerOf(request).opcode) {
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
    case FUSE_NOTIFY_REPLY:
      return RequestClass::kNoReply;
    case FUSE_LOOKUP:
    case FUSE_GETATTR:
    case kFuseStatx:
    case FUSE_READLINK:
    case FUSE_OPEN:
    case FUSE_READ:
    case FUSE_STATFS:
    case FUSE_GETXATTR:
    case FUSE_LISTXATTR:
    case FUSE_OPENDIR:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case FUSE_GETLK:
    case FUSE_SETLK:
    case FUSE_SETLKW:
    case FUSE_ACCESS:
    case FUSE_LSEEK:
    case FUSE_POLL:
    case FUSE_SYNCFS:
    case FUSE_DESTROY:
      return RequestClass::kRepeatable;
    case FUSE_FLUSH:
    case FUSE_FSYNC:
    case FUSE_FSYNCDIR:
      return RequestClass::kFlush;
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
      return RequestClass::kRelease;
    case FUSE_WRITE:
      return classOfWrite(argumentOf<fuse_write_in>(request));
    case FUSE_IOCTL:
      return classOfIoctl(argumentOf<fuse_ioctl_in>(request));
    default:
      return RequestClass::kMutation;
  }
}

}  // namespace trainfs::client
