// The cluster map of one leader, with the version in which each part last changed. That is enough
// to compute the changes since any version, in memory that does not grow with the number of
// changes. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "protocol/map_update.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::mds {

class MapHistory {
 public:
  // A client that reconnects after more changes of OST addresses than this gets a whole map.
  static constexpr size_t kDigestsMax = 1024;

  // `initial` becomes version 1. Its OSTs and chains must be in ascending order.
  explicit MapHistory(ClusterMap initial);

  // Each of these makes a new version.
  void setOst(OstAddress ost);
  void setMdts(std::vector<MdtAddress> mdts);
  void setConfig(ClusterConfig config);
  void setFeatureLevel(FeatureLevel level);
  void setChains(std::vector<ChainRow> rows);  // adds or replaces them

  const ClusterMap& map() const { return map_; }
  const ChainRow* findChain(ChainId id) const;
  const OstAddress* findOst(uint32_t index) const;
  // The version in which that row, or the OST of a single copy, last changed; 0: there is none.
  uint64_t changedAt(ChainId id) const;
  // The rows that were added or replaced after that version.
  std::vector<ChainRow> chainsSince(uint64_t version) const;
  // Covers the OSTs apart from `active` and `dataTag`, which is what the store has of them. So
  // every leader computes the same digest. Never 0.
  uint64_t digest() const { return hashSum_ == 0 ? 1 : hashSum_; }
  // A version whose map had this digest.
  std::optional<uint64_t> findDigest(uint64_t digest) const;

  // The same for the chain table.
  uint64_t chainDigest() const { return chainHashSum_ == 0 ? 1 : chainHashSum_; }
  std::optional<uint64_t> findChainDigest(uint64_t digest) const;

  // Version 0 gives the whole map.
  MapChanges changesSince(uint64_t version) const { return changes(version, version, version); }
  // For a client that only has the OST addresses of that version, perhaps from another leader.
  MapChanges changesSinceAddresses(uint64_t version) const { return changes(version, 0, 0); }
  // For a client that has the OST addresses, the chains and the rest of three different versions.
  MapChanges changes(uint64_t addressesOf, uint64_t chainsOf, uint64_t restOf) const;
  // Of everything but OSTs and chains.
  bool hasOtherChangesSince(uint64_t version) const;
  MapChanges otherChangesSince(uint64_t version) const;

 private:
  struct OstVersions {
    uint64_t address = 1, state = 1;
  };
  struct Digest {
    uint64_t digest, version;
  };

  void record(std::deque<Digest>& digests, uint64_t digest) const;
  static std::optional<uint64_t> find(const std::deque<Digest>& digests, uint64_t digest);

  ClusterMap map_;
  std::vector<OstVersions> ostVersions_;  // parallel to map_.osts
  std::vector<uint64_t> chainVersions_;   // parallel to map_.chains
  uint64_t mdtsVersion_ = 1, configVersion_ = 1, chainsVersion_ = 1, levelVersion_ = 1;
  uint64_t hashSum_ = 0, chainHashSum_ = 0;
  std::deque<Digest> digests_, chainDigests_;  // the newest first
};

}  // namespace trainfs::mds
