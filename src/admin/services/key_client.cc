#include "admin/services/key_client.h"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <tuple>

#include "admin/cluster/call_leader.h"
#include "auth/certificates.h"
#include "auth/key_file.h"
#include "keys.capnp.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {
namespace {

using KeyService = rpc::KeyService::Client;

std::string_view keyBytesOf(capnp::Data::Reader data) {
  return {data.asChars().begin(), data.size()};
}

Failure noKeyService(const Mount& mount, int error) {
  if (error == EPERM) return {error, onlyAdminMay(mount, "manage keys")};
  if (error == EINVAL) return {error, "this server does not serve MDT0000; give the mount source"};
  return {error, "keys require feature level " + std::to_string(kLevelKeys) +
                     "; upgrade the servers, and run 'tfs upgrade' first"};
}

// `call` runs again if its connection is lost.
void callKeyService(const Mount& mount,
                    const std::function<void(MdsConnection&, KeyService)>& call) {
  const auto open = [&](MdsConnection& connection) -> Failure {
    if (connection.highestLevel() < kLevelKeys && connection.leads())
      return noKeyService(mount, EOPNOTSUPP);
    auto opened = connection.call(connection.mds().keyServiceRequest());
    if (opened.getError() != 0) return noKeyService(mount, opened.getError());
    call(connection, opened.getService().castAs<rpc::KeyService>());
    return {};
  };
  if (auto error = callLeader(mount, open, {.retry = Retry::kIdempotent})) throw std::move(error);
}

struct Changed {
  uint64_t policyVersion = 0;
  std::string certificates;
};

template <typename MakeRequest>
Changed changeKeys(const Mount& mount, const MakeRequest& makeRequest) {
  Changed changed;
  callKeyService(mount, [&](MdsConnection& connection, KeyService service) {
    const auto reply = connection.call(makeRequest(service));
    if (reply.getError() != 0) throw errorOfReply(reply);
    changed = {reply.getPolicyVersion(), reply.getCertificates().cStr()};
  });
  return changed;
}

template <typename Method>
uint64_t changeAuthority(const Mount& mount, Method method, uint64_t old) {
  const auto makeRequest = [&](KeyService& service) {
    auto request = (service.*method)(nullptr);
    request.setOld(old);
    return request;
  };
  return changeKeys(mount, makeRequest).policyVersion;
}

void encodeKeyName(const auth::KeyInfo& key, rpc::KeyName::Builder out) {
  out.setName(key.name.c_str());
  out.setId(key.id);
}

void encodeRequest(const auth::KeyInfo& key, rpc::KeyRequest::Builder out) {
  out.setName(key.name.c_str());
  out.setRole(static_cast<uint8_t>(key.role));
  out.setExpires(key.expires);
  out.setPath(kj::arrayPtr(key.path.data(), key.path.size()).asBytes());
  out.setInode(key.root.value);
  out.setReadOnly(key.readOnly);
  out.setRootSquash(key.rootSquash);
  if (!key.user) return;
  out.setHasUser(true);
  out.setUid(key.user->uid);
  out.setGid(key.user->gid);
  out.setGroups(kj::arrayPtr(key.user->groups.data(), key.user->groups.size()));
}

ListedKey decodeEntry(rpc::KeyEntry::Reader in) {
  auto key = auth::decodeKeyInfo(keyBytesOf(in.getInfo()));
  if (!key) throw Failure(EPROTO, "a key is malformed, or too new for this tfs");
  key->authority = in.getAuthority();
  return {.key = std::move(*key),
          .created = in.getCreated(),
          .previousUntil = in.getPreviousUntil(),
          .revoked = in.getRevoked(),
          .expired = in.getExpired(),
          .inGrace = in.getInGrace()};
}

}  // namespace

auth::Policy KeyClient::policy() const {
  std::string bytes;
  callKeyService(mount_, [&](MdsConnection& connection, KeyService service) {
    bytes = keyBytesOf(connection.call(service.statusRequest()).getPolicy());
  });
  if (bytes.empty()) return {};
  const auto policy = auth::decodePolicy(bytes);
  if (!policy) throw Failure(EPROTO, "the policy is malformed, or too new for this tfs");
  return *policy;
}

