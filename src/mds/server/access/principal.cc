#include "mds/server/access/principal.h"

#include <algorithm>
#include <utility>

#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

Principal::Principal(auth::PeerKey key, Session* session, Store& store)
    : key_(std::move(key)), caller_(*key_), session_(session), store_(store) {
  if (session != nullptr && key_->needsGrants()) signer_.emplace(session->secret);
}

auth::Grant Principal::sign(InodeId file, uint8_t access) {
  if (key_->readOnly) access &= auth::kGrantRead;
  return signer_ ? signer_->sign(file, access) : 0;
}

uint8_t Principal::verify(InodeId file, auth::Grant grant) {
  return signer_ ? signer_->verify(file, grant) : 0;
}

std::optional<uint8_t> Principal::notedAccess(InodeId inode) const {
  const auto found = opens_.find(inode);
  return found == opens_.end() ? std::nullopt : std::optional(found->second);
}

std::optional<uint8_t> Principal::openAccess(const View& view, InodeId inode) const {
  const auto noted = notedAccess(inode);
  if (session_ == nullptr || (noted.value_or(0) & auth::kGrantWrite) != 0) return noted;
  const bool isMarked =
      session_->opens.contains(inode) && related(view, Relation::kWriter, session_->id, inode);
  if (!isMarked) return noted;
  return static_cast<uint8_t>(noted.value_or(0) | auth::kGrantWrite);
}

void Principal::noteOpen(InodeId inode, uint8_t access) {
  if (session_ == nullptr || !key_->needsGrants()) return;
  if (opens_.size() >= dropClosedAt_) dropClosed();
  opens_[inode] |= access;
}

void Principal::dropClosed() {
  const auto view = store_.snapshot();
  std::erase_if(opens_, [&](const auto& open) {
    return !session_->opens.contains(open.first) &&
           !related(*view, Relation::kOrphan, session_->id, open.first);
  });
  dropClosedAt_ = std::max(opens_.size(), kOpensPerSessionMax) + kClosedMax;
}

}  // namespace trainfs::mds
