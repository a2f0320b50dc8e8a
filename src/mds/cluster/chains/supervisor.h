// MDT0's decisions about chains: when a member is dropped, admitted or replaced, and which chains
// are created. Pure: events and the time come in, changed rows go out. The caller stores them
// before anyone sees them. Only the rows survive a change of the leader. See
// docs/design/replication.md, and docs/design/parity.md for parity groups.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/chains/member_choice.h"
#include "mds/cluster/chains/table.h"
#include "mds/cluster/chains/transitions.h"
#include "striping/code_rule.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::mds::chains {

using Duration = std::chrono::nanoseconds;
using Instant = Duration;  // since any fixed moment in the past

inline constexpr Duration kBackOffFirst = std::chrono::milliseconds(500);
inline constexpr Duration kBackOffMax = std::chrono::seconds(64);
// Resignations are forgotten after this time. So many of them within it start a member move.
inline constexpr Duration kResignationMemory = std::chrono::minutes(10);
inline constexpr size_t kResignationsForMove = 5;
inline constexpr Duration kInterruptionPause = std::chrono::milliseconds(250);
inline constexpr uint32_t kMovesPerTargetMax = 4;
inline constexpr uint32_t kMembershipsMax = 32768;  // below chainsPerOstMax in oss.capnp
// The parity groups of one pool and code that spread its data. As many again may be created because
// none of these takes new objects.
inline constexpr size_t kSpreadGroupsMax = 8192;

// What the table of OSTs says about one.
struct OstFacts {
  bool registered = false;
  Instant leaseUntil{};
  bool lost = false;
  uint64_t totalBytes = 0, availableBytes = 0;
  bool diskFailed = false;
};

enum class ForceResult { kDone, kNoChain, kNoMember, kHasHead, kDown, kIsGroup };
enum class MoveResult { kStarted, kNoChain, kNoMember, kBusy, kBadTarget, kTooClose };

class Supervisor {
 public:
  // Every OST counts as holding a lease until `now + term`.
  Supervisor(ChainTable table, Duration term, std::function<uint64_t()> random, Instant now);

  // ---- inputs that take effect in the next step() ----

  void setConfig(ClusterConfig config);
  // `kind`: see kindOf().
  void want(const std::string& pool, uint32_t kind);
  void locate(uint32_t ost, const std::string& node, const std::string& rack);
  void observe(uint32_t ost, const OstFacts& facts, Instant now);

  // Call this several times a second. `settling`: OSTs are still expected back, so no chain is
  // created and no member is moved. Its work is limited; the next step continues.
  void step(Instant now, bool settling);

  // ---- events that take effect at once ----

  void registered(const Presence& presence, Instant now);
  void resignedAll(uint32_t ost, Instant now);
  // The OST is about to register without its data. False: the former holder may still be serving.
  bool wipe(uint32_t ost, Instant now);
  // Only from the OST's current registration.
  void report(uint32_t sender, const ChainReport& report, Instant now);
  ForceResult force(ChainId id, uint32_t ost, Instant now);
  // Adds the row, or replaces a suspended one (adoption.h).
  void adopt(ChainRow row, Instant now);
  // Starts a member move, unless the copies would be less well apart afterwards.
  MoveResult moveMember(ChainId id, uint32_t from, uint32_t to, Instant now);

  // ---- results ----

  const ChainTable& table() const { return table_; }
  std::vector<ChainRow> takeChanges() { return table_.takeChanges(); }
  // Why a rebuild that is due does not start; empty if none is held back.
  const std::string& heldBack() const { return heldBack_; }
  // Nothing if the OST is up and its disk works.
  std::optional<Instant> downSince(uint32_t ost) const;

 private:
  struct OstState {
    Site site;
    Presence presence;
    bool registered = false, resignedAll = false, leaseOver = false, lost = false;
    bool diskFailed = false;
    Instant since{};  // when it began or ceased to be healthy

    bool isUp() const { return registered && !resignedAll; }
    bool isHealthy() const { return isUp() && !diskFailed; }
    bool hasStopped() const { return leaseOver || resignedAll; }
  };
  struct Resignations {
    std::vector<Instant> times;  // the last kResignationsForMove, oldest first
    Duration backOff{};
  };
  struct Complaint {  // the last kUnreachable of a member that had an effect
    uint32_t suspect = 0;
    Instant at{};
  };
  // The verifiers with which a member served until it stopped without a fault.
  struct Departure {
    uint64_t ostVerifier = 0, chainVerifier = 0;
    friend bool operator==(const Departure&, const Departure&) = default;
  };
  struct ChainNotes {
    std::map<uint32_t, Departure> departures;       // by OST, until a serving member is registered
    std::map<uint32_t, Resignations> resignations;  // by OST
    std::map<uint32_t, Complaint> complaints;       // by sender
    std::optional<Instant> headlessSince;
    uint32_t interruptedEpoch = 0;
    Instant nextInterruption{};
    Instant searchedAt{};          // for the target of a move
    std::set<uint32_t> wipedOsts;  // while a parity group is suspended
  };
  struct DueMove {
    int margin = 0;
    Instant searchedAt{};
    uint32_t chain = 0, ost = 0;
    friend auto operator<=>(const DueMove&, const DueMove&) = default;
  };
  using Kind = std::pair<std::string, uint32_t>;                        // pool and kindOf()
  using SitesByPool = std::map<std::string, std::vector<const Site*>>;  // a cache

