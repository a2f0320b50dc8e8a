// The cluster map as plain values: which OSTs and MDTs there are, and where. Each MDT makes one,
// versioned.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/cluster_config.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs {

inline constexpr size_t kOstPortsMax = 16;  // so an OSS has no more data workers

inline constexpr size_t kOstAddressesMax = 16;  // of one OSS, including OstAddress::host

struct OstAddress {
  uint32_t index = 0;
  std::string uuid;
  std::string host;             // numeric address or name
  std::vector<uint16_t> ports;  // 1 to kOstPortsMax, one per data worker; see workerOf() in bulk.h
  uint32_t chainVersion = 0;    // of the chain of this one OST
  bool active = false;
  std::string node, rack;  // where it is: what may fail together; empty: not told
  bool lost = false;       // an operator has declared its data gone; never together with `active`
  // Further hosts with the same ports, one for each network interface; fewer than kOstAddressesMax.
  std::vector<std::string> addresses = {};
  // In MDT0's map: a hash of the OST's verifier, so it changes when the OST may have lost data.
  // 0: the OST has not registered with this leader, or one of them is of an older release.
  uint64_t dataTag = 0;
  friend bool operator==(const OstAddress&, const OstAddress&) = default;
};

struct MdtAddress {
  uint16_t index = 0;
  std::vector<std::string> servers;  // HOST:PORT of its replicas
  bool active = false;
  friend bool operator==(const MdtAddress&, const MdtAddress&) = default;
};

struct ClusterMap {
  uint16_t mdt = 0;      // whose it is
  uint64_t version = 0;  // counts the changes since the MDT's present leader began
  std::string fsname;
  std::vector<OstAddress> osts;  // by index, ascending
  std::vector<MdtAddress> mdts;  // likewise; of MDT0's map only
  ClusterConfig config;          // in an update: version 0 unless it has changed
  FeatureLevel featureLevel = 0;  // in use, as this MDT knows it; it never decreases
  std::vector<ChainRow> chains = {};  // publicRow()s, by ascending ID
  uint64_t generation = 0;            // clients only: FileSystemId::generation of that MDT
  // Clients only: the MDT sends only the chains and OSTs that the client uses, of `ostCount` OSTs.
  bool isPartial = false;
  uint32_t ostCount = 0;
  const OstAddress* find(uint32_t index) const {
    for (auto& ost : osts)
      if (ost.index == index) return &ost;
    return nullptr;
  }
};

}  // namespace trainfs
