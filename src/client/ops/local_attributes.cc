#include "client/ops/local_attributes.h"

#include <linux/fs.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "base/task.h"
#include "client/cache/attribute_view.h"
#include "client/cache/resize_view.h"
#include "client/dirops/async_dirops.h"
#include "client/ops/local_rights.h"
#include "trainfs/base/clock_skew.h"
#include "trainfs/base/codec.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::client::ops {

namespace {

constexpr uint32_t kTimeNanosecondsMax = 999'999'999;
constexpr uint32_t kFlagsAgainstLocalAttributes = kFlagsAgainstHolds | kInodeMarks;

struct AttributePlan {
  AsyncDirops::Ticket ticket = 0;
  BatchedChange change;
  Node node;  // with the new mode and owners
  AsyncDirops::Rights rights = AsyncDirops::Rights::kSame;
};

// The MDS changes more than the request says if there are privileges to clear or an ACL to update.
bool isPlainChange(const Attributes& inode, const SetAttrOp& op) {
  const uint32_t mayKeep = S_ISDIR(inode.mode) ? inode.mode & S_ISGID : 0;
  const uint32_t modes = inode.mode | ((op.mask & kSetMode) != 0 ? op.mode : 0);
  const bool isOnlyName = (S_ISREG(inode.mode) || S_ISLNK(inode.mode)) && inode.links == 1;
  return (op.mask & ~kBatchedAttributes) == 0 &&
         (isOnlyName || (S_ISDIR(inode.mode) && inode.links != 0)) &&
         (modes & ALLPERMS & ~(ACCESSPERMS | mayKeep)) == 0 && (inode.acls & kHasAccessAcl) == 0 &&
         (inode.absentXattrs & kNoCapability) != 0 &&
         (inode.flags & kFlagsAgainstLocalAttributes) == 0 &&
         ((op.mask & kSetAtime) == 0 || op.atime.nanoseconds <= kTimeNanosecondsMax) &&
         ((op.mask & kSetMtime) == 0 || op.mtime.nanoseconds <= kTimeNanosecondsMax);
}

std::optional<AttributePlan> planAttributes(CallContext& call, Inode& inode, const SetAttrOp& op) {
  auto& client = call.client();
  AsyncDirops* dirops = client.mds().asyncDirops();
  if (dirops == nullptr || !dirops->writesBehind()) return std::nullopt;
  const InodeId directory = AttributeView(inode).coveringDirectory();
  AttributePlan plan{.ticket = dirops->ticketFor(directory, /*allKinds=*/true)};
  if (plan.ticket == 0 || !onSameMdt(directory, inode.id) || !client.coherence().mayCache() ||
      client.abandonedChanges().anyMetadata())
    return std::nullopt;
  const LocalRights rights(client.key(), call.identity());

  auto basis = AttributeView(inode).localChangeBasis(directory);
  if (!basis || !isPlainChange(basis->attributes, op)) return std::nullopt;
  const Attributes& before = basis->attributes;
  plan.node = {.attributes = before, .layout = std::move(basis->layout), .lease = basis->lease};
  Attributes& after = plan.node.attributes;
  if ((op.mask & kSetMode) != 0) after.mode = (before.mode & S_IFMT) | (op.mode & ALLPERMS);
  if ((op.mask & kSetUid) != 0) after.uid = op.uid;
  if ((op.mask & kSetGid) != 0) after.gid = op.gid;
  if (!rights.maySet(before, after)) return std::nullopt;
  if (after.mode != before.mode || after.uid != before.uid || after.gid != before.gid)
    plan.rights = AsyncDirops::Rights::kOther;
  if ((before.mode & S_ISGID) != 0 && (after.gid != before.gid || (after.mode & S_ISGID) == 0))
    plan.rights = AsyncDirops::Rights::kOtherGroup;
  plan.change = {.kind = BatchedChange::Kind::kSetAttr,
                 .directory = directory,
                 .inode = inode.id,
                 .uid = rights.identity().uid,
                 .gid = rights.identity().gid,
                 .attributes = op};
  // Writes are dated by this node's clock, and a later touch must not take the mtime back.
  if ((op.mask & kSetMtimeNow) != 0) plan.change.time = basis->presentCtime;
  return plan;
}

// As the MDS does (src/mds/state/ops/files/op_setattr.cc).
void predictTimes(Attributes& inode, const SetAttrOp& op, Time now) {
  if ((op.mask & kSetAtime) != 0) inode.atime = op.atime;
  if ((op.mask & kSetMtime) != 0) inode.mtime = op.mtime;
  if ((op.mask & kSetAtimeNow) != 0) inode.atime = now;
  if ((op.mask & kSetMtimeNow) != 0) inode.mtime = now;
  if ((op.mask & kSetSizeOrMtime) != 0) {
    ++inode.settings;
    inode.setAt = now;
  }
  if (inode.ctime <= now || isFarAhead(inode.ctime, now))
    inode.ctime = now;
  else if (!S_ISDIR(inode.mode))
    inode.ctime = nextNanosecond(inode.ctime);
}

std::optional<Inodes::Taken> queueAttributes(CallContext& call, Inode& inode, const SetAttrOp& op) {
  auto& client = call.client();
  const Instant askedAt = client.inodes().now();
  auto plan = planAttributes(call, inode, op);
  if (!plan) return std::nullopt;
  const auto time = client.mds().asyncDirops()->setAttributes(plan->ticket, std::move(plan->change),
                                                              plan->rights);
  if (!time) return std::nullopt;
  predictTimes(plan->node.attributes, op, *time);
  ResizeView(inode).noteSetLocally(op, plan->node.attributes.settings);
  return client.inodes().takeChange(inode, plan->node, askedAt);
}

// No report may be in flight, because its reply would have the old attributes. For a new mtime no
// write may be in flight either, because it belongs to the old count of settings.
Task<std::optional<Inodes::Taken>> queueWhenQuiet(CallPtr call, InodePtr inode, SetAttrOp op) {
  Client& client = call->client();
  const bool setsMtime = (op.mask & kSetSizeOrMtime) != 0;
  if (setsMtime) co_await inode->writes.afterWriteBacks(PendingWrites::Stage::kStored);
  if (!inode->syncs->admitsShared() || (setsMtime && !inode->access->admitsShared()))
    client.mds().asyncDirops()->hurry(inode->id);
  Access access;
  if (setsMtime) access = co_await inode->access->exclusive();
  const Access syncs = co_await inode->syncs->exclusive();
  if (setsMtime) co_await client.files().writeBack().flush(inode);
  if (call->hasGivenUp()) co_return std::nullopt;
  co_return queueAttributes(*call, *inode, op);
}

}  // namespace

