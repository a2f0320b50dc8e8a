#include "client/cache/value_view.h"

namespace trainfs::client {

std::shared_ptr<const std::string> ValueView::linkTarget(const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  // The target never changes, but without a delegation the symlink may be gone.
  return inode_.isCached() && coherence.mayCache() ? inode_.linkTarget : nullptr;
}

void ValueView::keepLinkTarget(const std::string& target, SharedValues& values) {
  const MutexLock lock(inode_.mutex);
  inode_.linkTarget = values.share(target);
}

std::shared_ptr<const std::string> ValueView::acl(AclBits which, const Coherence& coherence) const {
  const MutexLock lock(inode_.mutex);
  if (!coherence.mayCache() || !inode_.hasValidAcls()) return nullptr;
  return which == kHasAccessAcl ? inode_.acls.access : inode_.acls.inherited;
}

void ValueView::keepAcl(AclBits which, const std::string& value, Instant askedAt,
                        SharedValues& values) {
  const MutexLock lock(inode_.mutex);
  if (inode_.changedAt > askedAt) return;
  if (!inode_.hasValidAcls()) inode_.acls = {};
  inode_.aclsAt = inode_.changedAt;
  (which == kHasAccessAcl ? inode_.acls.access : inode_.acls.inherited) = values.share(value);
}

}  // namespace trainfs::client
