#include "tfs/admin/copy_check.h"

#include <chrono>
#include <utility>

namespace trainfs::tfs {

CopyCheck::CopyCheck(const Mount& mount, const ReplicaState& replica)
    : error_(std::async(std::launch::async, [this, &mount, &replica] {
        if (!replica.error.empty()) return replica.error;
        return checkCopy(mount, replica,
                         [this](const auto& problems, uint64_t seen) { add(problems, seen); });
      })) {}

std::string CopyCheck::follow(const Findings& tell) {
  constexpr std::chrono::milliseconds kReportEvery{200};
  while (error_.wait_for(kReportEvery) != std::future_status::ready) passOn(tell);
  passOn(tell);
  return error_.get();
}

void CopyCheck::add(const std::vector<std::string>& problems, uint64_t seen) {
  const MutexLock lock(mutex_);
  problems_.insert(problems_.end(), problems.begin(), problems.end());
  seen_ += seen;
}

void CopyCheck::passOn(const Findings& tell) {
  std::vector<std::string> problems;
  uint64_t seen = 0;
  {
    const MutexLock lock(mutex_);
    problems.swap(problems_);
    seen = std::exchange(seen_, 0);
  }
  tell(problems, seen);
}

}  // namespace trainfs::tfs
