// Purges from the trash and restores from it, as the leader has planned and checked the permissions
// for. Each action is atomic.
#include <algorithm>
#include <set>

#include "base/status_of.h"
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "mds/state/namespace/trash/revival.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

class TrashActions {
 public:
  TrashActions(const TrashOp& op, const Command& command, Txn& txn)
      : op_(op), command_(command), txn_(txn), promised_(promisedRevivals(txn)) {}

  Status apply(const TrashAction& action) {
    if (action.restores()) return restore(action);
    if (action.kind == TrashAction::kSetMtime) return setMtime(action);
    const auto name = findRemovedName(txn_, action.removed);
    if (!name || promised_.contains(name->inode)) return Done{};
    if (action.kind == TrashAction::kPurgeIfEmpty && hasRemovedNames(txn_, name->inode))
      return Done{};
    if (action.kind == TrashAction::kForgetRestored && isRestoredWhole(name->inode))
      eraseRemovedName(txn_, action.removed, Leaving::kRestored);
    else if (action.kind >= TrashAction::kMarkRestored)
      markRestored(txn_, action.removed);
    else
      eraseRemovedName(
          txn_, action.removed,
          action.kind == TrashAction::kDestroy ? Leaving::kDestroyed : Leaving::kPurged);
    return Done{};
  }

 private:
  bool isRestoredWhole(InodeId directory) const {
    const auto notes = removalNotesOf(txn_, directory);
    return notes && !hasRemovedNames(txn_, directory) &&
           std::ranges::all_of(*notes, [](const RemovalNote& note) { return note.missed == 0; });
  }

  Status restore(const TrashAction& action) {
    const bool isFile = action.kind == TrashAction::kRestore;
    const auto source = findRestoreSource(txn_, action.source);
    if (!source || source->record.isDirectory() == isFile || promised_.contains(action.source) ||
        (isFile && !findRemovedName(txn_, action.removed)))
      return Errno(kTreeHasChanged);
    // An earlier action may have brought the file back under another of its names. The leader has
    // recalled only the inodes that it saw.
    if (source->wasRestored && !made_.contains(source->inode())) return Errno(kTreeHasChanged);
    const Status done =
        isFile && source->isLinked
            ? statusOf(run(LinkOp{source->inode(), action.directory, action.name}, command_, txn_))
            : create(action, source->record);
    const int error = done.errnoOrZero();
    if (error == ESTALE || error == ENOENT || error == EEXIST || error == kNameIsElsewhere)
      return Errno(kTreeHasChanged);
    if (done && isFile) eraseRemovedName(txn_, action.removed, Leaving::kRestored);
    return done;
  }

  Status create(const TrashAction& action, const InodeRecord& source) {
    if (auto good = checkName(action.name); !good) return good;
    auto parent = loadLinkedDirectory(txn_, action.directory, action.name);
    if (!parent) return parent.error();
    if (!source.stripes.empty()) return Errno(ESTALE);
    if (auto allowed = mayAddTo(*parent); !allowed) return allowed;
    if (source.isDirectory() && parent->attributes.links >= kLinksMax) return Errno(EMLINK);
    const auto key = newEntryKey(txn_, *parent, action.name);
    if (!key) return key.error();
    const RevivalPart part{.source = action.source,
                           .inode = action.inode,
                           .place = {action.directory, placeOfEntry(*key).place.cookie()},
                           .project = action.project,
                           .restorer = {command_.identity.uid, op_.keyId}};
    if (auto good = checkRevival(txn_, part, command_.now); !good) return good;

    revive(txn_, part, command_.now);
    made_.insert(action.inode);
    auto entry = entryFor(source);
    entry.inode = action.inode;
    txn_.put(*key, encodeEntry(entry));
    if (source.isDirectory()) ++parent->attributes.links;
    touchDirectory(txn_, *parent, command_.now);
    putInode(txn_, *parent);
    logChange(txn_, command_,
              {.type = creationType(source.attributes.mode),
               .target = action.inode,
               .parent = action.directory,
               .name = action.name});
    return Done{};
  }

  // A directory that has become immutable keeps its time.
  Status setMtime(const TrashAction& action) {
    const auto directory = findInode(txn_, action.inode);
    if (!directory || !directory->stripes.empty()) return Errno(kTreeHasChanged);
    (void)run(SetAttrOp{.inode = action.inode, .mask = kSetMtime, .mtime = action.mtime}, command_,
              txn_);
    return Done{};
  }

  const TrashOp& op_;
  const Command& command_;
  Txn& txn_;
  const std::set<InodeId> promised_;
  std::set<InodeId> made_;
};

}  // namespace

Result<Outcome> run(const TrashOp& op, const Command& command, Txn& txn) {
  if (featureLevels(txn).level < kLevelTrash) return Errno(EOPNOTSUPP);
  TrashActions actions(op, command, txn);
  for (const auto& action : op.actions)
    if (const auto done = actions.apply(action); !done) return done.error();
  return Outcome{};
}

}  // namespace trainfs::mds
