#include "backup/capture/released_clone.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>

#include "tree/bucket_tasks.h"
#include "tree/file_origin.h"

namespace trainfs::tfs {

bool takeOriginOfClone(backup::ManifestEntry& entry, const Folder& in, const std::string& name) {
  const Descriptor file = openForBucketCall(in.procPath(name));
  if (!file) failAt("open", in.pathOf(name));
  const auto origin = askOrigin(*file);
  if (!origin) failAt("read the origin of", in.pathOf(name), origin.errnoOrZero());
  // A clean clone that has been restored meanwhile could be released again.
  if (origin->isClean && origin->sizeBytes == entry.sizeBytes &&
      backup::isValidOrigin(origin->object, origin->sizeBytes)) {
    entry.kind = backup::ManifestEntry::Kind::kReleased;
    entry.origin = origin->object;
    entry.layout.clear();
    return true;
  }
  entry.layout = layoutTextOf(in, name);
  if (isReleasedLayout(entry.layout))
    throw Failure(EUCLEAN, "it is released, but has no valid origin; run `tfs fsck`");
  return false;
}

void emptyReleasedClone(const backup::ManifestEntry& entry, const Folder& in,
                        const std::string& name) {
  constexpr const char* kCapabilityXattr = "security.capability";  // a truncation removes it
  const auto path = in.procPath(name);
  const auto require = [&](bool succeeded) {
    if (!succeeded) failAt("empty the clone", in.pathOf(name));
  };
  std::array<char, XATTR_CAPS_SZ> capability{};
  const ssize_t bytes =
      lgetxattr(path.c_str(), kCapabilityXattr, capability.data(), capability.size());
  require(bytes >= 0 || errno == ENODATA || errno == EOPNOTSUPP);
  require(truncate(path.c_str(), 0) == 0);
  if (bytes > 0)
    require(lsetxattr(path.c_str(), kCapabilityXattr, capability.data(), bytes, 0) == 0);
  const std::array times = {timespec{0, UTIME_OMIT},
                            timespec{entry.mtime.seconds, entry.mtime.nanoseconds}};
  require(utimensat(in.fd(), name.c_str(), times.data(), AT_SYMLINK_NOFOLLOW) == 0);
}

}  // namespace trainfs::tfs
