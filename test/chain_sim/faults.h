// What goes wrong in a schedule. Each schedule uses a random part of the kinds, so that the rare
// combinations of a few come up often.
#pragma once

#include <cstdint>
#include <vector>

#include "chain_sim/cluster.h"

namespace trainfs::chain_sim {

class Faults {
 public:
  explicit Faults(Cluster& cluster);

  void start(Node& node);
  Node& victim();
  // Each fault ends by itself after a random time.
  void inject(Node& node);
  void rot(Node& node);
  void wipe(Node& node);  // at most one in a schedule
  void endAll();
  // Kills the server or cuts its power. Once the random faults have ended, it stays down for
  // `time`.
  void crash(Node& node, Duration time);
  // For a whole chain at rest: a block that has lost its checksum in a crash is corrupt.
  void crashWithRot(Object& object);
  // For a settled object: kills the server, and corrupts what its index has about the object.
  void rotIndex(Node& node, Object& object);

 private:
  enum class Kind : uint8_t {
    kKill,
    kPowerCut,
    kPowerCutAll,
    kPause,
    kStop,
    kPartition,
    kCutFromMdt,
    kIsolate,
    kDisconnect,
    kFailover,
    kFullDisk,
    kWipe,
  };

  Duration outage();
  void end(Node& node, bool closesConnections);
  void kill(Node& node);
  void cutPower(Node& node);
  void pause(Node& node);
  void stop(Node& node);
  void partition(Node& node, uint32_t from, bool fromMdt);
  void failOver();
  void fill(Node& node);

  Cluster& cluster_;
  World& world_;
  std::vector<Kind> kinds_;
  Duration restartAfter_ = 1ms;  // once the random faults have ended
  Duration downUntil_{};         // timers of earlier outages start no server before this
  bool hasWiped_ = false;
};

}  // namespace trainfs::chain_sim
