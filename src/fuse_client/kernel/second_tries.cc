#include "fuse_client/kernel/second_tries.h"

namespace trainfs::client {

void SecondTries::refused(int caller) {
  Try earlier{.over = Clock::now() + kTime, .kept = {}};
  {
    std::lock_guard lock(mutex_);
    if (tries_.size() >= kTriesMax && !tries_.contains(caller)) return;
    std::swap(tries_[caller], earlier);
    count_ = tries_.size();
  }
  for (auto& inode : earlier.kept) handles_.close(inode, false);
}

bool SecondTries::has(int caller) {
  if (count_ == 0) return false;
  std::lock_guard lock(mutex_);
  auto found = tries_.find(caller);
  return found != tries_.end() && Clock::now() < found->second.over &&
         found->second.kept.size() < kKeptMax;
}

void SecondTries::keep(int caller, const InodePtr& found, Answer<Done> answer) {
  handles_.open(found, false, [=, this, answer = std::move(answer)](Status opened) {
    if (!opened) return answer(opened);
    bool kept = false;
    {
      std::lock_guard lock(mutex_);
      if (auto entry = tries_.find(caller); entry != tries_.end()) {
        entry->second.kept.push_back(found);
        kept = true;
      }
    }
    if (!kept) handles_.close(found, false);
    answer(Done{});
  });
}

void SecondTries::dropOld() {
  std::vector<InodePtr> old;
  {
    std::lock_guard lock(mutex_);
    std::erase_if(tries_, [&, now = Clock::now()](auto& entry) {
      auto& [over, kept] = entry.second;
      if (now < over) return false;
      old.insert(old.end(), kept.begin(), kept.end());
      return true;
    });
    count_ = tries_.size();
  }
  for (auto& inode : old) handles_.close(inode, false);
}

}  // namespace trainfs::client
