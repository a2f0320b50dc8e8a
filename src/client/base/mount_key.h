// The key under which the client's sessions run. It changes if the key file is replaced. Any
// thread; only get() takes a lock.
#pragma once

#include <atomic>

#include "auth/key_info.h"
#include "client/base/striped_mutex.h"
#include "trainfs/types.h"

namespace trainfs::client {

class MountKey {
 public:
  // Returns whether the key has other restrictions than the one before it.
  bool set(auth::PeerKey key);
  auth::PeerKey get() const;  // null: there is none

  bool needsGrants() const { return needsGrants_; }
  bool hasPermissionsChecked() const { return hasPermissionsChecked_; }
  // The MDS checks the permissions of each caller, and so needs its supplementary groups.
  bool needsGroups() const { return needsGroups_; }
  // The highest directory that the key can reach.
  InodeId root() const { return root_; }

 private:
  mutable StripedMutex mutex_;
  auth::PeerKey key_;
  std::atomic<bool> needsGrants_{false}, hasPermissionsChecked_{false}, needsGroups_{false};
  std::atomic<InodeId> root_{kRootInode};
};

}  // namespace trainfs::client
