// Asynchronous directory operations: a session takes the hold of a directory, and later sends what
// it has done there. Its callers already have their replies, so a change that fails does not stop
// the rest of its batch, and no quota refuses one. Only what could destroy a good file for it fails
// too: the later renames and links, and the unlinks after those.
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

#include "base/status_of.h"
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

using Kind = BatchedChange::Kind;

bool hasAllKinds(const View& view) {
  return featureLevels(view).level >= kLevelWriteBehind;
}

// The MDS has checked the quotas of the group and the project that the reserving directory passes
// on. Another held directory may use the number if it passes on the same ones.
bool mayUseNumber(const View& view, const Reservation& reserved, const BatchedChange& change) {
  if (reserved.directory == change.directory) return true;
  if (!hasAllKinds(view) || !holdsDirectory(view, reserved.session, change.directory)) return false;
  const auto from = findInode(view, reserved.directory);
  const auto to = findInode(view, change.directory);
  return from && to && inheritedProject(from->attributes) == inheritedProject(to->attributes) &&
         inheritedGroup(from->attributes, change.gid) == inheritedGroup(to->attributes, change.gid);
}

Status createReserved(const CreateOp& op, const Command& command, Txn& txn) {
  if (auto good = checkName(op.name); !good) return good;
  if (S_ISLNK(op.mode) && (op.target.empty() || op.target.find('\0') != std::string::npos))
    return Errno(EINVAL);
  auto parent = loadLinkedDirectory(txn, op.parent, op.name);
  if (!parent) return parent.error();
  auto key = newEntryKey(txn, *parent, op.name);
  if (key.errnoOrZero() == EEXIST) return key.error();
  if (S_ISDIR(op.mode) && parent->attributes.links >= kLinksMax) return Errno(EMLINK);
  if (!key) return key.error();
  // Quotas do not limit root.
  const Command asRoot{.identity = {.uid = 0, .gid = command.identity.gid}, .now = command.now};
  auto record = newInode(op, asRoot, txn, *parent);
  if (!record) return record.error();
  record->attributes.uid = command.identity.uid;
  keepUnchargedOnlyForRoot(txn, record->attributes);

  if (record->isDirectory()) parent->attributes.links++;
  linkNewInode(op, command, txn, *parent, *key, *std::move(record));
  logEntryChange(txn, command, creationType(op.mode), op, op.newInode);
  return Done{};
}

// The client has all its names in held directories, and knows what becomes of it.
bool isPlainFile(const Attributes& inode, uint32_t links) {
  return (S_ISREG(inode.mode) || S_ISLNK(inode.mode)) && inode.links == links &&
         (inode.flags & kInodeMarks) == 0;
}

// Applies the changes of one batch, each as if it were a command of its own.
class BatchRun {
 public:
  BatchRun(const BatchOp& op, const Command& command, Txn& txn)
      : op_(op), command_(command), txn_(txn) {}

  Outcome runAll() {
    for (const auto& change : op_.changes) {
      const int error = runOne(change).errnoOrZero();
      hasFailedToPublish_ |= error != 0 && change.publishes();
      // From a batch, ESTALE says that the session is over.
      if (outcome_.error == 0) outcome_.error = error == ESTALE ? EIO : error;
    }
    storeDeferred();
    return outcome_;
  }

 private:
  Status runOne(const BatchedChange& change) {
    if (change.needsWriteBehind() && featureLevels(txn_).level < change.featureLevel())
      return Errno(EOPNOTSUPP);
    if (dependsOnFailure(change)) return Errno(ECANCELED);
    if (!ignoresDeferred(change)) storeDeferred();
    switch (change.kind) {
      case Kind::kCreate:
      case Kind::kMkdir:
      case Kind::kSymlink:
        return create(change);
      case Kind::kRmdir:
        return rmdir(change);
      case Kind::kSetAttr:
        return setAttributes(change);
      case Kind::kUnlink:
        return unlink(change);
      case Kind::kRename:
        return rename(change);
      case Kind::kLink:
        return link(change);
      case Kind::kUnlinkExtra:
        return unlinkExtra(change);
      case Kind::kReport:
        return report(change);
      case Kind::kRelease:
        return release(change);
      case Kind::kReturnHold:
        endHold(txn_, command_.session, change.directory);
        return Done{};
    }
    return Errno(EINVAL);
  }

  bool dependsOnFailure(const BatchedChange& change) const {
    return change.publishes() ? outcome_.error != 0 : change.unlinksFile() && hasFailedToPublish_;
  }

  // These changes know of `numbers_` and `unstoredMarks_`, or read no such records.
  static bool ignoresDeferred(const BatchedChange& change) {
    return change.makesInode() || change.kind == Kind::kReport || change.kind == Kind::kRelease ||
           change.kind == Kind::kSetAttr || (change.publishes() && change.replaced == kNoInode);
  }

  void storeDeferred() {
    numbers_.store();
    for (const InodeId file : std::exchange(unstoredMarks_, {}))
      relate(txn_, Relation::kWriter, command_.session, file);
  }

