// The chain table on the leader of MDT0. It feeds the supervisor, stores what that decides in
// batches, and only then shows the rows to OSTs, clients and other MDTs. On other MDTs it does
// nothing. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "mds/base/condition.h"
#include "mds/base/statistics.h"
#include "mds/cluster/chains/adoption.h"
#include "mds/cluster/chains/supervisor.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/replication/ost_progress.h"
#include "mds/cluster/replication/ost_updates.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/state/settings/cluster_config.h"
#include "oss.capnp.h"

namespace trainfs::mds {

class ChainService {
 public:
  struct Parts {
    Store& store;
    OwnCommands& commands;
    OstTable& osts;
    kj::Timer& timer;
    const ServerOptions& options;
    Statistics& statistics;
  };
  explicit ChainService(const Parts& parts);

  // Runs as long as the server does.
  kj::Promise<void> run();
  // Resolves when everything that has been decided so far is stored and published.
  kj::Promise<void> flush();
  bool hasUnstored() const {
    return supervisor_.table().hasChanges() || batchesStored_ < batchesBegun_;
  }

  // ---- the registration of an OST, in this order ----

  // Lives as long as the registration is in progress.
  class Arrival {
   public:
    Arrival(ChainService& service, uint32_t ost)
        : arriving_(service.arriving_), entry_(arriving_.insert(ost)) {}
    ~Arrival() { arriving_.erase(entry_); }
    KJ_DISALLOW_COPY_AND_MOVE(Arrival);

   private:
    std::multiset<uint32_t>& arriving_;
    std::multiset<uint32_t>::iterator entry_;
  };
  // The store has just this registration, and no other one is in progress. With an Arrival.
  std::optional<OstRecord> findRepeated(const RegisterOstOp& op) const;
  // Before `op` is run, with an Arrival. If the target lacks what the OST has stored, its members
  // are marked as empty. EBUSY: the target must try again.
  // `hasLostChanges`: the caller knows that it does, although it has the right start number.
  kj::Promise<Refusal> prepare(RegisterOstOp op, bool hasLostChanges);
  // Right after OstTable::registered(), without suspending in between. The reply to the OST must
  // wait for flush().
  void registered(rpc::OstRegistration::Reader request);

  // ---- calls of an OST, in its current registration ----

  OstUpdates& updates() { return updates_; }
  void renewed(uint32_t ost, rpc::OstStats::Reader stats) { progress_.take(ost, stats); }
  void report(uint32_t ost, capnp::List<rpc::ChainReport>::Reader reports);
  kj::Promise<void> resignAll(uint32_t ost);

  // ---- for operators ----

  // See OstAdmin.forceChain in oss.capnp.
  kj::Promise<Refusal> force(ChainId chain, uint32_t ost);
  // See DrainService.moveMember in drain.capnp.
  kj::Promise<Refusal> moveMember(ChainId chain, uint32_t from, uint32_t to);
  // Of what has been decided, which may be ahead of the cluster map.
  const chains::ChainTable& table() const { return supervisor_.table(); }
  void encodeHeldBack(rpc::ReplicationStatus::Builder out) const;
  void encodeResyncs(ChainId first, ChainId last, rpc::ReplicationStatus::Builder out) const {
    progress_.encodeResyncs(first, last, out);
  }
  void encodeOstStatus(const std::vector<uint32_t>& indexes,
                       rpc::ReplicationStatus::Builder out) const;
  ChainCounts counts() const;

 private:
  chains::Instant now() const;
  std::string nameOf(uint32_t ost) const { return ostName(parts_.osts.map().fsname, ost); }
  bool lacksData(const RegisterOstOp& op, bool hasLostChanges) const;
  void locate(const Ost& ost);
  // `isComing`: its registration is on its way, so it keeps its place in its chains.
  void observe(const Ost& ost, bool isComing = false);
  void takeConfig();
  void step();
  kj::Promise<void> supervise();
  kj::Promise<void> storeChanges();
  void publish(std::vector<ChainRow> rows);

  Parts parts_;
  const bool isMdt0_;
  chains::Supervisor supervisor_;
  chains::Adoption adoption_;
  OstUpdates updates_;
  OstProgress progress_;
  std::multiset<uint32_t> arriving_;
  uint64_t configVersion_ = UINT64_MAX;  // that the supervisor has
  std::string loggedHeldBack_;
  uint64_t batchesBegun_ = 0, batchesStored_ = 0;
  Condition decided_, stored_;
};

}  // namespace trainfs::mds
