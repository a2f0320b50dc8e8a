// tfs key rotate --authority: replaces the authority in the steps of keys.capnp.
#include <cerrno>
#include <cstdio>

#include "admin/cluster/key_choice.h"
#include "admin/services/auth_survey.h"
#include "admin/services/key_client.h"
#include "tfs/keys/key_commands.h"
#include "tfs/keys/key_options.h"
#include "tfs/keys/key_values.h"

namespace trainfs::tfs {
namespace {

std::vector<std::string> validKeysOf(const KeyClient& client, uint64_t authority) {
  std::vector<std::string> names;
  for (const auto& listed : client.list())
    if (listed.isValid() && listed.key.authority == authority) names.push_back(listed.key.name);
  return names;
}

void begin(const Mount& mount, const KeyClient& client, const auth::Policy& policy) {
  const uint64_t old = policy.authorities.front();
  const bool hasBegun = policy.authorities.size() > 1;
  const auto survey = awaitPolicy(mount, hasBegun ? policy.version : client.addAuthority(old));
  std::printf("%s; both authorities are valid\n",
              hasBegun ? "the new authority exists already" : "created a new authority");
  printSection("unreachable; they learn of it when they are back", survey.unreachable());
  printSection("next, run 'tfs key rotate NAME' for each of these keys, and install the new files",
               validKeysOf(client, old));
  std::printf("then run 'tfs key rotate --authority --finish'\n");
}

void requireReachable(const AuthSurvey& survey) {
  if (survey.unreachable().empty()) return;
  printSection("unreachable", survey.unreachable());
  throw Failure(EBUSY,
                "an MDS that misses this step cannot rejoin; start it, or remove it with 'tfs "
                "mds remove', or add --force");
}

void requireUnused(const AuthSurvey& survey, const KeyClient& client, uint64_t old) {
  const auto keys = validKeysOf(client, old);
  // The replicas of MDT0 change their own key in the next step.
  const auto peers = survey.peersThat(
      [&](const PeerAuth& peer) { return peer.authority == old && peer.key != "mdt0"; });
  if (keys.empty() && peers.empty()) return;
  printSection("keys that have been neither rotated nor revoked", keys);
  printSection("still on the old authority", peers);
  throw Failure(EBUSY,
                "the old authority is still in use; rotate those keys and install the new files, "
                "or add --force to lock them out");
}

void finish(const Mount& mount, const KeyClient& client, const auth::Policy& policy, bool force) {
  if (policy.authorities.size() < 2) {
    std::printf("the file system has one authority, so there is nothing to finish\n");
    return;
  }
  const uint64_t old = policy.authorities.front();
  const auto before = awaitPolicy(mount, policy.version);
  if (!force) {
    requireUnused(before, client, old);
    requireReachable(before);
  }
  if (const auto own = ownKey(mount); own && own->authority == old)
    throw Failure(EBUSY, "this command uses a key of the old authority; run 'tfs key rotate " +
                             own->name + "', and use the new file");
  const auto switched = awaitPolicy(mount, client.switchAuthority(old), AwaitAt::kMdt0);
  if (!force) requireReachable(switched);
  awaitPolicy(mount, client.retireAuthority(old));
  std::printf("retired the authority %s; its keys are no longer valid\n", formatKeyId(old).c_str());
  // By now, running OSSs may be reconnecting too, because MDT0 has changed its own key.
  printSection("down; they need the new server key before they start", before.downOsts);
}

}  // namespace

void rotateAuthority(const KeyArguments& arguments) {
  if (arguments.has("finish"))
    arguments.allowOnly({"authority", "finish", "force"}, "key rotate --authority --finish");
  else
    arguments.allowOnly({"authority"}, "key rotate --authority");
  const Mount mount = arguments.fileSystem(0);
  const KeyClient client(mount);
  const auth::Policy policy = client.policy();
  if (policy.authorities.empty())
    throw Failure(EINVAL, "the file system has no keys; run 'tfs auth enable' first");
  if (arguments.has("finish"))
    finish(mount, client, policy, arguments.has("force"));
  else
    begin(mount, client, policy);
}

}  // namespace trainfs::tfs
