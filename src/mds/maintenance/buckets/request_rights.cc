#include "mds/maintenance/buckets/request_rights.h"

#include <capnp/dynamic.h>

#include <cerrno>
#include <cstring>

#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "protocol/permissions.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bucket_message.h"

namespace trainfs::mds {

// It follows no pointer, so a crafted message costs no more than its size.
std::optional<BucketRight> rightNeededFor(std::string_view request) {
  using Kind = rpc::bucket::TaskKind;
  if (request.size() < sizeof(capnp::word)) return std::nullopt;
  try {
    const BucketMessage<rpc::bucket::Request> message(request);
    if (message.get().isState()) return BucketRight::kRead;
    if (!message.get().isSubmit()) return BucketRight::kAdminister;
    const Kind kind = message.get().getSubmit().getKind();
    if (kind == Kind::RESTORE) return BucketRight::kRead;
    if (kind == Kind::RELEASE) return BucketRight::kRelease;
    return kind == Kind::EXPORT ? BucketRight::kExport : BucketRight::kAdminister;
  } catch (const kj::Exception&) {
    return std::nullopt;
  }
}

Refusal checkBucketRight(const View& view, InodeId file, const TreeUser& user, BucketRight right) {
  const auto record = findInode(view, file);
  if (!record) return {ESTALE, {}};
  if (!record->isRegular()) return {EINVAL, "it is not a regular file"};
  const auto& attributes = record->attributes;
  // The owner could give itself any permission.
  const auto may = [&](uint8_t wanted) {
    return user.owns(attributes) || user.may(view, *record, wanted);
  };
  if (right != BucketRight::kRelease && !may(kMayRead))
    return {EACCES, "the caller may not read it"};
  if (right == BucketRight::kRead) return {};
  if (!may(kMayWrite)) return {EACCES, "the caller neither owns it nor may write it"};
  // Both make the snapshot or backup depend on the bucket.
  const bool isKept = (attributes.flags & kUncharged) != 0;
  if ((isSealed(attributes) && !mayUnseal(attributes, user.identity.uid, user.isRestricted)) ||
      (isKept && (!user.isRoot() || user.isRestricted)))
    return {EROFS, "it belongs to a snapshot that the caller may not remove"};
  return {};
}

std::optional<std::string> describeForAudit(InodeId inode, rpc::bucket::Request::Reader request,
                                            bool isFromAgent) {
  using Request = rpc::bucket::Request;
  switch (request.which()) {
    case Request::LINK:
    case Request::UNLINK:
      break;
    case Request::FORGET:
      if (request.getForget().getAfter() != 0) return std::nullopt;
      break;
    case Request::SUBMIT:
      if (isFromAgent || request.getSubmit().getTask() != 0) return std::nullopt;
      break;
    case Request::IMPORT_FILES:
      if (isFromAgent) return std::nullopt;
      return fmt::format("inode {:#x}: (importFiles = {} entries)", inode.value,
                         request.getImportFiles().getEntries().size());
    case Request::REFRESHED:
    case Request::REMOVE:
    case Request::COMMIT_FILL:
    case Request::END_FILLS:
    case Request::COMMIT_RELEASE:
    case Request::BEGIN_EXPORT:
    case Request::COMMIT_EXPORT:
    case Request::OVERWRITE:
    case Request::ADOPT:
      if (isFromAgent) return std::nullopt;
      break;
    default:
      return std::nullopt;
  }
  return fmt::format("inode {:#x}: {}", inode.value, kj::str(request).cStr());
}

}  // namespace trainfs::mds
