// The one tree that the chains of all classes give (docs/design/recovery.md). Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "backup/plan/stored_entries.h"

namespace trainfs::backup {

using NodeId = uint32_t;
inline constexpr NodeId kRootNode = 0, kNoNode = UINT32_MAX;

// One name in the tree. Its ID is greater than that of its parent.
struct MergedNode {
  std::string_view name;
  NodeId parent = kNoNode;
  EntryId entry = kNoEntry;  // the source of its data and attributes
  uint16_t depth = 0;
  bool isDirectory = false;
  bool isLacking = false;    // a backup could not clone it, or could not list it
  bool isDisplaced = false;  // a newer entry has its name, so it is NAME.older-INODE
};

// It refers to the StoredEntries, which must outlive it.
class MergedTree {
 public:
  // There must be a manifest. Throws std::runtime_error if the tree gets too deep.
  explicit MergedTree(const StoredEntries& stored);
  MergedTree(const MergedTree&) = delete;
  MergedTree& operator=(const MergedTree&) = delete;

  const StoredEntries& stored() const { return stored_; }
  size_t size() const { return nodes_.size(); }
  const MergedNode& operator[](NodeId id) const { return nodes_[id]; }
  const StoredEntry& entryOf(NodeId id) const { return stored_[nodes_[id].entry]; }
  NodeId find(NodeId directory, std::string_view name) const;  // or kNoNode
  std::vector<NodeId> childrenOf(NodeId directory) const;
  std::string pathOf(NodeId id) const;

 private:
  class Builder;

  const StoredEntries& stored_;
  std::deque<MergedNode> nodes_;
  std::map<std::pair<NodeId, std::string_view>, NodeId> byName_;
  std::deque<std::string> olderNames_;
};

}  // namespace trainfs::backup
