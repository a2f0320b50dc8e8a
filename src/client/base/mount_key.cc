#include "client/base/mount_key.h"

#include <mutex>
#include <tuple>
#include <utility>

namespace trainfs::client {

bool MountKey::set(auth::PeerKey key) {
  const auto restrictionsOf = [](const auth::KeyInfo& info) {
    return std::tie(info.root, info.readOnly, info.rootSquash, info.user);
  };
  const auth::KeyInfo unrestricted;
  const std::lock_guard lock(mutex_);
  const auto& now = key ? *key : unrestricted;
  const bool changed = restrictionsOf(now) != restrictionsOf(key_ ? *key_ : unrestricted);
  needsGrants_ = now.needsGrants();
  hasPermissionsChecked_ = now.hasPermissionsChecked();
  needsGroups_ = now.rootSquash && !now.user;
  root_ = now.root;
  key_ = std::move(key);
  return changed;
}

auth::PeerKey MountKey::get() const {
  const auto lock = mutex_.share();
  return key_;
}

}  // namespace trainfs::client
