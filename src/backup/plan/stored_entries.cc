#include "backup/plan/stored_entries.h"

#include <algorithm>
#include <map>
#include <stdexcept>

namespace trainfs::backup {

std::vector<std::string> namesInPath(const std::string& path) {
  std::vector<std::string> names;
  for (size_t at = 0; at < path.size();) {
    const size_t end = std::min(path.find('/', at), path.size());
    if (end != at) names.push_back(path.substr(at, end - at));
    at = end + 1;
  }
  return names;
}

EntryId StoredEntries::append(uint32_t backup, EntryId parent, std::string name) {
  if (entries_.size() == kNoEntry) throw std::runtime_error("the backups have too many entries");
  const auto id = static_cast<EntryId>(entries_.size());
  entries_.push_back({.name = std::move(name),
                      .text = &*texts_.insert("").first,
                      .parent = parent,
                      .backup = backup,
                      .isImplied = true});
  if (parent != kNoEntry) {
    entries_[id].nextSibling = entries_[parent].firstChild;
    entries_[parent].firstChild = id;
  }
  manifests_[backup].entries.push_back(id);
  return id;
}

void StoredEntries::add(uint32_t chain, int64_t seconds, std::istream& manifest,
                        std::istream* removed) {
  using enum ManifestEntry::Kind;
  const auto backup = static_cast<uint32_t>(manifests_.size());
  manifests_.push_back({.chain = chain});
  const EntryId root = append(backup, kNoEntry, "");
  std::map<std::pair<EntryId, std::string>, EntryId> directories;
  const auto header = readManifest(manifest, [&](const ManifestEntry& read) {
    const auto names = namesInPath(read.path);
    if (names.size() > kTreeDepthMax) throw std::runtime_error("a path is too deep to restore");
    EntryId id = root;
    for (const auto& name : names) {
      if (&name == &names.back() && read.kind != kDirectory) {
        id = append(backup, id, name);
        break;
      }
      const auto [at, isNew] = directories.try_emplace({id, name});
      if (isNew) at->second = append(backup, id, name);
      id = at->second;
    }
    auto& entry = entries_[id];
    entry.text = &*texts_.insert(read.kind == kSymlink ? read.target : read.layout).first;
    entry.inode = read.inode;
    entry.sizeBytes = read.sizeBytes;
    entry.flags = read.flags;
    entry.project = read.project;
    entry.kind = read.kind;
    entry.isImplied = false;
  });
  auto& added = manifests_.back();
  added.version = header.version;
  added.begun = header.version == 1 ? Time{seconds, 0} : header.begun;
  if (backup != 0 && manifests_[backup - 1].chain == chain)
    added.begun = std::max(added.begun, manifests_[backup - 1].begun);
  if (removed != nullptr)
    readRemovedPaths(*removed, [&](std::string path) { added.removed.push_back(std::move(path)); });
}

void StoredEntries::addSpecial(EntryId directory, std::string name) {
  auto& entry = entries_[append(entries_[directory].backup, directory, std::move(name))];
  entry.kind = ManifestEntry::Kind::kSpecial;
  entry.isImplied = false;
}

std::string StoredEntries::pathOf(EntryId id) const {
  std::string path;
  for (; entries_[id].parent != kNoEntry; id = entries_[id].parent)
    path.insert(0, path.empty() ? entries_[id].name : entries_[id].name + "/");
  return path;
}

}  // namespace trainfs::backup
