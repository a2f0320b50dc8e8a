#include "snapshot/mds_walk.h"

#include <sys/xattr.h>

#include <memory>

#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

// These return an errno, or 0. The kernel checks an ioctl neither against the mode of a directory
// nor against a read-only mount, but it does check a change of an extended attribute.
int offerFolder(const Folder* folder, bool forChanges, uint64_t& secret) {
  if (folder == nullptr || secret != 0) return 0;
  uint64_t offered = 0;
  if (ioctl(folder->fd(), client::kOfferDirectory, &offered) != 0 ||
      (forChanges &&
       fsetxattr(folder->fd(), client::kAllowChangesXattr, &offered, sizeof offered, 0) != 0))
    return errno;
  secret = offered;
  return 0;
}

int attemptTreeStep(const MdsWalk& walk, client::TreeStepCall& call) {
  int error = offerFolder(walk.source, false, call.source);
  if (error == 0) error = offerFolder(&walk.target, walk.work != TreeWork::kCompare, call.target);
  if (error == 0) error = offerFolder(walk.links ? walk.links() : nullptr, true, call.links);
  if (error == 0 && ioctl(walk.target.fd(), client::kTreeStep, &call) != 0) error = errno;
  return error;
}

// A new client process knows no offers, and fails the request that a crash has interrupted.
int takeTreeStep(const MdsWalk& walk, client::TreeStepCall& call) {
  for (int retries = 0;; ++retries) {
    const int error = attemptTreeStep(walk, call);
    if ((error != EBADF && error != EIO && error != EAGAIN) || retries == kRestartRetriesMax)
      return error;
    call.source = call.target = call.links = 0;
  }
}

bool declinesWalk(int error) {
  return error == ENOTTY || error == EOPNOTSUPP || error == EXDEV || error == EACCES ||
         error == EPERM || error == EROFS;
}

[[noreturn]] void failToWalk(const MdsWalk& walk, int error) {
  if (walk.work == TreeWork::kCompare) failAt("compare", walk.target.path(), error);
  if (walk.work == TreeWork::kRemove) failAt("remove", walk.target.path(), error);
  if (error == EMLINK)
    throw Failure(error, "cannot clone " + walk.source->path() +
                             ": a file in it has 4,095 clones already; delete a snapshot");
  failAt("clone", (walk.source != nullptr ? *walk.source : walk.target).path(), error);
}

}  // namespace

MdsWalkResult walkAtMds(const MdsWalk& walk) {
  using enum MdsWalkResult::End;
  if (walk.source != nullptr && walk.source->stat().st_dev != walk.target.stat().st_dev)
    return {kDeclined};
  const auto call = std::make_unique<client::TreeStepCall>();
  call->work = walk.work;
  call->options = walk.options;
  call->passedOver = walk.passedOver;
  call->mtimeSeconds = walk.mtime.seconds;
  call->mtimeNanoseconds = walk.mtime.nanoseconds;
  MdsWalkResult result;
  do {
    const bool isFirstStep = call->cursorBytes == 0;
    const int error = takeTreeStep(walk, *call);
    if (error == ESTALE || error == ENOENT) return {kGone};
    if (isFirstStep && declinesWalk(error)) return {kDeclined};
    if (error != 0) failToWalk(walk, error);
    result.totals += call->totals;
    result.released |= call->released;
    if (walk.progress != nullptr) walk.progress->look(call->totals.entries);
    if (call->skipped.front() != '\0') walk.onSkipped(call->skipped.data());
  } while (call->cursorBytes != 0);
  return result;
}

std::optional<EntryBelow> findBelow(const Folder& top, const std::string& path) {
  auto directory = top.tryOpen(".");
  size_t begin = 0;
  for (size_t slash = 0; directory && (slash = path.find('/', begin)) != std::string::npos;
       begin = slash + 1)
    directory = directory->tryOpen(path.substr(begin, slash - begin));
  if (!directory) return std::nullopt;
  return EntryBelow{*std::move(directory), path.substr(begin)};
}

}  // namespace trainfs::tfs
