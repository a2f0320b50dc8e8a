// Mounts a FUSE file system so that only the entry kHiddenRootEntry of its root appears at the
// mount point. The root is mounted in a mount namespace of its own meanwhile, if the kernel allows
// one. Main thread.
#pragma once

#include <functional>
#include <future>
#include <string>

#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"

namespace trainfs::client {

class HiddenMount {
 public:
  // `mount` mounts the root at `mountPoint`, on another thread. It has run when this returns.
  HiddenMount(std::string mountPoint, const std::function<bool()>& mount);
  // Unmounts the root, if show() has not done that.
  ~HiddenMount();
  HiddenMount(const HiddenMount&) = delete;
  HiddenMount& operator=(const HiddenMount&) = delete;

  bool isMounted() const { return isMounted_; }
  // Call it once, when the file system answers lookups.
  Status show();

 private:
  Result<Descriptor> run(const std::function<bool()>& mount);

  const std::string mountPoint_;
  bool isMounted_ = false;
  std::promise<bool> mounted_, wanted_;
  std::future<Result<Descriptor>> entry_;  // a bind mount that is attached nowhere
};

}  // namespace trainfs::client
