#include "mds/server/access/change_rules.h"

#include <dirent.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <variant>

#include "mds/state/model/seals.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "striping/directory_stripes.h"
#include "tiering/rules.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kMayChangeEntries = kMayWrite | kMayExecute;
constexpr uint32_t kSetIdBits = S_ISUID | S_ISGID;

constexpr uint32_t kMaskOfData = kSetSize | kGrowSize | kCutObjects;
// Write permission suffices for these too.
constexpr uint32_t kMaskOfTouch = kSetAtimeNow | kSetMtimeNow | kKillPrivileges;
constexpr uint32_t kMaskOfOwner =
    kSetMode | kSetUid | kSetGid | kSetAtime | kSetMtime | kSetFlags | kSetProject;

bool changesProject(const SetAttrOp& op, const Attributes& inode) {
  const bool changesInheritance =
      S_ISDIR(inode.mode) && ((op.flags ^ inode.flags) & FS_PROJINHERIT_FL) != 0;
  return ((op.mask & kSetProject) != 0 && op.project != inode.project) ||
         ((op.mask & kSetFlags) != 0 && changesInheritance);
}

// This is how a kernel clears the bits before a write or a truncation.
bool onlyClearsSetIdBits(const SetAttrOp& op, const Attributes& inode) {
  const uint32_t changed = (op.mode ^ inode.mode) & ALLPERMS;
  return (op.mask & kSetMode) != 0 && S_ISREG(inode.mode) && changed != 0 &&
         (changed & ~(inode.mode & kSetIdBits)) == 0;
}

// An administrator's unfinished snapshots and backups have the mark, and so do finished snapshots.
Verdict checkNotUncharged(const Attributes& inode) {
  if ((inode.flags & kUncharged) == 0) return {};
  return {protectionError(inode.flags), "it belongs to an administrator's snapshot or backup"};
}

bool isSafeToLink(const InodeFacts& file, const Caller& caller) {
  return caller.owns(file.attributes) ||
         (isLinkableByOthers(file.attributes.mode) && caller.may(file, kMayRead | kMayWrite));
}

}  // namespace

// A report can follow a chmod that came after the writes, and must not undo the owner's chmod.
void enforceKillPrivileges(ReportOp& report, const InodeFacts& file, const Caller& caller) {
  if (!caller.isChecked()) return;
  const bool wroteSinceChange = report.mtime == Time{}
                                    ? report.sizeBytes > file.attributes.sizeBytes
                                    : report.mtime > file.attributes.ctime;
  report.killPrivileges |= wroteSinceChange || caller.hasForeignPrivileges(file);
}

ChangeRules::ChangeRules(Inquiry& inquiry, ChangeRequest& request)
    : inquiry_(inquiry), request_(request), caller_(inquiry.principal().key(), request.identity) {}

Verdict ChangeRules::check() {
  remoteTarget_.reset();
  victim_ = kNoInode;
  return std::visit(
      [this](auto& op) -> Verdict {
        if constexpr (requires { this->check(op); }) {
          return this->check(op);
        } else {
          return {EPERM, "the operation is not available to restricted keys"};
        }
      },
      request_.op);
}

// ---- names ----

Verdict ChangeRules::findPlace(InodeId directory, const std::string& name, Place& place) {
  const auto usable = inquiry_.useDirectoryHere(directory, caller_, kMayExecute, place.directory);
  return usable.isAllowed() ? findEntryIn(name, place) : usable;
}

Verdict ChangeRules::findEntryIn(const std::string& name, Place& place) {
  if (const auto good = checkName(name); !good) return {good.error().code()};
  const auto record = loadDirectory(inquiry_.view(), place.directory.attributes.inode, name);
  if (!record) return {record.error().code()};
  if (const auto entry = findEntry(inquiry_.view(), *record, name)) place.entry = entry->record;
  return {};
}

Verdict ChangeRules::mayAddTo(const Place& place) const {
  if (const auto own = checkNotUncharged(place.directory.attributes); !own.isAllowed()) return own;
  if (caller_.may(place.directory, kMayChangeEntries)) return {};
  return place.entry ? Verdict{EEXIST} : kNoPermission;
}

