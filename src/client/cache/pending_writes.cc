#include "client/cache/pending_writes.h"

#include "client/base/file_ranges.h"

namespace trainfs::client {

PendingWrites::Ticket PendingWrites::begin(FileRange range, Source source, const Waiter& start) {
  std::lock_guard lock(mutex_);
  for (auto& earlier : writes_) {
    const bool ordered = source == Source::kMapping || earlier.source == Source::kMapping;
    if (ordered && !earlier.stored && overlap(earlier.range, range))
      earlier.untilStored.push_back(start);
  }
  const auto write = writes_.insert(writes_.end(), {.range = range, .source = source});
  if (source == Source::kMapping) {
    write->parts = {range};
    for (const auto shielded : shields_) subtract(write->parts, shielded);
  } else {
    subtract(shields_, range);
    if (source == Source::kShieldedCall) shield(range);
  }
  noteChange();
  return write;
}

void PendingWrites::shield(FileRange range) {
  if (!shields_.empty() && shields_.back().endBytes() == range.offsetBytes) {
    shields_.back().lengthBytes += range.lengthBytes;
    return;
  }
  if (shields_.size() >= kShieldsMax)
    shields_.erase(shields_.begin(), shields_.end() - kShieldsMax + 1);
  shields_.push_back(range);
}

void PendingWrites::stored(Ticket write) {
  std::vector<Waiter> waiters;  // go on without the lock
  std::lock_guard lock(mutex_);
  write->stored = true;
  if (std::exchange(write->overdue, false)) --overdue_;
  waiters.swap(write->untilStored);
}

void PendingWrites::visible(Ticket write) {
  std::list<Write> over;  // its waiters go on without the lock
  std::lock_guard lock(mutex_);
  over.splice(over.end(), writes_, write);
  noteChange();
}

void PendingWrites::markOverdue(Ticket write) {
  std::lock_guard lock(mutex_);
  if (!write->stored && !std::exchange(write->overdue, true)) ++overdue_;
}

void PendingWrites::unshield(FileRange range) {
  std::lock_guard lock(mutex_);
  subtract(shields_, range);
  noteChange();
}

void PendingWrites::beforeRead(FileRange range, bool fillsPages, const Waiter& start) {
  std::lock_guard lock(mutex_);
  for (auto& earlier : writes_)
    if (!earlier.stored && overlap(earlier.range, range)) earlier.untilStored.push_back(start);
  if (fillsPages) subtract(shields_, range);
  noteChange();
}

void PendingWrites::holdForWriteBacks(Stage stage, const Waiter& waiter) {
  std::lock_guard lock(mutex_);
  for (auto& write : writes_) {
    if (write.source != Source::kMapping) continue;
    if (stage == Stage::kVisible)
      write.untilVisible.push_back(waiter);
    else if (!write.stored)
      write.untilStored.push_back(waiter);
  }
}

}  // namespace trainfs::client
