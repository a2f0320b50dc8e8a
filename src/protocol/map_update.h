// Changes to the cluster map, and their encoding in MapUpdate.changes (mds.capnp). Shared by the
// MDS and the client. Pure.
#pragma once

#include <kj/array.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "mds.capnp.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs {

struct MapChanges {
  std::string fsname;            // empty: unchanged
  std::vector<OstAddress> osts;  // new, or changed in more than `active`
  std::vector<uint32_t> up;      // other OSTs that are active now
  std::vector<uint32_t> down;    // other OSTs that are inactive now
  std::optional<std::vector<MdtAddress>> mdts;
  std::optional<ClusterConfig> config;
  FeatureLevel featureLevel = 0;
  std::vector<ChainRow> chains = {};  // new or changed publicRow()s, by ascending ID
  std::vector<uint64_t> upTags = {};  // OstAddress::dataTag for each of `up`; empty: all are 0
  friend bool operator==(const MapChanges&, const MapChanges&) = default;
};

kj::Array<kj::byte> encodeMapChanges(const MapChanges& changes);
// Throws kj::Exception if the bytes are malformed or exceed a limit.
MapChanges decodeMapChanges(kj::ArrayPtr<const kj::byte> bytes);

// The parts that whole maps have too. The lists must already have the right size.
void encodeOsts(const std::vector<OstAddress>& in, capnp::List<rpc::Ost>::Builder out);
void encodeMdts(const std::vector<MdtAddress>& in, capnp::List<rpc::Mdt>::Builder out);
void encodeChains(const std::vector<ChainRow>& in, capnp::List<capnp::Data>::Builder out);
std::vector<ChainRow> decodeChains(capnp::List<capnp::Data>::Reader in);
std::vector<OstAddress> decodeOsts(capnp::List<rpc::Ost>::Reader in);
std::vector<MdtAddress> decodeMdts(capnp::List<rpc::Mdt>::Reader in);

}  // namespace trainfs
