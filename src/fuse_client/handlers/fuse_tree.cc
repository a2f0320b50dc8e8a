// FUSE handlers for the requests with which `tfs` has the MDS work on a whole tree or its trash.
#include <linux/capability.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/mountinfo.h"
#include "client/ops/trash_ops.h"
#include "client/ops/tree_ops.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_ops.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/thread_progress.h"
#include "fuse_client/mount/mount_table.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::client {
namespace {

std::vector<MountLine> mountsOf(int thread) {
  return readMountLines("/proc/" + std::to_string(thread) + "/mountinfo");
}

// The MDS would pass through such a mount, even if it is a read-only view of the same directory.
bool hasMountsOn(dev_t device, const std::vector<MountLine>& mounts) {
  return std::ranges::any_of(mounts, [&](const MountLine& below) {
    const bool isOwn = device == 0 ? below.type == kMountType : below.device == device;
    return isOwn && std::ranges::any_of(mounts, [&](const MountLine& above) {
             return above.parentId == below.id && above.id != below.id;
           });
  });
}

// The MDS takes user 0 to have these.
bool lacksRightsOfRoot(int thread) {
  constexpr uint64_t kRights = (1U << CAP_DAC_OVERRIDE) | (1U << CAP_FOWNER);
  return (capabilitiesOf(thread).value_or(kRights) & kRights) != kRights;
}

Result<TreeStep> stepOfCall(const TreeStepCall& call, FuseMount& mount) {
  if (call.work > TreeWork::kRemove || call.cursorBytes > call.cursor.size()) return Errno(EINVAL);
  const bool changes = call.work != TreeWork::kCompare;
  if (changes && mount.isReadOnly()) return Errno(EROFS);
  auto& offers = mount.directoryOffers();
  TreeStep step{.work = call.work,
                .options = call.options,
                .source = hasSource(call.work) ? offers.find(call.source, false) : kNoInode,
                .target = offers.find(call.target, changes),
                .links = offers.find(call.links, true),
                .passedOver = {call.passedOver},
                .mtime = {call.mtimeSeconds, call.mtimeNanoseconds},
                .cursor = {call.cursor.data(), call.cursorBytes}};
  if (step.target == kNoInode || (hasSource(call.work) && step.source == kNoInode) ||
      (call.links != 0 && step.links == kNoInode))
    return Errno(EBADF);
  return step;
}

Result<ops::TrashStep> trashStepOfCall(const TrashCall& call, Request& request, InodeId anchor) {
  if (call.verb > TrashVerb::kEmpty || call.messageBytes > call.message.size())
    return Errno(EINVAL);
  auto decoded = decodeTrashRequest({call.message.data(), call.messageBytes});
  if (!decoded) return Errno(EINVAL);
  auto& mount = request.mount();
  const bool changes = call.verb != TrashVerb::kList;
  if (mount.isSnapshot() || (changes && mount.isReadOnly())) return Errno(EROFS);
  if (changes && !mount.directoryOffers().allowsTrashChanges(call.offer, anchor))
    return Errno(EBADF);
  // A key with a user or with root squash replaces user 0.
  const bool isRoot = request.identity().uid == 0;
  if (isRoot && !request.client().key().hasPermissionsChecked() &&
      lacksRightsOfRoot(request.caller()))
    return Errno(EPERM);
  return ops::TrashStep{call.verb, anchor, *std::move(decoded),
                        isRoot ? request.identity() : request.identityWithGroups()};
}

void takeTrashStep(const RequestPtr& request, const ops::TrashStep& step) {
  const auto reply = [](Request& self, const std::string& page) {
    const auto call = std::make_unique<TrashCall>();
    call->messageBytes = page.copy(call->message.data(), call->message.size());
    self.ioctlDone(std::as_bytes(std::span(call.get(), 1)));
  };
  ops::stepThroughTrash(request->client(), step, request->replyWith(reply));
}

// The mount table has paths, so this needs that of the anchor.
void takeTrashStepBesideMounts(const RequestPtr& request, const ops::TrashStep& step,
                               std::vector<MountLine> mounts) {
  const auto proceed = [request, step, mounts = std::move(mounts)](const std::string& anchor) {
    const auto meets = [&](const std::string& path) {
      return meetsMountOnTop(mounts, request->mount().device(), anchor, path);
    };
    const std::string& to = step.request.to;
    if (anchor.empty() || meets(step.request.path) || (!to.empty() && meets(to)))
      return request->error(EBUSY);
    takeTrashStep(request, step);
  };
  const InodeId root = request->client().inodes().root();
  if (step.anchor == root) return proceed("/");
  const auto onNames = [request, proceed](const Result<NamesPage>& page) {
    if (!page) return request->error(page.error().code());
    proceed(page->names.empty() ? "" : page->names.front().path);
  };
  request->client().mds().names(step.anchor, root, {}, onNames);
}

}  // namespace

