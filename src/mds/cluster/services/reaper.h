// Destroys the objects of files that are gone, then forgets the record that says so.
// Works through the garbage records of the store, round by round, one round at a time: that bounds
// its rate and its memory. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "mds/cluster/map/chain_heads.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

inline constexpr size_t kReapFilesPerRound = 256;
// Objects in one call to an OST; a round's share of one OST goes in several calls, one after the
// other.
inline constexpr size_t kReapObjectsPerCall = 1024;
// How long the first file waits for others: whoever removes one mostly removes more, and each round
// costs the OSTs and the log a flush.
inline constexpr kj::Duration kReapGathering = 100 * kj::MILLISECONDS;
inline constexpr kj::Duration kDestroyTimeout = 60 * kj::SECONDS;
// A replicated chain can wait for other OSTs, and the next round waits for it.
inline constexpr kj::Duration kChainDestroyTimeout = 15 * kj::SECONDS;
inline constexpr kj::Duration kReapBackoffMax = 30 * kj::SECONDS;
// Beyond this, only hurried laps destroy parts of files, and each destroys the same objects again.
inline constexpr size_t kDestroyedPiecesMax = 1 << 20;

// Whether the reaper can free space on the chain now. A parity group needs only one member for
// that.
bool canDestroySome(const OstTable& osts, ChainId chain);

class Reaper {
 public:
  Reaper(Store& store, OwnCommands& commands, OstTable& osts, LeaderClock& clock, kj::Timer& timer,
         const ServerOptions& options)
      : store_(store),
        commands_(commands),
        osts_(osts),
        clock_(clock),
        timer_(timer),
        options_(options) {}

  // A commit may have made garbage.
  void kick();
  // For OSTs that are short of space. Resolves after a lap that has destroyed all it can reach.
  // Returns the chains that failed.
  kj::Promise<std::set<uint32_t>> hurry();
  // Durably removes the objects from that OST only, which keeps their files for a time.
  static kj::Promise<void> setAside(rpc::OssControl::Client control, kj::Timer& timer,
                                    const std::vector<ObjectId>& objects) {
    return destroy(kj::mv(control), timer, objects, std::nullopt);
  }
  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  // Over all records, so that files of an OST that is away hide none behind them.
  struct Lap {
    bool reaped = false, left = false;  // some were
    bool isHurried = false;
    // Chains that are not called again in this lap, unless a resync may be waiting for that.
    std::set<uint32_t> failed;
    std::set<uint32_t> silent;  // of those, the ones without a reply: not even then
  };
  kj::Promise<Lap> goOverAll();
  // Makes replaced objects garbage if checkpoints have stopped. True: some are still kept.
  kj::Promise<bool> releaseOverdue();

  using Piece = std::tuple<InodeId, uint32_t, uint32_t>;  // a file's generation on one chain
  struct Round {
    std::vector<Garbage> files;                         // whose chains all take changes
    std::map<uint32_t, std::vector<ObjectId>> byChain;  // their objects
    std::vector<Piece> pieces;                          // of other files; also in byChain
  };
  Round plan(std::optional<Garbage>& last, Lap& lap);
  bool isUnused(const Garbage& file);
  void planReachable(const Garbage& file, const Lap& lap, Round& round);
  // Without `head` it sets the objects aside.
  static kj::Promise<void> destroy(rpc::OssControl::Client control, kj::Timer& timer,
                                   const std::vector<ObjectId>& objects,
                                   std::optional<ChainHead> head);
  kj::Promise<void> reap(Round round, Lap& lap);
  kj::Promise<void> destroyOn(ChainId chain, std::vector<ObjectId> objects, Lap& lap);
  kj::Promise<void> destroyOnGroup(ChainId group, std::vector<ObjectId> objects, Lap& lap);
  kj::Promise<void> destroyOnMember(ChainHead member, uint32_t fragment,
                                    std::vector<ObjectId> objects, Lap& lap);

  Store& store_;
  OwnCommands& commands_;
  OstTable& osts_;
  LeaderClock& clock_;
  kj::Timer& timer_;
  const ServerOptions& options_;
  bool kicked_ = false;  // since the lap began
  bool hasReportedUse_ = false;
  bool isHurried_ = false;  // since the lap began
  uint64_t lapsBegun_ = 0, lapsEnded_ = 0;
  std::set<uint32_t> lastFailed_;
  std::set<Piece> destroyedPieces_;  // of files that wait for another OST
  Condition work_, hurried_, lapEnded_;
};

}  // namespace trainfs::mds
