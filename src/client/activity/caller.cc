#include "client/activity/caller.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

// A file that is new to the table replaces the one that has cost the least time.
Caller::File& Caller::fileOf(InodeId inode) {
  if (files_[lastFile_].inode == inode) return files_[lastFile_];
  size_t cheapest = (lastFile_ + 1) % kFiles;
  for (size_t i = 0; i < kFiles; ++i) {
    if (files_[i].inode == inode) return files_[lastFile_ = i];
    if (i != lastFile_ && files_[i].nanoseconds < files_[cheapest].nanoseconds) cheapest = i;
  }
  return files_[lastFile_ = cheapest] = {inode};
}

void Caller::countTransfer(const CallEvent& event, File& file, uint64_t nanoseconds) {
  using namespace activity;
  const bool reads = event.kind == CallEvent::Kind::kRead;
  ++usage_[reads ? kReads : kWrites];
  usage_[reads ? kReadBytes : kWriteBytes] += event.bytes;
  usage_[reads ? kReadTime : kWriteTime] += nanoseconds;
  usage_.addSize(reads ? kFirstReadSize : kFirstWriteSize, event.bytes);
  (reads ? file.readBytes : file.writtenBytes) += event.bytes;
  if (reads && event.isDirect) usage_[kDirectReadBytes] += event.bytes;
  if (reads && event.fillsPageCache) usage_[kPageCacheFillBytes] += event.bytes;

  // The kernel has several large requests of one stream in flight, and they finish in any order.
  const uint64_t slack = event.bytes > kSmallReadBytes ? 4 * event.bytes : 0;
  const uint64_t distance =
      std::max(event.offsetBytes, file.nextOffset) - std::min(event.offsetBytes, file.nextOffset);
  if (distance <= slack || event.offsetBytes == 0 || event.bytes == 0)
    ++usage_[reads ? kSequentialReads : kSequentialWrites];
  else if (reads && event.bytes <= kSmallReadBytes)
    ++usage_[kSmallRandomReads];
  file.nextOffset = event.offsetBytes + event.bytes;
}

void Caller::count(const CallEvent& event) {
  using namespace activity;
  using Kind = CallEvent::Kind;
  const uint64_t nanoseconds = (event.ended - event.begun).count();
  const std::lock_guard lock(mutex_);
  isActive_ = true;
  // Requests that overlap count once.
  if (event.ended > lastEnded_) {
    usage_[kBlockedTime] += (event.ended - std::max(event.begun, lastEnded_)).count();
    lastEnded_ = event.ended;
  }
  if (event.kind == Kind::kOther) return;
  usage_[kThrottledTime] += event.throttled.count();
  usage_.addLatency(nanoseconds / 1000);
  if (event.kind == Kind::kMetadata || event.kind == Kind::kSync) {
    ++usage_[event.kind == Kind::kSync ? kSyncs : kMetadataOps];
    usage_[event.kind == Kind::kSync ? kSyncTime : kMetadataTime] += nanoseconds;
  }
  if (event.file == kNoInode) return;
  File& file = fileOf(event.file);
  ++file.requests;
  file.nanoseconds += nanoseconds;
  if (event.kind == Kind::kRead || event.kind == Kind::kWrite)
    countTransfer(event, file, nanoseconds);
}

std::optional<activity::JobUse> Caller::take() {
  using namespace activity;
  const std::lock_guard lock(mutex_);
  if (!std::exchange(isActive_, false)) return std::nullopt;
  JobUse use{.key = job_, .usage = std::exchange(usage_, {}), .threads = 1};
  for (const Counter time :
       {kReadTime, kWriteTime, kMetadataTime, kSyncTime, kBlockedTime, kThrottledTime})
    use.usage[time] /= 1000;
  for (File& file : files_) {
    if (file.requests == 0) continue;
    use.files.push_back({.inode = file.inode,
                         .readBytes = file.readBytes,
                         .writtenBytes = file.writtenBytes,
                         .requests = file.requests,
                         .microseconds = file.nanoseconds / 1000,
                         .sizeBytes = file.nextOffset,
                         .threads = 1});
    file = {file.inode, file.nextOffset};
  }
  return use;
}

activity::JobKey Caller::job() {
  const std::lock_guard lock(mutex_);
  return job_;
}

void Caller::setJob(activity::JobKey job) {
  const std::lock_guard lock(mutex_);
  if (job == job_) return;
  job_ = std::move(job);
  rulesVersion_ = 0;
}

}  // namespace trainfs::client
