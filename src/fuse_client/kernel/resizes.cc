#include "fuse_client/kernel/resizes.h"

namespace trainfs::client {

void Resizes::begin(const Call& resize) {
  const std::lock_guard lock(mutex_);
  if (files_.size() >= kFilesMax && !files_.contains(resize.file)) return;
  auto& file = files_[resize.file];
  // The kernel resizes under the inode's lock, so it has applied the previous reply.
  file = {.previousAt = file.receivedAt, .receivedAt = resize.receivedAt, .awaited = resize.thread};
  isEmpty_ = false;
}

void Resizes::replied(const Call& resize, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(resize.file);
  if (found != files_.end() && found->second.receivedAt == resize.receivedAt)
    found->second.repliedAt = now;
}

bool Resizes::mayReply(const Call& stat, Clock::time_point now) {
  if (isEmpty_) return true;
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(stat.file);
  if (found == files_.end()) return true;
  auto& file = found->second;
  // After a whole truncation within the stat, the kernel's size is a correct result too.
  if (stat.receivedAt < (file.appliedAt ? file.receivedAt : file.previousAt)) return true;
  if (file.appliedAt && stat.receivedAt > *file.appliedAt) return true;
  if (!file.firstDelayAt) file.firstDelayAt = now;
  if (now - *file.firstDelayAt >= kDelayMax) return true;

  const bool hasReturned = stat.thread != 0 && stat.thread == file.awaited;
  if (!hasReturned && !(file.repliedAt && hasMovedOn(file))) return false;
  if (!file.appliedAt) file.appliedAt = now;
  file.watch = {};
  // One more delay lets a resize arrive that was waiting for the inode's lock.
  if (!hasReturned && std::exchange(file.awaited, 0) != 0) return false;
  // These replies leave one at a time: any of them can be the permission check of a truncation.
  file.awaited = stat.thread;
  return true;
}

bool Resizes::hasMovedOn(File& file) const {
  return file.awaited == 0 || !file.watch.isApplying(progress_(file.awaited));
}

void Resizes::dropOld(Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  std::erase_if(files_, [now](const auto& entry) {
    return entry.second.repliedAt && now - *entry.second.repliedAt >= kDelayMax;
  });
  isEmpty_ = files_.empty();
}

}  // namespace trainfs::client
