// The walks that make a snapshot or a clone: one copies, and can be repeated until nothing has
// changed; the other seals the result.
#include <linux/fs.h>
#include <sys/stat.h>
#include <xxhash.h>

#include <array>
#include <map>
#include <tuple>
#include <utility>

#include "mds/maintenance/trees/tree_walk.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "protocol/permissions.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

// Every change of an inode, and of a directory's entries, changes one of these.
uint64_t hashOfStamp(const Attributes& inode) {
  const std::array<uint64_t, 7> stamp = {inode.inode.value,
                                         inode.sizeBytes,
                                         inode.mode,
                                         static_cast<uint64_t>(inode.mtime.seconds),
                                         inode.mtime.nanoseconds,
                                         static_cast<uint64_t>(inode.ctime.seconds),
                                         inode.ctime.nanoseconds};
  return XXH3_64bits(stamp.data(), sizeof stamp);
}

class CopyWalk final : public TreeWalk {
 public:
  using TreeWalk::TreeWalk;

 private:
  Status admit(Level& top) override {
    if (!user_.may(view_, *top.source, kMayRead | kMayExecute)) return Errno(EACCES);
    if (step_.source == step_.target) return Errno(EINVAL);
    if (!mayChange(top.target)) return Errno(EPERM);
    if (step_.links != kNoInode) {
      auto links = loadTop(step_.links);
      if (!links) return links.error();
      if (!mayChange(*links)) return Errno(EPERM);
      if (areInOneProject(*links, top.target)) links_ = *std::move(links);
    }
    top.isNew = step_.cursor.empty() && !view_.hasAny(directoryPrefix(step_.target));
    if (top.isNew && top.target.hashSeed != top.source->hashSeed)
      add({.kind = TreeAction::kTakeSeed, .source = step_.source, .inode = step_.target});
    return Done{};
  }

  // Otherwise a link fails in the middle of a command, and the caller cannot tell what was done.
  static bool areInOneProject(const InodeRecord& links, const InodeRecord& target) {
    const bool inherits = (links.attributes.flags & FS_PROJINHERIT_FL) != 0;
    const Attributes clone{.project = inherits ? links.attributes.project : 0};
    return mds::mayEnter(target.attributes, clone).ok();
  }

  bool mayChange(const InodeRecord& directory) const {
    return user_.controls(directory.attributes) && maySetXattrs(directory).ok();
  }

  // The caller must be able to reach skipped entries in its copy, which gets the same mode.
  bool mayList(const InodeRecord& source) const {
    constexpr uint32_t kOwnerLists = S_IRUSR | S_IXUSR;
    return user_.may(view_, source, kMayRead | kMayExecute) &&
           (user_.isRoot() || (source.attributes.mode & kOwnerLists) == kOwnerLists);
  }

  bool mayEnter(const InodeRecord* source, const InodeRecord& target) const override {
    return mayList(*source) && mayChange(target);
  }

  bool mayClone(const InodeRecord& source) const {
    const uint32_t mode = source.attributes.mode;
    if (S_ISCHR(mode) || S_ISBLK(mode)) return user_.mayCreateDevices;
    return !source.isRegular() ||
           (user_.may(view_, source, kMayRead) && !isChanging(view_, source.attributes.inode));
  }

  void visit(Level& level, const std::string& name, Named source, Named target) override {
    if (source.record) plan_.page.totals.digest += hashOfStamp(source.record->attributes);
    const bool isLocal =
        source.exists == source.record.has_value() && target.exists == target.record.has_value();
    if (!isLocal || (target.isDirectory() && !source.isDirectory())) return skip(name);
    if (target.record && !target.isDirectory() && !mayUnlink(*target.record, level.target, true))
      return skip(name);
    if (!source.exists) return removeEntry(level, name, target);
    if (source.isDirectory())
      return visitDirectory(level, name, *std::move(source.record), std::move(target));
    const InodeRecord& file = *source.record;
    const bool isLinked = file.attributes.links > 1;
    if (!mayClone(file) || (isLinked && !mayLinkClone(file))) return skip(name);
    if (isLinked)
      link(level, name, file, target);
    else if (!target.exists || target.record->attributes.links != 1 ||
             !isCloneOf(file, *target.record))
      replace(level, name, file, target);
    else
      noteIfReleased(*target.record);
    noteIfReleased(file);
    ++plan_.page.totals.files;
    plan_.page.totals.bytes += file.attributes.sizeBytes;
    if ((step_.options & kSyncsFiles) != 0 && file.isRegular()) noteIfUnsynced(file);
  }

  void visitDirectory(Level& level, const std::string& name, InodeRecord source, Named target) {
    if (!mayList(source) || !hasRoomBelow(name) ||
        (target.isDirectory() && !mayChange(*target.record)))
      return skip(name);
    Level below{.name = name, .isNew = !target.isDirectory()};
    if (below.isNew) {
      removeEntry(level, name, target);
      below.target.attributes.inode = copy(level.targetId(), name, source, TreeAction::kCopy);
      noteChange(level);
    } else {
      below.target = *std::move(target.record);
    }
    below.source = std::move(source);
    descend(std::move(below));
  }

  void leave(Level& parent, const Level& level) override {
    const InodeRecord& source = *level.source;
    // It may have changed since the page that entered it.
    plan_.page.totals.digest += hashOfStamp(source.attributes);
    if (!level.isNew && level.changes == 0 && isCloneOf(source, level.target)) return;
    addCostOfContents(source);
    add({.kind = TreeAction::kTakeAttributes,
         .directory = parent.targetId(),
         .source = source.attributes.inode,
         .inode = level.targetId(),
         .mtime = source.attributes.mtime});
  }

