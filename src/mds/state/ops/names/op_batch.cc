// Asynchronous directory operations: a session takes the hold of a directory, and later sends what
// it has done there. Its callers already have their replies, so a change that fails does not stop
// the rest of its batch, and no quota refuses one.
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/state/accounting/changelog.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

using Kind = BatchedChange::Kind;

Status createFile(const CreateOp& op, const Command& command, Txn& txn) {
  if (auto good = checkName(op.name); !good) return good;
  auto parent = loadLinkedDirectory(txn, op.parent, op.name);
  if (!parent) return parent.error();
  if (findEntry(txn, *parent, op.name)) return Errno(EEXIST);
  auto key = freeEntryKey(txn, *parent, op.name);
  if (!key) return key.error();
  // Quotas do not limit root.
  const Command asRoot{.identity = {.uid = 0, .gid = command.identity.gid}, .now = command.now};
  auto record = newInode(op, asRoot, txn, *parent);
  if (!record) return record.error();
  record->attributes.uid = command.identity.uid;
  keepUnchargedOnlyForRoot(txn, record->attributes);

  linkNewInode(op, command, txn, *parent, *key, *std::move(record));
  logEntryChange(txn, command, ChangeType::kCreate, op, op.newInode);
  return Done{};
}

// Applies the changes of one batch, each as if it were a command of its own.
class BatchRun {
 public:
  BatchRun(const BatchOp& op, const Command& command, Txn& txn)
      : op_(op), command_(command), txn_(txn) {}

  Outcome runAll() {
    for (const auto& change : op_.changes) {
      const int error = runOne(change).errnoOrZero();
      // From a batch, ESTALE says that the session is over.
      if (outcome_.error == 0) outcome_.error = error == ESTALE ? EIO : error;
    }
    return outcome_;
  }

 private:
  Status runOne(const BatchedChange& change) {
    switch (change.kind) {
      case Kind::kCreate:
        return create(change);
      case Kind::kUnlink:
        return unlink(change);
      case Kind::kReport:
        return report(change);
      case Kind::kRelease:
        return statusOf(runAny(commandFor(change, ReleaseOp{change.inode}), txn_));
      case Kind::kReturnHold:
        endHold(txn_, command_.session, change.directory);
        return Done{};
    }
    return Errno(EINVAL);
  }

  static Status statusOf(const Result<Outcome>& result) {
    return result ? Status(Done{}) : Status(result.error());
  }

  // No inode may have a later ctime than the MDS's clock.
  Command commandFor(const BatchedChange& change, Operation op) {
    Command command{.session = command_.session,
                    .identity = {.uid = change.uid, .gid = change.gid},
                    .now = command_.now,
                    .op = std::move(op)};
    if (!change.changesEntry()) return command;
    if (change.time <= command_.now && change.time.nanoseconds < kNanosecondsPerSecond)
      command.now = change.time;
    else
      outcome_.value |= kRetimed;
    return command;
  }

  Status create(const BatchedChange& change) {
    auto reserved = findReservation(txn_, change.inode);
    if (!reserved || reserved->session != command_.session ||
        reserved->directory != change.directory)
      return Errno(ENOLCK);
    txn_.erase(reservationKey(change.inode));
    const auto command =
        commandFor(change, CreateOp{.parent = change.directory,
                                    .name = change.name,
                                    .mode = S_IFREG | (change.permissions & ACCESSPERMS),
                                    .writing = change.writing,
                                    .newInode = change.inode,
                                    .layout = std::move(reserved->layout)});
    const auto& op = std::get<CreateOp>(command.op);
    auto created = createFile(op, command, txn_);
    if (!created && !findInode(txn_, change.inode)) putGarbage(txn_, change.inode, op.layout);
    return created;
  }

  Status unlink(const BatchedChange& change) {
    if (!holdsDirectory(txn_, command_.session, change.directory)) return Errno(ENOLCK);
    const auto node = lookup(txn_, change.directory, change.name);
    if (!node) return node.error();
    const auto& victim = node->attributes;
    if (victim.inode != change.inode || !S_ISREG(victim.mode) || victim.links != 1)
      return Errno(ESTALE);
    UnlinkOp op{.parent = change.directory, .name = change.name};
    for (const auto& holder : op_.holders)
      if (holder.first == change.inode) op.holders.push_back(holder);
    return statusOf(runAny(commandFor(change, std::move(op)), txn_));
  }

  // ESTALE is normal: the file was unlinked, or an earlier report was the last.
  Status report(const BatchedChange& change) {
    const auto result = run(change.report, command_, txn_);
    if (result && result->value == kSizeToBeAsked) outcome_.value |= kSizeToBeAsked;
    return result.errnoOrZero() == ESTALE ? Status(Done{}) : statusOf(result);
  }

  const BatchOp& op_;
  const Command& command_;
  Txn& txn_;
  Outcome outcome_;
};

}  // namespace

Result<Outcome> run(const HoldDirectoryOp& op, const Command& command, Txn& txn) {
  if (featureLevels(txn).level < kLevelAsyncDirops) return Errno(EOPNOTSUPP);
  if (command.session == kMdsItself || op.layouts.size() > kNumbersPerGrantMax)
    return Errno(EINVAL);
  const auto directory = loadLinkedDirectory(txn, op.directory);
  if (!directory) return directory.error();
  if (!directory->stripes.empty()) return Errno(EXDEV);
  if (!op.layouts.empty()) {
    const auto isInvalid = [](const Layout& layout) {
      return layout.components.empty() || !striping::checkLayout(layout).empty();
    };
    const InodeId next = nextInode(txn), end{op.first.value + op.layouts.size()};
    if (op.first < next || !onSameMdt(op.first, next) || !onSameMdt(end, next) ||
        std::ranges::any_of(op.layouts, isInvalid))
      return Errno(EINVAL);
  }
  if (auto good = putHold(txn, command.session, op.directory, op.first, op.layouts); !good)
    return good.error();
  return Outcome{.inode = op.directory};
}

Result<Outcome> run(const BatchOp& op, const Command& command, Txn& txn) {
  if (command.session == kMdsItself || op.changes.size() > kBatchChangesMax) return Errno(EINVAL);
  return BatchRun(op, command, txn).runAll();
}

}  // namespace trainfs::mds
