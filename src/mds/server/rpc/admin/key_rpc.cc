// The RPC edge of KeyService; see keys.capnp.
#include <kj/debug.h>

#include <cerrno>
#include <utility>

#include "keys.capnp.h"
#include "mds/cluster/placement/choices.h"
#include "mds/replica/net/wire.h"
#include "mds/server/keys/key_service.h"
#include "mds/server/keys/refused_keys.h"
#include "mds/server/rpc/admin/admin_rpc.h"
#include "mds/server/rpc/leader_rpc.h"
#include "mds/state/model/keys.h"

namespace trainfs::mds {
namespace {

class KeyRpc final : public LeaderRpc<rpc::KeyService> {
 public:
  KeyRpc(LeadershipPtr leader, KeyService& keys, Choices& choices,
         std::shared_ptr<RefusedKeys> refused)
      : LeaderRpc(std::move(leader)),
        keys_(keys),
        choices_(choices),
        refused_(std::move(refused)) {}

  kj::Promise<void> status(StatusContext context) override {
    const auto view = leader_->store.snapshot();
    context.getResults().setPolicy(bytes(view->get(kAuthPolicyKey).value_or("")));
    if (const auto authorities = decodeAuthorities(view->get(kAuthoritiesKey).value_or("")))
      context.getResults().setOwnAuthority(authorities->own);
    const auto refused = refused_->recent(RefusedKeys::Clock::now());
    auto list = context.getResults().initRefused(refused.size());
    for (size_t i = 0; i < refused.size(); ++i) {
      list[i].setHost(refused[i].host.c_str());
      list[i].initKey().setName(refused[i].keyName.c_str());
      list[i].getKey().setId(refused[i].keyId);
      list[i].setGeneration(refused[i].generation);
      list[i].setRole(static_cast<uint8_t>(refused[i].role));
      list[i].setReason(refused[i].reason.c_str());
    }
    return kj::READY_NOW;
  }

  kj::Promise<void> list(ListContext context) override {
    const auto params = context.getParams();
    const int64_t now = choices_.clock().now().seconds;
    const auto page =
        listKeys(*leader_->store.snapshot(), copyOf(params.getName()), params.getAfter(), now);
    auto entries = context.getResults().initKeys(page.records.size());
    for (size_t i = 0; i < page.records.size(); ++i) {
      const KeyRecord& record = page.records[i];
      entries[i].setInfo(bytes(auth::encodeKeyInfo(record.key)));
      entries[i].setAuthority(record.key.authority);
      entries[i].setCreated(record.created);
      entries[i].setPreviousUntil(record.previousUntil);
      entries[i].setRevoked(record.revoked);
      entries[i].setExpired(record.isExpired(now));
      entries[i].setInGrace(now < record.previousUntil);
    }
    context.getResults().setNext(page.next);
    return kj::READY_NOW;
  }

  kj::Promise<void> create(CreateContext context) override {
    const auto in = context.getParams().getKey();
    auth::KeyInfo key{.name = copyOf(in.getName()),
                      .role = static_cast<auth::Role>(in.getRole()),
                      .expires = in.getExpires(),
                      .path = copyOf(in.getPath()),
                      .readOnly = in.getReadOnly(),
                      .rootSquash = in.getRootSquash()};
    if (in.getHasUser()) {
      key.user = auth::User{.uid = in.getUid(), .gid = in.getGid()};
      // One group too many is enough to have the key refused.
      for (const uint32_t group : in.getGroups())
        if (key.user->groups.size() <= auth::kKeyGroupsMax) key.user->groups.push_back(group);
    }
    return sendOutcome(context, keys_.create(std::move(key), {in.getInode()},
                                             copyOf(context.getParams().getPublicKey())));
  }

  kj::Promise<void> rotate(RotateContext context) override {
    const auto params = context.getParams();
    const KeyRotation rotation{.key = namedKey(params.getKey()),
                               .generation = params.getGeneration(),
                               .publicKey = copyOf(params.getPublicKey()),
                               .graceSeconds = params.getGraceSeconds(),
                               .expires = params.getExpires()};
    return change(context, [rotation](KeyTable& table) { return table.rotate(rotation); });
  }

  kj::Promise<void> revoke(RevokeContext context) override {
    const auto params = context.getParams();
    if (params.getKeys().size() > kKeysPerPage)
      return change(context, [](KeyTable&) {
        return Refusal{E2BIG, "revoke at most " + std::to_string(kKeysPerPage) + " keys at a time"};
      });
    std::vector<NamedKey> keys;
    for (const auto key : params.getKeys()) keys.push_back(namedKey(key));
    return change(context, [keys, force = params.getForce()](KeyTable& table) {
      return table.revoke(keys, force);
    });
  }

  kj::Promise<void> enable(EnableContext context) override {
    const bool force = context.getParams().getForce();
    return change(context, [force](KeyTable& table) { return table.enable(force); });
  }
  kj::Promise<void> require(RequireContext context) override {
    return change(context, [](KeyTable& table) { return table.require(); });
  }
  kj::Promise<void> encrypt(EncryptContext context) override {
    const bool on = context.getParams().getOn();
    return change(context, [on](KeyTable& table) { return table.encrypt(on); });
  }

  kj::Promise<void> addAuthority(AddAuthorityContext context) override {
    const uint64_t old = context.getParams().getOld();
    return change(context, [old](KeyTable& table) { return table.addAuthority(old); });
  }
  kj::Promise<void> switchAuthority(SwitchAuthorityContext context) override {
    const uint64_t old = context.getParams().getOld();
    return change(context, [old](KeyTable& table) { return table.switchAuthority(old); });
  }
  kj::Promise<void> retireAuthority(RetireAuthorityContext context) override {
    const uint64_t old = context.getParams().getOld();
    return change(context, [old](KeyTable& table) { return table.retireAuthority(old); });
  }

 private:
  // No valid text is longer than a path. A cut one is still too long, and is refused later.
  static std::string copyOf(auto in) {
    return {in.begin(), in.begin() + std::min(in.size(), auth::kKeyPathBytesMax + 1)};
  }
  static NamedKey namedKey(rpc::KeyName::Reader in) { return {copyOf(in.getName()), in.getId()}; }

  kj::Promise<void> change(auto context, std::function<Refusal(KeyTable&)> edit) {
    return sendOutcome(context, keys_.change(std::move(edit)));
  }

  static kj::Promise<void> sendOutcome(auto context, kj::Promise<KeyOutcome> pending) {
    return pending.then([context](const KeyOutcome& outcome) mutable {
      auto results = context.getResults();
      encodeRefusal(outcome.refusal, results);
      results.setPolicyVersion(outcome.policyVersion);
      results.setCertificates(outcome.certificates.c_str());
    });
  }

  KeyService& keys_;
  Choices& choices_;
  const std::shared_ptr<RefusedKeys> refused_;
};

}  // namespace

capnp::Capability::Client makeKeyService(LeadershipPtr leader, KeyService& keys, Choices& choices,
                                         std::shared_ptr<RefusedKeys> refused) {
  return rpc::KeyService::Client(
      kj::heap<KeyRpc>(std::move(leader), keys, choices, std::move(refused)));
}

}  // namespace trainfs::mds
