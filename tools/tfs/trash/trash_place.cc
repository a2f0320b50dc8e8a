#include "tfs/trash/trash_place.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <filesystem>
#include <memory>
#include <thread>
#include <tuple>
#include <utility>

#include "admin/cluster/mount_attributes.h"
#include "admin/output/progress.h"
#include "snapshot/mds_walk.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

// After `rm -r` of the working directory, only the shell still knows its path.
std::filesystem::path lastWorkingDirectory() {
  std::error_code error;
  auto current = std::filesystem::current_path(error);
  if (!error) return current;
  const char* ofShell = std::getenv("PWD");
  if (ofShell == nullptr || ofShell[0] != '/')
    throw Failure(error.value(), "the working directory is gone; give an absolute path");
  return ofShell;
}

void prependPathNames(std::deque<std::string>& names, const std::filesystem::path& path) {
  std::vector<std::string> more;
  for (const auto& name : path.relative_path())
    if (!name.empty()) more.push_back(name.string());
  names.insert(names.begin(), more.begin(), more.end());
}

// The existing directories at or above `path` that are on the same mount as the lowest of them.
std::vector<std::string> ancestorsOnOneMount(const std::string& path) {
  std::vector<std::string> found;
  std::filesystem::path at;
  std::tuple<uint64_t, uint32_t, uint32_t> mount;
  for (const auto& name : std::filesystem::path(path)) {
    at /= name;
    struct statx status{};
    if (statx(AT_FDCWD, at.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE | STATX_MNT_ID, &status) != 0) {
      if (errno == ENOENT || errno == ESTALE || errno == EACCES) break;
      failAt("examine", at.string());
    }
    if (!S_ISDIR(status.stx_mode)) break;
    const decltype(mount) own(status.stx_mnt_id, status.stx_dev_major, status.stx_dev_minor);
    if (std::exchange(mount, own) != own) found.clear();
    found.push_back(at.string());
  }
  return found;
}

// These two return an errno, or 0. `offer` is 0 until the mount has allowed changes.
int attemptTrashStep(const Folder& anchor, uint64_t& offer, client::TrashCall& call) {
  if (call.verb != TrashVerb::kList && offer == 0) {
    uint64_t offered = 0;
    if (ioctl(anchor.fd(), client::kOfferDirectory, &offered) != 0 ||
        fsetxattr(anchor.fd(), client::kAllowTrashChangesXattr, &offered, sizeof offered, 0) != 0)
      return errno;
    offer = offered;
  }
  call.offer = offer;
  return ioctl(anchor.fd(), client::kTrashStep, &call) == 0 ? 0 : errno;
}

// A new client process knows no offers, and fails the request that a crash has interrupted.
int repeatTrashStep(const Folder& anchor, uint64_t& offer, client::TrashCall& call) {
  for (int retries = 0;; ++retries) {
    const int error = attemptTrashStep(anchor, offer, call);
    if ((error != EBADF && error != EIO && error != EAGAIN) || retries == kRestartRetriesMax)
      return error;
    if (error == EAGAIN) std::this_thread::sleep_for(std::chrono::milliseconds(10 << retries));
    offer = 0;
  }
}

std::string whyNoTrashStep(TrashVerb verb, int error) {
  if (error == EOPNOTSUPP) return "the trash needs feature level 17; run `tfs upgrade`";
  if (error == EROFS) return "the mount or its key is read-only";
  if (error == EBUSY)
    return "something is mounted at, above or below it; unmount that, or name a path beside it";
  std::string why = std::strerror(error);
  if (error == EPERM && geteuid() == 0)
    return why + "; user 0 needs the capabilities CAP_DAC_OVERRIDE and CAP_FOWNER";
  if (verb == TrashVerb::kList || error == EACCES || error == EPERM) return why;
  return why + (error == EDQUOT || error == ENOSPC ? "; make room, and" : ";") +
         " run the same command again to continue";
}

[[noreturn]] void failTrashStep(TrashVerb verb, const std::string& path, int error) {
  const char* action = verb == TrashVerb::kList      ? "cannot list the trash of "
                       : verb == TrashVerb::kRestore ? "cannot restore "
                                                     : "cannot empty the trash of ";
  throw Failure(error, action + path + ": " + whyNoTrashStep(verb, error));
}

}  // namespace

