// The grants that a mount with a restricted key has got from the MDS (auth/grants.h). The metadata
// side fills the table, and the data path reads it. Any thread.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <unordered_map>
#include <utility>
#include <vector>

#include "auth/grants.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::client {

// The MDS's reply to a request for grants. Either can be 0.
struct FetchedGrants {
  auth::Grant file = 0, objects = 0;
};

class GrantTable {
 public:
  // ---- for the data path ----
  // 0: there is none. Takes no lock while the table has never had a grant.
  auth::Grant find(InodeId file) const;
  // The file grant or object grant to send for an operation that needs one of the access bits
  // `anyOf`. It may be too weak.
  auth::Grant find(const ObjectId& object, uint8_t anyOf) const;
  // Asks the MDS for the file grant, and for the object grant unless the access is 0, and stores
  // them. Equal calls share a request. `done` runs exactly once, on any thread, and must not block.
  // EACCES: the MDS grants nothing.
  using Fetched = std::function<void(Status)>;
  void fetchObjects(const auth::ObjectAccess& wanted, Fetched done);
  void fetch(InodeId file, Fetched done) {
    fetchObjects(auth::ObjectAccess{file}, std::move(done));
  }

  // ---- for the metadata side ----
  using Source =
      std::function<void(const auth::ObjectAccess&, std::function<void(Result<FetchedGrants>)>)>;
  void setSource(Source source);
  // The table is bounded, but keeps the grants of pinned files, and does not replace them with
  // weaker ones: an open file stays usable after a chmod.
  void add(InodeId file, auth::Grant grant);
  // Object grants are never pinned: the MDS gives them again while the file is open. 0 removes one.
  void addObjects(const auth::ObjectAccess& objects, auth::Grant grant);
  void pin(InodeId file);
  void unpin(InodeId file);
  // A new session with that MDT makes its grants invalid.
  void forget(uint16_t mdt);

 private:
  static constexpr size_t kShards = 64;
  struct Pinned {
    auth::Grant grant = 0;
    uint32_t pins = 0;
  };
  struct ObjectsHash {
    size_t operator()(const auth::ObjectAccess& key) const {
      return std::hash<InodeId>{}(key.inode) + size_t{key.generation} * 4 + key.access;
    }
  };
  // The grants of some files. The mutex guards the rest.
  struct Shard {
    auth::Grant fileGrant(InodeId file) const;

    std::mutex mutex;
    std::unordered_map<InodeId, Pinned> pinned;
    std::unordered_map<InodeId, auth::Grant> others;
    std::unordered_map<auth::ObjectAccess, auth::Grant, ObjectsHash> objects;
    size_t hand = 0, objectsHand = 0;
  };
  Shard& shardOf(InodeId file) const { return shards_[std::hash<InodeId>{}(file) % kShards]; }

  std::atomic<bool> used_{false};
  // By MDT: it has given an object grant for writing, so its OSTs will refuse file grants for that.
  std::array<std::atomic<bool>, kMdtsMax> hasEras_{};
  mutable std::array<Shard, kShards> shards_;
  std::mutex fetchMutex_;
  Source source_;
  // Bounded by the requests and opens in flight.
  std::map<auth::ObjectAccess, std::vector<Fetched>> fetching_;
};

}  // namespace trainfs::client
