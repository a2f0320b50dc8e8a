#include "snapshot/refusals.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kReadOnlyMountReason =
    "Read-only file system; use a mount that can write, with a key that is not read-only";
constexpr const char* kRestrictedKeyReason =
    "the mount's key does not let you act as this user; run the command as the directory's owner, "
    "or as root on a mount without a restricted key";

bool deniesPermission(const Failure& error) {
  return (error.code == EPERM || error.code == EACCES) &&
         dynamic_cast<const LevelTooLow*>(&error) == nullptr;
}

// Empty: no flag of chattr protects the directory that holds the snapshots.
std::string protectionReason(const Folder& directory, const Failure& error) {
  const Descriptor snapshots(
      openat(directory.fd(), kSnapshotsName, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  int flags = 0;
  if (!snapshots || ioctl(*snapshots, FS_IOC_GETFLAGS, &flags) != 0 ||
      (flags & (FS_APPEND_FL | FS_IMMUTABLE_FL)) == 0)
    return "";
  return std::string(std::strerror(error.code)) + "; ask root to run `chattr -ai " +
         directory.pathOf(kSnapshotsName) + "`";
}

// Empty: the caller owns the directory, or is root.
std::string otherOwnerReason(const Folder& directory) {
  const uid_t owner = directory.stat().st_uid;
  if (geteuid() == 0 || geteuid() == owner) return "";
  return "the directory belongs to another user (uid " + std::to_string(owner) +
         "); ask that user or root to run the command";
}

std::string reasonAgainstCreate(const Folder& directory, CreateStep step, const Failure& error) {
  if (error.code == EDQUOT)
    return "disk quota exceeded, since a user's snapshot counts like a copy; see `tfs quota`, and "
           "delete files or snapshots, or ask an administrator to make the snapshot";
  if (error.code == EROFS && step == CreateStep::kPrepare)
    return (directory.marks().value_or(0) & kSealed) != 0
               ? "the directory is part of a snapshot; use `tfs clone` to copy it"
               : kReadOnlyMountReason;
  if (!deniesPermission(error)) return error.message;
  if (auto reason = protectionReason(directory, error); !reason.empty()) return reason;
  if (step == CreateStep::kClone)
    return error.message +
           "; you need access to every entry, so change its permissions or ask an administrator to "
           "make the snapshot";
  if (auto reason = otherOwnerReason(directory); !reason.empty()) return reason;
  if (directory.isImmutable()) return "the directory is immutable; ask root to run `chattr -i`";
  if (geteuid() != 0 && (directory.stat().st_mode & S_IWUSR) == 0)
    return "the first snapshot needs write permission on the directory; run `chmod u+w`";
  if (geteuid() == 0) return kRestrictedKeyReason;
  return error.message + "; check the permissions of " + directory.pathOf(kSnapshotsName) +
         ", and which user the mount's key acts as";
}

std::string reasonAgainstDelete(const Folder& directory, const std::optional<Folder>& top,
                                const Failure& error) {
  if (error.code == EROFS)
    return (directory.marks().value_or(0) & kSealed) != 0
               ? "the directory is part of a snapshot; delete that one instead"
               : kReadOnlyMountReason;
  if (!deniesPermission(error)) return error.message;
  if (auto reason = protectionReason(directory, error); !reason.empty()) return reason;
  const uint32_t marks = top ? top->marks().value_or(0) : 0;
  if ((marks & (kSealed | kSealedByOwner | kSealedByTenant)) == kSealed)
    return "root made it; ask an administrator to delete it on a mount without a restricted key";
  if ((marks & kSealedByTenant) != 0 && geteuid() != 0)
    return "root made it; ask root to delete it";
  if (auto reason = otherOwnerReason(directory); !reason.empty()) return reason;
  return top && geteuid() == 0 ? kRestrictedKeyReason : error.message;
}

}  // namespace

Failure explainFailedCreate(const Folder& directory, const std::string& name, CreateStep step,
                            const Failure& error) {
  return Failure(error.code, "cannot create the snapshot '" + name + "' of " + directory.path() +
                                 ": " + reasonAgainstCreate(directory, step, error));
}

Failure explainFailedDelete(const Folder& directory, const std::string& name,
                            const std::optional<Folder>& top, const Failure& error) {
  return Failure(error.code, "cannot delete the snapshot '" + name + "' of " + directory.path() +
                                 ": " + reasonAgainstDelete(directory, top, error));
}

}  // namespace trainfs::tfs