void setAttributesLocally(const CallPtr& call, const InodePtr& inode, const SetAttrOp& op,
                          Answer<Inodes::Taken> answer, std::function<void()> otherwise) {
  // An fsync that waits for an OST must not delay a chmod.
  if (!planAttributes(*call, *inode, op) || call->client().files().context().needsDownOst(*inode))
    return otherwise();
  auto queued = [call, inode, answer = std::move(answer),
                 otherwise = std::move(otherwise)](const std::optional<Inodes::Taken>& taken) {
    if (!taken) return call->hasGivenUp() ? answer(Errno(EINTR)) : otherwise();
    if (taken->current) return answer(*taken);
    call->client().files().attributes().getOrEstimate(
        inode, [=](const Result<Inodes::Taken>& newest) { answer(newest ? *newest : *taken); });
  };
  spawn(queueWhenQuiet(call, inode, op), std::move(queued));
}

std::optional<uint32_t> modeOfMinimalAcl(std::string_view acl) {
  Reader reader(acl);
  bool isMinimal = reader.get<uint32_t>() == POSIX_ACL_XATTR_VERSION;
  uint32_t mode = 0;
  for (const int tag : {ACL_USER_OBJ, ACL_GROUP_OBJ, ACL_OTHER}) {
    isMinimal &= reader.get<uint16_t>() == tag;
    const uint32_t permissions = reader.get<uint16_t>();
    isMinimal &= permissions <= S_IRWXO;
    reader.get<uint32_t>();  // these entries have no ID
    mode = (mode << 3) | permissions;
  }
  return isMinimal && reader.finished() ? std::optional(mode) : std::nullopt;
}

// The set-group-ID bit would depend on the caller's groups.
std::optional<SetAttrOp> chmodFor(Inode& inode, std::string_view acl) {
  const auto mode = modeOfMinimalAcl(acl);
  const auto cached = AttributeView(inode).ifCached();
  if (!mode || !cached || S_ISLNK(cached->mode) || (cached->mode & S_ISGID) != 0)
    return std::nullopt;
  return SetAttrOp{.inode = inode.id, .mask = kSetMode, .mode = *mode};
}

bool hasNoDefaultAclToRemove(const CallPtr& call, Inode& inode) {
  const auto plan = planAttributes(*call, inode, {.inode = inode.id});
  return plan && S_ISDIR(plan->node.attributes.mode) && plan->node.attributes.acls == 0;
}

}  // namespace trainfs::client::ops
