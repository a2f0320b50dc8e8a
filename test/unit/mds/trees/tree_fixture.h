// An MDT on which steps through trees are planned and applied, as the leader does it.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "lib/cpp/store_problems.h"
#include "mds/maintenance/trees/tree_plan.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "unit/mds/fixture.h"

namespace trainfs::mds {

inline const TreeUser kTreeAdministrator{.mayCreateDevices = true};
inline const TreeUser kTreeTenant{.isRestricted = true};
inline const TreeUser kTreeOwner{.identity = {1000, 1000, {}}};
inline const TreeUser kTreeStranger{.identity = {2000, 2000, {}}};

struct TreeFixture : Fixture<MemStore> {
  SessionId writer = session();

  explicit TreeFixture(FeatureLevel level = kLevelOwnedSnapshots) {
    REQUIRE(error(RaiseLevelOp{level, level}) == 0);
  }

  int errorAs(const TreeUser& user, Operation op) {
    auto asked = command(std::move(op), writer);
    asked.identity = user.identity;
    return applyAll(asked).error;
  }
  InodeId makeFor(const TreeUser& user, InodeId parent, const std::string& name, uint32_t mode) {
    REQUIRE(errorAs(user, creation(parent, name, mode)) == 0);
    return at(parent, name);
  }
  int mark(InodeId inode, uint32_t marks, const TreeUser& user = kTreeAdministrator) {
    return errorAs(user, SetAttrOp{.inode = inode, .mask = kAddMarks, .flags = marks});
  }
  int unmark(InodeId inode, uint32_t marks, const TreeUser& user = kTreeAdministrator) {
    return errorAs(user, SetAttrOp{.inode = inode, .mask = kRemoveMarks, .flags = marks});
  }
  bool hasSeal(InodeId inode) { return isSealed(attributes(inode)); }
  bool isFolder(InodeId inode) { return inode != kNoInode && S_ISDIR(attributes(inode).mode); }
  std::vector<DirEntry> entriesOf(InodeId folder) {
    auto page = readdir(*view(), folder, 0, kReaddirEntriesMax);
    REQUIRE((page.ok() && page->end));
    return std::move(page->entries);
  }

  Result<TreePlan> plan(const TreeStep& step, const TreeUser& user) {
    return planTreeStep(*view(), step, user, [](InodeId) { return false; });
  }
  int commit(std::vector<TreeAction> actions, const TreeUser& user) {
    InodeId next = nextInode(*view());
    numberNewInodes(actions, [&] { return InodeId{next.value++}; });
    return errorAs(user, TreeOp{std::move(actions), user.isRestricted});
  }
  Result<TreePage> take(const TreeStep& step, const TreeUser& user = kTreeAdministrator) {
    auto planned = plan(step, user);
    if (!planned) return planned.error();
    if (const int failed = commit(std::move(planned->actions), user)) return Errno(failed);
    return std::move(planned->page);
  }
  // Takes all steps, and returns the sorted paths that they have skipped.
  std::vector<std::string> walk(TreeStep step, const TreeUser& user = kTreeAdministrator) {
    std::vector<std::string> skipped;
    do {
      const auto page = take(step, user);
      REQUIRE(page.errnoOrZero() == 0);
      if (!page->skipped.empty()) skipped.push_back(page->skipped);
      step.cursor = page->cursor;
    } while (!step.cursor.empty());
    std::ranges::sort(skipped);
    return skipped;
  }
};

}  // namespace trainfs::mds
