// The walk that compares two trees. It passes what is certainly equal, and leaves the rest to the
// caller, who can read the data.
#include <tuple>
#include <utility>

#include "mds/maintenance/trees/tree_walk.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/clones.h"
#include "protocol/permissions.h"

namespace trainfs::mds {
namespace {

class CompareWalk final : public TreeWalk {
 public:
  using TreeWalk::TreeWalk;

 private:
  Status admit(Level& top) override {
    return mayEnter(&*top.source, top.target) ? Status(Done{}) : Errno(EACCES);
  }

  bool mayEnter(const InodeRecord* source, const InodeRecord& target) const override {
    return user_.may(view_, *source, kMayRead | kMayExecute) &&
           user_.may(view_, target, kMayRead | kMayExecute);
  }

  void visit(Level& /*level*/, const std::string& name, Named source, Named target) override {
    if (!source.record || !target.record || !areEqual(*source.record, *target.record))
      return skip(name);
    noteIfReleased(*source.record);
    noteIfReleased(*target.record);
    if (!source.isDirectory()) return;
    if (!mayEnter(&*source.record, *target.record)) return skip(name);
    descend(
        {.name = name, .source = std::move(source.record), .target = *std::move(target.record)});
  }

  // A snapshot by a user other than root has that user as its owner.
  bool areEqual(const InodeRecord& one, const InodeRecord& other) {
    const bool comparesTime = !one.isDirectory() || (step_.options & kComparesTimes) != 0;
    const auto fieldsOf = [&](const Attributes& of) {
      return std::tuple(of.mode, user_.isRoot() ? of.uid : 0, user_.isRoot() ? of.gid : 0,
                        of.device, of.sizeBytes, comparesTime ? of.mtime : Time{});
    };
    const InodeId oneId = one.attributes.inode, otherId = other.attributes.inode;
    if (fieldsOf(one.attributes) != fieldsOf(other.attributes) || one.target != other.target)
      return false;
    // The result must not tell a user anything about contents that the user cannot read.
    if (one.isRegular() && (!user_.may(view_, one, kMayRead) || !user_.may(view_, other, kMayRead)))
      return false;
    const auto xattrs = clonedXattrs(view_, user_.identity, oneId);
    for (const auto& [name, value] : xattrs) addCost(value.size());
    if (xattrs != clonedXattrs(view_, user_.identity, otherId)) return false;
    if (one.isDirectory()) return !comparesTime || one.layout == other.layout;
    if (!one.isRegular()) return true;
    addCost(view_.get(dataKey(oneId)).value_or("").size());
    return !isChanging(view_, oneId) && !isChanging(view_, otherId) &&
           haveSameData(view_, one, other);
  }
};

}  // namespace

Result<TreePlan> planTreeComparison(const TreeWalk::Context& context) {
  return CompareWalk(context).run();
}

}  // namespace trainfs::mds
