// Marks OSTs as draining, finds what is left on them, and removes them. The chain supervisor and
// trainfs-manager move the data. drain.capnp describes the methods. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/settings/cluster_config.h"
#include "protocol/drain_census.h"

namespace trainfs::mds {

class DrainService {
 public:
  using Osts = std::set<uint32_t>;
  struct Scanned {
    Refusal refusal = {};
    DrainCensus found = {};
    std::string next = {};
  };

  explicit DrainService(const PolicyParts& parts);
  // `vacate` starts to purge the files in the trash that have a single copy on an OST.
  void vacateTrashBy(std::function<void(uint32_t)> vacate) { vacateTrash_ = std::move(vacate); }

  kj::Promise<Refusal> moveMember(ChainId chain, uint32_t from, uint32_t to);
  kj::Promise<Refusal> drain(Osts osts, std::optional<DrainCensus> census);
  kj::Promise<Refusal> cancel(Osts osts);
  kj::Promise<Scanned> scan(Osts osts, uint64_t configVersion, std::string cursor,
                            bool sparesTrash);
  kj::Promise<Refusal> remove(Osts osts, uint64_t configVersion, std::set<uint16_t> scannedMdts);

 private:
  std::string nameOf(uint32_t ost) const;
  Refusal checkRequest(const Osts& osts) const;
  Refusal checkRemoval(const ClusterConfig& config, const Osts& osts) const;
  kj::Promise<void> dropEndedMoves();

  PolicyParts parts_;
  const bool isMdt0_;
  std::function<void(uint32_t)> vacateTrash_;
  // No drain has been cancelled in a later version of the configuration.
  uint64_t cancelledVersion_;
};

}  // namespace trainfs::mds
