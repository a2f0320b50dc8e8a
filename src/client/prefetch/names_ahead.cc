#include "client/prefetch/names_ahead.h"

#include <sys/stat.h>

#include <algorithm>

namespace trainfs::client {

std::optional<NamesAhead::Name> NamesAhead::take(InodeId id, const std::string& name) {
  auto inode = inodes_.find(id);
  if (!inode || !coherence_.mayCache()) return std::nullopt;
  std::lock_guard lock(mutex_);
  auto found = directories_.find(id);
  if (found == directories_.end()) return std::nullopt;
  auto& directory = found->second;
  directory.recent = true;
  auto taken = directory.names.extract(name);
  if (!taken) return std::nullopt;
  --size_;
  if (Inodes::isUnchangedSince(*inode, taken.mapped().askedAt)) return std::move(taken.mapped());
  // Where much is changed, pages are fetched for nothing.
  directory.lookupsWanted = std::min(directory.lookupsWanted * 2, kLookupsMost);
  return std::nullopt;
}

std::optional<NamesAhead::Name> NamesAhead::peek(InodeId id, const std::string& name) {
  auto inode = inodes_.find(id);
  std::lock_guard lock(mutex_);
  auto directory = directories_.find(id);
  if (!inode || directory == directories_.end()) return std::nullopt;
  auto& names = directory->second.names;
  auto found = names.find(name);
  if (found == names.end() || !Inodes::isUnchangedSince(*inode, found->second.askedAt))
    return std::nullopt;
  return found->second;
}

void NamesAhead::lookedUp(InodeId id) {
  if (!coherence_.mayCache()) return;
  uint64_t after;
  uint32_t entries;
  bool withData;
  {
    std::lock_guard lock(mutex_);
    if (directories_.size() >= kDirectoriesMax) directories_.clear(), size_ = 0;
    auto& directory = directories_[id];
    directory.recent = true;
    if (directory.fetching || ++directory.lookups < directory.lookupsWanted) return;
    if (size_ + directory.pageEntries > kNamesMax) return;  // it would be thrown away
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

void NamesAhead::fetched(InodeId id, Instant askedAt, Result<DirPage> page) {
  std::lock_guard lock(mutex_);
  auto found = directories_.find(id);
  if (found == directories_.end()) return;
  auto& directory = found->second;
  directory.fetching = false;
  if (!page) return;
  if (!page->keepNames) {
    directory.lookupsWanted = kLookupsMost;  // others are changing it
    return;
  }
  // After its end from the start: the kernel may have forgotten names meanwhile.
  directory.next = page->end || page->entries.empty() ? 0 : page->entries.back().cookie;
  for (auto& entry : page->entries) {
    if (size_ >= kNamesMax) break;
    if (entry.node.lease == kNoInode || entry.node.elsewhere || S_ISDIR(entry.node.attributes.mode))
      continue;
    if (entry.data) entry.node.data = counted(*std::move(entry.data));
    auto [place, added] = directory.names.insert_or_assign(std::move(entry.name),
                                                           Name{std::move(entry.node), askedAt});
    size_ += added;
  }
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
  for (auto at = directories_.begin(); at != directories_.end();) {
    if (std::exchange(at->second.recent, false)) {
      ++at;
      continue;
    }
    size_ -= at->second.names.size();
    at = directories_.erase(at);
  }
}

}  // namespace trainfs::client
