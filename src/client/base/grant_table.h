// The grants that a mount with a restricted key has got from the MDS (auth/grants.h). The metadata
// side fills the table, and the data path reads it. Any thread.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "auth/grants.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::client {

class GrantTable {
 public:
  // ---- for the data path ----
  // 0: there is none. Takes no lock while the table has never had a grant.
  auth::Grant find(InodeId file) const;
  // Asks the MDS for the file's grant, and stores it. Calls for one file share a request. `done`
  // runs exactly once, on any thread, and must not block. EACCES: the MDS grants nothing.
  using Fetched = std::function<void(Status)>;
  void fetch(InodeId file, Fetched done);

  // ---- for the metadata side ----
  using Source = std::function<void(InodeId file, std::function<void(Result<auth::Grant>)>)>;
  void setSource(Source source);
  // The table is bounded, but keeps the grants of pinned files, and does not replace them with
  // weaker ones: an open file stays usable after a chmod.
  void add(InodeId file, auth::Grant grant);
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
  // The grants of some files. The mutex guards the rest.
  struct Shard {
    void keepUnpinned(InodeId file, auth::Grant grant);

    std::mutex mutex;
    std::unordered_map<InodeId, Pinned> pinned;
    std::unordered_map<InodeId, auth::Grant> others;
    size_t hand = 0;
  };
  Shard& shardOf(InodeId file) const { return shards_[std::hash<InodeId>{}(file) % kShards]; }

  std::atomic<bool> used_{false};
  mutable std::array<Shard, kShards> shards_;
  std::mutex fetchMutex_;
  Source source_;
  // Bounded by the requests and opens in flight.
  std::unordered_map<InodeId, std::vector<Fetched>> fetching_;
};

}  // namespace trainfs::client
