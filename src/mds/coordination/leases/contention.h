// Finds the directories in which mutations keep causing recalls. Time passes in periods, which the
// owner ends with endPeriod(). Owned by the MDS event loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <unordered_map>

#include "trainfs/types.h"

namespace trainfs::mds {

class Contention {
 public:
  // A directory becomes contended when, in one period, its mutations have caused kRecalls recalls,
  // and there were kMutations of them or the mutating client changed kSwitches times.
  static constexpr uint64_t kRecalls = 64;
  static constexpr uint32_t kMutations = 8;
  static constexpr uint32_t kSwitches = 2;

  bool has(InodeId directory) const {
    if (contended_ == 0) return false;
    auto found = directories_.find(directory);
    return found != directories_.end() && found->second.contended;
  }
  size_t size() const { return contended_; }
  // How often a directory became contended.
  uint64_t onsets() const { return onsets_; }

  void noteRecalls(InodeId directory, SessionId by, uint64_t recalls) {
    auto& use = directories_[directory];
    use.recalls += recalls;
    use.mutated = true;
    if (use.mutations++ != 0 && use.last != by) ++use.switches;
    use.last = by;
    bool often = use.mutations >= kMutations || use.switches >= kSwitches;
    if (use.contended || !often || use.recalls < kRecalls) return;
    use.contended = use.shared = true;
    ++contended_;
    ++onsets_;
  }

  // A contended directory causes no recalls, so its use is observed instead.
  void noteUse(InodeId directory, SessionId session, bool mutates) {
    if (!has(directory)) return;
    auto& use = directories_[directory];
    use.mutated |= mutates;
    use.shared |= use.last != session;
    use.last = session;
  }

  // A directory stays contended if it was mutated in this period and used by several clients.
  void endPeriod() {
    std::erase_if(directories_, [](const auto& entry) {
      return !(entry.second.contended && entry.second.mutated && entry.second.shared);
    });
    for (auto& [directory, use] : directories_) use.mutated = use.shared = false;
    contended_ = directories_.size();
  }

 private:
  struct Use {
    uint64_t recalls = 0;
    uint32_t mutations = 0;
    uint32_t switches = 0;
    SessionId last;
    bool contended = false;
    bool mutated = false;
    bool shared = false;
  };
  std::unordered_map<InodeId, Use> directories_;  // at most one per mutation of two periods
  size_t contended_ = 0;
  uint64_t onsets_ = 0;
};

}  // namespace trainfs::mds
