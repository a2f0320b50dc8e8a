// The OSTs of the cluster: who they are (from the store), whether they serve (from their leases),
// and how to reach them. Makes the cluster map that clients see and the space figures that
// placement works with. Owned by the MDS event loop.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/time.h>
#include <kj/timer.h>

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/base/condition.h"
#include "mds/base/options.h"
#include "mds/base/trash_amount.h"
#include "mds/cluster/map/map_history.h"
#include "mds/state/namespace/namespace.h"
#include "oss.capnp.h"
#include "striping/placement.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/protocol/connection_stats.h"

namespace trainfs::mds {

struct Ost {
  OstRecord record;
  Space reported;
  Space space;                  // the same, but `shownAsFree` counts as free
  TrashAmount trash;            // of all MDTs
  TrashAmount shownAsFree;      // also what has left the trash since the last report
  uint64_t reports = 0;         // how often it has reported `space` to this leader
  ConnectionStats connections;  // of its OSS, as of the last renewal
  bool active = false;
  bool awaited = false;  // known from the store, not back yet, and not given up
  bool lost = false;     // the configuration lists the target of `record` as lost
  kj::Maybe<rpc::OssControl::Client> control;  // there while the OST is active
  // Until then the OST may go on serving the sessions that it knows, whether we reach it or not.
  kj::TimePoint leaseUntil = kj::origin<kj::TimePoint>();
  // It stays active this much longer, because its OSS and another have lately been slow.
  kj::Duration grace = 0 * kj::SECONDS;
  kj::TimePoint lateAt = kj::origin<kj::TimePoint>();  // when its lease was last found overdue
  bool hasExpired = false;    // that is why it is inactive
  bool isArriving = false;    // it has no reply to its registration yet, and so cannot renew
  uint64_t registration = 0;  // which of its registrations is the valid one
  uint64_t server = 0;        // OstRegistration.server of that registration
  std::vector<std::string> addresses;  // OstAddress::addresses of that registration; not stored
  uint64_t dataTag = 0;                // likewise
  std::string diskFault;               // as its OSS has last reported it; not stored

  bool isWritable() const { return active && diskFault.empty(); }
  striping::OstSpace placementSpace() const;
};

class OstTable {
 public:
  // Every OST in the store may still hold a lease of this server's former run.
  OstTable(const View& view, kj::Timer& timer, const ServerOptions& options);

  // A registration that is in the store now. Returns its number, which renew and lost have to give.
  uint64_t registered(OstRecord record, rpc::OssControl::Client control, Space space,
                      uint64_t server = 0, std::vector<std::string> addresses = {},
                      uint64_t verifier = 0);
  // From registered() to the reply, during which the lease does not expire.
  void holdLease(uint32_t index) { osts_.at(index).isArriving = true; }
  void releaseLease(uint32_t index, uint64_t registration);
  // False: this registration is over, the OST must register again.
  bool renew(uint32_t index, uint64_t registration, Space space);
  // The same for a report that renews no lease.
  bool measured(uint32_t index, uint64_t registration, Space space);
  // What the trash takes on each OST. It takes nothing on those that are missing.
  void setTrash(const std::map<uint32_t, TrashAmount>& amounts);
  void setConnections(uint32_t index, ConnectionStats stats) {
    osts_.at(index).connections = stats;
  }
  // Empty: the disk works.
  void setDiskFault(uint32_t index, std::string_view fault);
  void lost(uint32_t index, uint64_t registration, const char* why);
  // Takes leases that ran out, and gives up waiting for those that are away. Now and then.
  // `stalled`: how long this server could not take renewals since the last call.
  void expire(kj::Duration stalled);

  const Ost* find(uint32_t index) const;
  // It has not registered with this leader, but others still do, so it may be queued behind them.
  bool isExpected(const Ost& ost) const {
    return expectsOsts_ && ost.registration == 0 && !ost.lost;
  }
  // An operator has declared its data gone. changed(index) resolves when that happens.
  bool isLost(uint32_t index) const {
    const auto* ost = find(index);
    return ost != nullptr && ost->lost;
  }
  // This very target is registered at another place, and may be served there until its lease is
  // over: two copies of one target must never serve at the same time.
  bool servedElsewhere(const OstRecord& record) const;
  // Nothing while the OST is away.
  kj::Maybe<rpc::OssControl::Client> control(uint32_t index);
  const std::map<uint32_t, Ost>& all() const { return osts_; }

