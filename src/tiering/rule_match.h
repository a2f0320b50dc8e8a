// Applies the rules to the files of one directory. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tiering/rules.h"

namespace trainfs::tiering {

// The name that a temporary file will probably get: "a.pt" for "a.pt.tmp", "a.pt.tmp-17",
// "a.pt.part" and rsync's ".a.pt.Xy12Zq". Other names are returned unchanged.
std::string_view finalName(std::string_view name);

// It refers to the rules, which must outlive it.
class DirectoryRules {
 public:
  // `path` leads from the root of the file system to the directory. If it is unknown, no rule with
  // a path matches.
  DirectoryRules(const Rules& rules, const std::optional<std::string>& path);

  // The rules that match a file of that name if its size is right, in their order. The list ends
  // with the first one that has no size.
  std::vector<const Rule*> matching(std::string_view name) const;
  // False if matching() gives the same for every name.
  bool dependsOnName() const;

 private:
  struct Candidate {
    const Rule* rule = nullptr;
    bool pathMatches = false;            // for every file of the directory
    std::vector<std::string> lastParts;  // otherwise, the name must match one of these
  };
  std::vector<Candidate> candidates_;
};

// The first of `matching` that allows this size, or null.
const Rule* ruleForSize(const std::vector<const Rule*>& matching, uint64_t sizeBytes);

// False if the user has chosen a pool or OSTs for the component, or its data is on the MDT.
bool leavesPlacementOpen(const Component& component);

// Gives each open component of a layout without chains the pool of its tier. If the size is
// unknown, components are split at the sizes in the rules: each part gets the tier of a file that
// ends in it. `otherwise` is the tier where no rule matches.
void applyRules(Layout& layout, const std::vector<const Rule*>& matching,
                std::optional<Tier> otherwise, std::optional<uint64_t> sizeBytes,
                const PerTier<std::string>& pools);

// The target for moving a file to a pool: the same striping and the same number of copies.
// For an encoded file those are its former ones; it stays encoded only with MoveRequest::encodeAs.
Layout layoutInPool(Layout layout, const std::string& pool);

}  // namespace trainfs::tiering
