#include "mds/server/access/object_rules.h"

#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"

namespace trainfs::mds {
namespace {

std::optional<MoveRecord> moveOfSession(Inquiry& inquiry, InodeId file) {
  const Session* session = inquiry.principal().session();
  auto move = findMove(inquiry.view(), file);
  return move && session != nullptr && move->session == session->id ? move : std::nullopt;
}

bool mayWriteObjects(Inquiry& inquiry, const auth::ObjectAccess& wanted, uint8_t fileAccess) {
  const auto file = findInode(inquiry.view(), wanted.inode);
  if (!file) return inquiry.isReservedForSession(wanted.inode);
  if (!file->isRegular() || isSealed(file->attributes) ||
      (file->attributes.flags & kUncharged) != 0)
    return false;
  const auto layout = decodeLayoutOf(*file);
  if ((fileAccess & auth::kGrantWrite) != 0 && layout.generation == wanted.generation &&
      !layout.isShared())
    return true;
  const auto move = moveOfSession(inquiry, wanted.inode);
  return move && move->target.generation == wanted.generation;
}

// A mover reads its source and its target, even if its key may only write the file.
Verdict checkObjectRead(Inquiry& inquiry, const auth::ObjectAccess& wanted) {
  const auto ownMove = moveOfSession(inquiry, wanted.inode);
  if (ownMove && ownMove->target.generation == wanted.generation) return {};
  if (ownMove && ownMove->generation == wanted.generation) {
    const auto file = findInode(inquiry.view(), wanted.inode);
    if (file && file->isRegular() && decodeLayoutOf(*file).source == kNoInode) return {};
  }
  Verdict verdict = kNoPermission;
  for (const auto holder : holdersOfGeneration(inquiry.view(), wanted.inode, wanted.generation)) {
    uint8_t access = 0;
    const auto reached = inquiry.grantable(holder, access);
    if ((access & auth::kGrantRead) != 0 || moveOfSession(inquiry, holder)) return {};
    if (reached.isUndecided()) verdict = reached;
  }
  return verdict;
}

}  // namespace

// The era comes from the same view as the layout. So a grant of an era that began after a clone
// never covers that clone's objects.
Verdict grantObjects(Inquiry& inquiry, const auth::ObjectAccess& wanted, uint8_t fileAccess,
                     auth::Grant& grant) {
  grant = 0;
  const auth::GrantEra era = grantEra(inquiry.view());
  if (era == 0 || wanted.access == 0) return {};
  auto& principal = inquiry.principal();
  if (wanted.access == auth::kGrantWrite) {
    if (principal.key().readOnly) return kReadOnlyKey;
    if (!mayWriteObjects(inquiry, wanted, fileAccess)) return kNoPermission;
    inquiry.service().mayHaveWriteGrants = true;
  } else if ((fileAccess & auth::kGrantRead) != 0) {
    return {};
  } else if (const auto verdict = checkObjectRead(inquiry, wanted); !verdict.isAllowed()) {
    return verdict;
  }
  grant = principal.signObjects(wanted, era);
  return {};
}

}  // namespace trainfs::mds