// The name may be absent. It cannot appear before the mutation is applied, because the mutation is
// first in the queue of that name.
Verdict ChangeRules::mayRemoveFrom(const Place& place) {
  if (!caller_.may(place.directory, kMayChangeEntries)) return kNoPermission;
  if (const auto own = checkNotUncharged(place.directory.attributes); !own.isAllowed()) return own;
  const bool isSticky = isStickyFor(caller_, place.directory.attributes);
  if (!place.entry || (!isSticky && place.entry->type != DT_DIR)) return {};
  InodeFacts victim;
  if (const auto found = inquiry_.find(place.entry->inode, victim); !found.isAllowed())
    return found;
  if (!isSticky || caller_.owns(victim.attributes)) return checkNotUncharged(victim.attributes);
  return {EPERM, "the directory is sticky, and the entry belongs to another user"};
}

Verdict ChangeRules::mayChangeParentOf(const Place& place) {
  if (!caller_.isChecked() || !place.entry || place.entry->type != DT_DIR) return {};
  InodeFacts moved;
  if (const auto found = inquiry_.find(place.entry->inode, moved); !found.isAllowed()) return found;
  return caller_.may(moved, kMayWrite) ? Verdict{} : kNoPermission;
}

Verdict ChangeRules::check(CreateOp& op) {
  Place place;
  auto verdict = op.unnamed
                     ? inquiry_.useDirectoryHere(op.parent, caller_, kMayExecute, place.directory)
                     : findPlace(op.parent, op.name, place);
  if (verdict.isAllowed()) verdict = checkNotUncharged(place.directory.attributes);
  if (!verdict.isAllowed() || !caller_.isChecked()) return verdict;
  if (place.entry && !op.exclusive && S_ISREG(op.mode))
    return mayOpenExisting(op, place.entry->inode);
  if (verdict = mayAddTo(place); !verdict.isAllowed()) return verdict;
  if (S_ISCHR(op.mode) || S_ISBLK(op.mode)) return {EPERM, "the key may not create devices"};
  op.exclusive = true;  // it must not open a file that appears after this check
  return {};
}

Verdict ChangeRules::mayOpenExisting(CreateOp& op, InodeId inode) {
  if (!inquiry_.isHere(inode)) return {EEXIST};
  InodeFacts file;
  const uint8_t wanted = op.writing ? auth::kGrantWrite : auth::kGrantRead;
  const auto verdict = inquiry_.useData(inode, caller_, wanted, file);
  if (S_ISDIR(file.attributes.mode)) return {EISDIR};
  // Only Session.open clears the set-ID bits.
  const bool needsOpen = op.writing && inquiry_.principal().caller().hasForeignPrivileges(file);
  return verdict.isAllowed() && needsOpen ? Verdict{EEXIST} : verdict;
}

// An open file that has left the key's directory must not be linked back into it.
Verdict ChangeRules::check(const LinkOp& op) {
  Place place;
  auto verdict = findPlace(op.parent, op.name, place);
  InodeFacts file;
  if (verdict.isAllowed()) verdict = inquiry_.find(op.inode, file);
  if (!verdict.isAllowed()) return verdict;
  const bool isOwnOrphan =
      file.attributes.links == 0 && inquiry_.principal().openAccess(inquiry_.view(), op.inode);
  if (!isOwnOrphan) verdict = inquiry_.reachByName(file);
  if (verdict.isAllowed()) verdict = checkNotUncharged(file.attributes);
  if (verdict.isAllowed()) verdict = mayAddTo(place);
  if (!verdict.isAllowed() || isSafeToLink(file, caller_)) return verdict;
  if (place.entry) return {EEXIST};
  return {EPERM, "a hard link to another user's file needs read and write permission"};
}

