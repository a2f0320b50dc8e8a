// The kernel's caches of a snapshot mount. No recall, expired lease or restart makes them stale, so
// only a change of the mount's rights drops them. Thread-safe.
#pragma once

#include <functional>

#include "client/upper_cache.h"

namespace trainfs::client {

class SnapshotCache final : public UpperCache {
 public:
  explicit SnapshotCache(UpperCache& kernel) : kernel_(kernel) {}

  void invalidate(Inodes::Stale /*stale*/, std::function<void()> done) override { done(); }
  void invalidateAll(std::function<void()> done) override { done(); }
  void invalidatePagesLater(InodeId /*inode*/) override {}
  void invalidateAcls(InodeId /*inode*/) override {}
  void rightsChanged() override {
    kernel_.invalidateAll([] {});
  }

 private:
  UpperCache& kernel_;
};

}  // namespace trainfs::client
