// When files and directories were read last (st_atime), as Linux' `relatime` has it: noted when
// that was not after their last change yet, or is a day ago. The MDS is told of many at once, soon
// and without anybody waiting. What the kernel answers from its cache is not seen. Any thread.
#pragma once

#include <atomic>
#include <mutex>
#include <vector>

#include "client/base/striped_queue.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

class AccessTimes {
 public:
  explicit AccessTimes(MdsClient& mds) : mds_(mds) {}

  // Which kinds of inodes have their access time updated. May change at any time.
  struct Policy {
    bool files = true, directories = true;
  };
  void setPolicy(Policy policy);

  // It was read, by somebody who opened it so.
  void read(const InodePtr& inode, int openFlags = 0);
  // Tells the MDS what it has not been told. Now and then.
  void tell();
  // True from tell() until the MDS has replied.
  bool isTelling();

 private:
  bool isKept(uint32_t mode, uint32_t flags, int openFlags) const;
  void tellMore();

  MdsClient& mds_;
  std::atomic<bool> files_{true}, directories_{true};
  // Read since the last tell(), and before. About kUntoldMax in all; what is beyond is noted when
  // it is read again.
  StripedQueue<InodePtr> untold_;
  std::atomic<size_t> untoldCount_{0}, dueCount_{0};
  std::mutex mutex_;  // guards what follows
  std::vector<InodePtr> due_;
  bool telling_ = false;
};

}  // namespace trainfs::client
