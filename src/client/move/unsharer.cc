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
  stopping_ = true;
  pool_.join();
}

void Unsharer::add(InodeId file, Answer<Done> answer) {
  if (stopping_) return answer(Errno(EIO));
  MutexLock lock(mutex_);
  auto& answers = waiting_[file];
  answers.push_back(std::move(answer));
  if (answers.size() > 1) return;
  lock.unlock();
  submit({file, Clock::now()});
}

void Unsharer::submit(const Task& task) {
  if (!pool_.submit([this, task] { work(task); })) finish(task.file, EIO);
}

void Unsharer::work(Task task) {
  constexpr std::chrono::milliseconds kDelayMax{1000};
  int error = stopping_ ? EIO : attempt(task);
  if (error == EAGAIN && client_.timesOutAfter(Clock::now() - task.begun)) error = EIO;
  if (error != EAGAIN) return finish(task.file, error);
  const auto delay = std::exchange(task.delay, std::min(2 * task.delay, kDelayMax));
  client_.alarms().after(delay, [this, task] { submit(task); });
}

void Unsharer::finish(InodeId file, int error) {
  MutexLock lock(mutex_);
  auto answers = std::move(waiting_.extract(file).mapped());
  lock.unlock();
  for (auto& answer : answers)
    std::exchange(answer, nullptr)(error == 0 ? Status(Done{}) : Errno(error));
}

int Unsharer::attempt(const Task& task) {
  Pending<Node> pending;
  currentLayout(client_.mds(), task.file, pending.completion(), true);
  const auto node = pending.wait([this] { return stopping_ ? EINTR : 0; });
  if (!node || !node->layout) return EIO;
  if (!node->layout->isShared()) return 0;
  const MoveRequest request{.inode = task.file,
                            .target = striping::shapeOf(*node->layout),
                            .ifGeneration = node->layout->generation,
                            .unshare = true};
  const auto result = moveFile(client_, request,
                               [this](uint64_t /*bytes*/, bool /*urgent*/) { return !stopping_; });
  switch (result.error) {
    case 0:
      return 0;
    case EBUSY:  // another client is unsharing it, or a migration has yet to stop
    case ESTALE:
    case EAGAIN:
    case EHOSTDOWN:
      return EAGAIN;
    default:
      spdlog::warn("inode {:#x}: cannot {}: {}", task.file.value,
                   node->layout->isEncoded() ? "decode it for a change"
                                             : "copy the data that it shares with clones",
                   result.message);
      return result.error == ENOSPC ? ENOSPC : EIO;
  }
}

}  // namespace trainfs::client
