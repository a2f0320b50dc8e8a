#include "mds/server/keys/key_service.h"

#include <cerrno>
#include <cstring>
#include <utility>

#include "mds/base/options.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/server/access/access_service.h"
#include "mds/server/keys/keyring_sync.h"

namespace trainfs::mds {
namespace {

Refusal badKeyDirectory(const std::string& path, int error) {
  std::string reason = std::strerror(error);
  if (error == ELOOP) reason = "it contains a symbolic link; give the real path";
  if (error == EINVAL) reason = "it contains '..'; give the real path";
  if (error == ESTALE)
    reason =
        "the mount shows another directory there; give the path from the root of the file system";
  return {error,
          "cannot limit the key to the directory '" + path + "' of the file system: " + reason};
}

}  // namespace

kj::Promise<KeyOutcome> KeyService::change(std::function<Refusal(KeyTable&)> edit) {
  if (waiting_ >= kKeyChangesWaitingMax)
    co_return KeyOutcome{{EAGAIN, "too many changes of keys are waiting; try again"}};
  ++waiting_;
  KJ_DEFER(--waiting_);
  while (changing_) co_await finished_.wait();
  changing_ = true;
  KJ_DEFER(changing_ = false; finished_.notify());
  LeaderClock& clock = parts_.choices.clock();
  while (clock.awaitsVote()) co_await clock.changed();
  for (;;) {
    KeyTable table(*parts_.store.snapshot(), clock.now(), parts_.options.random, clock.forExpiry());
    Refusal refusal;
    try {
      refusal = edit(table);
    } catch (const auth::Error& error) {
      refusal = {EINVAL, error.what()};
    }
    if (refusal.error != 0) co_return KeyOutcome{refusal};
    if (auto op = table.finish()) {
      const int error = (co_await parts_.commands.run(std::move(*op))).error;
      // The command of a cancelled request was still in the log.
      if (error == EAGAIN) continue;
      if (error != 0)
        co_return KeyOutcome{
            {error, std::string("cannot store the keys: ") + std::strerror(error)}};
      if (parts_.options.keyring) syncKeyring(*parts_.store.snapshot(), *parts_.options.keyring);
    }
    co_return KeyOutcome{{}, table.policyVersion(), table.certificates()};
  }
}

kj::Promise<KeyOutcome> KeyService::create(auth::KeyInfo key, InodeId expected,
                                           std::string publicKey) {
  if (!key.path.starts_with('/') || key.path.size() > auth::kKeyPathBytesMax)
    co_return KeyOutcome{{EINVAL, "the directory of a key must be an absolute path of at most " +
                                      std::to_string(auth::kKeyPathBytesMax) + " bytes"}};
  if (key.path != "/") {
    const auto root = co_await access_.resolveDirectory(key.path);
    if (!root) co_return KeyOutcome{badKeyDirectory(key.path, root.error().code())};
    key.root = *root;
  }
  if (expected != kNoInode && key.root != expected)
    co_return KeyOutcome{badKeyDirectory(key.path, ESTALE)};
  co_return co_await change([&](KeyTable& table) { return table.create(key, publicKey); });
}

}  // namespace trainfs::mds