  // No inode may have a later ctime than the MDS's clock.
  Command commandFor(const BatchedChange& change, Operation op) {
    Command command{.session = command_.session,
                    .identity = {.uid = change.uid, .gid = change.gid},
                    .now = command_.now,
                    .op = std::move(op)};
    if (!change.isMutation()) return command;
    command.trashing = command_.trashing.of(&change - op_.changes.data());
    if (change.time <= command_.now && change.time.nanoseconds < kNanosecondsPerSecond)
      command.now = change.time;
    else
      outcome_.value |= kRetimed;
    return command;
  }

  Status create(const BatchedChange& change) {
    auto reserved = numbers_.find(change.inode);
    if (!reserved || reserved->session != command_.session ||
        !mayUseNumber(txn_, *reserved, change))
      return Errno(ENOLCK);
    numbers_.use(change.inode);
    const bool isFile = change.kind == Kind::kCreate;
    const auto command =
        commandFor(change, CreateOp{.parent = change.directory,
                                    .name = change.name,
                                    .mode = change.mode(),
                                    .target = change.target,
                                    .writing = change.writing && !folds_,
                                    .newInode = change.inode,
                                    .layout = isFile ? std::move(reserved->layout) : Layout{}});
    const auto& op = std::get<CreateOp>(command.op);
    auto created = createReserved(op, command, txn_);
    if (!created && isFile && !findInode(txn_, change.inode))
      putGarbage(txn_, change.inode, op.layout);
    if (created && isFile && change.writing && folds_) unstoredMarks_.insert(change.inode);
    if (!created || change.kind != Kind::kMkdir) return created;
    return putHold(txn_, command_.session, change.inode, kNoInode, {});
  }

  // The inode that the change removes, if its name still leads there.
  Result<Attributes> victimOf(const BatchedChange& change) {
    if (!holdsDirectory(txn_, command_.session, change.directory)) return Errno(ENOLCK);
    const auto node = lookup(txn_, change.directory, change.name);
    if (!node) return node.error();
    if (node->attributes.inode != change.inode) return Errno(ESTALE);
    return node->attributes;
  }

  Holders holdersOf(InodeId inode) const {
    Holders holders;
    for (const auto& holder : op_.holders)
      if (holder.first == inode) holders.push_back(holder);
    return holders;
  }

  template <typename Op>
  Status remove(const BatchedChange& change) {
    Op op{.parent = change.directory, .name = change.name, .holders = holdersOf(change.inode)};
    return statusOf(runAny(commandFor(change, std::move(op)), txn_));
  }

  Status unlink(const BatchedChange& change) {
    const auto victim = victimOf(change);
    if (!victim) return victim.error();
    const bool isPlain = S_ISREG(victim->mode) || (S_ISLNK(victim->mode) && hasAllKinds(txn_));
    if (!isPlain || victim->links != 1) return Errno(ESTALE);
    return remove<UnlinkOp>(change);
  }

  // Both names must lead where the client saw them lead.
  Status rename(const BatchedChange& change) {
    const auto moved = victimOf(change);
    if (!moved) return moved.error();
    if (!holdsDirectory(txn_, command_.session, change.otherDirectory)) return Errno(ENOLCK);
    if (!isPlainFile(*moved, 1)) return Errno(ESTALE);
    if (change.replaced != kNoInode) {
      const auto target = lookup(txn_, change.otherDirectory, change.newName);
      if (!target) return target.error();
      if (target->attributes.inode != change.replaced || !isPlainFile(target->attributes, 1))
        return Errno(ESTALE);
    }
    RenameOp op{.parent = change.directory,
                .name = change.name,
                .newParent = change.otherDirectory,
                .newName = change.newName,
                .noReplace = change.replaced == kNoInode,
                .holders = holdersOf(change.replaced)};
    return statusOf(runAny(commandFor(change, std::move(op)), txn_));
  }

  Status link(const BatchedChange& change) {
    if (!holdsDirectory(txn_, command_.session, change.directory)) return Errno(ENOLCK);
    if (auto covered = checkNamesAreHeld(change.inode, 1); !covered) return covered;
    const LinkOp op{.inode = change.inode, .parent = change.directory, .name = change.name};
    return statusOf(runAny(commandFor(change, op), txn_));
  }

  // It never removes the last name, even if the link before it has failed.
  Status unlinkExtra(const BatchedChange& change) {
    if (const auto victim = victimOf(change); !victim) return victim.error();
    if (auto covered = checkNamesAreHeld(change.inode, 2); !covered) return covered;
    return remove<UnlinkOp>(change);
  }

  // Nothing is recalled for the new link count, so no other client may cache the file.
  Status checkNamesAreHeld(InodeId inode, uint32_t links) {
    const auto file = findInode(txn_, inode);
    if (!file || !isPlainFile(file->attributes, links)) return Errno(ESTALE);
    for (const InodeId directory : directoriesOf(txn_, inode))
      if (!holdsDirectory(txn_, command_.session, directory)) return Errno(ENOLCK);
    return Done{};
  }