  bool isCloneOf(const InodeRecord& source, const InodeRecord& clone) {
    const auto fieldsOf = [](const Attributes& of) {
      return std::tuple(of.mode, of.uid, of.gid, of.sizeBytes, of.mtime);
    };
    const auto& present = clone.attributes;
    addCostOfContents(source);
    if (fieldsOf(clonedAttributes(user_.identity, source.attributes, present)) !=
            fieldsOf(present) ||
        source.attributes.device != present.device || source.target != clone.target ||
        clonedXattrs(view_, user_.identity, source.attributes.inode) !=
            xattrsOf(view_, present.inode))
      return false;
    return source.isRegular() ? haveSameData(view_, source, clone) : source.layout == clone.layout;
  }

  void replace(Level& level, const std::string& name, const InodeRecord& file,
               const Named& target) {
    removeEntry(level, name, target);
    const bool seals = (step_.options & kSealsFiles) != 0;
    copy(level.targetId(), name, file, seals ? TreeAction::kCopySealed : TreeAction::kCopy);
    noteChange(level);
  }

  static std::string scratchName(const InodeRecord& file) {
    return scratchNameOf(file.attributes.inode.value, file.attributes.ctime);
  }

  // The user could have moved anything to that name, such as another user's file.
  bool mayLinkClone(const InodeRecord& file) {
    if (!links_) return false;
    const Named present = find(*links_, scratchName(file));
    return !present.exists ||
           (present.record && !present.isDirectory() && user_.controls(present.record->attributes));
  }

  // The one clone of the file has a name in the scratch directory. It is sealed later, because a
  // sealed file gets no further names.
  void link(Level& level, const std::string& name, const InodeRecord& file, const Named& target) {
    const auto key = scratchName(file);
    const auto [known, isFirstName] = linked_.try_emplace(key);
    if (isFirstName) {
      const Named present = find(*links_, key);
      known->second = present.record ? present.record->attributes.inode
                                     : copy(step_.links, key, file, TreeAction::kCopy);
    }
    if (target.exists && target.record->attributes.inode == known->second) return;
    removeEntry(level, name, target);
    add({.kind = TreeAction::kLink,
         .directory = level.targetId(),
         .name = name,
         .inode = known->second});
    noteChange(level);
  }

  InodeId copy(InodeId directory, const std::string& name, const InodeRecord& source,
               TreeAction::Kind kind) {
    const InodeId inode = provisionalInode();
    addCostOfContents(source);
    add({.kind = kind,
         .directory = directory,
         .name = name,
         .source = source.attributes.inode,
         .inode = inode});
    return inode;
  }

  void removeEntry(Level& level, const std::string& name, const Named& target) {
    if (target.exists) addRemoval(level, name, target.record->attributes.inode);
  }

  void addCostOfContents(const InodeRecord& source) {
    const InodeId inode = source.attributes.inode;
    size_t bytes = view_.get(dataKey(inode)).value_or("").size();
    for (const auto& [name, value] : xattrsOf(view_, inode)) bytes += name.size() + value.size();
    addCost(bytes);
  }

  // A file that was closed without fsync may still be only in the memory of its OSSs.
  void noteIfUnsynced(const InodeRecord& file) {
    const Time changed = std::max(file.attributes.mtime, file.attributes.ctime);
    if (changed.seconds <= now_.seconds - kMayBeUnsyncedSeconds) return;
    auto layout = decodeLayoutOf(file);
    if (!striping::anyExists(layout)) return;
    layout.sharing |= 1;
    layout.source = layout.objectInode(file.attributes.inode);
    plan_.page.unsynced.push_back(striping::encodeLayout(layout));
  }

  const Time now_ = lastCommandTime(view_);
  std::optional<InodeRecord> links_;
  std::map<std::string, InodeId> linked_;
};

class SealWalk final : public TreeWalk {
 public:
  using TreeWalk::TreeWalk;

 private:
  Status admit(Level& top) override {
    return user_.controls(top.target.attributes) ? Status(Done{}) : Errno(EPERM);
  }

  bool mayEnter(const InodeRecord* /*source*/, const InodeRecord& target) const override {
    return user_.controls(target.attributes);
  }

  // A directory is sealed after all that is below it, so a sealed one needs no visit.
  void visit(Level& level, const std::string& name, Named /*source*/, Named target) override {
    if (target.record && isSealed(target.record->attributes)) return;
    if (!target.record || !user_.controls(target.record->attributes)) return skip(name);
    if (target.isDirectory()) return descend({.name = name, .target = *std::move(target.record)});
    seal(level, target.record->attributes.inode);
  }

  void leave(Level& parent, const Level& level) override { seal(parent, level.targetId()); }

  void seal(const Level& parent, InodeId inode) {
    add({.kind = TreeAction::kSeal, .directory = parent.targetId(), .inode = inode});
  }
};

}  // namespace

Result<TreePlan> planTreeCopy(const TreeWalk::Context& context) {
  auto plan = CopyWalk(context).run();
  if (plan && plan->page.cursor.empty())  // as leave() does for the other directories
    plan->page.totals.digest +=
        hashOfStamp(findInode(context.view, context.step.source)->attributes);
  return plan;
}

Result<TreePlan> planTreeSealing(const TreeWalk::Context& context) {
  return SealWalk(context).run();
}

}  // namespace trainfs::mds
