// Chooses chains by pool, tier and free space. It caches a striping::Placer or ChainPlacer for each
// kind of request, so a choice costs O(stripes). Owned by the MDS event loop, through Choices. See
// docs/design/placement.md.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "striping/chain_placement.h"
#include "striping/space_ledger.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// Null stands for all OSTs.
bool isInPool(const Pool* pool, uint32_t ost);
std::string nameOfPool(const Pool* pool);
std::string describePool(const Pool* pool);  // "pool 'x'" or "the file system"
// Null if there is no such pool, or it is empty.
const Pool* usablePool(const ClusterConfig& config, const std::string& name);
// Where data goes when the pool is full: the other pools of its tier, then colder, then warmer
// ones.
std::vector<const Pool*> spillPools(const ClusterConfig& config, const Pool* pool);

// Rounded up, for messages: "1.5 GiB".
std::string describeBytes(uint64_t bytes);

class Placers {
 public:
  // Which OSTs a choice may use. Each includes the ones before.
  enum class Reach : uint8_t {
    kRoomy,         // not nearly full, counting what has been promised
    kAboveReserve,  // writers that keep the spill reserve can write there
    kAny,           // see striping::isUsable()
  };
  struct Request {
    const Component& component;
    const Pool* pool = nullptr;  // in place of the component's
    uint32_t copies = 1;
    std::string_view node;  // of the writer, or empty
  };
  struct Choice {
    std::vector<ChainId> chains;
    const Pool* pool = nullptr;
  };

  Placers(const OstTable& osts, std::function<Time()> wallClock, uint64_t firstTurn);

  // For a new component: in its pool or, if that is full, in another tier. Counts the new objects.
  // Errors as for striping::ChainPlacer::chooseChains().
  Result<Choice> chooseNew(const Request& request);
  // Only in the request's pool, and only OSTs above their reserve. Counts nothing.
  Result<std::vector<ChainId>> chooseAboveReserve(const Request& request);
  void expectObjects(const Component& component, const std::vector<ChainId>& chains);

  // Whether an OST of the pool is active and not draining.
  bool anyServes(const Pool* pool);
  // How many copies the pool's OSTs can keep apart, up to kCopiesMax.
  uint32_t domainsOf(const Pool* pool);

  const OstTable& osts() const { return osts_; }
  // The OSTs that store what is written to the chain, without those that are leaving it.
  std::vector<uint32_t> membersOf(ChainId chain) const;
  // These need an OST that exists.
  striping::Headroom headroom(uint32_t ost);
  bool isAboveReserve(uint32_t ost);
  void promise(InodeId file, uint32_t ost, uint64_t bytes);

  // Spreads files over the parity groups, without changing the order of other choices.
  uint64_t nextGroupTurn() { return ++groupTurn_; }

  void noteFull(ChainId chain);
  void release(InodeId file) { ledger_.release(file); }
  void releaseEnded(const std::function<bool(InodeId)>& isMoving) {
    ledger_.releaseEnded(isMoving, now());
  }

 private:
  struct Cached {
    bool anyOst = false;  // is within reach
    std::optional<striping::Placer> single;
    std::optional<striping::ChainPlacer> replicated;
  };

  striping::SpaceLedger::Instant now() const;
  striping::OstSpace spaceOf(uint32_t ost) const { return osts_.find(ost)->placementSpace(); }
  void dropStaleCaches();
  std::vector<striping::OstSpace> spaceWithin(const Pool* pool, Reach reach);
  const Cached& placerFor(const Pool* pool, uint32_t copies, Reach reach);
  Result<std::vector<ChainId>> choose(const Request& request, Reach reach);
  Result<std::vector<ChainId>> chooseBest(const Request& request);
  Result<Choice> chooseInTiers(const Request& request);

  const OstTable& osts_;
  const std::function<Time()> wallClock_;
  striping::SpaceLedger ledger_;
  uint64_t turn_, groupTurn_;
  std::map<std::tuple<std::string, uint32_t, Reach>, Cached> placers_;  // by pool and copies
  std::map<std::string, uint32_t> domains_;                             // by pool
  uint64_t spaceVersion_ = 0, ledgerVersion_ = 0;                       // of the caches
};

// See Choices::placeFor(). Usually costs O(stripes). If the wish names a node or rack, or space is
// short, it looks at every chain of the pool.
Placement placeSized(Placers& placers, const Component& component, uint32_t copies,
                     const PlacementWish& wish);

}  // namespace trainfs::mds
