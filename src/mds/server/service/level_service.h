// The floor and the feature level of this MDT: finds what blocks an upgrade, raises them, and
// refuses programs below the floor. docs/design/metadata.md has the protocol. Owned by the MDS
// event loop.
#pragma once

#include <kj/async.h>

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/replica/net/network.h"
#include "mds/replica/raft/replica_connection.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::mds {

// What keeps an MDT from a level; see UpgradeBlocker in mds.capnp.
struct UpgradeBlocker {
  std::string kind, name, reason;
  bool transient = false;
};
using UpgradeBlockers = std::vector<UpgradeBlocker>;

struct UpgradeRequest {
  FeatureLevel level = 0;
  bool allowDownOsts = false;
};

class LevelService {
 public:
  struct Parts {
    const Network& network;
    Store& store;
    OwnCommands& commands;
    OstTable& osts;
    SessionTable& sessions;
    MdtTable& mdts;
  };
  explicit LevelService(const Parts& parts);

  const FeatureLevels& stored() const { return stored_; }
  // Programs below this level are refused. It rises before the floor is logged, so that no such
  // program can join between the check and the commit.
  FeatureLevel required() const { return required_; }
  // Why a program that supports levels up to `highest` may not join. Empty if it may.
  std::string refusal(FeatureLevel highest) const;

  // Exists from the moment a client or OST is admitted until its level is recorded.
  class Joining {
   public:
    Joining(LevelService& service, FeatureLevel highest);
    ~Joining() { --count_; }
    KJ_DISALLOW_COPY_AND_MOVE(Joining);

   private:
    uint32_t& count_;
  };
  void ostRegistered(uint32_t index, FeatureLevel highest) { ostLevels_[index] = highest; }

  // The steps of an upgrade. Each changes nothing if it returns a blocker, and can be repeated.
  kj::Promise<UpgradeBlockers> check(UpgradeRequest request) { return examine(request, false); }
  kj::Promise<UpgradeBlockers> raiseFloor(UpgradeRequest request);
  kj::Promise<UpgradeBlockers> activate(FeatureLevel level);  // on MDT0

  // Keeps another MDT at the level of MDT0. Runs as long as the server does.
  kj::Promise<void> run();

 private:
  struct Probe {
    std::string address, error;
    std::optional<ServerGreeting> greeting;  // absent: see `error`
  };
  kj::Promise<Probe> probe(std::string address, uint16_t mdt);
  kj::Promise<kj::Array<Probe>> probeAll(const std::vector<std::string>& addresses, uint16_t mdt);
  // With `thenRequire`, an empty result also raises required() in the same step of the event loop.
  kj::Promise<UpgradeBlockers> examine(UpgradeRequest request, bool thenRequire);
  void addOstBlockers(const UpgradeRequest& request, UpgradeBlockers& blockers) const;
  void addClientBlockers(FeatureLevel level, UpgradeBlockers& blockers) const;
  kj::Promise<void> commit(RaiseLevelOp op);

  Parts parts_;
  const std::string fsname_;
  const uint16_t mdt_;
  FeatureLevels stored_;
  FeatureLevel required_;
  std::array<uint32_t, kFeatureLevelMax + 1> joining_{};  // by highest level
  std::map<uint32_t, FeatureLevel> ostLevels_;            // of each OST's last registration
};

}  // namespace trainfs::mds
