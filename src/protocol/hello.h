// The first call on every connection to an MDS, and its version check. docs/formats/mds-rpc.md.
#pragma once

#include <cstdint>
#include <string>

#include "mds.capnp.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs {

// The version in the reply of an MDT with that floor. Programs that know no feature levels accept
// only the version of floor 0.
constexpr uint32_t protocolVersionAt(FeatureLevel floor) {
  return rpc::PROTOCOL_VERSION + floor;
}

inline auto makeHelloRequest(rpc::Mds::Client mds) {
  auto request = mds.helloRequest();
  request.setProtocolVersion(rpc::PROTOCOL_VERSION);
  request.setHighestLevel(kFeatureLevelMax);
  return request;
}

// Why this program cannot talk to the MDS that sent the reply. Empty if it can.
inline std::string protocolMismatch(rpc::Mds::HelloResults::Reader reply) {
  const uint32_t version = reply.getProtocolVersion();
  if (version >= protocolVersionAt(0) && version <= protocolVersionAt(kFeatureLevelMax)) return {};
  if (reply.getFloor() > kFeatureLevelMax)
    return "the file system requires feature level " + std::to_string(reply.getFloor()) +
           ", but this program supports only level " + std::to_string(kFeatureLevelMax) +
           "; upgrade trainfs on this node";
  return "the server uses protocol version " + std::to_string(version) + ", expected " +
         std::to_string(protocolVersionAt(0)) + " to " +
         std::to_string(protocolVersionAt(kFeatureLevelMax));
}

}  // namespace trainfs