std::vector<RefusedPeer> KeyClient::refused() const {
  std::vector<RefusedPeer> peers;
  callKeyService(mount_, [&](MdsConnection& connection, KeyService service) {
    const auto status = connection.call(service.statusRequest());
    for (const auto each : status.getRefused())
      peers.push_back({.host = each.getHost().cStr(),
                       .name = each.getKey().getName().cStr(),
                       .reason = each.getReason().cStr(),
                       .keyId = each.getKey().getId(),
                       .generation = each.getGeneration(),
                       .role = static_cast<auth::Role>(each.getRole())});
  });
  return peers;
}

std::vector<ListedKey> KeyClient::list(const std::string& name) const {
  std::vector<ListedKey> keys;
  uint64_t after = 0;
  do {
    callKeyService(mount_, [&](MdsConnection& connection, KeyService service) {
      auto request = service.listRequest();
      request.setName(name.c_str());
      request.setAfter(after);
      const auto page = connection.call(request);
      for (const auto entry : page.getKeys()) keys.push_back(decodeEntry(entry));
      after = page.getNext() > after ? page.getNext() : 0;
    });
  } while (after != 0 && keys.size() <= 2 * auth::kKeysMax);
  std::ranges::sort(keys, {}, [](const ListedKey& each) {
    return std::tuple(std::string_view(each.key.name), each.created, each.isValid());
  });
  return keys;
}

std::string KeyClient::create(const auth::KeyInfo& key) const {
  const auto privateKey = auth::generatePrivateKey();
  const auto makeRequest = [&](KeyService& service) {
    auto request = service.createRequest();
    encodeRequest(key, request.initKey());
    request.setPublicKey(auth::publicKeyOf(privateKey).c_str());
    return request;
  };
  return auth::composeKeyFile(privateKey, changeKeys(mount_, makeRequest).certificates);
}

std::string KeyClient::rotate(const auth::KeyInfo& key, uint32_t graceSeconds,
                              int64_t expires) const {
  const auto privateKey = auth::generatePrivateKey();
  const auto makeRequest = [&](KeyService& service) {
    auto request = service.rotateRequest();
    encodeKeyName(key, request.initKey());
    request.setGeneration(key.generation);
    request.setPublicKey(auth::publicKeyOf(privateKey).c_str());
    request.setGraceSeconds(graceSeconds);
    request.setExpires(expires);
    return request;
  };
  return auth::composeKeyFile(privateKey, changeKeys(mount_, makeRequest).certificates);
}

uint64_t KeyClient::revoke(const std::vector<ListedKey>& keys, bool force) const {
  const auto makeRequest = [&](KeyService& service) {
    auto request = service.revokeRequest();
    auto names = request.initKeys(keys.size());
    for (size_t i = 0; i < keys.size(); ++i) encodeKeyName(keys[i].key, names[i]);
    request.setForce(force);
    return request;
  };
  return changeKeys(mount_, makeRequest).policyVersion;
}

uint64_t KeyClient::enable(bool force) const {
  const auto makeRequest = [&](KeyService& service) {
    auto request = service.enableRequest();
    request.setForce(force);
    return request;
  };
  return changeKeys(mount_, makeRequest).policyVersion;
}

uint64_t KeyClient::require() const {
  return changeKeys(mount_, [](KeyService& service) { return service.requireRequest(); })
      .policyVersion;
}

uint64_t KeyClient::encrypt(bool on) const {
  const auto makeRequest = [&](KeyService& service) {
    auto request = service.encryptRequest();
    request.setOn(on);
    return request;
  };
  return changeKeys(mount_, makeRequest).policyVersion;
}

uint64_t KeyClient::addAuthority(uint64_t old) const {
  return changeAuthority(mount_, &KeyService::addAuthorityRequest, old);
}

uint64_t KeyClient::switchAuthority(uint64_t old) const {
  return changeAuthority(mount_, &KeyService::switchAuthorityRequest, old);
}

uint64_t KeyClient::retireAuthority(uint64_t old) const {
  return changeAuthority(mount_, &KeyService::retireAuthorityRequest, old);
}

}  // namespace trainfs::tfs
