// FUSE handlers for the ioctl(2) requests that give a file other objects: moves and clones.
#include <cerrno>
#include <cstring>
#include <memory>
#include <span>
#include <utility>

#include "client/ops/clone_ops.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/move/move_work.h"
#include "fuse_client/move/probe_work.h"
#include "protocol/move_control.h"
#include "striping/layout_text.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::client {
namespace {

using Work = decltype(MoveJobs::Description::run);

Result<Work> workFor(Request& request, const KernelHandle& handle, const MoveJobRequest& wanted) {
  Client& client = request.client();
  const InodeId inode = handle.file.inode->id;
  if (wanted.kind > MoveJobKind::kEncodeDryRun) return Errno(EINVAL);
  const bool encodes = wanted.kind >= MoveJobKind::kEncode;
  if (!encodes && wanted.kind >= MoveJobKind::kProbeRoundTrip) {
    if (wanted.milliseconds > kProbeMillisecondsMax) return Errno(EINVAL);
    if (!handle.file.writing || !handle.file.mappable) return Errno(EBADF);
    const Probe probe{wanted.kind, inode, std::chrono::milliseconds(wanted.milliseconds)};
    return Work([&client, probe](const MovePace& pace) { return runProbe(client, probe, pace); });
  }
  if (wanted.milliseconds != 0) return Errno(EINVAL);
  if (wanted.kind == MoveJobKind::kReadReplica) {
    if (!handle.file.mappable) return Errno(EBADF);  // not open for reading
    const ReplicaName replica{inode, wanted.generation, wanted.component, wanted.stripe,
                              wanted.ost};
    return Work(
        [&client, replica](const MovePace& pace) { return readReplica(client, replica, pace); });
  }
  if (request.mount().isReadOnly()) return Errno(EROFS);
  auto parsed = striping::parseLayout(wanted.layout.str());
  if (!parsed.error.empty()) return Errno(EINVAL);
  const ParityCode code = encodes ? std::exchange(parsed.layout.parity, {}) : ParityCode{};
  if (encodes && !code) return Errno(EINVAL);
  MoveRequest move{
      .inode = inode,
      .target = std::move(parsed.layout),
      .node = wanted.node.str(),
      .rack = wanted.rack.str(),
      .ifGeneration = wanted.generation,
      .block = wanted.kind == MoveJobKind::kBlockingMove,
      .dryRun = wanted.kind == MoveJobKind::kDryRun || wanted.kind == MoveJobKind::kEncodeDryRun,
      .withClones = request.identity().uid == 0,
      .byAdministrator = request.identity().uid == 0,
      .encodeAs = code};
  auto caller = request.identity().uid == 0 ? request.identity() : request.identityWithGroups();
  return Work([&client, caller = std::move(caller), move = std::move(move)](const MovePace& pace) {
    return moveFor(caller, client, move, pace);
  });
}

Status startJob(Request& request, KernelHandle& handle, const void* in) {
  const auto wanted = std::make_unique<MoveJobRequest>();
  std::memcpy(wanted.get(), in, sizeof *wanted);
  auto work = workFor(request, handle, *wanted);
  if (!work) return work.error();
  handle.hasMoveJob = true;
  return request.mount().moveJobs().start(&handle, {.inode = handle.file.inode->id,
                                                    .uid = request.identity().uid,
                                                    .bytesPerSecond = wanted->bytesPerSecond,
                                                    .rateGroup = wanted->rateGroup,
                                                    .run = *std::move(work)});
}

}  // namespace

void controlMoveJob(fuse_req_t req, unsigned command, fuse_file_info* file, const void* in) {
  const auto request = Request::begin(req, false);
  if (file == nullptr) return request->error(EISDIR);
  if (isImplicit(*request, *file)) return request->error(EROFS);  // a job belongs to a descriptor
  KernelHandle* found = handleOf(*request, file);
  if (found == nullptr) return;
  KernelHandle& handle = *found;
  MoveJobs& jobs = request->mount().moveJobs();
  if (command == kGetMoveJobStatus) {
    const auto status = jobs.status(&handle);
    if (!status) return request->error(status.error().code());
    return request->ioctlDone(std::as_bytes(std::span(&*status, 1)));
  }
  const auto done =
      command == kStartMoveJob ? startJob(*request, handle, in) : jobs.cancel(&handle);
  if (!done) return request->error(done.error().code());
  request->ioctlDone({});
}

// An ioctl cannot pass a descriptor, so the caller proves with a secret that it has the source
// open.
void controlClone(fuse_req_t req, unsigned command, fuse_file_info* file, const void* in) {
  const auto request = Request::begin(req);
  if (file == nullptr) return request->error(EISDIR);
  const KernelHandle* handle = handleOf(*request, file);
  if (handle == nullptr) return;
  auto& handles = request->mount().handles();
  if (command == kOfferClone) {
    if (!handle->file.mappable) return request->error(EBADF);
    const CloneOffer offer{file->fh, handles.offer(file->fh)};
    return request->ioctlDone(std::as_bytes(std::span(&offer, 1)));
  }
  CloneRequest wanted;
  std::memcpy(&wanted, in, sizeof wanted);
  if (wanted.reserved != 0 || wanted.seal > 1) return request->error(EINVAL);
  const InodeId source = handles.offered(wanted.offer.handle, wanted.offer.secret);
  if (source == kNoInode || !handle->file.writing) return request->error(EBADF);
  ops::cloneFile(request, source, handle->file.inode, wanted.seal != 0, [request](Status cloned) {
    if (!cloned) return request->error(cloned.error().code());
    request->ioctlDone({});
  });
}

}  // namespace trainfs::client
