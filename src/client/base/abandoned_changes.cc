#include "client/base/abandoned_changes.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace trainfs::client {

void AbandonedChanges::add(const Subjects& changed) {
  std::lock_guard lock(mutex_);
  for (const auto& subject : changed) {
    changed_.insert(subject);
    if (subject.part != Subject::Part::kData) ++metadata_;
  }
}

void AbandonedChanges::settled(const Subjects& changed) {
  std::list<Waiter> ready;
  {
    std::lock_guard lock(mutex_);
    for (const auto& subject : changed) {
      changed_.erase(changed_.find(subject));
      if (subject.part != Subject::Part::kData) --metadata_;
    }
    for (auto next = waiters_.begin(); next != waiters_.end();) {
      const auto waiter = next++;
      if (!isInDoubt(waiter->needed)) ready.splice(ready.end(), waiters_, waiter);
    }
  }
  for (auto& waiter : ready) waiter.next();
}

bool AbandonedChanges::concerns(const Subjects& needed) {
  std::lock_guard lock(mutex_);
  return isInDoubt(needed);
}

void AbandonedChanges::after(Subjects needed, std::function<void()> next) {
  {
    std::lock_guard lock(mutex_);
    if (isInDoubt(needed)) {
      waiters_.push_back({std::move(needed), std::move(next)});
      return;
    }
  }
  next();
}

bool AbandonedChanges::isInDoubt(const Subjects& needed) const {
  using enum Subject::Part;
  return std::ranges::any_of(needed, [this](const Subject& subject) {
    if (subject.part == kAnyMetadata) return anyMetadata();
    if (subject.part != kAnyEntry) return changed_.contains(subject);
    const auto first = changed_.lower_bound({kEntry, subject.inode});
    return first != changed_.end() && first->inode == subject.inode;
  });
}

}  // namespace trainfs::client
