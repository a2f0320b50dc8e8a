// Mds.authStatus: which key this server and each of its peers use.
#pragma once

#include <set>
#include <string>

#include "auth/keyring.h"
#include "mds.capnp.h"
#include "mds/server/admission/peer.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

// The connection of an OSS or of another MDS. It is in `all` from identify() until it is destroyed.
class ServerPeer {
 public:
  using All = std::set<const ServerPeer*>;
  ServerPeer(All& all, const Peer& peer) : all_(all), peer_(peer) {}
  ~ServerPeer() { all_.erase(this); }
  KJ_DISALLOW_COPY_AND_MOVE(ServerPeer);

  // See AuthPeer in mds.capnp. The first call counts.
  void identify(const char* kind, std::string name);
  void encode(rpc::AuthPeer::Builder out) const;

 private:
  All& all_;
  const Peer& peer_;
  const char* kind_ = "";
  std::string name_;
};

// `core` is null on a follower.
void encodeAuthStatus(auth::Keyring& keyring, const ServerPeer::All& servers, const Core* core,
                      rpc::AuthStatus::Builder out);

}  // namespace trainfs::mds
