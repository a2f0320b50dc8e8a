#include "backup/plan/restore_plan.h"

#include <algorithm>
#include <unordered_map>

namespace trainfs::backup {
namespace {

class PathSelection {
 public:
  PathSelection(const MergedTree& tree, const std::string& source)
      : tree_(tree), source_(namesInPath(source)), isWanted_(tree.size()) {
    plan_.isSelected.resize(tree.size());
    plan_.isNeeded.resize(tree.stored().size());
  }

  void request(const std::string& path) {
    NodeId at = kRootNode;
    bool mayBeLost = false;
    for (const auto& name : namesInPath(path)) {
      mayBeLost |= tree_[at].isLacking;
      if (tree_[at].isDirectory) selectWithParents(at);
      at = tree_.find(at, name);
      if (at == kNoNode) return (mayBeLost ? plan_.lacking : plan_.unknown).push_back(path);
    }
    want(at);
  }

  RestorePlan finish() {
    selectWithParents(kRootNode);
    for (NodeId id = 0; id < tree_.size(); ++id) {
      if (isWanted_[id] && tree_[id].isLacking) plan_.lacking.push_back(tree_.pathOf(id));
      if (plan_.isSelected[id] && tree_.entryOf(id).kind != ManifestEntry::Kind::kMissing)
        plan_.isNeeded[tree_[id].entry] = true;
    }
    return std::move(plan_);
  }

 private:
  bool isSymlink(NodeId id) const {
    return tree_.entryOf(id).kind == ManifestEntry::Kind::kSymlink;
  }

  void selectWithParents(NodeId id) {
    for (; id != kNoNode && !plan_.isSelected[id]; id = tree_[id].parent)
      plan_.isSelected[id] = true;
  }

  void want(NodeId top) {
    for (std::vector<NodeId> rest = {top}; !rest.empty();) {
      const NodeId id = rest.back();
      rest.pop_back();
      if (id == kNoNode || isWanted_[id]) continue;
      isWanted_[id] = true;
      selectWithParents(id);
      for (const NodeId child : tree_.childrenOf(id)) rest.push_back(child);
      if (int hops = 0; isSymlink(id) && top != kRootNode) rest.push_back(follow(id, hops));
    }
  }

  // Resolves a symlink as the kernel would, and selects the directories and links on the way.
  NodeId follow(NodeId link, int& hops) {
    constexpr int kHopsMax = 40;
    if (++hops > kHopsMax) return kNoNode;
    const auto& target = *tree_.entryOf(link).text;
    auto names = namesInPath(target);
    NodeId at = tree_[link].parent;
    if (target.starts_with('/')) {
      const auto [inSource, inNames] = std::ranges::mismatch(source_, names);
      if (inSource != source_.end()) return kNoNode;
      names.erase(names.begin(), inNames);
      at = kRootNode;
    }
    for (const auto& name : names) {
      if (name != ".") at = name == ".." ? tree_[at].parent : tree_.find(at, name);
      selectWithParents(at);
      if (at != kNoNode && isSymlink(at)) at = follow(at, hops);
      if (at == kNoNode) break;
    }
    return at;
  }

  const MergedTree& tree_;
  const std::vector<std::string> source_;
  std::vector<bool> isWanted_;  // with all below it
  RestorePlan plan_;
};

class RuleWriter {
 public:
  RuleWriter(const StoredEntries& stored, uint32_t backup, const std::vector<bool>& isNeeded)
      : stored_(stored), isNeeded_(isNeeded) {
    const auto& ids = stored.manifests()[backup].entries;
    root_ = ids.front();
    for (auto at = ids.rbegin(); at != ids.rend() && *at != root_; ++at) {
      const auto subtree = subtreeOf(*at);
      auto& parent = below_[stored[*at].parent];
      parent.hasNeeded |= subtree.hasNeeded;
      parent.wasteBytes = std::min(kWasteBytesMax, parent.wasteBytes + subtree.wasteBytes);
    }
  }

  // With the greatest tolerance one rule is enough.
  std::vector<IncludeRule> write(size_t rulesMax) {
    if (!subtreeOf(root_).hasNeeded) return {};
    for (rulesMax_ = rulesMax;; tolerance_ = std::max(kEntryCostBytes, tolerance_ * 4)) {
      rules_.clear();
      pathBytes_ = 0;
      visit(root_, false);
      if (fits() || tolerance_ >= kWasteBytesMax) return std::move(rules_);
    }
  }

