// The cached values of an inode that are fetched separately: its ACLs and its symlink target.
// Thread-safe: each call takes the inode's mutex once, so the caller must not hold it.
#pragma once

#include "client/cache/coherence.h"
#include "client/cache/inode.h"
#include "client/cache/shared_values.h"

namespace trainfs::client {

class ValueView : InodeView {
 public:
  explicit ValueView(Inode& inode) : InodeView(inode) {}

  // Null if the MDS must be asked.
  std::shared_ptr<const std::string> linkTarget(const Coherence& coherence) const;
  void keepLinkTarget(const std::string& target, SharedValues& values);
  // Null if the MDS must be asked.
  std::shared_ptr<const std::string> acl(AclBits which, const Coherence& coherence) const;
  // Does nothing if the inode has changed since `askedAt`.
  void keepAcl(AclBits which, const std::string& value, Instant askedAt, SharedValues& values);
};

}  // namespace trainfs::client