  // The store never has a hold of a directory that is gone. The leader keeps its own until the
  // client returns it.
  Status rmdir(const BatchedChange& change) {
    if (const auto victim = victimOf(change); !victim) return victim.error();
    if (!holdsDirectory(txn_, command_.session, change.inode)) return Errno(ENOLCK);
    auto removed = remove<RmdirOp>(change);
    if (removed) endHold(txn_, command_.session, change.inode);
    return removed;
  }

  // Nothing is recalled for it, so the hold must cover the inode.
  Status setAttributes(const BatchedChange& change) {
    if (!holdsDirectory(txn_, command_.session, change.directory)) return Errno(ENOLCK);
    if ((change.attributes.mask & ~kBatchedAttributes) != 0) return Errno(EINVAL);
    if (change.inode != change.directory) {
      const auto file = findInode(txn_, change.inode);
      if (!file || file->isDirectory() || file->attributes.links != 1 ||
          file->parent != change.directory)
        return Errno(ESTALE);
    }
    SetAttrOp op = change.attributes;
    op.inode = change.inode;
    auto set = statusOf(runAny(commandFor(change, op), txn_));
    if (set && (op.mask & kSetSizeOrMtime) != 0) postdateSetting(change.inode);
    return set;
  }

  // Size recovery takes the mtime of an object that was written after `setAt`. The client's
  // estimate of the time lags, so the writes just before the change could undo it.
  void postdateSetting(InodeId inode) {
    auto file = findInode(txn_, inode);
    if (!file || !file->isRegular()) return;
    Time& setAt = file->attributes.setAt;
    setAt = setAt.seconds < command_.now.seconds - 1 ? Time{setAt.seconds + 1, setAt.nanoseconds}
                                                     : command_.now;
    putInode(txn_, *file);
  }

  // ESTALE is normal: the file was unlinked, or an earlier report was the last.
  Status report(const BatchedChange& change) {
    const InodeId file = change.report.inode;
    const auto result =
        unstoredMarks_.contains(file)
            ? applyReport(change.report, command_, txn_, [&] { unstoredMarks_.erase(file); })
            : run(change.report, command_, txn_);
    if (result && result->value == kSizeToBeAsked) outcome_.value |= kSizeToBeAsked;
    return result.errnoOrZero() == ESTALE ? Status(Done{}) : statusOf(result);
  }

  // After a last report, it usually finds nothing to release.
  Status release(const BatchedChange& change) {
    const auto command = commandFor(change, ReleaseOp{change.inode});
    if (unstoredMarks_.erase(change.inode) != 0) {
      logChange(txn_, command, {.type = ChangeType::kClose, .target = change.inode});
      return Done{};
    }
    const auto has = [&](Relation kind) {
      return related(txn_, kind, command.session, change.inode);
    };
    if (folds_ && !has(Relation::kWriter) && !has(Relation::kOrphan)) return Done{};
    return statusOf(runAny(command, txn_));
  }

  const BatchOp& op_;
  const Command& command_;
  Txn& txn_;
  // The result is the same without it, but the scrub also compares the replicas' writes.
  const bool folds_ = featureLevels(txn_).level >= kLevelSmallFiles;
  NumberUser numbers_{txn_};
  // Of new files. A file that is also closed in this batch never gets its write mark.
  std::set<InodeId> unstoredMarks_;
  Outcome outcome_;
  bool hasFailedToPublish_ = false;
};

bool isValidSeries(const LayoutSeries& series) {
  if (series.size() == 0 || series.first.components.empty() || series.first.isEncoded())
    return false;
  for (size_t i = 0; i < series.size(); ++i)
    if (!striping::checkLayout(series.at(i)).empty()) return false;
  return true;
}

}  // namespace

Result<Outcome> run(const HoldDirectoryOp& op, const Command& command, Txn& txn) {
  if (featureLevels(txn).level < op.featureLevel()) return Errno(EOPNOTSUPP);
  if (command.session == kMdsItself || (!op.moreChains.empty() && op.layouts.size() != 1))
    return Errno(EINVAL);
  std::vector<LayoutSeries> layouts;
  size_t count = 0;
  for (const auto& layout : op.layouts)
    count += layouts.emplace_back(LayoutSeries{layout, op.moreChains}).size();
  if (count > kNumbersPerGrantMax) return Errno(EINVAL);
  const auto directory = loadLinkedDirectory(txn, op.directory);
  if (!directory) return directory.error();
  if (!directory->stripes.empty()) return Errno(EXDEV);
  if (!layouts.empty()) {
    const InodeId next = nextInode(txn), end{op.first.value + count};
    if (op.first < next || !onSameMdt(op.first, next) || !onSameMdt(end, next) ||
        !std::ranges::all_of(layouts, isValidSeries))
      return Errno(EINVAL);
  }
  if (auto good = putHold(txn, command.session, op.directory, op.first, layouts); !good)
    return good.error();
  return Outcome{.inode = op.directory};
}

Result<Outcome> run(const BatchOp& op, const Command& command, Txn& txn) {
  if (command.session == kMdsItself || op.changes.size() > kBatchChangesMax) return Errno(EINVAL);
  return BatchRun(op, command, txn).runAll();
}

}  // namespace trainfs::mds
