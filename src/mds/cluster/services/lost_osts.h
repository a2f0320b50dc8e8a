// Declares OSTs lost, and lets a new target take over the index of a lost one. The list of lost
// targets is part of the cluster configuration, so MDT0 changes it and the other MDTs follow.
// docs/formats/ost.md has the protocol. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/config_service.h"
#include "mds/readers/readers.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/store/store.h"
#include "oss.capnp.h"

namespace trainfs::mds {

class LostOsts {
 public:
  struct Parts {
    Store& store;
    OstTable& osts;
    ConfigService& config;
    kj::Timer& timer;
    const ServerOptions& options;
    Readers& readers;
  };
  explicit LostOsts(const Parts& parts);

  // See OstAdmin in oss.capnp.
  kj::Promise<Refusal> declareLost(uint32_t index);
  kj::Promise<Refusal> declareFound(uint32_t index);

  // A target that wants to register at the index of another.
  struct Candidate {
    uint32_t index = 0;
    std::string uuid;
  };
  // Works for about a second. No error: the candidate knows which objects are lost, and may
  // register. EBUSY: it has to call again. For other errors see OstRegistration.replaces.
  kj::Promise<Refusal> prepareReplacement(Candidate candidate, rpc::OssControl::Client control);
  // Call this when a target has registered at the index.
  void registered(uint32_t index) { scans_.erase(index); }

 private:
  // How far the inodes have been searched for a candidate. A new leader starts again.
  struct Scan {
    std::string uuid;
    FileCursor files;
    kj::TimePoint lastCall = kj::origin<kj::TimePoint>();
  };

  std::string nameOf(uint32_t index) const { return ostName(parts_.osts.map().fsname, index); }
  Refusal checkRequest(uint32_t index) const;
  Refusal checkLevel() const;
  bool mayBeServing(uint32_t index) const;
  kj::Promise<bool> responds(uint32_t index);
  kj::Promise<Refusal> addToConfig(uint32_t index);
  kj::Promise<Refusal> continueScan(Candidate candidate, rpc::OssControl::Client control);

  Parts parts_;
  const uint16_t mdt_;
  std::map<uint32_t, Scan> scans_;  // by index
};

}  // namespace trainfs::mds
