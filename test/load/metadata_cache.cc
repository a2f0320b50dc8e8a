#include "load/metadata_cache.h"

#include <functional>
#include <utility>
#include <vector>

namespace trainfs::load {

FileInfo FileInfo::of(const client::Node& node) {
  const auto& attributes = node.attributes;
  return {.inode = attributes.inode,
          .lease = node.lease,
          .sizeBytes = attributes.sizeBytes,
          .settings = attributes.settings,
          .layout = node.layout,
          .atimeIsDue = attributes.atime <= attributes.mtime};
}

std::optional<InodeId> MetadataCache::findEntry(InodeId directory, const std::string& name) const {
  auto cached = directories_.find(directory);
  if (cached == directories_.end()) return std::nullopt;
  auto entry = cached->second.entries.find(name);
  if (entry != cached->second.entries.end()) return entry->second.inode;
  return cached->second.complete ? std::optional(kNoInode) : std::nullopt;
}

MetadataCache::Entry* MetadataCache::entryOf(InodeId directory, const std::string& name) {
  const auto cached = directories_.find(directory);
  if (cached == directories_.end()) return nullptr;
  const auto entry = cached->second.entries.find(name);
  return entry == cached->second.entries.end() ? nullptr : &entry->second;
}

bool MetadataCache::usePrefetched(InodeId directory, const std::string& name) {
  Entry* entry = entryOf(directory, name);
  return entry != nullptr && std::exchange(entry->isPrefetched, false);
}

FileInfo* MetadataCache::findInode(InodeId inode) {
  auto found = inodes_.find(inode);
  return found == inodes_.end() ? nullptr : &found->second;
}

void MetadataCache::addEntry(InodeId directory, const std::string& name, InodeId inode,
                             Tick askedAt) {
  if (isOvertaken(directory, askedAt) || recalledAt(Kept::kNames, directory) > askedAt ||
      recalledAt(Kept::kNames, directory, name) > askedAt)
    return dropEntry(directory, name);
  directories_[directory].entries[name].inode = inode;
}

void MetadataCache::addEmptyDirectory(InodeId directory, Tick askedAt) {
  if (askedAt == clock_) directories_[directory].complete = true;
}

void MetadataCache::addInode(const client::Node& node, Tick askedAt) {
  const InodeId inode = node.attributes.inode;
  if (node.lease == kNoInode || isOvertaken(node.lease, askedAt) ||
      recalledAt(Kept::kAttributes, inode) > askedAt)
    return dropInode(inode);
  inodes_[inode] = FileInfo::of(node);
}

void MetadataCache::addPage(const client::DirPage& page, Tick askedAt) {
  for (const auto& entry : page.entries) {
    if (page.keepNames) addEntry(page.directory, entry.name, entry.node.attributes.inode, askedAt);
    addInode(entry.node, askedAt);
  }
}

size_t MetadataCache::addPrefetched(const client::DirPage& page, Tick askedAt) {
  if (!page.keepNames) return 0;
  std::vector<const std::string*> added;
  for (const auto& entry : page.entries)
    if (entryOf(page.directory, entry.name) == nullptr) added.push_back(&entry.name);
  addPage(page, askedAt);
  for (const auto* name : added)
    if (Entry* entry = entryOf(page.directory, *name)) entry->isPrefetched = true;
  return added.size();
}

void MetadataCache::dropEntry(InodeId directory, const std::string& name) {
  auto cached = directories_.find(directory);
  if (cached == directories_.end()) return;
  cached->second.entries.erase(name);
  cached->second.complete = false;
}

void MetadataCache::recall(const Recall& recall) {
  ++clock_;
  switch (recall.what) {
    case Kept::kNames:
      recalledAt(Kept::kNames, recall.inode, recall.name) = clock_;
      if (recall.name.empty())
        directories_.erase(recall.inode);
      else
        dropEntry(recall.inode, recall.name);
      break;
    case Kept::kAttributes:
    case Kept::kData:
      recalledAt(Kept::kAttributes, recall.inode) = clock_;
      dropInode(recall.inode);
      break;
    case Kept::kDirectory:
      recalledAt(Kept::kDirectory, recall.inode) = clock_;
      directories_.erase(recall.inode);
      std::erase_if(inodes_, [&](auto& cached) { return cached.second.lease == recall.inode; });
      break;
    case Kept::kEverything:
      recalledAt_.fill(clock_);
      directories_.clear();
      inodes_.clear();
      break;
  }
}

MetadataCache::Tick& MetadataCache::recalledAt(Kept what, InodeId inode, std::string_view name) {
  size_t hash = std::hash<InodeId>{}(inode) + static_cast<size_t>(what);
  if (!name.empty()) hash += std::hash<std::string_view>{}(name);
  return recalledAt_[hash % recalledAt_.size()];
}

bool MetadataCache::isOvertaken(InodeId directory, Tick askedAt) {
  return recalledAt(Kept::kDirectory, directory) > askedAt;
}

}  // namespace trainfs::load
