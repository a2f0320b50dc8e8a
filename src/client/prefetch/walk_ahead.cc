#include "client/prefetch/walk_ahead.h"

#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "trainfs/protocol/packed_names.h"

namespace trainfs::client {

namespace {

std::vector<InodeId> subdirectoriesIn(const DirPage& page) {
  std::vector<InodeId> found;
  for (const auto& entry : page.entries)
    if (S_ISDIR(entry.node.attributes.mode)) found.push_back(entry.node.attributes.inode);
  for (std::string_view names = page.names; auto name = unpack(names);)
    if (name->type == DT_DIR) found.push_back(name->inode);
  return found;
}

}  // namespace

WalkAhead::Parents::iterator WalkAhead::find(InodeId directory) {
  return std::ranges::find(parents_, directory, &Parent::id);
}

WalkAhead::Parent* WalkAhead::moveToFront(InodeId directory) {
  const auto found = find(directory);
  if (found == parents_.end()) return nullptr;
  parents_.splice(parents_.begin(), parents_, found);
  found->isIdle = false;
  return &*found;
}

std::shared_ptr<PrefetchedListing> WalkAhead::beginListing(InodeId directory) {
  const InodeId above = inodes_.parentOf(directory);
  std::shared_ptr<PrefetchedListing> listing;
  {
    const MutexLock lock(mutex_);
    Parent* parent = moveToFront(above);
    if (auto unused = unused_.extract(directory)) {
      listing = std::move(unused.mapped().listing);
      credits_ = std::min(credits_ + kCreditsPerHit, kPagesMax);
      moveToFront(directory);
    } else {
      // The listing that starts now names the subdirectories again.
      if (const auto earlier = find(directory); earlier != parents_.end() && directory != above)
        parents_.erase(earlier);
      if (parent == nullptr || std::erase(parent->unlisted, directory) == 0) return nullptr;
      if (++parent->listed == kListedLeast) credits_ = std::max(credits_, kCreditsFirst);
      parent->isWalked |= parent->listed >= kListedLeast;
    }
  }
  prefetch();
  return listing;
}

void WalkAhead::noteSubdirectories(InodeId directory, const DirPage& page) {
  note(directory, page, false);
}

void WalkAhead::note(InodeId directory, const DirPage& page, bool isPrefetched) {
  auto found = subdirectoriesIn(page);
  if (found.empty() || !page.keepNames) return prefetch();
  const InodeId above = inodes_.parentOf(directory);
  {
    const MutexLock lock(mutex_);
    auto parent = find(directory);
    if (parent == parents_.end()) {
      if (parents_.size() >= kParentsMax) parents_.pop_back();
      const auto outer = find(above);
      const bool isWalked = isPrefetched || (outer != parents_.end() && outer->isWalked);
      // The walker has not reached a prefetched directory yet.
      const auto place = unused_.contains(directory) ? parents_.end() : parents_.begin();
      parent = parents_.insert(place, {.id = directory, .isWalked = isWalked});
    }
    found.resize(std::min(found.size(), kSubdirectoriesMax - parent->unlisted.size()));
    parent->unlisted.insert(parent->unlisted.begin(), found.rbegin(), found.rend());
  }
  prefetch();
}

std::shared_ptr<PrefetchedListing> WalkAhead::startNext() {
  const MutexLock lock(mutex_);
  for (auto& parent : parents_) {
    while (parent.isWalked && !parent.unlisted.empty()) {
      if (credits_ == 0 || unused_.size() >= kPagesMax || inFlight_ >= kPagesMax) return nullptr;
      const InodeId id = parent.unlisted.back();
      parent.unlisted.pop_back();
      if (unused_.contains(id)) continue;
      --credits_;
      ++inFlight_;
      auto listing = std::make_shared<PrefetchedListing>();
      listing->directory = inodes_.obtain(id);
      inodes_.dropIfUnused(id);  // later, if the walk never reaches it
      listing->page.askedAt = inodes_.now();
      listing->inFlight.add();
      unused_[id].listing = listing;
      return listing;
    }
  }
  return nullptr;
}

void WalkAhead::prefetch() {
  if (!coherence_.mayCache()) return;
  while (const auto listing = startNext()) {
    const InodeId id = listing->directory->id;
    auto arrived = [this, id, listing](Result<DirPage> reply) {
      {
        const MutexLock lock(mutex_);
        --inFlight_;
      }
      if (reply) {
        listing->page.fill(id, std::move(*reply), inodes_);
        note(id, listing->page.content, true);
      }
      listing->inFlight.settled();
    };
    mds_.readdir(id, 0, ListingPage::kEntriesFirst, Listed::kNodes, std::move(arrived));
  }
}

void WalkAhead::dropIdle() {
  const MutexLock lock(mutex_);
  for (auto at = unused_.begin(); at != unused_.end();)
    at = std::exchange(at->second.isIdle, true) ? unused_.erase(at) : std::next(at);
  for (auto at = parents_.begin(); at != parents_.end();)
    at = std::exchange(at->isIdle, true) ? parents_.erase(at) : std::next(at);
  if (parents_.empty()) credits_ = 0;
}

}  // namespace trainfs::client
