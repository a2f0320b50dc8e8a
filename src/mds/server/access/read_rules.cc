#include "mds/server/access/read_rules.h"

#include <sys/stat.h>

#include "mds/state/namespace/moves.h"
#include "striping/move_token.h"

namespace trainfs::mds {

Verdict checkReachable(Inquiry& inquiry, InodeId inode) {
  InodeFacts facts;
  return inquiry.principal().key().needsGrants() ? inquiry.reach(inode, facts) : Verdict{};
}

Verdict checkData(Inquiry& inquiry, InodeId inode, uint8_t wanted) {
  const auto& principal = inquiry.principal();
  if (principal.key().readOnly) wanted &= auth::kGrantRead;
  if (wanted == 0) return kReadOnlyKey;
  if (!principal.key().needsGrants()) return {};
  InodeFacts facts;
  return inquiry.useData(inode, principal.caller(), wanted, facts);
}

// A client also reports open directories, which it may be unable to read.
Verdict checkOpen(Inquiry& inquiry, InodeId inode, bool writing, uint8_t& access) {
  access = 0;
  const auto& principal = inquiry.principal();
  if (writing && principal.key().readOnly) return kReadOnlyKey;
  if (!principal.key().needsGrants()) return {};
  InodeFacts facts;
  auto verdict = inquiry.reach(inode, facts);
  if (!verdict.isAllowed() || (!writing && !S_ISREG(facts.attributes.mode))) return verdict;
  access = writing ? auth::kGrantWrite : auth::kGrantRead;
  verdict = checkData(inquiry, inode, access);
  if (!verdict.isAllowed() || !writing) return verdict;
  const auto readable = checkData(inquiry, inode, auth::kGrantRead);
  if (readable.isAllowed()) access = kGrantBoth;
  return readable.isUndecided() ? readable : verdict;
}

Verdict checkGetxattr(Inquiry& inquiry, InodeId inode, std::string_view name) {
  if (!inquiry.principal().key().needsGrants()) return {};
  const auto& caller = inquiry.principal().caller();
  InodeFacts facts;
  if (const auto reached = inquiry.reach(inode, facts); !reached.isAllowed()) return reached;
  if (isHiddenXattr(caller, name)) return {ENODATA};
  return name.starts_with("user.") && !caller.may(facts, kMayRead) ? kNoPermission : Verdict{};
}

// flock(2) works on any descriptor. A record lock needs one of the matching mode.
Verdict checkLock(Inquiry& inquiry, const FileLock& lock) {
  if (lock.kind == LockKind::kWhole) return checkData(inquiry, lock.inode, kGrantBoth);
  const bool reads = lock.kind == LockKind::kRecord && lock.mode == LockMode::kShared;
  return checkData(inquiry, lock.inode, reads ? auth::kGrantRead : auth::kGrantWrite);
}

// A move that has begun can be finished or ended, like a write to an open file.
Verdict checkMove(Inquiry& inquiry, InodeId inode, uint64_t token) {
  const auto& principal = inquiry.principal();
  if (principal.key().readOnly) return kReadOnlyKey;
  const SessionId session = principal.session()->id;
  if (findMove(inquiry.view(), inode, session, token) ||
      findInterruptedMove(inquiry.view(), inode, session, token))
    return {};
  // Such a move is a part of a write, and the MDS chooses its target.
  if (isUnsharingToken(token)) return checkData(inquiry, inode, auth::kGrantWrite);
  InodeFacts file;
  auto verdict = inquiry.findHere(inode, file);
  if (!verdict.isAllowed()) return verdict;
  // An older client unshares with an ordinary move, also after an unlink, and retries on ESTALE.
  const bool isOpen = principal.openAccess(inquiry.view(), inode).has_value();
  if (!isOpen || file.attributes.links != 0) verdict = inquiry.reachByName(file);
  if (isOpen && verdict.isRefused()) return kNoPermission;
  if (!verdict.isAllowed() || !S_ISREG(file.attributes.mode)) return verdict;
  if (!principal.caller().owns(file.attributes)) return kNotTheOwner;
  return inquiry.grantableByMode(file) == kGrantBoth ? Verdict{} : kNoPermission;
}

// A client that gets no hold sends ordinary requests, which say more about their caller.
Verdict checkHold(Inquiry& inquiry, InodeId directory, const Identity* creator) {
  const auto& principal = inquiry.principal();
  if (principal.key().readOnly) return kReadOnlyKey;
  constexpr uint8_t kWanted = kMayWrite | kMayExecute;
  InodeFacts facts;
  const auto verdict = inquiry.useDirectoryHere(directory, principal.caller(), kWanted, facts);
  if (verdict.isAllowed() && (facts.attributes.flags & kUncharged) != 0) return {EPERM};
  if (!verdict.isAllowed() || principal.caller().isRoot()) return verdict;
  if ((facts.attributes.mode & S_ISVTX) != 0) return {EPERM};
  if (creator == nullptr) return {};
  Identity identity = *creator;
  mapIdentity(principal.key(), identity);
  return Caller(principal.key(), identity).may(facts, kWanted) ? Verdict{} : Verdict{EACCES};
}

}  // namespace trainfs::mds
