// Purges the trash early when OSTs are short of space. All MDTs run the same rounds on the same
// figures, and each purges only when it is its turn. See "Expiry and space" in
// docs/design/trash.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/base/condition.h"
#include "mds/coordination/multi_mdt/trash_space_peer.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/maintenance/trash/purge_pages.h"
#include "mds/maintenance/trash/trash_figures.h"
#include "mds/maintenance/trash/trash_purger.h"
#include "mds/maintenance/trash/trash_victims.h"
#include "trainfs/base/space.h"

namespace trainfs::mds {

class OstRelief {
 public:
  OstRelief(const PolicyParts& parts, TrashFigures& figures, TrashPurger& purger,
            TrashSpacePeers peers);

  // Runs as long as the server does.
  kj::Promise<void> run();
  // See OstLease.freeSpace in oss.capnp.
  kj::Promise<std::vector<uint32_t>> freeSpace(std::vector<uint32_t> chains);
  // See TrashSpacePeer::trashShares().
  kj::Promise<TrashShares> shares(std::vector<uint32_t> osts);

 private:
  using Osts = std::set<uint32_t>;

  // Where the purges of one user's files on one OST stand.
  struct Search {
    std::optional<RemovedNameId> last;  // no older entry qualifies
    // A whole search has found no file, although the counter had this many bytes.
    uint64_t fruitlessBytes = 0;
    kj::TimePoint fruitlessAt = kj::origin<kj::TimePoint>();
  };
  // Of an OST that has been short of space.
  struct Pressure {
    std::map<uint32_t, Search> searches;  // by uid
    // Its figures may not show the last purge before then.
    kj::TimePoint settlesAt = kj::origin<kj::TimePoint>();
    std::optional<kj::TimePoint> blockedSince;  // the user who must lose cannot, or is unknown
    uint64_t keptBytes = 0;                     // of all MDTs, in the last round
    kj::TimePoint shrankAt = kj::origin<kj::TimePoint>();
  };
  // Of a chain whose writes lack space.
  struct Refusals {
    kj::TimePoint since = kj::origin<kj::TimePoint>(), answeredAt = since;
    bool retries = false;
  };
  struct Other {
    std::optional<kj::TimePoint> askedAt;  // a request is in flight
    uint64_t round = 0;                    // that `shares` belong to
    TrashShares shares;
  };
  struct ShortOst {
    OstNeed need;
    std::vector<TrashHolding> holdings;  // of all MDTs
    Space reported;                      // before the round's purges
  };
  struct Round {
    kj::TimePoint began;
    std::set<uint32_t> refusedChains;
    Osts refusing = {};  // the fullest members of those
    std::map<uint32_t, ShortOst> osts = {};
    bool lacksMdt = false;                       // the shares of one are unknown
    std::map<uint32_t, TrashAmount> freed = {};  // by OST
  };

  kj::Promise<void> runRound(Round& round);
  kj::Promise<void> destroyGarbage();
  kj::Promise<void> askOthers(const Osts& osts);
  kj::Promise<void> ask(uint16_t mdt, std::vector<uint32_t> osts);
  void findShortOsts(Round& round, const Osts& measured);
  kj::Promise<void> purgeInTurns(Round& round);
  std::optional<TrashVictim> chooseVictim(const Round& round, uint32_t ost);
  kj::Promise<void> purgeUser(Round& round, OstPurge purge);
  kj::Promise<void> purgeUncounted(Round& round);
  kj::Promise<bool> commit(Round& round, const OstPurge& purge, const PurgePage& page);
  kj::Promise<void> settle(const Round& round);
  void answer(const Round& round);

  bool canDestroyOn(uint32_t chain) const;
  bool knowsChains() const;
  void addPurgeableChains(OstPurge& purge) const;
  std::vector<TrashShare> ownShares(const Osts& osts) const;
  std::vector<TrashShare> sharesAndLeftovers(const Osts& osts) const;
  bool isOverdue(const Round& round, uint32_t ost);

  PolicyParts parts_;
  TrashFigures& figures_;
  TrashPurger& purger_;
  const TrashSpacePeers peers_;
  const uint16_t mdt_;
  uint64_t roundsBegun_ = 0, roundsEnded_ = 0;
  std::set<uint32_t> refusedChains_;        // for the next round
  std::set<uint32_t> failedChains_;         // the reaper could not destroy their objects
  std::map<uint32_t, Refusals> refusals_;   // by chain
  std::map<uint32_t, Pressure> pressures_;  // by OST
  std::map<uint16_t, Other> others_;
  std::string uncountedFrom_;  // where purgeUncounted() goes on
  Condition refused_, roundEnded_, answered_;
};

}  // namespace trainfs::mds
