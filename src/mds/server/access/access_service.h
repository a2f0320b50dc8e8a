// Decides what the sessions of restricted keys may reach (docs/design/security.md). Owned by the
// MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "auth/audit.h"
#include "auth/key_info.h"
#include "mds/base/statistics.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/server/access/remote_inodes.h"
#include "trainfs/protocol/file_lock.h"
#include "trainfs/protocol/reclaim.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// A request sees each rename or change of permissions that another MDT applied this long before.
inline constexpr kj::Duration kAccessCacheLifetime = 1 * kj::SECONDS;

// The directories that a key is known to reach and search. Refusals are not cached.
class SearchableDirectories {
 public:
  static constexpr size_t kEntriesMax = 256 * 1024;  // then it starts over

  // The counter grows whenever a local mutation may have changed a verdict. Without one, nothing is
  // cached.
  void follow(const uint64_t& changes) { changes_ = &changes; }

  // Returns the time of the oldest fact that the verdict rests on.
  std::optional<kj::TimePoint> find(uint64_t key, InodeId directory) const {
    const auto found = entries_.find({key, directory});
    if (found == entries_.end() || found->second.changes != *changes_) return std::nullopt;
    return found->second.asOf;
  }
  void add(uint64_t key, InodeId directory, kj::TimePoint asOf) {
    if (changes_ == nullptr) return;
    if (entries_.size() >= kEntriesMax) entries_.clear();
    entries_.insert_or_assign({key, directory}, Entry{asOf, *changes_});
  }

 private:
  using Key = std::pair<uint64_t, InodeId>;
  struct Hash {
    size_t operator()(const Key& key) const { return key.first ^ std::hash<InodeId>{}(key.second); }
  };
  struct Entry {
    kj::TimePoint asOf;
    uint64_t changes;
  };

  const uint64_t* changes_ = nullptr;
  std::unordered_map<Key, Entry, Hash> entries_;
};

// What a client says it has when it opens or resumes a session.
struct SessionClaims {
  std::vector<OpenedFile> opens;
  std::vector<FileLock> locks;
  std::optional<Reclaim> reclaim;
};

class AccessService {
 public:
  AccessService(const PolicyParts& parts, RemoteInodes::Peers peers)
      : parts(parts), remote(parts, std::move(peers)) {}
  KJ_DISALLOW_COPY_AND_MOVE(AccessService);

  // Returns the claims that a restricted key is entitled to. `resumed` is null for a new session.
  kj::Promise<SessionClaims> vet(auth::PeerKey key, std::shared_ptr<Session> resumed,
                                 SessionClaims claims);
  // The directory at an absolute path, on whichever MDT. It follows no symbolic link (ELOOP).
  // ENOENT, ENOTDIR. EINVAL: the path has "..".
  kj::Promise<Result<InodeId>> resolveDirectory(std::string path);
  // Audits and counts the verdict, unless it is an ordinary failure. Returns its errno.
  int refuse(const auth::Actor& actor, std::string_view action, InodeId inode,
             const Verdict& verdict) const;

  // Shared by the checks of all restricted sessions of this MDT.
  PolicyParts parts;
  RemoteInodes remote;
  SearchableDirectories searchable;
  // A client may have got a write grant since the grant era last rose; see GrantEraService.
  bool mayHaveWriteGrants = false;
  Statistics* statistics = nullptr;  // null until a restricted session is served
};

}  // namespace trainfs::mds
