#include "oss/store/index/commit_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace trainfs::oss {

namespace {

void sortChangesByObject(std::vector<CommitQueue::Entry>& entries) {
  const auto isBarrier = [](const auto& entry) { return entry.change.isOfNoObject(); };
  for (auto from = entries.begin(); from != entries.end();) {
    const auto barrier = std::find_if(from, entries.end(), isBarrier);
    std::multimap<ObjectId, CommitQueue::Entry> sorted;  // equal keys keep their order
    for (auto entry = from; entry != barrier; ++entry) {
      const ObjectId object = entry->change.object;
      sorted.emplace(object, std::move(*entry));
    }
    for (auto& [object, entry] : sorted) *from++ = std::move(entry);
    from = std::find_if_not(barrier, entries.end(), isBarrier);
  }
}

}  // namespace

void CommitQueue::push(IndexChange change, Done done) {
  const auto due = std::chrono::steady_clock::now() + change.mayWait;
  {
    const MutexLock lock(mutex_);
    const bool hasValue = change.kind != IndexChange::Kind::kKeys;
    if (change.mayBeLogged && level_ >= (hasValue ? kLevelSmallFiles : kLevelWriteBehind)) {
      forLog_.push_back({std::move(change), std::move(done)});
    } else {
      forCommit_.push_back({std::move(change), std::move(done)});
      if (forCommit_.size() == 1 || due < commitAt_)
        commitAt_ = due;
      else if (forCommit_.size() < kBatchWorthCommitting)
        return;
    }
  }
  wake_.notify_one();
}

void CommitQueue::close() {
  {
    const MutexLock lock(mutex_);
    closed_ = true;
  }
  wake_.notify_one();
}

bool CommitQueue::isCommitDue() const {
  return closed_ || forCommit_.size() >= kBatchWorthCommitting ||
         (!forCommit_.empty() && std::chrono::steady_clock::now() >= commitAt_);
}

CommitQueue::Batch CommitQueue::take() {
  Batch batch = takeUnsorted();
  sortChangesByObject(batch.entries);
  return batch;
}

// A commit that is due takes the changes for the log along.
CommitQueue::Batch CommitQueue::takeUnsorted() {
  MutexLock lock(mutex_);
  while (!isCommitDue() && forLog_.empty()) {
    if (forCommit_.empty())
      wake_.wait(lock);
    else
      wake_.wait_until(lock, std::chrono::steady_clock::time_point(commitAt_));
  }
  Batch batch{.isForLog = !isCommitDue()};
  if (!batch.isForLog && !forLog_.empty()) {
    std::ranges::move(forLog_, std::back_inserter(forCommit_));
    forLog_.clear();
    commitAt_ = {};
  }
  auto& queue = batch.isForLog ? forLog_ : forCommit_;
  const auto end = queue.begin() + static_cast<ptrdiff_t>(std::min(queue.size(), kBatchMax));
  batch.entries.assign(std::move_iterator(queue.begin()), std::move_iterator(end));
  queue.erase(queue.begin(), end);
  return batch;
}

}  // namespace trainfs::oss
