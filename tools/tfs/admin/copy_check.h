// Follows one replica's check of its store on a thread, so that all replicas check at once.
#pragma once

#include <cstdint>
#include <future>
#include <string>
#include <vector>

#include "admin/cluster/replicas_client.h"
#include "trainfs/base/mutex.h"

namespace trainfs::tfs {

class CopyCheck {
 public:
  // Starts the check. The arguments outlive this, and the destructor waits for the end.
  CopyCheck(const Mount& mount, const ReplicaState& replica);

  // Like checkCopy(); it also reports what was found before the call. Call it once.
  std::string follow(const Findings& tell);

 private:
  void add(const std::vector<std::string>& problems, uint64_t seen);
  void passOn(const Findings& tell);

  Mutex mutex_;
  std::vector<std::string> problems_ GUARDED_BY(mutex_);
  uint64_t seen_ GUARDED_BY(mutex_) = 0;
  std::future<std::string> error_;  // last: its thread uses the other members
};

}  // namespace trainfs::tfs
