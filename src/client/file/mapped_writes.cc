#include "client/file/mapped_writes.h"

#include <spdlog/spdlog.h>

#include <cstring>
#include <mutex>
#include <utility>
#include <vector>

#include "client/cache/loss_view.h"

namespace trainfs::client {

struct MappedWrites::Write {
  InodePtr inode;
  uint64_t offsetBytes = 0;
  std::vector<std::byte> data;
  PendingWrites::Ticket ticket;
  std::atomic<int> error{0};

  std::mutex mutex;
  Recorded<ChangeRecord> record;
  Answer<size_t> answer;  // null once it was given
};

void MappedWrites::write(const InodePtr& inode, uint64_t offsetBytes,
                         std::span<const std::byte> data, Answer<size_t> answer) {
  ++unfinishedWrites_;
  auto write = std::make_shared<Write>();
  write->inode = inode;
  write->offsetBytes = offsetBytes;
  write->data.assign(data.begin(), data.end());
  write->answer = std::move(answer);
  write->record = {inode->records, {inode->id, ChangeRecord::Stage::kInFlight}};
  const auto start = makeWaiter([this, write] { send(write); });
  write->ticket =
      inode->writes.begin({offsetBytes, data.size()}, PendingWrites::Source::kMapping, start);
  // An invalidation writes one page at a time, and must not wait for each.
  const auto delay = inode->writes.anyOverdue() ? kReplyWithin * 0 : kReplyWithin;
  alarms_.after(delay, [this, weak = std::weak_ptr(write)] {
    if (auto slow = weak.lock()) answerEarly(slow);
  });
}

void MappedWrites::send(const WritePtr& write) {
  const auto visible = makeWaiter([write] { write->inode->writes.visible(write->ticket); });
  const auto stored = makeWaiter([this, write, keep = visible]() mutable {
    finish(write);
    keep.reset();
  });
  for (const FileRange part : write->ticket->parts) {
    auto pending = std::make_shared<Waiter>(stored);
    auto noteStored = [write, pending, part](Result<size_t> written) {
      if (!written || *written != part.lengthBytes)
        write->error = written ? EFBIG : written.error().code();
      pending->reset();
    };
    const auto bytes =
        std::span(write->data).subspan(part.offsetBytes - write->offsetBytes, part.lengthBytes);
    writes_.write(write->inode, part.offsetBytes, bytes,
                  {.ignoresQuotas = true, .onStored = std::move(noteStored)},
                  [keep = std::make_shared<Waiter>(visible)](Result<size_t>) { keep->reset(); });
  }
}

void MappedWrites::answerEarly(const WritePtr& write) {
  std::unique_lock lock(write->mutex);
  const size_t bytes = write->data.size();
  if (!write->answer || earlyWrites_ >= kEarlyWritesMax || earlyBytes_ + bytes > kEarlyBytesMax)
    return;
  if (write->record) write->record->stage = ChangeRecord::Stage::kBuffered;
  ++earlyWrites_;
  earlyBytes_ += bytes;
  write->inode->writes.markOverdue(write->ticket);
  const auto answer = std::exchange(write->answer, nullptr);
  lock.unlock();
  answer(bytes);
}

void MappedWrites::finish(const WritePtr& write) {
  std::unique_lock lock(write->mutex);
  const auto answer = std::exchange(write->answer, nullptr);
  const auto record = std::move(write->record);  // until a failure is among the losses
  lock.unlock();
  auto& inode = *write->inode;
  const size_t bytes = write->data.size();
  const int error = write->error;
  // The kernel marks the pages clean also after an error, and nobody may ever see that error.
  if (error != 0) {
    spdlog::error("file {:x}: write-back of {} mapped bytes at offset {} failed: {}",
                  inode.id.value, bytes, write->offsetBytes, std::strerror(error));
    LossView(inode).add(Errno(error));
  }
  inode.writes.stored(write->ticket);
  --unfinishedWrites_;
  if (answer) return answer(error == 0 ? Result<size_t>(bytes) : Errno(error));
  earlyBytes_ -= bytes;
  --earlyWrites_;
}

}  // namespace trainfs::client
