#include "mds/server/access/mutation_check.h"

#include <sys/stat.h>

#include <algorithm>
#include <string_view>
#include <utility>
#include <variant>

#include "mds/cluster/placement/choices.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/server/access/change_rules.h"
#include "mds/state/namespace/held_directories.h"
#include "protocol/new_attributes.h"

namespace trainfs::mds {
namespace {

// How far a client's clock may be ahead when it reports an access time.
constexpr int64_t kAtimeSkewSeconds = 60;

// The name of the operation for the audit log, and its first inode.
std::pair<std::string_view, InodeId> auditSubjectOf(const Operation& op) {
  const Footprint footprint = footprintOf(op);
  if (op.index() < kClientOperationNames.size()) {
    const auto name = kClientOperationNames[op.index()];
    if (footprint.namesInode()) return {name, footprint.inode()};
    if (!footprint.entries().empty()) return {name, footprint.entries().front().directory};
  }
  return {"execute", kNoInode};
}

// The log returns the stored outcome whatever the operation is, but the MDS recalls and describes
// the inodes that the operation names. A create still has to open the file that it has made.
void replaceByHarmless(ChangeRequest& request) {
  const auto* create = std::get_if<CreateOp>(&request.op);
  if (create != nullptr && S_ISREG(create->mode) && create->opening != Opening::kNot) {
    request.op = CreateOp{.parent = kRootInode,
                          .mode = S_IFREG,
                          .writing = create->writing,
                          .opening = create->opening,
                          .unnamed = true};
  } else {
    request.op = AccessedOp{};
  }
}

}  // namespace

// ---- mutations ----

std::optional<int> MutationCheck::admit(ChangeRequest& request, bool isRepeated) {
  rights_.mapIdentity(request.identity);
  const auto verdict = judge(request);
  if (verdict.isAllowed()) return 0;
  if (isRepeated) {
    replaceByHarmless(request);
    return 0;
  }
  if (verdict.isUndecided()) return std::nullopt;
  const auto [action, inode] = auditSubjectOf(request.op);
  return rights_.refuse(action, inode, verdict);
}

Verdict MutationCheck::judge(ChangeRequest& request) {
  auto* accessed = std::get_if<AccessedOp>(&request.op);
  if (rights_.principal().key().readOnly)
    return accessed != nullptr ? Verdict{EROFS} : kReadOnlyKey;
  if (accessed != nullptr) return filterAccessed(*accessed);
  ChangeRules rules(inquiry_, request);
  auto verdict = inquiry_.decide([&] { return rules.check(); });
  if (verdict.isAllowed() && rules.remoteTarget())
    verdict = pinTarget(request, *rules.remoteTarget());
  if (verdict.isAllowed()) keepVictimOpen(request, rules.victim());
  return verdict;
}

// Inodes that the key cannot read are skipped, like those that no longer exist.
Verdict MutationCheck::filterAccessed(AccessedOp& op) {
  const Time now = rights_.service().parts.choices.now();
  bool isDecided = true;
  std::erase_if(op.files, [&](const Accessed& file) {
    InodeFacts facts;
    const auto verdict = inquiry_.decide([&] {
      return inquiry_.useData(file.inode, rights_.principal().caller(), auth::kGrantRead, facts);
    });
    isDecided = isDecided && !verdict.isUndecided();
    return verdict.isRefused();
  });
  for (auto& file : op.files)
    if (file.time.seconds > now.seconds + kAtimeSkewSeconds) file.time = now;
  return {isDecided ? 0 : Verdict::kUndecided};
}

// No local queue protects a name on another MDT. So the rename has to fail if the name no longer
// leads where it did for the check. After ESTALE, a client looks the names up again and retries.
Verdict MutationCheck::pinTarget(ChangeRequest& request, InodeId target) {
  auto& rename = std::get<RenameOp>(request.op);
  if (rename.meant != kNoInode && rename.meant != target) return {ESTALE};
  rename.meant = target;
  if (target != kNoInode) return {};
  if (rename.exchange) return {ENOENT};
  addedNoReplace_ |= !std::exchange(rename.noReplace, true);
  return {};
}

int MutationCheck::translate(int error) const {
  return addedNoReplace_ && error == EEXIST ? ESTALE : error;
}

// The client may have opened the file under a delegation. Other inodes in the list have no effect.
void MutationCheck::keepVictimOpen(ChangeRequest& request, InodeId victim) {
  const auto& keepOpen = request.keepOpen();
  if (victim == kNoInode || std::ranges::find(keepOpen, victim) == keepOpen.end()) return;
  inquiry_.decide([&] {
    InodeFacts facts;
    if (inquiry_.find(victim, facts).isAllowed())
      rights_.principal().noteOpen(victim, inquiry_.grantableByMode(facts) & auth::kGrantRead);
    return Verdict{};
  });
}

// ---- batches ----

bool MutationCheck::screen(std::vector<BatchedChange>& changes) {
  using Kind = BatchedChange::Kind;
  auto& principal = rights_.principal();
  batched_.clear();
  batchedHolds_.clear();
  for (auto& change : changes) {
    Identity identity{.uid = change.uid, .gid = change.gid};
    rights_.mapIdentity(identity);
    change.uid = identity.uid;
    change.gid = identity.gid;
    if (change.isMutation()) {
      const auto verdict = inquiry_.decide([&] {
        if (change.keepsInode()) return checkBatchedNames(change);
        return change.changesEntry() ? checkBatchedEntry(change)
                                     : checkBatchedAttributes(change, identity);
      });
      if (verdict.isAllowed()) {
        if (change.kind == Kind::kCreate) principal.noteOpen(change.inode, kGrantBoth);
        continue;
      }
      rights_.refuse("executeBatch", change.directory, verdict);
      change.directory = change.inode = kNoInode;
    } else if (change.kind == Kind::kReport) {
      const auto verdict = inquiry_.decide([&] { return checkBatchedReport(change.report); });
      if (verdict.isUndecided()) return false;
      if (rights_.refuse("executeBatch", change.report.inode, verdict) != 0) change.report = {};
    } else if (change.kind != Kind::kRelease && change.kind != Kind::kReturnHold) {
      change = {};
    }
  }
  for (const auto& change : changes)
    if (change.kind == Kind::kRelease) principal.noteReleased(change.inode);
  inquiry_.prefetch();
  return true;
}

bool MutationCheck::findBatched(InodeId inode, InodeFacts& facts) {
  const auto found = batched_.find(inode);
  if (found == batched_.end())
    return inquiry_.isHere(inode) && inquiry_.find(inode, facts).isAllowed();
  facts = found->second;
  return true;
}

// The callers have their replies already, and other clients may be waiting for the batch. So a hold
// counts like an open directory: only the directory's own permissions are checked again.
bool MutationCheck::findHeld(InodeId directory, InodeFacts& facts) {
  if (batchedHolds_.contains(directory)) return findBatched(directory, facts);
  auto& holds = rights_.service().parts.leases.holds();
  // A batch that is sent again may have returned the hold.
  if (!holds.isHeldBy(rights_.session().id, directory) || !findBatched(directory, facts))
    return false;
  if (inquiry_.reachByName(facts).isRefused()) holds.recall(directory);
  return true;
}

Verdict MutationCheck::mayChangeEntries(const BatchedChange& change, InodeId id, bool removes,
                                        InodeFacts& directory) {
  if (!findHeld(id, directory)) return {ENOLCK};

  // A change has no supplementary groups.
  const auto& key = rights_.principal().key();
  const bool isNobody = !key.user && change.uid == auth::kNobody;
  const Caller caller =
      isNobody ? Caller(key, {change.uid, change.gid}) : rights_.principal().caller();
  if (!caller.may(directory, kMayWrite | kMayExecute)) return kNoPermission;
  const bool isSticky = (directory.attributes.mode & S_ISVTX) != 0;
  return removes && isSticky && !caller.owns(directory.attributes) ? kNotTheOwner : Verdict{};
}

Verdict MutationCheck::checkBatchedEntry(const BatchedChange& change) {
  InodeFacts directory;
  const auto verdict = mayChangeEntries(change, change.directory, change.removesInode(), directory);
  if (!verdict.isAllowed() || change.removesInode()) return verdict;
  return checkBatchedCreate(change, directory.attributes);
}

// Only the owner may link a file in a batch. apply() checks that the session holds the directories
// of all its names, so the file is within the key's reach.
Verdict MutationCheck::checkBatchedNames(const BatchedChange& change) {
  using Kind = BatchedChange::Kind;
  InodeFacts directory;
  auto verdict = mayChangeEntries(change, change.directory, change.kind != Kind::kLink, directory);
  if (verdict.isAllowed() && change.kind == Kind::kRename)
    verdict = mayChangeEntries(change, change.otherDirectory, true, directory);
  if (!verdict.isAllowed()) return verdict;
  InodeFacts file;
  // If the batch is sent again, a later change may have removed the file.
  if (!findBatched(change.inode, file))
    return change.kind == Kind::kLink ? Verdict{ENOLCK} : verdict;
  if (change.kind == Kind::kLink) {
    const Caller caller(rights_.principal().key(), {change.uid, change.gid});
    return caller.owns(file.attributes) ? Verdict{} : kNotTheOwner;
  }
  if (S_ISDIR(file.attributes.mode)) return {EISDIR};
  file.parent = change.otherDirectory;
  batched_[change.inode] = std::move(file);
  return {};
}

// The MDS notes the inode as open, or as held, before it applies the change.
Verdict MutationCheck::checkBatchedCreate(const BatchedChange& change,
                                          const Attributes& directory) {
  using Kind = BatchedChange::Kind;
  if (!inquiry_.isReservedForSession(change.inode)) {
    InodeFacts file;
    const auto& holds = rights_.service().parts.leases.holds();
    const bool wasCreated = change.kind == Kind::kCreate && inquiry_.isHere(change.inode) &&
                            inquiry_.find(change.inode, file).isAllowed() &&
                            holds.isHeldBy(rights_.session().id, file.parent) &&
                            S_ISREG(file.attributes.mode);
    return wasCreated && inquiry_.grantableByMode(file) == kGrantBoth ? Verdict{} : Verdict{ENOLCK};
  }
  if (batched_.contains(change.inode)) return {ENOLCK};
  if (change.kind == Kind::kMkdir) {
    // A client keeps to the limit itself. The margin is for the holds that it is returning.
    const size_t holds = rights_.service().parts.leases.holds().countOf(rights_.session().id);
    if (holds >= 2 * kHoldsPerSessionMax) return {ENOLCK, "the session has too many holds"};
    batchedHolds_.insert(change.inode);
  }
  batched_[change.inode] = {.attributes = {.inode = change.inode,
                                           .mode = newInodeMode({.mode = change.mode()}, directory),
                                           .uid = change.uid,
                                           .gid = inheritedGroup(directory, change.gid)},
                            .parent = change.directory};
  return {};
}

// Only the owner may set anything in a batch. apply() checks the mask, and the inode's flags.
Verdict MutationCheck::checkBatchedAttributes(BatchedChange& change, const Identity& identity) {
  InodeFacts facts;
  if (!findHeld(change.directory, facts)) return {ENOLCK};
  if (change.inode != change.directory &&
      (!findBatched(change.inode, facts) || facts.parent != change.directory ||
       S_ISDIR(facts.attributes.mode)))
    return {ENOLCK};
  auto& inode = facts.attributes;
  if (!facts.acl.empty() || (inode.flags & kInodeMarks & ~kBypassesTrash) != 0) return {EINVAL};
  auto& set = change.attributes;
  const uint32_t uid = (set.mask & kSetUid) != 0 ? set.uid : inode.uid;
  const uint32_t gid = (set.mask & kSetGid) != 0 ? set.gid : inode.gid;
  const Caller caller(rights_.principal().key(), identity);
  if (!caller.owns(inode)) return kNotTheOwner;
  if (!caller.isRoot() && (uid != inode.uid || gid != inode.gid))
    return {EPERM, "only root may change the owner in a batch"};
  if (!caller.isInGroup(gid)) set.mode &= ~uint32_t{S_ISGID};
  inode.uid = uid;
  inode.gid = gid;
  if ((set.mask & kSetMode) != 0) inode.mode = (inode.mode & S_IFMT) | (set.mode & ALLPERMS);
  batched_[change.inode] = std::move(facts);
  return {};
}

// The reply describes the file even if the report fails. This waits only if the file is no longer
// open, as when the batch is sent again.
Verdict MutationCheck::checkBatchedReport(ReportOp& report) {
  const auto& caller = rights_.principal().caller();
  InodeFacts file;
  const auto verdict = inquiry_.useData(report.inode, caller, auth::kGrantWrite, file);
  if (verdict.isAllowed() && file.attributes.inode == report.inode)
    enforceKillPrivileges(report, file, caller);
  return verdict;
}

}  // namespace trainfs::mds
