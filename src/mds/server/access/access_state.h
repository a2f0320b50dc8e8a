// What the checks of all restricted sessions of one MDT share. Owned by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "auth/audit.h"
#include "mds/base/statistics.h"
#include "mds/server/access/access_service.h"
#include "mds/server/access/remote_inodes.h"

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

struct AccessService::State {
  State(const PolicyParts& parts, Peers peers) : parts(parts), remote(parts, std::move(peers)) {}

  // Audits and counts the verdict, unless it is an ordinary failure. Returns its errno.
  int refuse(const auth::Actor& actor, std::string_view action, InodeId inode,
             const Verdict& verdict) const;

  PolicyParts parts;
  RemoteInodes remote;
  SearchableDirectories searchable;
  Statistics* statistics = nullptr;  // null until a restricted session is served
};

}  // namespace trainfs::mds
