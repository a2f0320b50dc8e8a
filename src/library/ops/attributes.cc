#include "library/ops/attributes.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/cache/layout_view.h"
#include "client/ops/attribute_ops.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::library {
namespace {

namespace ops = client::ops;

constexpr uint32_t kUnchangedId = UINT32_MAX;

trainfs_time exportedTime(Time time) {
  return {time.seconds, time.nanoseconds};
}

Task<Status> sendChange(Call& call, const Found& found, SetAttrOp op) {
  if (const auto writable = call.mayChange(); !writable) co_return writable;
  op.inode = found.id();
  const auto taken =
      co_await call.start<client::Inodes::Taken>(ops::setAttributes, found.inode(), op);
  if (!taken) co_return taken.error();
  co_return Done{};
}

// False: the time is invalid.
bool addTime(trainfs_time given, uint32_t setBit, uint32_t nowBit, Time& time, uint32_t& mask) {
  if (given.nanoseconds == UTIME_OMIT) return true;
  const bool isNow = given.nanoseconds == UTIME_NOW;
  mask |= isNow ? nowBit : setBit;
  if (!isNow) time = {given.seconds, static_cast<uint32_t>(given.nanoseconds)};
  return isNow || (given.nanoseconds >= 0 && given.nanoseconds < 1'000'000'000);
}

// Linux refuses to set it and pretends to remove it, for any user.
bool isDefaultAclOfFile(const Attributes& inode, const std::string& name) {
  return name == kDefaultAclXattr && !S_ISDIR(inode.mode);
}

// `wanted` is kMayRead or kMayWrite.
Task<Status> mayUseXattr(Call& call, const Found& found, std::string name, uint8_t wanted) {
  if (name.empty() || name.size() > kXattrNameBytesMax) co_return Errno(ERANGE);
  const Attributes& inode = found.attributes;
  const bool writes = wanted == kMayWrite;
  if (const auto writable = call.mayChange(); writes && !writable) co_return writable;
  if (aclNamed(name) && S_ISLNK(inode.mode)) co_return Errno(EOPNOTSUPP);
  const auto rule = xattrRule(call, inode, name, wanted);
  if (rule == XattrRule::kModeDecides) {
    if (const auto allowed = co_await call.may(found, wanted); !allowed) co_return allowed;
  } else if (rule != XattrRule::kAllowed && !isDefaultAclOfFile(inode, name)) {
    co_return Errno(writes ? EPERM : ENODATA);
  }
  co_return ops::checkXattrName(name);
}

}  // namespace

struct trainfs_stat describe(const Found& found) {
  const Attributes& inode = found.attributes;
  struct trainfs_stat result{.inode = inode.inode.value,
                             .size = inode.sizeBytes,
                             .blocks = (inode.usedBytes + 511) / 512,
                             .device = inode.device,
                             .mode = inode.mode,
                             .links = inode.links,
                             .uid = inode.uid,
                             .gid = inode.gid,
                             .atime = exportedTime(inode.atime),
                             .mtime = exportedTime(inode.mtime),
                             .ctime = exportedTime(inode.ctime),
                             .btime = exportedTime(inode.btime)};
  const auto layout = client::LayoutView(*found.inode()).current();
  if (!layout) return result;
  const auto& components = layout->components;
  const auto first = std::ranges::find(components, false, &Component::isOnMdt);
  if (first == components.end()) return result;
  result.stripe_size = first->stripeBytes;
  result.copies = first->instantiated() ? copiesOf(first->chains.front()) : 0;
  return result;
}

Task<Status> changeMode(Call& call, const Found& found, uint32_t mode) {
  if (!call.owns(found.attributes)) co_return Errno(EPERM);
  if (!call.isInGroup(found.attributes.gid)) mode &= ~uint32_t{S_ISGID};
  co_return co_await sendChange(call, found, {.mask = kSetMode, .mode = mode & ALLPERMS});
}

Task<Status> changeOwner(Call& call, const Found& found, uint32_t uid, uint32_t gid) {
  SetAttrOp op{.uid = uid, .gid = gid};
  if (uid != kUnchangedId) op.mask |= kSetUid;
  if (gid != kUnchangedId) op.mask |= kSetGid;
  const auto given = [](uint32_t id) {
    return id != kUnchangedId ? std::optional(id) : std::nullopt;
  };
  const auto rule = chownRule(call, found.attributes, given(uid), given(gid));
  if (op.mask != 0 && rule != ChownRule::kAllowed) co_return Errno(EPERM);
  co_return co_await sendChange(call, found, op);
}

Task<Status> changeTimes(Call& call, const Found& found, trainfs_time atime, trainfs_time mtime) {
  SetAttrOp op;
  if (!addTime(atime, kSetAtime, kSetAtimeNow, op.atime, op.mask) ||
      !addTime(mtime, kSetMtime, kSetMtimeNow, op.mtime, op.mask))
    co_return Errno(EINVAL);
  if (op.mask == 0) co_return Done{};
  if (!call.owns(found.attributes)) {
    if (op.mask != (kSetAtimeNow | kSetMtimeNow)) co_return Errno(EPERM);
    if (const auto allowed = co_await call.may(found, kMayWrite); !allowed) co_return allowed;
  }
  co_return co_await sendChange(call, found, op);
}

Task<Status> changeSize(Call& call, const Found& found, uint64_t sizeBytes) {
  if (sizeBytes > kFileBytesMax) co_return Errno(EINVAL);
  const uint32_t mask = call.isRoot() ? kSetSize : kSetSize | kKillPrivileges;
  co_return co_await sendChange(call, found, {.mask = mask, .sizeBytes = sizeBytes});
}

Task<Result<std::string>> readXattr(Call& call, const Found& found, std::string name) {
  if (const auto allowed = co_await mayUseXattr(call, found, name, kMayRead); !allowed)
    co_return allowed.error();
  co_return co_await call.start<std::string>(ops::getXattr, found.id(), std::move(name));
}

Task<Status> writeXattr(Call& call, const Found& found, SetXattrOp op) {
  if (const auto allowed = co_await mayUseXattr(call, found, op.name, kMayWrite); !allowed)
    co_return allowed;
  if (isDefaultAclOfFile(found.attributes, op.name)) co_return Errno(EACCES);
  op.inode = found.id();
  co_return co_await call.start<Done>(ops::setXattr, std::move(op));
}

Task<Status> removeXattr(Call& call, const Found& found, std::string name) {
  if (const auto allowed = co_await mayUseXattr(call, found, name, kMayWrite); !allowed)
    co_return allowed;
  if (isDefaultAclOfFile(found.attributes, name)) co_return Done{};
  co_return co_await call.start<Done>(ops::removeXattr, RemoveXattrOp{found.id(), std::move(name)});
}

Task<Result<std::string>> listXattrs(Call& call, const Found& found) {
  const auto names = co_await call.start<std::vector<std::string>>(ops::listXattrs, found.id());
  if (!names) co_return names.error();
  std::string list;
  for (const auto& name : *names)
    if (!isHiddenXattr(call, name)) list.append(name).push_back('\0');
  co_return list;
}

}  // namespace trainfs::library
