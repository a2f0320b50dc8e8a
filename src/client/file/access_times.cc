#include "client/file/access_times.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <iterator>

#include "client/base/realtime.h"
#include "client/cache/read_view.h"

namespace trainfs::client {

namespace {

constexpr size_t kUntoldMax = 16384;
constexpr int64_t kDaySeconds = 86400;

// relatime
bool isDue(const Attributes& attributes, const Time& now) {
  return attributes.atime <= attributes.mtime || attributes.atime <= attributes.ctime ||
         now.seconds - attributes.atime.seconds >= kDaySeconds;
}

}  // namespace

void AccessTimes::setPolicy(Policy policy) {
  files_ = policy.files;
  directories_ = policy.directories;
}

bool AccessTimes::isKept(uint32_t mode, uint32_t flags, int openFlags) const {
  auto& kept = S_ISDIR(mode) ? directories_ : files_;
  return kept.load(std::memory_order_relaxed) && !(openFlags & O_NOATIME) &&
         !(flags & FS_NOATIME_FL);
}

void AccessTimes::read(const InodePtr& inode, int openFlags) {
  bool isBatchFull = false;
  ReadView(*inode).updateAccessTime(
      [&](const Attributes& attributes, bool untold) -> std::optional<Time> {
        if (!isKept(attributes.mode, attributes.flags, openFlags)) return std::nullopt;
        auto now = realtime();
        if (!isDue(attributes, now)) return std::nullopt;
        if (untold) return now;
        if (untoldCount_ + dueCount_ >= kUntoldMax) return std::nullopt;
        isBatchFull = ++untoldCount_ >= kAccessedMax;
        untold_.push(inode);
        return now;
      });
  if (isBatchFull) tell();
}

void AccessTimes::tell() {
  {
    std::lock_guard lock(mutex_);
    auto untold = untold_.takeAll();
    std::ranges::move(untold, std::back_inserter(due_));
    dueCount_ = due_.size();
    untoldCount_ -= untold.size();
    if (telling_ || due_.empty()) return;
    telling_ = true;
  }
  tellMore();
}

bool AccessTimes::isTelling() {
  const std::lock_guard lock(mutex_);
  return telling_;
}

// One change after another, so that they do not add up while there is no MDS.
void AccessTimes::tellMore() {
  std::vector<InodePtr> some;
  {
    std::lock_guard lock(mutex_);
    // Those of one MDT.
    auto last = due_.empty() ? kNoInode : due_.back()->id;
    auto ofOne = std::partition(due_.begin(), due_.end(),
                                [&](auto& inode) { return !onSameMdt(inode->id, last); });
    auto first = due_.end() - std::min<ptrdiff_t>(due_.end() - ofOne, kAccessedMax);
    std::move(first, due_.end(), std::back_inserter(some));
    due_.erase(first, due_.end());
    dueCount_ = due_.size();
    telling_ = !some.empty();
  }
  if (some.empty()) return;
  AccessedOp op;
  for (auto& inode : some) ReadView(*inode).takeAccessTime(op);
  if (op.files.empty()) return tellMore();
  mds_.execute({}, std::move(op), [this](Result<Outcome>) { tellMore(); });
}

}  // namespace trainfs::client