bool hasOnlyReadOnlyMounts(Request& request) {
  const dev_t device = request.mount().device();
  auto mounts = mountsOf(request.caller());
  std::erase_if(mounts, [&](const MountLine& each) { return each.device != device; });
  return !mounts.empty() && std::ranges::all_of(mounts, [](const MountLine& each) {
    return each.options == "ro" || each.options.starts_with("ro,");
  });
}

void offerDirectory(fuse_req_t req, fuse_ino_t node) {
  const auto request = Request::begin(req);
  const uint64_t secret = request->mount().directoryOffers().add(inodeOf(req, node));
  request->ioctlDone(std::as_bytes(std::span(&secret, 1)));
}

int allowTreeChanges(Request& request, InodeId directory, std::string_view value) {
  uint64_t secret = 0;
  if (value.size() != sizeof secret) return EINVAL;
  std::memcpy(&secret, value.data(), sizeof secret);
  if (hasMountsOn(request.mount().device(), mountsOf(request.caller())) ||
      (request.identity().uid == 0 && lacksRightsOfRoot(request.caller())))
    return EOPNOTSUPP;
  return request.mount().directoryOffers().allowChanges(secret, directory) ? 0 : EBADF;
}

void stepThroughTree(fuse_req_t req, const void* in) {
  const auto request = Request::begin(req);
  const auto call = std::make_shared<TreeStepCall>();
  std::memcpy(call.get(), in, sizeof *call);
  auto step = stepOfCall(*call, request->mount());
  if (!step) return request->error(step.error().code());
  ops::stepThroughTree(request, *std::move(step), [request, call](const Result<TreePage>& page) {
    if (!page) return request->error(page.error().code());
    call->cursorBytes = page->cursor.copy(call->cursor.data(), call->cursor.size());
    call->skipped.fill('\0');
    page->skipped.copy(call->skipped.data(), call->skipped.size() - 1);
    call->totals = page->totals;
    call->released = page->released;
    request->ioctlDone(std::as_bytes(std::span(call.get(), 1)));
  });
}

int allowTrashChanges(Request& request, InodeId directory, std::string_view value) {
  uint64_t secret = 0;
  if (value.size() != sizeof secret) return EINVAL;
  std::memcpy(&secret, value.data(), sizeof secret);
  return request.mount().directoryOffers().allowTrashChanges(secret, directory) ? 0 : EBADF;
}

void stepThroughTrash(fuse_req_t req, fuse_ino_t node, const void* in) {
  const auto request = Request::begin(req);
  const auto call = std::make_unique<TrashCall>();
  std::memcpy(call.get(), in, sizeof *call);
  const auto step = trashStepOfCall(*call, *request, inodeOf(req, node));
  if (!step) return request->error(step.error().code());
  if (step->verb == TrashVerb::kList) return takeTrashStep(request, *step);
  auto mounts = mountsOf(request->caller());
  if (!hasMountsOn(request->mount().device(), mounts)) return takeTrashStep(request, *step);
  takeTrashStepBesideMounts(request, *step, std::move(mounts));
}

void revokeWriteGrants(fuse_req_t req, const void* in) {
  const auto request = Request::begin(req);
  if (request->mount().isReadOnly()) return request->error(EROFS);
  uint32_t mdt = 0;
  std::memcpy(&mdt, in, sizeof mdt);
  ops::revokeWriteGrants(request, mdt, [request](Status revoked) {
    if (!revoked) return request->error(revoked.error().code());
    request->ioctlDone({});
  });
}

}  // namespace trainfs::client
