// Passes the cluster maps of one session to the client, in order and with wildcard hosts replaced.
// Owned by an MdsSession, on the MDS thread.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/mds/mds_client.h"
#include "client/mds/session/map_receiver.h"
#include "client/mds/session/session_link.h"

namespace trainfs::client {

class MapFeed {
 public:
  MapFeed(const SessionLink& link, MdsEvents& events) : link_(link), events_(events) {}

  void decodeWith(MapReceiver::Decode decode) { receiver_.decodeWith(std::move(decode)); }
  // Gets each map before the client does.
  using OnMap = std::function<void(const ClusterMap& map)>;
  void onMap(OnMap call) { onMap_ = std::move(call); }

  // For the request that opens a session on this connection.
  uint64_t digestFor(const MdsConnection& connection) const;
  uint64_t chainDigest() const { return receiver_.chainDigest(); }
  void offerPartialMap(rpc::SessionRequest::Builder request) const;
  // The map in the reply to it. Throws if that is malformed.
  ClusterMap decode(rpc::SessionOpened::Reader opened);
  // Delivers that map, and then an update that has overtaken it.
  void start(MdsConnection& connection, ClusterMap map);

  void takeMap(MdsConnection& connection, rpc::ClusterMap::Reader map);
  kj::Promise<void> takeUpdate(MdsConnection& connection, rpc::MapUpdate::Reader update);

 private:
  void deliver(MdsConnection& connection, ClusterMap map);

  const SessionLink& link_;
  MdsEvents& events_;
  OnMap onMap_ = [](auto&) {};
  MapReceiver receiver_{link_.mdt};
  std::string wildcardHost_;  // what replaced wildcard hosts of OSTs; empty: there were none
  bool hasWholeMap_ = false;
  std::set<uint32_t> used_;  // the chains and OSTs of a partial map
};

}  // namespace trainfs::client
