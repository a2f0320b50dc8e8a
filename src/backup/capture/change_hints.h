// What the changelog says may have changed. These are only hints: a run reads the present state, so
// the order of records across MDTs does not matter. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "admin/services/changelog_client.h"

namespace trainfs::tfs {

class ChangeHints {
 public:
  // From the records before the run.
  struct Earlier {
    std::set<uint64_t> changed;  // the data or attributes of an inode that is not new
    std::set<uint64_t> moved;    // it has gained or lost a name, and still exists
    std::set<uint64_t> removed;  // inodes of the last backup that are gone
    // The names that have changed, by directory. True: an inode of the last backup had that name.
    std::map<uint64_t, std::map<std::string, bool>> names;
  };
  struct Move {
    std::vector<std::pair<uint64_t, std::string>> formerNames;  // the first few, with directories
    int64_t seconds = 0;                                        // of the last change of a name
  };

  // Without `isInLastBackup`, Earlier stays empty.
  explicit ChangeHints(std::function<bool(uint64_t inode)> isInLastBackup)
      : isInLastBackup_(std::move(isInLastBackup)) {}

  void add(const Change& change, bool isOfRun);

  const Earlier& earlier() const { return earlier_; }
  const Move* moveOf(uint64_t inode) const;  // null: none
  bool isMadeInRun(uint64_t inode) const { return madeInRun_.contains(inode); }
  bool hasMovedInRun(uint64_t inode) const { return movedInRun_.contains(inode); }
  // The older inodes that have moved for the first time in this run, since the last call.
  std::vector<uint64_t> takeMovedInRun() { return std::exchange(newlyMoved_, {}); }
  // A walk begins, for which the next move of each inode is the first.
  void forgetMovesInRun() { movedInRun_.clear(), newlyMoved_.clear(); }

 private:
  void noteMade(const Change& change, bool isOfRun);
  void noteMoved(InodeId inode, const Change& change, bool isOfRun);
  void noteUnnamed(InodeId inode, InodeId directory, const std::string& name, bool isOfRun);
  void noteUnlinked(const Change& change, bool isGone, bool isOfRun);
  void noteName(InodeId directory, const std::string& name, InodeId inode);

  const std::function<bool(uint64_t)> isInLastBackup_;
  Earlier earlier_;
  std::unordered_map<uint64_t, Move> moves_;
  std::unordered_set<uint64_t> madeEarlier_, madeInRun_, movedInRun_;
  std::vector<uint64_t> newlyMoved_;
};

}  // namespace trainfs::tfs