std::string resolveRemovedPath(const std::string& path) {
  constexpr int kSymlinksMax = 40;  // as in Linux
  if (path.empty()) throw Failure(ENOENT, "the path is empty");
  std::deque<std::string> names;
  prependPathNames(names, path);
  if (path.ends_with('/')) names.emplace_back(".");  // as in other commands, it follows a symlink
  if (!path.starts_with('/')) prependPathNames(names, lastWorkingDirectory());
  std::filesystem::path resolved = "/";
  for (int symlinks = 0; !names.empty();) {
    const std::string name = std::move(names.front());
    names.pop_front();
    if (name == "..") resolved = resolved.parent_path();
    if (name == "." || name == "..") continue;
    resolved /= name;
    if (names.empty()) break;
    std::error_code isNoSymlink;
    const auto target = std::filesystem::read_symlink(resolved, isNoSymlink);
    if (isNoSymlink) continue;
    if (++symlinks > kSymlinksMax) failOn(path, ELOOP);
    resolved = target.is_absolute() ? target.root_path() : resolved.parent_path();
    prependPathNames(names, target);
  }
  return resolved.string();
}

bool checkTrashMount(const Folder& directory) {
  const auto text = readMountAttribute(directory.path(), "features");
  if (text.errnoOrZero() == ENOTTY)
    throw Failure(ENOTTY, directory.path() + " is not on a trainfs file system");
  if (!text) failAt("examine", directory.path(), text.error().code());
  const auto features = parseFeatures(*text);
  if (std::ranges::find(features, "snapshot", &FeatureLine::name) != features.end())
    throw Failure(EROFS, directory.path() + " is on a snapshot mount, which has no trash");
  const auto trash = std::ranges::find(features, "trash", &FeatureLine::name);
  if (trash == features.end())
    throw Failure(EOPNOTSUPP, "the client of " + directory.path() +
                                  " is too old for the trash; upgrade it, and run `tfs client "
                                  "restart`");
  return trash->state == "yes";
}

bool isExistingPath(const std::string& path) {
  struct stat status{};
  return lstat(path.c_str(), &status) == 0;
}

TrashPlace::TrashPlace(const std::string& path) : path_(resolveRemovedPath(path)) {
  int error = EACCES;
  for (const auto& each : ancestorsOnOneMount(path_)) {
    Descriptor opened(::open(each.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (opened)
      directories_.emplace_back(std::move(opened), each);
    else
      error = errno;
  }
  if (directories_.empty()) failAt("open a directory of the mount above", path_, error);
  isTrashOn_ = checkTrashMount(anchor());
  relative_ = path_.substr(anchor().path().size());
  if (relative_.starts_with('/')) relative_.erase(0, 1);
  if (!isValidTrashPath(relative_)) failOn(path_, ENAMETOOLONG);
}

std::string TrashPlace::absolute(const std::string& relative) const {
  return joinPath(anchor().path(), relative);
}

std::optional<std::string> TrashPlace::excludedBy() const {
  std::optional<std::string> nearest;
  for (const Folder& directory : directories_)
    if ((directory.marks().value_or(0) & kBypassesTrash) != 0) nearest = directory.path();
  return nearest;
}

void TrashPlace::walk(TrashVerb verb, TrashRequest request,
                      const std::function<void(const TrashPage&)>& onPage) const {
  Progress progress("entries");
  const auto call = std::make_unique<client::TrashCall>();
  uint64_t offer = 0;
  do {
    call->verb = verb;
    call->messageBytes =
        encodeTrashRequest(request).copy(call->message.data(), call->message.size());
    if (const int error = repeatTrashStep(anchor(), offer, *call); error != 0)
      failTrashStep(verb, absolute(request.path), error);
    auto page = decodeTrashPage(
        {call->message.data(), std::min<size_t>(call->messageBytes, call->message.size())});
    if (!page) throw Failure(EPROTO, "malformed reply from the MDS; tfs may be too old");
    progress.look(page->visited);
    onPage(*page);
    request.cursor = std::move(page->cursor);
  } while (!request.cursor.empty());
}

}  // namespace trainfs::tfs
