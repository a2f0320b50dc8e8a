// The depth-first walk of one step, over one tree or two in parallel. It resumes at a cursor, and
// ends when the page is full or an entry is left to the caller. A subclass says what happens to
// each entry. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "mds/maintenance/trees/tree_plan.h"

namespace trainfs::mds {

class TreeWalk {
 public:
  struct Context {
    const View& view;
    const TreeStep& step;
    const TreeUser& user;
    const IsBusy& isBusy;
  };
  explicit TreeWalk(const Context& context)
      : view_(context.view), step_(context.step), user_(context.user), isBusy_(context.isBusy) {}
  virtual ~TreeWalk() = default;
  TreeWalk(const TreeWalk&) = delete;
  TreeWalk& operator=(const TreeWalk&) = delete;

  Result<TreePlan> run();

 protected:
  // A directory that the walk is in. With two trees, it lists the source and then the target.
  struct Level {
    std::string name;
    std::optional<InodeRecord> source;
    InodeRecord target;
    uint64_t cookie = 0;  // of the last entry that it has visited
    bool listsTarget = false;
    bool isNew = false;  // the store has no entries of the target
    size_t changes = 0;  // of the target's entries, in this plan

    InodeId targetId() const { return target.attributes.inode; }
  };
  // One name of a level.
  struct Named {
    bool exists = false;
    std::optional<InodeRecord> record;  // none: another MDT has it, or entries of it
    bool isDirectory() const { return record && record->isDirectory(); }
  };

  // An error for top directories that the user may not use.
  virtual Status admit(Level& top) = 0;
  // Whether the walk can be in these directories, as they are in the store.
  virtual bool mayEnter(const InodeRecord* source, const InodeRecord& target) const = 0;
  // `source` is absent if there is only one tree. It may call descend() last of all.
  virtual void visit(Level& level, const std::string& name, Named source, Named target) = 0;
  // After the last entry of a directory other than the top.
  virtual void leave(Level& /*parent*/, const Level& /*level*/) {}

  // Skips the directory if it is too deep for a cursor. Invalidates references to levels.
  void descend(Level level);
  bool hasRoomBelow(const std::string& name) const;
  void skip(const std::string& name);
  void add(TreeAction action);
  void addRemoval(Level& level, const std::string& name, InodeId inode);
  void noteChange(Level& level);
  void addCost(size_t bytes);
  void noteIfReleased(const InodeRecord& file);
  InodeId provisionalInode();
  Named find(const InodeRecord& directory, const std::string& name);
  Result<InodeRecord> loadTop(InodeId inode);

  const View& view_;
  const TreeStep& step_;
  const TreeUser& user_;
  TreePlan plan_;

 private:
  Named load(const EntryRecord& entry);
  Status resume();
  bool reenter(InodeId listed);
  void advance();
  std::string pathOf(const std::string& name) const;
  std::string cursor() const;

  const IsBusy& isBusy_;
  std::vector<Level> levels_;
  size_t cost_ = 0;
  uint64_t newInodes_ = 0;
};

// In tree_copy.cc, tree_compare.cc and tree_removal.cc.
Result<TreePlan> planTreeCopy(const TreeWalk::Context& context);
Result<TreePlan> planTreeComparison(const TreeWalk::Context& context);
Result<TreePlan> planTreeSealing(const TreeWalk::Context& context);
Result<TreePlan> planTreeRemoval(const TreeWalk::Context& context);

}  // namespace trainfs::mds