Verdict ChangeRules::checkRemoval(InodeId directory, const std::string& name) {
  Place place;
  auto verdict = findPlace(directory, name, place);
  if (!verdict.isAllowed()) return verdict;
  verdict = mayRemoveFrom(place);
  if (!place.entry) return verdict.isRefused() ? Verdict{ENOENT} : verdict;
  if (inquiry_.isHere(place.entry->inode)) victim_ = place.entry->inode;
  return verdict;
}

Verdict ChangeRules::findRenameTarget(const RenameOp& op, Place& target) {
  auto verdict = inquiry_.useDirectory(op.newParent, caller_, kMayExecute, target.directory);
  if (verdict.isAllowed()) verdict = findEntryIn(op.newName, target);
  if (verdict.error != kNameIsElsewhere) return verdict;
  if (!caller_.isChecked() || !(op.exchange || isStickyFor(caller_, target.directory.attributes)))
    return {};
  verdict = inquiry_.findRemoteName(op.newParent, op.newName, target.entry);
  remoteTarget_ = target.entry ? target.entry->inode : kNoInode;
  return verdict;
}

Verdict ChangeRules::check(const RenameOp& op) {
  Place source;
  Place target;
  auto verdict = findPlace(op.parent, op.name, source);
  if (verdict.isAllowed()) verdict = findRenameTarget(op, target);
  if (!verdict.isAllowed()) return verdict;
  verdict = mayRemoveFrom(source);
  if (verdict.isAllowed()) verdict = mayRemoveFrom(target);
  if (op.parent != op.newParent) {
    if (verdict.isAllowed()) verdict = mayChangeParentOf(source);
    if (verdict.isAllowed() && op.exchange) verdict = mayChangeParentOf(target);
  }
  if (verdict.isRefused() && !source.entry) return {ENOENT};
  if (verdict.isRefused() && op.noReplace && target.entry) return {EEXIST};
  if (target.entry && !op.exchange && inquiry_.isHere(target.entry->inode))
    victim_ = target.entry->inode;
  return verdict;
}

// ---- attributes ----

// The copy of a striped directory on this MDT may show a former owner.
Verdict ChangeRules::reachForChange(InodeId inode, InodeFacts& facts) {
  return inquiry_.isHere(inode) ? inquiry_.reach(inode, facts) : Verdict{ESTALE};
}

// apply() checks the owner, and the leader that snapshots are unsealed from the top down.
Verdict ChangeRules::checkMarks(SetAttrOp& op, const Attributes& inode) const {
  if (featureLevels(inquiry_.view()).level < kLevelOwnedSnapshots) return {EINVAL};
  op.flags &= ~uint32_t{kSealedByTenant};  // from an earlier check of this request
  if (op.flags != kSealed && op.flags != kHasSnapshots && op.flags != kBypassesTrash)
    return {EPERM, "the key may not exempt a directory from quotas"};
  if (op.flags == kSealed && op.mask == kRemoveMarks && isSealed(inode) &&
      !mayUnseal(inode, request_.identity.uid, true))
    return {EPERM, "only its maker or an administrator may delete a snapshot"};
  if (op.flags == kSealed && op.mask == kAddMarks) op.flags |= kSealedByTenant;
  return checkNotUncharged(inode);
}

Verdict ChangeRules::checkOwnerChange(const SetAttrOp& op, const Attributes& inode) const {
  const auto given = [&](uint32_t bit, uint32_t id) {
    return (op.mask & bit) != 0 ? std::optional(id) : std::nullopt;
  };
  const auto rule = chownRule(caller_, inode, given(kSetUid, op.uid), given(kSetGid, op.gid));
  if (rule == ChownRule::kNeedsOwner) return kNotTheOwner;
  if (rule == ChownRule::kNeedsRoot) return {EPERM, "only root may change the owner"};
  if (rule != ChownRule::kAllowed) return {EPERM, "the user is not a member of that group"};
  const uint32_t protectedFlags = FS_IMMUTABLE_FL | FS_APPEND_FL;
  if ((op.mask & kSetFlags) != 0 && ((op.flags ^ inode.flags) & protectedFlags) != 0)
    return {EPERM, "the key may not change the immutable or append-only flag"};
  return {};
}

