#include "client/loss/inode_locator.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

struct InodeLocator::Search {
  InodeId inode;
  std::function<void(Location)> next;
  std::atomic<int>& overdue;
  std::atomic_flag isAnswered = {};
  Location found = {.source = Location::Source::kMds};
  size_t asked = 0;  // of its ancestors
};

Location InodeLocator::lastSeen(InodeId inode) {
  Location seen{.source = Location::Source::kLastSeen};
  while (inode != inodes_.root()) {
    inode = inodes_.parentOf(inode);
    if (inode == kNoInode || seen.ancestors.size() == kAncestorsMax) return {};
    seen.ancestors.push_back(inode);
  }
  return seen;
}

void InodeLocator::locate(InodeId inode, std::function<void(Location)> next) {
  if (inode == inodes_.root()) return next({.source = Location::Source::kMds, .path = "/"});
  auto& overdue = overdue_.at(inode.birthMdt() % kMdtsMax);
  if (overdue > 0) return next(lastSeen(inode));
  const auto search = std::make_shared<Search>(inode, std::move(next), overdue);
  alarms_.after(kTimeout, [this, search] {
    if (search->isAnswered.test_and_set()) return;
    ++search->overdue;
    std::exchange(search->next, nullptr)(lastSeen(search->inode));
  });
  ask(search, inode);
}

void InodeLocator::ask(const std::shared_ptr<Search>& search, InodeId inode) {
  mds_.names(inode, inodes_.root(), {},
             [this, search](const Result<NamesPage>& page) { takeNames(search, page); });
}

// The page is empty if the inode is outside the mount, or the key may not see its directory.
void InodeLocator::takeNames(const std::shared_ptr<Search>& search, const Result<NamesPage>& page) {
  const bool isFirst = search->asked == 0;
  if (isFirst && isGone(page.errnoOrZero()))
    return finish(*search, {.source = Location::Source::kGone});
  if (!page || page->names.empty()) return finish(*search, lastSeen(search->inode));
  auto& ancestors = search->found.ancestors;
  if (!page->end || ancestors.size() >= kAncestorsMax) return finish(*search, {});
  if (isFirst) search->found.path = page->names.front().path;
  for (const InodeName& name : page->names)
    if (name.parent != inodes_.root() && std::ranges::count(ancestors, name.parent) == 0)
      ancestors.push_back(name.parent);
  if (search->asked == ancestors.size()) return finish(*search, std::move(search->found));
  ask(search, ancestors[search->asked++]);
}

void InodeLocator::finish(Search& search, Location location) {
  if (search.isAnswered.test_and_set())
    --search.overdue;
  else
    std::exchange(search.next, nullptr)(std::move(location));
}

}  // namespace trainfs::client
