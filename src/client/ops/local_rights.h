// What the MDS will let a caller do in a batch. The kernel has checked the caller, but a key can
// impose another identity. The client makes a change locally only if it is certain that the MDS's
// check of a batch (src/mds/server/access/mutation_check.cc) passes. A plain value.
#pragma once

#include <cstdint>

#include "client/base/mount_key.h"
#include "client/mds/mds_client.h"

namespace trainfs::client::ops {

class LocalRights {
 public:
  LocalRights(const MountKey& key, const Identity& caller);

  // As whom the MDS takes the caller. It has no supplementary groups.
  const Identity& identity() const { return identity_; }

  bool mayChangeEntries(const Attributes& directory) const;
  // `after`: the attributes that the change would produce.
  bool maySet(const Attributes& before, const Attributes& after) const;

 private:
  auth::PeerKey key_;  // null: the MDS checks no permissions
  Identity identity_;
};

}  // namespace trainfs::client::ops
