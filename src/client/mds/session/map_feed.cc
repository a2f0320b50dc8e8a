#include "client/mds/session/map_feed.h"

#include <capnp/message.h>
#include <kj/debug.h>

namespace trainfs::client {

// Wildcard hosts must be replaced again if the leader is on another node.
uint64_t MapFeed::digestFor(const MdsConnection& connection) const {
  if (!hasWholeMap_) return 0;
  return wildcardHost_.empty() || wildcardHost_ == connection.host ? receiver_.digest() : 0;
}

// The next leader must refresh every entry that the client has.
void MapFeed::offerPartialMap(rpc::SessionRequest::Builder request) const {
  if (hasWholeMap_) return;
  request.setTakesPartialMap(true);
  auto list = request.initUsedChains(used_.size());
  for (uint32_t next = 0; const uint32_t id : used_) list.set(next++, id);
}

ClusterMap MapFeed::decode(rpc::SessionOpened::Reader opened) {
  auto map = opened.hasMapUpdate() ? receiver_.take(opened.getMapUpdate(), 0)
                                   : receiver_.take(opened.getMap());
  if (opened.getMapUpdate().getWhole()) wildcardHost_.clear();
  return map;
}

void MapFeed::start(MdsConnection& connection, ClusterMap map) {
  deliver(connection, std::move(map));
  auto update = kj::mv(connection.earlyUpdate);
  if (update.get() == nullptr) return;
  connection.earlyUpdateTaken->rejectIfThrows(
      [&] { deliver(connection, receiver_.take(*update, connection.mapVersion)); });
  connection.earlyUpdateTaken->fulfill();
}

void MapFeed::takeMap(MdsConnection& connection, rpc::ClusterMap::Reader map) {
  deliver(connection, receiver_.take(map));
}

kj::Promise<void> MapFeed::takeUpdate(MdsConnection& connection, rpc::MapUpdate::Reader update) {
  if (link_.connection.get() == &connection) {
    deliver(connection, receiver_.take(update, connection.mapVersion));
    return kj::READY_NOW;
  }
  if (connection.session) return KJ_EXCEPTION(DISCONNECTED, "the client has left this connection");
  auto taken = kj::newPromiseAndFulfiller<void>();
  connection.earlyUpdate = capnp::clone(update);
  connection.earlyUpdateTaken = kj::mv(taken.fulfiller);
  return kj::mv(taken.promise);
}

void MapFeed::deliver(MdsConnection& connection, ClusterMap map) {
  if (map.version < connection.mapVersion) return;  // overtaken on its way here
  connection.mapVersion = map.version;
  hasWholeMap_ = !map.isPartial;
  if (hasWholeMap_) {
    used_.clear();
  } else {
    for (const auto& ost : map.osts) used_.insert(ost.index);
    for (const auto& row : map.chains) used_.insert(row.id.value);
  }
  // An OST with a wildcard host is on the node of this server.
  for (auto& ost : map.osts)
    if (!ost.host.empty() && isAnyHost(ost.host)) ost.host = wildcardHost_ = connection.host;
  map.generation = connection.identity.generation;
  onMap_(map);
  events_.mapChanged(std::move(map));
}

}  // namespace trainfs::client