 private:
  static constexpr uint64_t kEntryCostBytes = 64 * kKiB, kWasteBytesMax = uint64_t{1} << 60;
  static constexpr size_t kPathBytesMax = 256 * kKiB;  // the rules go on a command line

  struct Subtree {
    bool hasNeeded = false;
    uint64_t wasteBytes = 0;  // the cost of its entries that are not needed
  };
  enum class Need : uint8_t { kAll, kNone, kEither, kSome };

  Subtree subtreeOf(EntryId id) const {
    const auto at = below_.find(id);
    auto subtree = at == below_.end() ? Subtree() : at->second;
    subtree.hasNeeded |= isNeeded_[id];
    const uint64_t storedBytes = stored_[id].isReleased() ? 0 : stored_[id].sizeBytes;
    if (!subtree.hasNeeded)
      subtree.wasteBytes += kEntryCostBytes + std::min(kWasteBytesMax, storedBytes);
    return subtree;
  }

  Need needOf(EntryId id) const {
    const auto [hasNeeded, wasteBytes] = subtreeOf(id);
    if (wasteBytes <= tolerance_) return hasNeeded ? Need::kAll : Need::kEither;
    return hasNeeded ? Need::kSome : Need::kNone;
  }

  bool fits() const { return rules_.size() <= rulesMax_ && pathBytes_ <= kPathBytesMax; }

  void add(IncludeRule::Kind kind, EntryId id) {
    rules_.push_back({kind, stored_.pathOf(id)});
    pathBytes_ += rules_.back().path.size();
  }

  void visit(EntryId id, bool isIncluded) {
    using enum IncludeRule::Kind;
    const Need need = needOf(id);
    if (need == Need::kNone && isIncluded) add(kExclude, id);
    if ((need == Need::kAll || need == Need::kSome) && !isIncluded) add(kInclude, id);
    if (need != Need::kSome) return;
    int64_t balance = 0;
    for (auto child = stored_[id].firstChild; child != kNoEntry; child = stored_[child].nextSibling)
      balance += needOf(child) == Need::kNone ? -1 : needOf(child) == Need::kEither ? 0 : 1;
    const bool includesChildren = balance > 1;
    if (!includesChildren) add(kExcludeChildren, id);
    for (auto child = stored_[id].firstChild; child != kNoEntry && fits();
         child = stored_[child].nextSibling)
      visit(child, includesChildren);
  }

  const StoredEntries& stored_;
  const std::vector<bool>& isNeeded_;
  EntryId root_ = kNoEntry;
  std::unordered_map<EntryId, Subtree> below_;  // by directory, without itself
  uint64_t tolerance_ = 0;                      // a subtree may waste that many bytes
  size_t rulesMax_ = 0, pathBytes_ = 0;
  std::vector<IncludeRule> rules_;
};

}  // namespace

RestorePlan planRestore(const MergedTree& tree, const std::vector<std::string>& paths,
                        const std::string& source) {
  PathSelection selection(tree, source);
  if (paths.empty()) selection.request("");
  for (const auto& path : paths) selection.request(path);
  return selection.finish();
}

std::vector<IncludeRule> includeRules(const StoredEntries& stored, uint32_t backup,
                                      const std::vector<bool>& isNeeded, size_t rulesMax) {
  return RuleWriter(stored, backup, isNeeded).write(rulesMax);
}

std::vector<bool> findWholeSubtrees(const MergedTree& tree, const RestorePlan& plan,
                                    const std::vector<bool>& isUsable) {
  const auto& stored = tree.stored();
  std::vector<bool> isWhole(tree.size(), true);
  std::vector<uint32_t> children(tree.size());
  for (auto id = static_cast<NodeId>(tree.size() - 1); id != kRootNode; --id) {
    const auto& node = tree[id];
    const auto& entry = tree.entryOf(id);
    uint32_t storedChildren = 0;
    for (auto child = entry.firstChild; child != kNoEntry; child = stored[child].nextSibling)
      ++storedChildren;
    if (!plan.isSelected[id] || !isUsable[node.entry] || children[id] != storedChildren)
      isWhole[id] = false;
    if (!plan.isSelected[id]) continue;
    ++children[node.parent];
    if (!isWhole[id] || node.name != entry.name || entry.parent != tree[node.parent].entry)
      isWhole[node.parent] = false;
  }
  isWhole[kRootNode] = false;
  return isWhole;
}

}  // namespace trainfs::backup
