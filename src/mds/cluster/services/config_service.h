// The cluster's configuration as this MDT has it: in its store, and from there in its cluster map.
// MDT0 changes it, the others follow. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <functional>
#include <map>

#include "mds.capnp.h"
#include "mds/base/condition.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

class ConfigService {
 public:
  ConfigService(Store& store, OwnCommands& commands, OstTable& osts, const MdtTable& mdts,
                kj::Timer& timer)
      : store_(store), commands_(commands), osts_(osts), mdts_(mdts), timer_(timer) {}

  // ---- of MDT0 ----

  // Resolves when every MDT that may be serving has the change, or 5 s after it was stored. `make`
  // may be called several times, as other changes come in between.
  using Make = std::function<Refusal(ClusterConfig&)>;
  kj::Promise<Refusal> change(Make make);

  // Another MDT has that version. `follower` tells them apart until it is gone.
  void followed(const void* follower, uint64_t version);
  void gone(const void* follower);

  // ---- of the others ----

  // Takes over what MDT0 has, until that connection is lost.
  kj::Promise<void> follow(rpc::Mds::Client mdt0);

 private:
  kj::Promise<int> store(const ClusterConfig& config);
  kj::Promise<void> othersHave(uint64_t version);

  Store& store_;
  OwnCommands& commands_;
  OstTable& osts_;
  const MdtTable& mdts_;
  kj::Timer& timer_;
  std::map<const void*, uint64_t> followers_;
  Condition followersChanged_;
};

}  // namespace trainfs::mds
