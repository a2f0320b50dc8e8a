// What MDT0 tells each OST about its chains (ChainUpdate in oss.capnp). It knows only rows that are
// stored. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "mds/base/condition.h"
#include "mds/cluster/map/cluster_map.h"
#include "oss.capnp.h"

namespace trainfs::mds {

class OstUpdates {
 public:
  explicit OstUpdates(const OstTable& osts) : osts_(osts) {}

  void setRows(std::span<const ChainRow> rows);
  // Takes the rates from the configuration.
  void setConfig(const ClusterConfig& config);
  // `listed`: the chains of which the OST stores objects.
  void registered(uint32_t ost, capnp::List<uint32_t>::Reader listed);

  uint64_t version(uint32_t ost) { return watches_[ost].version; }
  // After the OST's version has changed.
  kj::Promise<void> changed(uint32_t ost) { return watches_[ost].changed.wait(); }
  void encode(uint32_t ost, rpc::ChainUpdate::Builder out);

 private:
  struct Watch {
    uint64_t version = 1;
    std::set<uint32_t> chains;
    std::string host;  // of its last registration
    std::vector<uint16_t> ports;
    Condition changed;
  };
  struct Rates {
    uint64_t rebuildBytesPerSecond = 0, scrubBytesPerSecond = 0, scrubIntervalSeconds = 0;
    friend bool operator==(const Rates&, const Rates&) = default;
  };

  void touch(uint32_t ost);

  const OstTable& osts_;
  std::map<uint32_t, ChainRow> rows_;  // by ID
  std::map<uint32_t, Watch> watches_;  // by OST
  Rates rates_;
};

}  // namespace trainfs::mds
