// A restricted key, and the files that its session has opened rightfully. Owned by the MDS event
// loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <unordered_map>

#include "auth/grants.h"
#include "auth/key_info.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/server/access/caller.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

inline constexpr uint8_t kGrantBoth = auth::kGrantRead | auth::kGrantWrite;

class Principal {
 public:
  // `session` outlives this. It is null while a new session is being opened.
  Principal(auth::PeerKey key, Session* session, Store& store);

  const auth::KeyInfo& key() const { return *key_; }
  // For requests without an identity.
  const Caller& caller() const { return caller_; }
  Session* session() const { return session_; }

  // 0 if the key needs no grants.
  auth::Grant sign(InodeId file, uint8_t access);
  auth::Grant signObjects(const auth::ObjectAccess& objects, auth::GrantEra era) {
    return signer_ ? signer_->signObjects(objects, era) : 0;
  }
  // The access that a file grant of this session gives.
  uint8_t verify(InodeId file, auth::Grant grant);

  // The access with which the session has the inode open, which may be 0. Nothing: it is not open.
  // Session::opens and the orphans in the store prove nothing, because the MDS also adds inodes to
  // them that the client has not opened.
  std::optional<uint8_t> openAccess(const View& view, InodeId inode) const;
  // The same without the write marks in the store, which may be older than the session's key.
  std::optional<uint8_t> notedAccess(InodeId inode) const;
  void noteOpen(InodeId inode, uint8_t access);
  void noteReleased(InodeId inode) { opens_.erase(inode); }
  // Drops the inodes that the MDS no longer keeps open for the session.
  void dropClosed();

 private:
  // How many closed files may accumulate: a client releases only those that it has reported.
  static constexpr size_t kClosedMax = 64 * 1024;

  auth::PeerKey key_;
  Caller caller_;
  Session* session_;
  Store& store_;
  std::optional<auth::GrantSigner> signer_;
  std::unordered_map<InodeId, uint8_t> opens_;
  size_t dropClosedAt_ = kOpensPerSessionMax + kClosedMax;
};

}  // namespace trainfs::mds
