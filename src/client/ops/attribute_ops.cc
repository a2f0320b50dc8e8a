#include "client/ops/attribute_ops.h"

#include <linux/fs.h>
#include <sys/stat.h>

#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "base/status_of.h"
#include "client/cache/attribute_view.h"
#include "client/cache/handle_view.h"
#include "client/cache/value_view.h"
#include "client/cache/write_view.h"
#include "client/heat/read_heat.h"
#include "client/ops/data_ops.h"
#include "client/ops/local_attributes.h"
#include "client/ops/loss_checks.h"
#include "client/ops/mutation.h"
#include "client/ops/snapshot_ops.h"
#include "striping/directory_stripes.h"
#include "striping/layout_text.h"
#include "tiering/rules.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::client::ops {

namespace {

// The kernel leaves these bits to the file system, so it has not checked this.
bool mayClearPrivileges(Inode& inode, const Identity& caller) {
  const Attributes attributes = AttributeView(inode).lastKnown();
  return caller.uid == 0 || caller.uid == attributes.uid || S_ISDIR(attributes.mode) ||
         (attributes.mode & (S_ISUID | S_ISGID)) == 0;
}

struct AttributeChange {
  CallPtr call;
  InodePtr inode;
  SetAttrOp op;
  Identity identity;
  Answer<Inodes::Taken> answer;
  Alarms::Clock::time_point begunAt = Alarms::Clock::now();
};
using AttributeChangePtr = std::shared_ptr<AttributeChange>;

void startChange(const AttributeChangePtr& change);

// A truncation waits here instead of at the MDS, so that it has no effect if its caller is killed.
void retryWhenOstsAreUp(const AttributeChangePtr& change) {
  constexpr std::chrono::milliseconds kRetryDelay{100};
  auto& client = change->call->client();
  client.alarms().after(kRetryDelay, [change, &client] {
    if (change->call->hasGivenUp()) return change->answer(Errno(EINTR));
    if (!client.files().context().needsDownOst(*change->inode)) return startChange(change);
    if (client.timesOutAfter(Alarms::Clock::now() - change->begunAt))
      return change->answer(Errno(EIO));
    retryWhenOstsAreUp(change);
  });
}

void startChange(const AttributeChangePtr& change) {
  spawn(InDoubt::begin(change->call, {subjectOf(change->op)}), [change](Result<InDoubt> started) {
    if (!started) return change->answer(started.error());
    const auto inDoubt = std::make_shared<InDoubt>(*std::move(started));
    auto replied = [change, inDoubt](const Result<Inodes::Taken>& taken) {
      if (taken.errnoOrZero() == EHOSTDOWN) return retryWhenOstsAreUp(change);
      if (taken.errnoOrZero() == kFileIsReleased)
        return repeatAfterRestore(change->call, change->inode, nullptr, change->answer,
                                  [change] { startChange(change); });
      change->answer(taken);
    };
    change->call->client().files().changes().setAttributes(
        change->inode, change->identity, change->op, std::move(replied),
        [change] { return change->call->hasGivenUp(); });
  });
}

void sendAttributes(const CallPtr& call, const InodePtr& inode, const SetAttrOp& op,
                    Answer<Inodes::Taken> answer) {
  // Only a member of the file's group can set the set-group-ID bit.
  bool setsGroupBit = (op.mask & kSetMode) != 0 && (op.mode & S_ISGID) != 0;
  auto identity = setsGroupBit ? call->identityWithGroups() : call->identity();
  auto change = std::make_shared<AttributeChange>(call, inode, op, identity, answer);
  setAttributesLocally(call, inode, op, std::move(answer), [change] { startChange(change); });
}

// ---- extended attributes ----

// The MDS computes these; it does not store them with the others.
bool isVirtualXattr(std::string_view name) {
  return name == striping::kLayoutXattr || name == striping::kStripesXattr ||
         name == tiering::kHeatXattr;
}

// True if a reply to a request sent at `askedAt` is still valid, and stays so until a recall.
bool isCachedSince(Client& client, Inode& inode, Instant askedAt) {
  return AttributeView(inode).isCachedSince(askedAt, client.coherence());
}

// True if the cached attributes show that the inode has none of these xattrs and ACLs.
bool isKnownAbsent(Client& client, Inode& inode, uint8_t xattrBits, uint8_t aclBits) {
  if (!isCachedSince(client, inode, client.inodes().now())) return false;
  const Attributes attributes = AttributeView(inode).lastKnown();
  return (attributes.absentXattrs & xattrBits) == xattrBits && (attributes.acls & aclBits) == 0;
}

std::shared_ptr<const std::string> cachedAcl(Client& client, Inode& inode, AclBits which) {
  return ValueView(inode).acl(which, client.coherence());
}

// For a request that was sent at `askedAt`, while the inode was delegated.
void cacheAcl(Client& client, Inode& inode, AclBits which, const std::string& value,
              Instant askedAt) {
  ValueView(inode).keepAcl(which, value, askedAt, client.inodes().sharedValues());
}

// The kernel caches an ACL until it next requests the attributes, which fgetxattr(2) does not do.
// So it must not cache one that other clients may change without a recall.
void getAcl(const CallPtr& call, const InodePtr& inode, AclBits which, std::string name,
            Answer<std::string> answer) {
  auto& client = call->client();
  const Instant askedAt = client.inodes().now();
  if (isKnownAbsent(client, *inode, 0, which)) return answer(Errno(ENODATA));
  if (auto cached = cachedAcl(client, *inode, which)) return answer(*cached);
  auto replied = [call, &client, inode, which, askedAt,
                  delegated = isCachedSince(client, *inode, askedAt),
                  answer = std::move(answer)](Result<std::string> value) {
    // Without a waiting caller, the kernel may be evicting the inode.
    if (call->hasGivenUp()) return answer(Errno(EINTR));
    if (!isCachedSince(client, *inode, askedAt))
      client.upperCache().invalidateAcls(inode->id);
    else if (delegated && value)
      cacheAcl(client, *inode, which, *value, askedAt);
    answer(std::move(value));
  };
  client.mds().getxattr(inode->id, std::move(name), std::move(replied));
}

// Changing an xattr also changes the ctime, and may change the layout or the mode. Holds `pass`
// until the reply. Runs `retry`, if set, when the MDS needs a recall acknowledged first.
Task<> changeXattr(CallPtr call, InodeId id, Identity identity, Operation op, Answer<Done> answer,
                   Pass pass = nullptr, std::function<void()> retry = nullptr) {
  auto& client = call->client();
  const auto inode = client.inodes().obtain(id);
  const Instant askedAt = client.inodes().now();
  Mutation mutation(call);
  const auto outcome = co_await mutation.execute(std::move(identity), std::move(op));
  if (retry && outcome.errnoOrZero() == EINPROGRESS) co_return client.recalls().afterAll(retry);
  if (outcome && outcome->node)
    client.inodes().takeChange(*inode, *outcome->node, askedAt);
  else
    client.inodes().forgetState(inode->id);  // A mutation that failed may have taken effect.
  if (!outcome) co_return answer(outcome.error());
  answer(Done{});
}

// The MDS replaces the layout only of a file without data, and destroys the old objects. So it has
// to learn of this client's writes first.
void setLayout(const CallPtr& call, const SetXattrOp& op, const Answer<Done>& answer) {
  auto& client = call->client();
  auto inode = client.inodes().obtain(op.inode);
  client.files().reports().exclusivelyReported(inode, [=](Status reported, Pass pass) {
    if (!reported) return answer(reported);
    spawn(changeXattr(call, op.inode, call->identity(), op, answer, std::move(pass),
                      [=] { setLayout(call, op, answer); }));
  });
}

}  // namespace

