#include "client/move/unsharer.h"

#include <algorithm>
#include <utility>

#include "client/file/layout_calls.h"
#include "client/move/mover.h"
#include "client/move/pending.h"
#include "striping/layout.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {

Unsharer::Unsharer(Client& client) : client_(client) {
  client.files().layouts().setUnsharer(
      [this](InodeId file, Answer<Done> answer) { add(file, std::move(answer)); });
}

void Unsharer::stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  for (auto& thread : threads_) thread.join();
  threads_.clear();
}

void Unsharer::add(InodeId file, Answer<Done> answer) {
  std::unique_lock lock(mutex_);
  if (stopping_) {
    lock.unlock();
    return answer(Errno(EIO));
  }
  auto& answers = waiting_[file];
  answers.push_back(std::move(answer));
  if (answers.size() > 1) return;
  tasks_.push_back({file, Clock::now(), Clock::now()});
  if (threads_.size() < std::min(waiting_.size(), kThreadsMax))
    threads_.emplace_back([this] { work(); });
  changed_.notify_one();
}

void Unsharer::work() {
  constexpr std::chrono::milliseconds kDelayMax{1000};
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    const auto next = std::ranges::min_element(tasks_, {}, &Task::due);
    if (next == tasks_.end()) {
      changed_.wait(lock);
      continue;
    }
    Task task = *next;
    if (Clock::now() < task.due) {
      changed_.wait_until(lock, task.due);
      continue;
    }
    tasks_.erase(next);
    lock.unlock();
    int error = attempt(task);
    if (error == EAGAIN && client_.timesOutAfter(Clock::now() - task.begun)) error = EIO;
    lock.lock();
    if (error == EAGAIN) {
      task.due = Clock::now() + task.delay;
      task.delay = std::min(2 * task.delay, kDelayMax);
      tasks_.push_back(task);
      continue;
    }
    auto answers = std::move(waiting_.extract(task.file).mapped());
    lock.unlock();
    for (auto& answer : answers)
      std::exchange(answer, nullptr)(error == 0 ? Status(Done{}) : Errno(error));
    lock.lock();
  }
}

int Unsharer::attempt(const Task& task) {
  Pending<Node> pending;
  currentLayout(client_.mds(), task.file, pending.completion(), true);
  const auto node = pending.wait([this] { return stopping_ ? EINTR : 0; });
  if (!node || !node->layout) return EIO;
  if (!node->layout->isShared()) return 0;
  const MoveRequest request{.inode = task.file,
                            .target = striping::shapeOf(*node->layout),
                            .ifGeneration = node->layout->generation};
  const auto result = moveFile(client_, request,
                               [this](uint64_t /*bytes*/, bool /*urgent*/) { return !stopping_; });
  switch (result.error) {
    case 0:
      return 0;
    case EBUSY:  // another client is moving it
    case ESTALE:
    case EAGAIN:
    case EHOSTDOWN:
      return EAGAIN;
    default:
      spdlog::warn("inode {:#x}: cannot copy the data that it shares with clones: {}",
                   task.file.value, result.message);
      return result.error == ENOSPC ? ENOSPC : EIO;
  }
}

}  // namespace trainfs::client