  uint64_t version() const { return map().version; }
  void setMdts(std::vector<MdtAddress> mdts);  // for the map
  void setConfig(ClusterConfig config);
  const ClusterConfig& config() const { return map().config; }
  void setFeatureLevel(FeatureLevel level);
  const ClusterMap& map() const { return history_.map(); }
  const MapHistory& history() const { return history_; }

  // The public row of a replicated chain, valid until the rows change; null if it is unknown. An MDT
  // other than 0 learns a row some time after MDT0 has stored it.
  const ChainRow* chain(ChainId id) const { return history_.findChain(id); }
  // Adds or replaces these rows in one new version of the map. Ignores what is not public.
  // It publishes `verifier` as it is, so the caller must have replaced the secret by its data tag.
  void setChains(std::vector<ChainRow> rows);
  // After that chain's row has changed. For an unknown chain: after any change of the map.
  kj::Promise<void> chainChanged(ChainId id);
  // Placement needs such chains; `pool` is empty for all OSTs. MDT0 creates them as far as the OSTs
  // allow it, now or later. Cheap to repeat. `kind`: the copies, or the top byte of a group's ID.
  void wantChains(const std::string& pool, uint32_t kind) const;
  using ChainKind = std::pair<std::string, uint32_t>;  // pool and kind
  const std::set<ChainKind>& wantedChains() const { return wantedChains_; }
  // After wantedChains() has grown.
  kj::Promise<void> wantedChainsChanged() { return wantedChainsChanged_.wait(); }

  std::vector<striping::OstSpace> space() const;
  // Grows when placement must call space() again: at once if the map changes or an OST becomes full
  // or usable, and otherwise after a sixteenth of the OSTs have reported their space.
  uint64_t spaceVersion() const { return spaceVersion_; }
  // The bytes and inodes of all active OSTs.
  const Space& totalSpace() const { return totalSpace_; }
  // Placement should wait for placementChanged() and look again: no OST serves, or one that this
  // server's former run knew has not come back yet and still may: within a lease term, or moments
  // after most of the others. Without waiting, files made right after a restart would crowd onto
  // the first OST that is back, or be told ENOSPC.
  bool settling() const { return awaited_ != 0 || active_ == 0; }

  // After every new map version.
  void onChange(std::function<void()> changed) { onChange_ = std::move(changed); }
  kj::Promise<void> changed() { return changed_.wait(); }
  // After that OST has registered, gone down, or been declared lost or found.
  kj::Promise<void> changed(uint32_t index);
  // After a change that leaves the table not settling.
  kj::Promise<void> placementChanged() { return placementChanged_.wait(); }

 private:
  // Those that serve find a new leader at about the same time.
  static constexpr kj::Duration kLastOneMax = 2 * kj::SECONDS;
  // In lease durations: the limits of Ost::grace and isExpected(), and how long a grace lasts.
  static constexpr int64_t kGraceTermsMax = 3, kExpectedTermsMax = 6, kGraceMemoryTerms = 30;
  struct LateServer {
    uint64_t server = 0;  // 0: none
    kj::TimePoint at = kj::origin<kj::TimePoint>();
  };
  void expireLease(Ost& ost, kj::Duration stalled);
  void setState(Ost& ost, bool active, const Space& space);
  void updateSpace(Ost& ost, bool active);
  void ostChanged(const Ost& ost);
  void deactivate(Ost& ost, const char* why);
  void setLost(Ost& ost, bool lost);
  void newVersion();

  kj::Timer& timer_;
  const kj::Duration term_;
  std::map<uint32_t, Ost> osts_;
  MapHistory history_;
  size_t active_ = 0, awaited_ = 0;  // OSTs
  Space totalSpace_;
  uint64_t spaceVersion_ = 1;
  size_t spaceReports_ = 0;  // since a report last raised spaceVersion_
  uint64_t registrations_ = 0;
  kj::TimePoint lastRegistration_ = kj::origin<kj::TimePoint>();
  const kj::TimePoint began_ = timer_.now();
  kj::TimePoint expectedUntil_ = began_ + term_;
  bool expectsOsts_ = true;
  LateServer lastLate_, otherLate_;  // the last two OSSs that had an overdue lease
  std::function<void()> onChange_ = [] {};
  Condition changed_, placementChanged_;
  std::map<uint32_t, Condition> ostChanged_;    // of known OSTs
  std::map<uint32_t, Condition> chainChanged_;  // of known chains, while they are awaited
  // Requests to MDT0, not part of what the table says.
  mutable std::set<ChainKind> wantedChains_;
  mutable Condition wantedChainsChanged_;
};

// Lustre's name, for messages: "trainfs-OST0003".
std::string ostName(const std::string& fsname, uint32_t index);

}  // namespace trainfs::mds
