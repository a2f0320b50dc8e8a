// There are two steps. Each chain is replayed from its base, which shows the entries that remain.
// These are then placed, the newest manifest first and parents before children. An entry only ever
// goes into a directory that is in the tree already, so no cycle can form.
#include "backup/plan/merged_tree.h"

#include <algorithm>
#include <numeric>
#include <stdexcept>
#include <unordered_map>

namespace trainfs::backup {
namespace {

// Manifests of version 1 may be from another file system.
bool hasIdentity(const StoredEntries& stored, const StoredEntry& entry) {
  return entry.inode != 0 && entry.parent != kNoEntry &&
         stored.manifests()[entry.backup].version != 1;
}

// A directory keeps its children through renames, so they refer to it by a fixed number: its
// "folder", which is the ID of its first entry in the chain.
class ChainReplay {
 public:
  explicit ChainReplay(const StoredEntries& stored)
      : stored_(stored),
        folder_(stored.size(), kNoEntry),
        linkedIn_(stored.size(), kNoEntry),
        isUnlisted_(stored.size()) {
    findUnlisted();
    const StoredManifest* previous = nullptr;
    for (const auto& manifest : stored.manifests()) {
      if (previous == nullptr || previous->chain != manifest.chain) {
        root_ = manifest.entries.front();
        links_.clear();
        byInode_.clear();
      }
      apply(manifest);
      previous = &manifest;
    }
    links_.clear();
    byInode_ = {};
  }

  EntryId folderOf(EntryId directory) const { return folder_[directory]; }
  EntryId linkedIn(EntryId id) const { return linkedIn_[id]; }  // kNoEntry: it is gone
  bool isDirectory(EntryId id) const { return stored_[id].isDirectory() || isUnlisted_[id]; }
  // False for a directory whose attributes the backup lacks.
  bool isDescribed(EntryId id) const { return !stored_[id].isImplied && !isUnlisted_[id]; }

 private:
  // A missing entry is a directory if any manifest has its inode as one, or its own has its path.
  void findUnlisted() {
    std::unordered_multimap<uint64_t, EntryId> byInode;
    std::map<std::pair<EntryId, std::string_view>, EntryId> byName;
    for (EntryId id = 0; id < stored_.size(); ++id) {
      if (stored_[id].kind != ManifestEntry::Kind::kMissing) continue;
      byInode.emplace(stored_[id].inode, id);
      byName[{stored_[id].parent, stored_[id].name}] = id;
    }
    for (EntryId id = 0; id < stored_.size() && !byName.empty(); ++id) {
      const auto& entry = stored_[id];
      if (!entry.isDirectory()) continue;
      if (const auto at = byName.find({entry.parent, entry.name}); at != byName.end())
        isUnlisted_[at->second] = true;
      if (!hasIdentity(stored_, entry)) continue;
      for (auto [at, end] = byInode.equal_range(entry.inode); at != end; ++at)
        isUnlisted_[at->second] = true;
    }
  }

  std::vector<EntryId> linksNamed(EntryId folder, std::string_view name) const {
    std::vector<EntryId> found;
    for (auto [at, end] = links_.equal_range({folder, name}); at != end; ++at)
      found.push_back(at->second);
    return found;
  }

  void unlink(EntryId id) {
    auto at = links_.lower_bound({linkedIn_[id], stored_[id].name});
    while (at->second != id) ++at;
    links_.erase(at);
    linkedIn_[id] = kNoEntry;
  }

  void unlinkTree(EntryId top) {
    for (std::vector<EntryId> rest = {top}; !rest.empty();) {
      const EntryId id = rest.back();
      rest.pop_back();
      unlink(id);
      if (!isDirectory(id)) continue;
      for (auto at = links_.lower_bound({folder_[id], {}});
           at != links_.end() && at->first.first == folder_[id]; ++at)
        rest.push_back(at->second);
    }
  }

