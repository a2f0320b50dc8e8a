#include "client/prefetch/names_ahead.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

void NamesAhead::lookedUp(InodeId id) {
  if (!coherence_.mayCache()) return;
  const InodeId parent = inodes_.parentOf(id);
  uint64_t after;
  uint32_t entries;
  bool withData;
  {
    std::lock_guard lock(mutex_);
    if (directories_.size() >= kDirectoriesMax) directories_.clear();
    auto& directory = directories_[id];
    directory.idleTicks = 0;
    if (directory.fetching || !isDue(directory, parent)) return;
    // With a dataset larger than the table, pages would only displace each other.
    if (!inodes_.entries().hasRoomFor(directory.pageEntries)) return;
    if (directory.pageEntries == kPageEntriesFirst && parent != kNoInode) {
      auto& above = directories_[parent];
      above.idleTicks = 0;
      ++above.prefetchedChildren;
      above.childrenWithData |= directory.withData;
      directory.withData |= above.childrenWithData;
    }
    directory.fetching = true;
    directory.lookups = 0;
    after = directory.next;
    entries = directory.pageEntries;
    directory.pageEntries = std::min(entries * 2, kPageEntriesMax);
    withData = directory.withData && *dataBytes_ < kDataBytesMax;
  }
  mds_.readdir(id, after, entries, withData ? Listed::kNodesWithData : Listed::kNodes,
               [this, id, askedAt = inodes_.now()](Result<DirPage> page) {
                 fetched(id, askedAt, std::move(page));
               });
}

void NamesAhead::lookedUpAbsent(InodeId id) {
  constexpr uint32_t kBackOff = 8;
  if (!coherence_.mayCache() || inodes_.entries().countOf(id) > kPageEntriesFirst ||
      !inodes_.entries().hasRoomFor(kPageEntriesFirst))
    return;
  {
    std::lock_guard lock(mutex_);
    if (directories_.size() >= kDirectoriesMax) directories_.clear();
    auto& directory = directories_[id];
    directory.idleTicks = 0;
    if (++directory.absent < directory.absentWanted) return;
    // Further misses mean that the directory is large, or that other clients are modifying it.
    directory.absent = 0;
    directory.absentWanted = std::min(directory.absentWanted * kBackOff, kLookupsMost);
  }
  mds_.readdir(id, 0, kPageEntriesFirst, Listed::kNodes,
               [this, id, askedAt = inodes_.now()](const Result<DirPage>& page) {
                 fetchedWhole(id, askedAt, page);
               });
}

void NamesAhead::fetchedWhole(InodeId id, Instant askedAt, const Result<DirPage>& page) {
  if (!page || !page->keepNames || !page->whole) return;
  inodes_.takeAhead(id, *page, askedAt);
  inodes_.takeWhole(id, *page, askedAt);
}

// Counts a miss.
bool NamesAhead::isDue(Directory& directory, InodeId parent) {
  if (++directory.lookups >= directory.lookupsWanted) return true;
  auto above = directories_.find(parent);
  return directory.pageEntries == kPageEntriesFirst && above != directories_.end() &&
         above->second.prefetchedChildren >= kSiblingsLeast;
}

void NamesAhead::fetched(InodeId id, Instant askedAt, Result<DirPage> page) {
  if (page && page->keepNames) {
    for (auto& entry : page->entries)
      if (entry.data) entry.node.data = counted(*std::move(entry.data));
    inodes_.takeAhead(id, *page, askedAt);
  }
  std::lock_guard lock(mutex_);
  auto found = directories_.find(id);
  if (found == directories_.end()) return;
  auto& directory = found->second;
  directory.fetching = false;
  if (page.errnoOrZero() == EACCES) directory.lookupsWanted = kLookupsMost;  // by the key
  if (!page) return;
  if (!page->keepNames) {
    directory.lookupsWanted = kLookupsMost;  // other clients are modifying it
    return;
  }
  const bool last = page->end || page->entries.empty();
  directory.next = last ? 0 : page->entries.back().cookie;
  // Misses after a whole pass mean that entries are recalled or evicted. The next pass starts
  // later.
  if (last) directory.lookupsWanted = std::min(directory.lookupsWanted * 2, kLookupsMost);
}

std::shared_ptr<const std::string> NamesAhead::counted(std::string data) {
  size_t bytes = data.size();
  *dataBytes_ += bytes;
  return {new std::string(std::move(data)), [count = dataBytes_, bytes](const std::string* gone) {
            *count -= bytes;
            delete gone;
          }};
}

void NamesAhead::openedOnMdt(InodeId id) {
  std::lock_guard lock(mutex_);
  if (auto found = directories_.find(id); found != directories_.end())
    found->second.withData = true;
}

void NamesAhead::dropIdle() {
  if (*dataBytes_ >= kDataBytesMax) inodes_.dropData();
  std::lock_guard lock(mutex_);
  for (auto& [id, directory] : directories_) ++directory.idleTicks;
  std::erase_if(directories_, [](const auto& each) { return each.second.idleTicks > kIdleTicks; });
}

}  // namespace trainfs::client
