// The files that have buffered writes, and the number of their buffers. WriteBack owns it.
// Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <vector>

#include "client/cache/inode.h"

namespace trainfs::client {

class BufferedFiles {
 public:
  // Only these two add and remove a file's writes. They run under the inode's mutex.
  HeldWrite& add(const InodePtr& inode, HeldWrites& held, HeldWrite write) EXCLUDES(mutex_);
  void erase(InodeId inode, HeldWrites& held, HeldWrites::iterator write) EXCLUDES(mutex_);

  size_t buffers() const { return buffers_; }
  std::vector<InodePtr> all() EXCLUDES(mutex_);

 private:
  std::atomic<size_t> buffers_{0};
  Mutex mutex_;  // after that of an inode
  std::map<InodeId, std::weak_ptr<Inode>> files_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
