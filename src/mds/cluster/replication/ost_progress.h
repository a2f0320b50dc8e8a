// The progress of resyncs and scrubs, as the OSTs have last reported it to this leader of MDT0.
// Owned by the MDS event loop.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/state/store/store.h"
#include "oss.capnp.h"

namespace trainfs::mds {

class OstProgress {
 public:
  // See ResyncProgress in oss.capnp.
  struct Resync {
    uint32_t chain = 0, epoch = 0;
    uint64_t objectsDone = 0, objectsTotal = 0, bytesSent = 0;
    uint32_t seconds = 0;
    uint64_t objectsStuck = 0;
  };

  OstProgress(const OstTable& osts, Store& store) : osts_(osts), store_(store) {}

  void take(uint32_t ost, rpc::OstStats::Reader stats);
  // Those of the chains' current epochs, by ascending chain.
  std::vector<Resync> resyncs() const;
  void encodeResyncs(ChainId first, ChainId last, rpc::ReplicationStatus::Builder out) const;
  // Leaves out the corrupt objects that the OST has named and that only this MDT's trash has.
  void encodeScrub(uint32_t ost, rpc::OstReplication::Builder out) const;

 private:
  struct Scrub {
    bool running = false;
    int64_t startedSeconds = 0, finishedSeconds = 0;
    uint64_t objectsDone = 0, objectsTotal = 0, bytesDone = 0, repaired = 0, corrupt = 0;
    std::vector<std::string> corruptObjects;
  };

  static Resync sumOf(const std::map<uint32_t, Resync>& members);

  const OstTable& osts_;
  Store& store_;
  std::map<uint32_t, Resync> resyncs_;  // by chain
  // By parity group and OST, in the epoch of the group's entry in resyncs_, which is their sum.
  std::map<uint32_t, std::map<uint32_t, Resync>> rebuilds_;
  std::map<uint32_t, Scrub> scrubs_;  // by OST
};

}  // namespace trainfs::mds