  void remove(const std::string& path) {
    std::vector<EntryId> folders = {root_};
    std::vector<EntryId> found;
    for (const auto& name : namesInPath(path)) {
      found.clear();
      for (const EntryId folder : folders)
        for (const EntryId id : linksNamed(folder, name)) found.push_back(id);
      folders.clear();
      for (const EntryId id : found)
        if (isDirectory(id)) folders.push_back(folder_[id]);
    }
    for (const EntryId id : found) unlinkTree(id);
  }

  // Takes the older names of the inode away. A directory takes over the older one's children.
  void supersede(EntryId id) {
    if (!hasIdentity(stored_, stored_[id]) || !isDescribed(id)) return;
    for (auto [at, end] = byInode_.equal_range(stored_[id].inode); at != end;) {
      const EntryId old = at->second;
      if (linkedIn_[old] != kNoEntry && isDirectory(old) == isDirectory(id)) {
        if (isUnlisted_[old] || !isDirectory(id)) {
          unlinkTree(old);
        } else if (folder_[id] == kNoEntry) {
          folder_[id] = folder_[old];
          unlink(old);
        }
      }
      at = linkedIn_[old] == kNoEntry ? byInode_.erase(at) : std::next(at);
    }
  }

  // Two directories that both have a folder keep the same name, and are merged when placed.
  void link(EntryId id) {
    const auto& entry = stored_[id];
    const EntryId parent = folder_[entry.parent];
    for (const EntryId old : linksNamed(parent, entry.name)) {
      if (stored_[old].backup == entry.backup) continue;
      if (!isDirectory(old) || !isDirectory(id) || isUnlisted_[old]) {
        unlinkTree(old);
      } else if (folder_[id] == kNoEntry && isDescribed(id)) {
        folder_[id] = folder_[old];
        unlink(old);
      }
    }
    if (isDirectory(id) && folder_[id] == kNoEntry) folder_[id] = id;
    linkedIn_[id] = parent;
    links_.emplace(std::pair(parent, std::string_view(entry.name)), id);
    if (hasIdentity(stored_, entry)) byInode_.emplace(entry.inode, id);
  }

  void apply(const StoredManifest& manifest) {
    for (const auto& path : manifest.removed) remove(path);
    folder_[manifest.entries.front()] = root_;
    for (const EntryId id : manifest.entries) supersede(id);
    for (const EntryId id : manifest.entries)
      if (stored_[id].parent != kNoEntry) link(id);
  }

  const StoredEntries& stored_;
  std::vector<EntryId> folder_, linkedIn_;
  std::vector<bool> isUnlisted_;
  // Of the present chain.
  EntryId root_ = kNoEntry;
  std::multimap<std::pair<EntryId, std::string_view>, EntryId> links_;
  std::unordered_multimap<uint64_t, EntryId> byInode_;
};

}  // namespace

class MergedTree::Builder {
 public:
  explicit Builder(MergedTree& tree) : tree_(tree), stored_(tree.stored_), replay_(tree.stored_) {}

  void build() {
    const auto& manifests = stored_.manifests();
    std::vector<size_t> order(manifests.size());
    std::iota(order.begin(), order.end(), 0);
    std::ranges::sort(order, std::greater(),
                      [&](size_t index) { return std::pair(manifests[index].begun, index); });
    tree_.nodes_.push_back({.entry = manifests[order.at(0)].entries.front(), .isDirectory = true});
    for (const size_t index : order) {
      mergeInto(kRootNode, manifests[index].entries.front());
      for (const EntryId id : manifests[index].entries)
        if (replay_.linkedIn(id) != kNoEntry) place(id);
    }
  }

 private:
  void mergeInto(NodeId directory, EntryId id) {
    auto& node = tree_.nodes_[directory];
    if (!replay_.isDescribed(node.entry) && replay_.isDescribed(id)) node.entry = id;
    node.isLacking |= stored_[id].kind == ManifestEntry::Kind::kMissing;
    nodeOfFolder_[replay_.folderOf(id)] = directory;
    if (hasIdentity(stored_, stored_[id])) directories_.emplace(stored_[id].inode, directory);
  }