void setAttributes(const CallPtr& call, const InodePtr& inode, SetAttrOp op,
                   Answer<Inodes::Taken> answer) {
  if (op.mask == 0) {
    if (!mayClearPrivileges(*inode, call->identity())) {
      // This is chown(-1, -1), or the kernel's first step of fallocate or copy_file_range. Those
      // need a writable handle, and clear the bits themselves when they change the data.
      if (!HandleView(*inode).hasWriters()) return answer(Errno(EPERM));
      return call->client().files().attributes().get(inode, std::move(answer));
    }
    op.mask = kKillPrivileges;
  }
  auto replied = [call, inode, answer = std::move(answer)](const Result<Inodes::Taken>& taken) {
    // The upper cache will not get this answer, and may have read the old state meanwhile.
    if (taken && call->hasGivenUp()) call->client().upperCache().invalidatePages(inode->id, [] {});
    answer(taken);
  };
  if ((op.mask & kSetSize) == 0) return sendAttributes(call, inode, op, std::move(replied));
  if (const Status whole = checkTruncation(*call, inode->id); !whole) return replied(whole.error());
  announceSize(call, inode, op.sizeBytes, [call, inode, op, replied = std::move(replied)] {
    sendAttributes(call, inode, op, replied);
  });
}

void announceSize(const CallPtr& call, const InodePtr& inode, uint64_t sizeBytes,
                  std::function<void()> next) {
  if (sizeBytes == 0 || !call->client().heat().sizesMatter()) return next();
  if (!WriteView(*inode).isNewAndEmpty()) return next();
  const SetXattrOp op{
      .inode = inode->id,
      .name = striping::kLayoutXattr,
      .value = std::string(tiering::kExpectedSizePrefix) + std::to_string(sizeBytes)};
  setLayout(call, op, [next = std::move(next)](Status /*placed*/) { next(); });
}

