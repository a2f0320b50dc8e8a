#include "mds/server/admission/auth_status.h"

#include <memory>
#include <utility>
#include <vector>

#include "auth/policy.h"

namespace trainfs::mds {
namespace {

void encodeActor(const auth::Actor& actor, rpc::AuthPeer::Builder out) {
  out.setHost(actor.host.c_str());
  if (!actor.key) return;
  out.setKey(actor.key->name.c_str());
  out.setKeyId(actor.key->id);
  out.setGeneration(actor.key->generation);
  out.setAuthority(actor.key->authority);
}

}  // namespace

void ServerPeer::identify(const char* kind, std::string name) {
  if (!all_.insert(this).second) return;
  kind_ = kind;
  name_ = std::move(name);
}

void ServerPeer::encode(rpc::AuthPeer::Builder out) const {
  out.setKind(kind_);
  out.setName(name_.c_str());
  encodeActor(peer_.actor(), out);
}

void encodeAuthStatus(auth::Keyring& keyring, const ServerPeer::All& servers, const Core* core,
                      rpc::AuthStatus::Builder out) {
  const auto policy = keyring.policy();
  out.setMode(static_cast<uint8_t>(keyring.allowsPlain() ? policy->mode : auth::Mode::kRequired));
  out.setPolicyVersion(policy->version);
  if (const auto own = keyring.credential()) out.setKey(own->key.name.c_str());
  out.setKeyFile(keyring.file().c_str());

  std::vector<std::shared_ptr<Session>> sessions;
  if (core != nullptr) sessions = core->clients.sessions.all();
  std::erase_if(sessions, [](const auto& session) { return session->ending; });
  auto peers = out.initPeers(servers.size() + sessions.size());
  uint32_t next = 0;
  for (const ServerPeer* server : servers) server->encode(peers[next++]);
  for (const auto& session : sessions) {
    auto peer = peers[next++];
    peer.setKind("client");
    peer.setName(session->clientName.c_str());
    if (session->callback != nullptr)
      encodeActor(session->actor, peer);
    else
      peer.setKeyId(session->keyId);
  }
}

}  // namespace trainfs::mds
