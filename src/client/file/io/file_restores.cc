#include "client/file/io/file_restores.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include "client/cache/layout_view.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {
namespace {

constexpr std::chrono::seconds kLongRestore{10};
// Between the starts of two requests for a file, in case the MDS replies without waiting.
constexpr std::chrono::milliseconds kRestoreRequestSpacing{250};
// Agents share whole blocks of this size.
constexpr uint64_t kArrivalBlockBytes = kMiB;

// The MDS's queue is full, or no agent has the bucket now.
bool isRestoreDelayed(int error) {
  return error == EINPROGRESS || error == EAGAIN || error == ENXIO;
}

int restoreErrorForCaller(int error) {
  return error == 0 || error == ENOSPC || error == EACCES || error == ESHUTDOWN ? error : EIO;
}

}  // namespace

void FileRestores::wait(const InodePtr& inode, std::function<bool()> isUnwanted,
                        Answer<Done> answer, std::optional<uint64_t> offsetBytes) {
  if (offsetBytes) *offsetBytes -= *offsetBytes % kArrivalBlockBytes;
  add(inode, {inode->id, offsetBytes}, {std::move(isUnwanted), std::move(answer)});
}

void FileRestores::watch(const InodePtr& inode, std::function<bool()> isUnwanted,
                         Answer<Done> answer) {
  add(inode, {inode->id, std::nullopt},
      {std::move(isUnwanted), std::move(answer), /*timesOut=*/false});
}

void FileRestores::add(const InodePtr& inode, const Key& key, Waiting waiting) {
  MutexLock lock(mutex_);
  if (isStopped_ || waiting.isUnwanted()) {
    const Errno error(isStopped_ ? ESHUTDOWN : EINTR);
    lock.unlock();
    return waiting.answer(error);
  }
  const auto [entry, isNew] = files_.try_emplace(key, File{inode, {}});
  entry->second.waiting.push_back(std::move(waiting));
  if (!isNew) return;
  queued_.push_back(key);
  lock.unlock();
  sendQueued();
}

void FileRestores::dropUnwanted(InodeId id) {
  Endings endings;
  {
    const MutexLock lock(mutex_);
    for (auto entry = files_.lower_bound({id, std::nullopt});
         entry != files_.end() && entry->first.first == id; ++entry)
      takeUnwanted(entry->second, endings);
  }
  end(std::move(endings));
}

void FileRestores::stop() {
  MutexLock lock(mutex_);
  isStopped_ = true;
  queued_.clear();
  auto files = std::exchange(files_, {});
  lock.unlock();
  for (auto& [key, file] : files)
    for (auto& each : file.waiting) each.answer(Errno(ESHUTDOWN));
}

void FileRestores::sendQueued() {
  for (;;) {
    MutexLock lock(mutex_);
    if (queued_.empty() || inFlight_ == kRequestsMax) return;
    const auto entry = files_.find(queued_.front());
    queued_.pop_front();
    if (entry->second.waiting.empty()) {
      files_.erase(entry);
      continue;
    }
    const Key key = entry->first;
    const uint64_t task = entry->second.task;
    ++inFlight_;
    lock.unlock();
    requestRestore(
        io_.mds, key.first, task, key.second,
        [this, key, sentAt = Clock::now()](const auto& reply) { onReply(key, sentAt, reply); });
  }
}

void FileRestores::onReply(const Key& key, Clock::time_point sentAt,
                           const Result<RestoreReply>& reply) {
  int error = reply ? reply->error : reply.error().code();
  if (reply && reply->arrived) error = 0;
  Endings endings;
  MutexLock lock(mutex_);
  const auto entry = files_.find(key);
  if (entry == files_.end()) return;  // after stop()
  takeUnwanted(entry->second, endings);
  if (reply && isRestoreDelayed(error)) {
    noteDelay(entry->second, *reply, endings);
    lock.unlock();
    end(std::move(endings));
    return io_.alarms.after(sentAt + kRestoreRequestSpacing - Clock::now(),
                            [this, key] { requeue(key); });
  }
  File file = std::move(files_.extract(entry).mapped());
  --inFlight_;
  if (error != 0 && error != ESHUTDOWN) {
    const bool isExplained = reply && !reply->message.empty();
    log(fmt::format("inode {:#x}: cannot restore its data from the bucket: {}", key.first.value,
                    isExplained ? reply->message : std::generic_category().message(error)));
  }
  lock.unlock();
  if (error == 0) take(*file.inode, *reply);
  for (auto& each : file.waiting)
    endings.emplace_back(std::move(each.answer), restoreErrorForCaller(error));
  sendQueued();
  end(std::move(endings));
}

void FileRestores::take(Inode& inode, const RestoreReply& reply) {
  if (!reply.arrived)
    io_.inodes.takeLayout(inode, reply);
  else if (reply.arrivedGrant != 0)
    io_.inodes.grants()->add(reply.arrived->layout->source, reply.arrivedGrant);
  LayoutView(inode).noteArrived(reply.arrived);
}

// It goes to the back, so that an unreachable bucket cannot starve the files of another.
void FileRestores::requeue(const Key& key) {
  {
    const MutexLock lock(mutex_);
    if (isStopped_) return;
    --inFlight_;
    queued_.push_back(key);
  }
  sendQueued();
}

void FileRestores::noteDelay(File& file, const RestoreReply& reply, Endings& endings) {
  if (reply.task != 0) file.task = reply.task;
  const auto now = Clock::now();
  const bool hasObstacle = !reply.message.empty();
  for (auto& each : file.waiting)
    if (timeout_ && hasObstacle && each.timesOut && now - each.since >= *timeout_)
      endings.emplace_back(std::exchange(each.answer, nullptr), EIO);
  const auto timedOut =
      std::erase_if(file.waiting, [](const Waiting& each) { return !each.answer; });
  const bool isLong = timedOut != 0 || now - file.since >= kLongRestore;
  if (!isLong || !hasObstacle || std::exchange(file.isLogged, true)) return;
  log(fmt::format("inode {:#x}: still waiting for its data from the bucket: {}",
                  file.inode->id.value, reply.message));
}

// The kernel repeats a read that has failed.
// An unreachable bucket can delay thousands of files.
void FileRestores::log(const std::string& line) {
  if (logged_.isDue(line)) spdlog::warn("{}", line);
}

void FileRestores::takeUnwanted(File& file, Endings& endings) {
  for (auto& each : file.waiting)
    if (each.isUnwanted()) endings.emplace_back(std::exchange(each.answer, nullptr), EINTR);
  std::erase_if(file.waiting, [](const Waiting& each) { return !each.answer; });
}

// An answer can hold access to the inode, which the next one may need.
void FileRestores::end(Endings endings) {
  for (auto& [answer, error] : endings)
    std::exchange(answer, nullptr)(error == 0 ? Status(Done{}) : Errno(error));
}

}  // namespace trainfs::client