void setAttributesAndInvalidate(const CallPtr& call, const InodePtr& inode, const SetAttrOp& op,
                                Answer<Done> answer) {
  auto& upper = call->client().upperCache();
  auto send = [call, inode, op, &upper, answer = std::move(answer)] {
    sendAttributes(call, inode, op, [inode, &upper, answer](const Result<Inodes::Taken>& taken) {
      if (!taken) return answer(taken.error());
      upper.invalidateAttributes(inode->id, [answer] { answer(Done{}); });
    });
  };
  // Stores into a shared mapping must reach the file before it becomes immutable.
  if ((op.flags & FS_IMMUTABLE_FL) != 0) return upper.invalidatePages(inode->id, std::move(send));
  send();
}

Status checkXattrName(std::string_view name) {
  if (isVirtualXattr(name) || aclNamed(name)) return Done{};
  for (std::string_view prefix : {"user.", "trusted.", "security."}) {
    if (name == prefix) return Errno(EINVAL);
    if (name.starts_with(prefix)) return Done{};
  }
  return Errno(EOPNOTSUPP);
}

void getXattr(const CallPtr& call, InodeId id, std::string name, Answer<std::string> answer) {
  auto& client = call->client();
  answer = whileWhole(client, std::move(answer));
  auto inode = client.inodes().obtain(id);
  if (auto acl = aclNamed(name))
    return getAcl(call, inode, *acl, std::move(name), std::move(answer));
  if (!isVirtualXattr(name) && isKnownAbsent(client, *inode, absentBitOf(name), 0))
    return answer(Errno(ENODATA));
  if (name == tiering::kHeatXattr) client.heat().flush();
  client.mds().getxattr(id, std::move(name), std::move(answer));
}

void setXattr(const CallPtr& call, SetXattrOp op, Answer<Done> answer) {
  if (op.name == striping::kLayoutXattr) return setLayout(call, op, answer);
  // Setting an ACL clears the set-group-ID bit unless the caller is in the file's group.
  auto identity = aclNamed(op.name) ? call->identityWithGroups() : call->identity();
  const auto inode = call->client().inodes().obtain(op.inode);
  const bool setsAccessAcl = op.name == kAccessAclXattr && !op.create && !op.replace;
  const auto chmod = setsAccessAcl ? chmodFor(*inode, op.value) : std::nullopt;
  auto send = [call, identity = std::move(identity), op = std::move(op), answer] {
    spawn(changeXattr(call, op.inode, identity, op, answer));
  };
  if (!chmod) return send();
  auto changed = [answer = std::move(answer)](const Result<Inodes::Taken>& taken) {
    answer(statusOf(taken));
  };
  setAttributesLocally(call, inode, *chmod, std::move(changed), std::move(send));
}

void removeXattr(const CallPtr& call, RemoveXattrOp op, Answer<Done> answer) {
  const InodeId id = op.inode;
  if (op.name == kDefaultAclXattr &&
      hasNoDefaultAclToRemove(call, *call->client().inodes().obtain(id)))
    return answer(Done{});
  spawn(changeXattr(call, id, call->identity(), std::move(op), std::move(answer)));
}

void listXattrs(const CallPtr& call, InodeId id, Answer<std::vector<std::string>> answer) {
  constexpr uint8_t kAllAcls = 0xff;
  auto& client = call->client();
  answer = whileWhole(client, std::move(answer));
  if (isKnownAbsent(client, *client.inodes().obtain(id), kNoXattrs, kAllAcls))
    return answer(std::vector<std::string>());
  client.mds().listxattr(id, std::move(answer));
}

void statfs(const CallPtr& call, InodeId id, Answer<FsStats> answer) {
  auto& client = call->client();
  answer = whileWhole(client, std::move(answer));
  auto inode = client.inodes().obtain(id);
  const Attributes cached = AttributeView(*inode).lastKnown();
  // The current attributes of a file could need an OST that is down.
  if (S_ISREG(cached.mode)) return client.mds().statfs(cached.project, std::move(answer));
  auto replied = [&client, answer = std::move(answer)](const Result<Inodes::Taken>& taken) {
    if (!taken && !isGone(taken.errnoOrZero())) return answer(taken.error());
    const bool inherited = taken && (taken->attributes.flags & FS_PROJINHERIT_FL) != 0;
    client.mds().statfs(inherited ? taken->attributes.project : 0, answer);
  };
  client.files().attributes().get(inode, std::move(replied));
}

}  // namespace trainfs::client::ops
