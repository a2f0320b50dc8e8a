#include "backup/capture/change_hints.h"

#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kFormerNamesMax = 16;

}  // namespace

void ChangeHints::add(const Change& change, bool isOfRun) {
  switch (static_cast<ChangeType>(change.type)) {
    case ChangeType::kCreate:
    case ChangeType::kMkdir:
    case ChangeType::kSymlink:
    case ChangeType::kMknod:
      return noteMade(change, isOfRun);
    case ChangeType::kHardlink:
      return noteMoved(change.target, change, isOfRun);
    case ChangeType::kUnlink:
      return noteUnlinked(change, change.lastLink, isOfRun);
    case ChangeType::kRmdir:  // the files that have left a directory need its former names
      noteUnnamed(change.target, change.parent, change.name, isOfRun);
      return noteUnlinked(change, true, isOfRun);
    case ChangeType::kRename:
      if (change.target != kNoInode) noteUnlinked(change, change.lastLink, isOfRun);
      noteUnnamed(change.source, change.sourceParent, change.sourceName, isOfRun);
      if (!isOfRun) noteName(change.parent, change.name, change.source);
      return noteMoved(change.source, change, isOfRun);
    default:
      if (!isOfRun && isInLastBackup_ && !madeEarlier_.contains(change.target.value))
        earlier_.changed.insert(change.target.value);
  }
}

const ChangeHints::Move* ChangeHints::moveOf(uint64_t inode) const {
  const auto found = moves_.find(inode);
  return found == moves_.end() ? nullptr : &found->second;
}

void ChangeHints::noteMade(const Change& change, bool isOfRun) {
  if (isOfRun) {
    madeInRun_.insert(change.target.value);
  } else if (isInLastBackup_) {
    madeEarlier_.insert(change.target.value);
    noteName(change.parent, change.name, change.target);
  }
}

void ChangeHints::noteMoved(InodeId inode, const Change& change, bool isOfRun) {
  if (isMadeInRun(inode.value)) return;
  auto& seconds = moves_[inode.value].seconds;
  seconds = std::max(seconds, change.time.seconds);
  if (isOfRun && movedInRun_.insert(inode.value).second) newlyMoved_.push_back(inode.value);
  if (!isOfRun && isInLastBackup_) earlier_.moved.insert(inode.value);
}

void ChangeHints::noteUnnamed(InodeId inode, InodeId directory, const std::string& name,
                              bool isOfRun) {
  if (isMadeInRun(inode.value)) return;
  if (auto& names = moves_[inode.value].formerNames; names.size() < kFormerNamesMax)
    names.emplace_back(directory.value, name);
  if (!isOfRun) noteName(directory, name, inode);
}

void ChangeHints::noteUnlinked(const Change& change, bool isGone, bool isOfRun) {
  if (!isGone) {
    noteUnnamed(change.target, change.parent, change.name, isOfRun);
    return noteMoved(change.target, change, isOfRun);
  }
  const uint64_t inode = change.target.value;
  madeInRun_.erase(inode);
  if (isOfRun || !isInLastBackup_) return;
  noteName(change.parent, change.name, change.target);
  if (isInLastBackup_(inode)) earlier_.removed.insert(inode);
  earlier_.changed.erase(inode);
  earlier_.moved.erase(inode);
  madeEarlier_.erase(inode);
}

void ChangeHints::noteName(InodeId directory, const std::string& name, InodeId inode) {
  if (isInLastBackup_) earlier_.names[directory.value][name] |= isInLastBackup_(inode.value);
}

}  // namespace trainfs::tfs
