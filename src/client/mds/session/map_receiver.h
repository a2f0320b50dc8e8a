// Turns the cluster maps and map updates of one MDT into lists of changed OSTs. It keeps no copy of
// the OSTs, so an update costs only what it contains. Belongs to the MDS thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "mds.capnp.h"
#include "protocol/map_update.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

class MapReceiver {
 public:
  explicit MapReceiver(uint16_t mdt) : mdt_(mdt) {}

  // Replaces decodeMapChanges(), so that the sessions of one process can share that work.
  using Decode = std::function<MapChanges(kj::ArrayPtr<const kj::byte>)>;
  void decodeWith(Decode decode) { decode_ = std::move(decode); }

  // For SessionRequest.mapDigest.
  uint64_t digest() const { return digest_; }
  // For SessionRequest.chainDigest.
  uint64_t chainDigest() const { return digest_ == 0 ? 0 : chainDigest_; }

  // The result lists only the OSTs and chains that changed. An OST that merely went up or down has
  // no field set but `index`, `active` and, if it is up, `dataTag`.
  // `version` is the one that this connection has delivered so far, or 0.
  // Throws if the update is malformed or does not apply; the next one must then be whole.
  ClusterMap take(rpc::MapUpdate::Reader update, uint64_t version);
  // From a server that sends no updates.
  ClusterMap take(rpc::ClusterMap::Reader map);

 private:
  const uint16_t mdt_;
  Decode decode_ = decodeMapChanges;
  uint64_t digest_ = 0;  // 0: only a whole update applies
  uint64_t chainDigest_ = 0;
  std::string fsname_;
  std::vector<MdtAddress> mdts_;
};

}  // namespace trainfs::client
