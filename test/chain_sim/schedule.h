// One schedule: a small cluster under requests and faults, then the time to heal. The invariants
// are those of docs/design/replication.md:
//
//   1. Reads by any path are linearizable per block while the verifier stands.
//   2. A successful fsync survives while one complete member does.
//   3. No abandoned write appears after size recovery; nothing truncated or destroyed returns.
//   4. Serving replicas without an `open` mark are equal.
//   5. Once the faults stop, every chain becomes whole, with nothing open, owed or stray.
//      A former member keeps only the objects that are beyond repair.
#pragma once

#include <optional>
#include <string>

#include "chain_sim/clients.h"
#include "chain_sim/faults.h"
#include "chain_sim/mdt.h"
#include "chain_sim/network.h"

namespace trainfs::chain_sim {

class Schedule {
 public:
  explicit Schedule(World& world);

  // The result is in the World.
  void run();

 private:
  void configure();
  void createChains(uint32_t copies);
  void tick();
  void burst(uint32_t faultPercent);
  void rowChanged(const ChainRow& before, const ChainRow& after, bool forced);
  void diskChanged(Node& node);
  void cursorStored(Node& node);
  void interruptResync();
  void advance(Duration time);
  void crashWithRot();
  void failDisk();
  void rotIndex();
  void rebuildIntoReserve();
  void rotIndexOfAbsentMember();
  void rotIndexOfLoneHead();
  void loseChanges();
  void loseByMistake();
  void healAndVerify(Object& object);
  void heal();
  std::optional<uint32_t> witnessOfLostEnd(const Object& object) const;
  void removeWithLostEnd(Object& object, uint32_t witness);
  void checkReplicas();
  void checkEqual();
  std::string whyNotWhole() const;
  bool isBeyondRepair(const Object& object) const;
  std::string whyNotSettled(const Object& object, const Node& node) const;
  void traceState();

  World& world_;
  Cluster cluster_{world_};
  Mdt mdt_{cluster_};
  Network network_{cluster_};
  Clients clients_{cluster_};
  Faults faults_{cluster_};
  uint32_t probesMax_ = 0;      // in a burst
  uint32_t extraBursts_ = 0;    // that may still follow a new row
  uint32_t ambushes_ = 0;       // faults or changes that may still follow a change of a disk
  uint32_t interruptions_ = 0;  // faults that may still follow a stored cursor
  bool rowsChanged_ = false;
};

}  // namespace trainfs::chain_sim
