// What a restore takes from the merged tree, and so from each backup. Pure.
#pragma once

#include <string>
#include <vector>

#include "backup/plan/merged_tree.h"

namespace trainfs::backup {

struct RestorePlan {
  std::vector<bool> isSelected;      // by NodeId
  std::vector<bool> isNeeded;        // by EntryId: a selected node is made from it
  std::vector<std::string> lacking;  // wanted paths that a backup could not read
  std::vector<std::string> unknown;  // requested paths that are not in the tree
};

// Selects the paths, the directories above them, and the targets of the symlinks among them that
// are in the tree. No paths: everything. `source` is the absolute path that the root had.
RestorePlan planRestore(const MergedTree& tree, const std::vector<std::string>& paths,
                        const std::string& source);

// A later rule overrides an earlier one. Without a rule, an entry is left out.
struct IncludeRule {
  enum class Kind : uint8_t { kInclude, kExclude, kExcludeChildren };
  Kind kind = Kind::kInclude;
  std::string path;  // the rule also applies to all below it
  friend bool operator==(const IncludeRule&, const IncludeRule&) = default;
};

inline constexpr size_t kIncludeRulesMax = 1000;
// Rules that take the needed entries from a backup; none if it has none. If exact rules would be
// too many or too long, they also take other entries, the smallest first.
std::vector<IncludeRule> includeRules(const StoredEntries& stored, uint32_t backup,
                                      const std::vector<bool>& isNeeded,
                                      size_t rulesMax = kIncludeRulesMax);

// By NodeId: the entry can be moved into place with all that its backup has below it. `isUsable`
// is by EntryId, and is false for what must not be moved.
std::vector<bool> findWholeSubtrees(const MergedTree& tree, const RestorePlan& plan,
                                    const std::vector<bool>& isUsable);

}  // namespace trainfs::backup
