// The changes of one step through a tree, which the leader has planned and checked the permissions
// for. Each action is atomic. The first one that fails, or whose premise no longer holds, ends the
// command.
#include <dirent.h>
#include <sys/stat.h>

#include <utility>

#include "base/status_of.h"
#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/new_inode.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

Status statusOfTreeOutcome(const Result<Outcome>& outcome) {
  const int error = outcome.errnoOrZero();
  if (error == ESTALE || error == ENOENT || error == EEXIST) return Errno(kTreeHasChanged);
  return statusOf(outcome);
}

class TreeActions {
 public:
  TreeActions(const TreeOp& op, const Command& command, Txn& txn)
      : op_(op), command_(command), txn_(txn) {}

  Status apply(const TreeAction& action) {
    switch (action.kind) {
      case TreeAction::kCopy:
      case TreeAction::kCopySealed:
        return copy(action);
      case TreeAction::kLink:
        return statusOfTreeOutcome(
            run(LinkOp{action.inode, action.directory, action.name}, command_, txn_));
      case TreeAction::kRemove:
        return remove(action);
      case TreeAction::kTakeSeed:
        return takeSeed(action);
      case TreeAction::kTakeAttributes:
        return takeAttributes(action);
      case TreeAction::kSeal:
      case TreeAction::kUnseal:
        return changeSeal(action);
    }
    return Errno(EINVAL);
  }

 private:
  Status copy(const TreeAction& action) {
    auto source = findInode(txn_, action.source);
    auto parent = loadLinkedDirectory(txn_, action.directory, action.name);
    if (!source || !parent || findEntry(txn_, *parent, action.name) ||
        (source->isRegular() && isChanging(txn_, action.source)))
      return Errno(kTreeHasChanged);
    if (auto allowed = mayAddTo(*parent); !allowed) return allowed;
    if (source->isDirectory() && parent->attributes.links >= kLinksMax) return Errno(EMLINK);
    const auto key = freeEntryKey(txn_, *parent, action.name);
    if (!key) return key.error();
    // A directory is private until kTakeAttributes.
    const CreateOp create{
        .parent = action.directory,
        .mode = source->isDirectory() ? S_IFDIR | S_IRWXU : source->attributes.mode,
        .device = source->attributes.device,
        .target = source->target,
        .newInode = action.inode};
    auto clone = newInode(create, command_, txn_, *parent);
    if (!clone) return clone.error();
    Xattrs xattrs;
    if (source->isDirectory()) {
      clone->hashSeed = source->hashSeed;
      ++parent->attributes.links;
    } else {
      if (auto filled = fill(*clone, *source); !filled) return filled;
      xattrs = clonedXattrs(txn_, command_.identity, action.source);
      if (action.kind == TreeAction::kCopySealed)
        clone->attributes.flags |= sealBy(command_.identity.uid, op_.isRestricted);
    }
    txn_.put(*key, encodeEntry(entryFor(*clone)));
    addName(txn_, *clone, placeOfEntry(*key));
    putMadeInode(txn_, *clone, xattrs, command_.now);
    touchDirectory(txn_, *parent, command_.now);
    putInode(txn_, *parent);
    logChange(txn_, command_,
              {.type = creationType(create.mode),
               .target = action.inode,
               .parent = action.directory,
               .name = action.name});
    return Done{};
  }

  Status fill(InodeRecord& clone, InodeRecord& source) {
    clone.attributes = clonedAttributes(command_.identity, withAccessTime(txn_, source.attributes),
                                        clone.attributes);
    if (auto allowed = mayCharge(txn_, command_, nullptr, &clone.attributes); !allowed)
      return allowed;
    if (!source.isRegular()) return Done{};
    auto layout = decodeLayoutOf(source);
    if (auto allowed = mayShare(txn_, source.attributes.inode, layout); !allowed) return allowed;
    shareData(txn_, source, std::move(layout), clone, 0);
    return Done{};
  }

  Status remove(const TreeAction& action) {
    const auto parent = loadDirectory(txn_, action.directory, action.name);
    const auto entry = parent ? findEntry(txn_, *parent, action.name) : std::nullopt;
    if (!entry || entry->record.inode != action.inode) return Errno(kTreeHasChanged);
    Holders holders;
    for (const SessionId session : action.holders) holders.emplace_back(action.inode, session);
    const Command command{.session = command_.session,
                          .identity = command_.identity,
                          .now = command_.now,
                          .trashing = command_.trashing.of(&action - op_.actions.data())};
    const auto removed =
        entry->record.type == DT_DIR
            ? run(RmdirOp{action.directory, action.name, std::move(holders)}, command, txn_)
            : run(UnlinkOp{action.directory, action.name, std::move(holders)}, command, txn_);
    return removed ? Status(Done{}) : Errno(kTreeHasChanged);
  }

  // With one seed, both directories have their entries in the same order in the store.
  Status takeSeed(const TreeAction& action) {
    const auto source = findInode(txn_, action.source);
    auto target = findInode(txn_, action.inode);
    if (!source || !target || !target->stripes.empty() || !isEmpty(txn_, action.inode))
      return Errno(kTreeHasChanged);
    target->hashSeed = source->hashSeed;
    putInode(txn_, *target);
    return Done{};
  }

  Status takeAttributes(const TreeAction& action) {
    const auto source = findInode(txn_, action.source);
    auto target = findInode(txn_, action.inode);
    if (!source || !target || !target->stripes.empty()) return Errno(kTreeHasChanged);
    if (auto allowed = maySetXattrs(*target); !allowed) return allowed;
    auto& attributes = target->attributes;
    const auto before = attributes;
    attributes =
        clonedAttributes(command_.identity, withAccessTime(txn_, source->attributes), before);
    if (auto allowed = mayCharge(txn_, command_, &before, &attributes); !allowed) return allowed;
    eraseAccessTime(txn_, attributes);
    attributes.mtime = action.mtime;
    ++attributes.settings;
    attributes.setAt = command_.now;
    touch(txn_, attributes, command_.now);
    target->layout = source->layout;
    replaceXattrs(txn_, action.inode, clonedXattrs(txn_, command_.identity, action.source));
    charge(txn_, &before, &attributes, command_.now);
    putInode(txn_, *target);
    logChange(txn_, command_, {.type = ChangeType::kSetattr, .target = action.inode});
    return Done{};
  }

  Status changeSeal(const TreeAction& action) {
    const bool adds = action.kind == TreeAction::kSeal;
    const uint32_t maker = adds && op_.isRestricted ? kSealedByTenant : 0U;
    const SetAttrOp change{
        .inode = action.inode, .mask = adds ? kAddMarks : kRemoveMarks, .flags = kSealed | maker};
    return statusOfTreeOutcome(changeMarks(change, command_, txn_));
  }

  const TreeOp& op_;
  const Command& command_;
  Txn& txn_;
};

}  // namespace

Result<Outcome> run(const TreeOp& op, const Command& command, Txn& txn) {
  TreeActions actions(op, command, txn);
  for (const auto& action : op.actions)
    if (const auto done = actions.apply(action); !done) return done.error();
  return Outcome{};
}

}  // namespace trainfs::mds