Verdict ChangeRules::check(SetAttrOp& op) {
  InodeFacts facts;
  auto verdict = reachForChange(op.inode, facts);
  if (!verdict.isAllowed()) return verdict;
  const auto& inode = facts.attributes;
  if (op.mask == kAddMarks || op.mask == kRemoveMarks) return checkMarks(op, inode);
  if (isSealed(inode)) return {EROFS, "it belongs to a snapshot"};
  if (verdict = checkNotUncharged(inode); !verdict.isAllowed()) return verdict;
  if ((op.mask & ~(kMaskOfData | kMaskOfTouch | kMaskOfOwner)) != 0) return {EINVAL};
  if (changesProject(op, inode)) return {EPERM, "the key may not change projects"};
  const bool changesData = (op.mask & kMaskOfData) != 0;
  if (changesData || ((op.mask & kMaskOfOwner) == 0 && !caller_.owns(inode)))
    verdict = inquiry_.useData(op.inode, caller_, auth::kGrantWrite, facts);
  if (!verdict.isAllowed() || !caller_.isChecked()) return verdict;

  if (changesData && onlyClearsSetIdBits(op, inode)) op.mask &= ~uint32_t{kSetMode};
  if ((op.mask & kMaskOfOwner) != 0) verdict = checkOwnerChange(op, inode);
  if (!verdict.isAllowed()) return verdict;
  if (!caller_.isInGroup((op.mask & kSetGid) != 0 ? op.gid : inode.gid))
    op.mode &= ~uint32_t{S_ISGID};
  if (changesData) {
    op.mask |= kKillPrivileges;
    op.mode &= ~kSetIdBits;
  }
  return {};
}

Verdict ChangeRules::checkXattr(InodeId inode, const std::string& name, const std::string& value) {
  InodeFacts facts;
  auto reached = reachForChange(inode, facts);
  if (reached.isAllowed()) reached = checkNotUncharged(facts.attributes);
  if (!reached.isAllowed() || !caller_.isChecked()) return reached;
  const auto& attributes = facts.attributes;
  if (name == kLayoutXattr && value.starts_with(tiering::kExpectedSizePrefix) &&
      S_ISREG(attributes.mode))
    return inquiry_.useData(inode, caller_, auth::kGrantWrite, facts);  // sent before a truncation
  // These two rules are stricter for a key than for a local user.
  if (name == kLayoutXattr || name == striping::kStripesXattr)
    return caller_.owns(attributes) ? Verdict{} : kNotTheOwner;
  if (!aclNamed(name) && !name.starts_with("user."))
    return {EPERM, "the key may change only user.* attributes"};
  const auto rule = xattrRule(caller_, attributes, name, kMayWrite);
  if (rule == XattrRule::kModeDecides)
    return caller_.may(facts, kMayWrite) ? Verdict{} : kNoPermission;
  if (rule == XattrRule::kNeedsOwner) return kNotTheOwner;
  return rule == XattrRule::kAllowed ? Verdict{} : Verdict{EPERM};
}

// ---- data ----

// A recall may be waiting for these requests, so they never wait for another MDT.
Verdict ChangeRules::checkWriter(InodeId inode, InodeFacts& facts) {
  if (!inquiry_.isHere(inode) || !inquiry_.find(inode, facts).isAllowed()) return {ESTALE};
  const auto open = inquiry_.principal().openAccess(inquiry_.view(), inode);
  if ((open.value_or(0) & auth::kGrantWrite) != 0) return {};
  return {ESTALE, "the session does not have the file open for writing"};
}

Verdict ChangeRules::check(ReportOp& op) {
  InodeFacts file;
  const auto verdict = checkWriter(op.inode, file);
  if (verdict.isAllowed()) enforceKillPrivileges(op, file, inquiry_.principal().caller());
  return verdict;
}

Verdict ChangeRules::check(WriteOp& op) {
  InodeFacts file;
  op.killPrivileges |= caller_.isChecked();
  return checkWriter(op.inode, file);
}

}  // namespace trainfs::mds
