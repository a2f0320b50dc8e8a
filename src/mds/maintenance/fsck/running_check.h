// A check of an MDT's store that goes on beside the server, on one snapshot and a thread of its
// own. Made and destroyed on the MDS event loop.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>
#include <vector>

#include "mds/maintenance/fsck/store_check.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class RunningCheck {
 public:
  explicit RunningCheck(Store& store);
  ~RunningCheck();  // ends it
  RunningCheck(const RunningCheck&) = delete;

  struct Found {
    std::vector<StoreCheck::Problem> problems;  // since the last time
    uint64_t records = 0;                       // looked at, in all
    bool end = false;
  };
  Found take();

 private:
  void run();
  void report(StoreCheck::Problem problem);

  Store& store_;
  std::mutex mutex_;  // over what follows
  std::condition_variable taken_;
  Found found_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace trainfs::mds
