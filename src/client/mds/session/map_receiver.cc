#include "client/mds/session/map_receiver.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "client/mds/mds_wire.h"
#include "protocol/map_update.h"

namespace trainfs::client {

ClusterMap MapReceiver::take(rpc::MapUpdate::Reader update, uint64_t version) {
  const bool hadMap = std::exchange(digest_, 0) != 0;
  KJ_REQUIRE(update.getWhole() || (hadMap && update.getBase() == version),
             "the MDS sent a map update that does not apply to this client's map", update.getBase(),
             version);
  auto changes = decode_(update.getChanges());
  if (update.getWhole()) fsname_ = std::move(changes.fsname);
  if (changes.mdts) mdts_ = std::move(*changes.mdts);

  ClusterMap map;
  map.mdt = mdt_;
  map.version = update.getVersion();
  map.fsname = fsname_;
  map.mdts = mdts_;
  map.featureLevel = changes.featureLevel;
  map.isPartial = update.getPartial();
  map.ostCount = update.getOstCount();
  if (changes.config) map.config = std::move(*changes.config);  // otherwise its version is 0
  map.osts = std::move(changes.osts);
  map.chains = std::move(changes.chains);
  auto tag = changes.upTags.begin();
  for (bool active : {true, false}) {
    for (uint32_t index : active ? changes.up : changes.down) {
      auto& ost = map.osts.emplace_back();
      ost.index = index;
      ost.active = active;
      if (active && tag != changes.upTags.end()) ost.dataTag = *tag++;
    }
  }
  if (!std::ranges::is_sorted(map.osts, {}, &OstAddress::index))
    std::ranges::sort(map.osts, {}, &OstAddress::index);
  digest_ = update.getDigest();
  chainDigest_ = update.getChainDigest();
  return map;
}

ClusterMap MapReceiver::take(rpc::ClusterMap::Reader map) {
  digest_ = 0;
  return decodeMap(mdt_, map);
}

}  // namespace trainfs::client
