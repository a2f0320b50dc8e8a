#include "mds/coordination/leases/directory_tree.h"

#include <utility>

#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

InodeId DirectoryTree::storedParent(InodeId directory) const {
  if (directory == kRootInode) return kNoInode;
  const auto record = findIntactInode(*store_.snapshot(), directory);
  return record ? record->parent : kNoInode;
}

void DirectoryTree::add(InodeId directory, InodeId parent) {
  const auto [entry, isNew] = branches_.try_emplace(directory);
  ++entry->second.uses;
  if (isNew) attach(directory, parent == kNoInode ? storedParent(directory) : parent);
}

void DirectoryTree::attach(InodeId directory, InodeId parent) {
  while (parent != kNoInode) {
    branches_.at(directory).parent = parent;
    const auto [entry, isNew] = branches_.try_emplace(parent);
    entry->second.children.insert(directory);
    if (!isNew) return;
    directory = std::exchange(parent, storedParent(parent));
  }
}

void DirectoryTree::remove(InodeId directory) {
  --branches_.at(directory).uses;
  prune(directory);
}

void DirectoryTree::prune(InodeId directory) {
  while (directory != kNoInode) {
    const Branch& branch = branches_.at(directory);
    if (branch.uses != 0 || !branch.children.empty()) return;
    const InodeId parent = branch.parent;
    branches_.erase(directory);
    moved_.erase(directory);
    if (parent != kNoInode) branches_.at(parent).children.erase(directory);
    directory = parent;
  }
}

void DirectoryTree::noteMoved(InodeId inode) {
  if (branches_.contains(inode)) moved_.insert(inode);
}

void DirectoryTree::followMoves() {
  while (!moved_.empty()) {
    const InodeId directory = moved_.extract(moved_.begin()).value();
    const InodeId before = branches_.at(directory).parent;
    const InodeId parent = storedParent(directory);
    if (parent == before || parent == kNoInode) continue;
    attach(directory, parent);
    if (before == kNoInode) continue;
    branches_.at(before).children.erase(directory);
    prune(before);
  }
}

// A move that has not been noted yet can make a cycle. From `top`, it leads back to `top`.
std::vector<InodeId> DirectoryTree::within(InodeId top) {
  followMoves();
  std::vector<InodeId> found;
  if (!branches_.contains(top)) return found;
  for (std::vector<InodeId> left{top}; !left.empty();) {
    const InodeId directory = left.back();
    left.pop_back();
    const Branch& branch = branches_.at(directory);
    if (branch.uses != 0) found.push_back(directory);
    for (const InodeId child : branch.children)
      if (child != top) left.push_back(child);
  }
  return found;
}

}  // namespace trainfs::mds