  struct GroupCensus;

  // supervisor.cc: the states of members
  OstState& stateOf(uint32_t ost);
  uint64_t newVerifier();
  void commit(const ChainRow& row);
  void settleChainsOf(uint32_t ost, Instant now);
  void settle(ChainRow& row, Instant now);
  bool dropStopped(ChainRow& row, ChainNotes& notes);
  bool dropFailedDisks(ChainRow& row);
  bool hasHealthyCopy(const ChainRow& row);
  bool findHead(ChainRow& row, ChainNotes& notes, Instant now);
  bool admitMembers(ChainRow& row, const ChainNotes& notes, Instant now);
  bool interrupt(ChainRow& row, ChainNotes& notes, Instant now);
  bool complain(ChainRow& row, uint32_t sender, uint32_t suspect, Instant now);
  void noteResignation(const ChainRow& row, uint32_t ost, Instant now);

  // supervisor_plans.cc: which OSTs are members
  PlacementRules rules() const;
  PlacementRules rulesFor(ChainId id) const;
  bool inMaintenance(uint32_t ost) const;
  const Pool* findPool(const std::string& name) const;
  std::vector<const Site*> sitesOf(const Pool* pool) const;
  Sites targetsFor(const ChainRow& row, SitesByPool& cache) const;
  std::vector<const Site*> sitesWithout(const ChainRow& row, uint32_t ost);
  uint64_t estimatedBytes(const ChainRow& row);
  void createChains();
  bool createChainsOf(const Kind& kind, size_t& budget);
  bool createChain(const Kind& kind, const Site& head, Sites candidates);
  void planMoves(Instant now);
  std::vector<DueMove> findDueMoves(Instant now);
  bool canMove(const ChainRow& row, const ChainMember& member);
  void addDrainMoves(std::vector<DueMove>& due);
  bool isDue(const ChainRow& row, const ChainMember& member, Instant now);
  bool rebuild(ChainRow& row, uint32_t from, Sites targets, Instant now);
  void improvePlacement(SitesByPool& cache, Instant now);
  std::vector<uint32_t> membersToImprove(const ChainRow& row);
  void improve(ChainRow& row, Sites targets, Instant now);
  void startMove(ChainRow& row, uint32_t from, uint32_t to, Instant now);

  // supervisor_groups.cc: the members of parity groups
  void settleGroup(ChainRow& row, Instant now);
  bool needsFailedDisk(const ChainRow& row, const ChainMember& member);
  bool admitToGroup(ChainRow& row, const ChainNotes& notes, Instant now);
  void finishGroupMoves(ChainRow& row);
  bool isFullTarget(const ChainMember& member);
  bool rebuildFragment(ChainRow& row, uint32_t from, Sites targets, Instant now);
  bool mayJoinGroup(const ChainRow& row, uint32_t fragment, const Site& site);

  // supervisor_new_groups.cc
  GroupCensus countGroups(const Kind& kind, Sites healthy,
                          const striping::GroupDraft<uint32_t>& empty) const;
  bool createGroupsOf(const Kind& kind, size_t& budget);
  std::vector<const Site*> chooseGroup(const Kind& kind, const Site& first, Sites candidates,
                                       striping::GroupDraft<uint32_t> draft,
                                       const SiteJudge& drawback) const;
  void createGroup(const Kind& kind, Sites sites);

  ChainTable table_;
  const Duration term_;
  const std::function<uint64_t()> random_;
  const Instant start_;
  ClusterConfig config_;
  std::map<uint32_t, OstState> osts_;
  std::map<std::string, uint32_t> placeNumbers_;  // of nodes and racks
  std::map<uint32_t, ChainNotes> notes_;          // by chain
  std::set<uint32_t> unsettled_;                  // chains that step() has to look at
  std::set<Kind> kinds_;                          // wanted, or in the table
  bool mayLackChains_ = true;
  Instant nextPlanning_{}, nextGroupCheck_{};
  uint32_t nextToImprove_ = 0;  // a chain ID
  std::string heldBack_;
};

}  // namespace trainfs::mds::chains