  // Otherwise the older file may only have been renamed.
  bool isReplaced(const StoredEntry& older, const StoredEntry& newer) const {
    const auto& manifests = stored_.manifests();
    return manifests[older.backup].chain == manifests[newer.backup].chain ||
           manifests[older.backup].version == 1 || manifests[newer.backup].version == 1;
  }

  std::string_view olderName(NodeId parent, const StoredEntry& entry) {
    constexpr size_t kLongestName = 255;
    for (uint64_t attempt = 0;; ++attempt) {
      auto suffix = ".older-" + std::to_string(entry.inode);
      if (attempt != 0) suffix += "-" + std::to_string(attempt);
      auto name = entry.name.substr(0, kLongestName - suffix.size()) + suffix;
      if (tree_.find(parent, name) == kNoNode)
        return tree_.olderNames_.emplace_back(std::move(name));
    }
  }

  void place(EntryId id) {
    const auto& entry = stored_[id];
    const bool isDirectory = replay_.isDirectory(id);
    if (hasIdentity(stored_, entry) && isDirectory) {
      if (const auto at = directories_.find(entry.inode); at != directories_.end())
        return mergeInto(at->second, id);
    } else if (hasIdentity(stored_, entry)) {
      if (fileBackups_.emplace(entry.inode, entry.backup).first->second != entry.backup) return;
    }
    const NodeId parent = nodeOfFolder_.at(replay_.linkedIn(id));
    const NodeId rival = tree_.find(parent, entry.name);
    if (rival != kNoNode && isDirectory && tree_[rival].isDirectory) return mergeInto(rival, id);
    if (rival != kNoNode && !isDirectory && isReplaced(entry, tree_.entryOf(rival))) return;
    if (tree_[parent].depth == kTreeDepthMax)
      throw std::runtime_error("a path is too deep to restore");
    const auto node = static_cast<NodeId>(tree_.size());
    const auto name = rival == kNoNode ? std::string_view(entry.name) : olderName(parent, entry);
    tree_.nodes_.push_back({.name = name,
                            .parent = parent,
                            .entry = id,
                            .depth = static_cast<uint16_t>(tree_[parent].depth + 1),
                            .isDirectory = isDirectory,
                            .isLacking = entry.kind == ManifestEntry::Kind::kMissing,
                            .isDisplaced = rival != kNoNode});
    tree_.byName_.emplace(std::pair(parent, name), node);
    if (isDirectory) mergeInto(node, id);
  }

  MergedTree& tree_;
  const StoredEntries& stored_;
  const ChainReplay replay_;
  std::unordered_map<EntryId, NodeId> nodeOfFolder_;
  std::unordered_map<uint64_t, NodeId> directories_;    // by inode
  std::unordered_map<uint64_t, uint32_t> fileBackups_;  // by inode: the newest that has it
};

MergedTree::MergedTree(const StoredEntries& stored) : stored_(stored) {
  Builder(*this).build();
}

NodeId MergedTree::find(NodeId directory, std::string_view name) const {
  const auto at = byName_.find({directory, name});
  return at == byName_.end() ? kNoNode : at->second;
}

std::vector<NodeId> MergedTree::childrenOf(NodeId directory) const {
  std::vector<NodeId> children;
  for (auto at = byName_.lower_bound({directory, {}});
       at != byName_.end() && at->first.first == directory; ++at)
    children.push_back(at->second);
  return children;
}

std::string MergedTree::pathOf(NodeId id) const {
  std::string path;
  for (; id != kRootNode; id = nodes_[id].parent)
    path.insert(0, std::string(nodes_[id].name) + (path.empty() ? "" : "/"));
  return path;
}

}  // namespace trainfs::backup
