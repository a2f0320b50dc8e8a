#include "admin/services/changelog_client.h"

#include <cerrno>
#include <cstring>
#include <functional>

#include "admin/cluster/call_leader.h"

namespace trainfs::tfs {
namespace {

constexpr uint32_t kChangesAtOnce = 1024;

Change decodeChange(rpc::Change::Reader in) {
  auto time = in.getTime();
  return {.index = in.getIndex(),
          .type = in.getType(),
          .time = {time.getSeconds(), time.getNanoseconds()},
          .lastLink = in.getLastLink(),
          .hasOwner = in.getHasOwner(),
          .uid = in.getUid(),
          .gid = in.getGid(),
          .target = {in.getTarget()},
          .parent = {in.getParent()},
          .source = {in.getSource()},
          .sourceParent = {in.getSourceParent()},
          .name = in.getName().cStr(),
          .sourceName = in.getSourceName().cStr(),
          .xattr = in.getXattr().cStr()};
}

std::string changelogRefusal(const ChangelogMdt& mdt, const std::string& user, int code) {
  if (code == ENOENT) return mdt.name + " has no changelog user " + user;
  if (code == EEXIST) return "changelog user '" + user + "' is already registered";
  if (code == EPERM) return onlyAdminMay(mdt.mount, "access the changelog of " + mdt.name);
  if (code == EINVAL) return "that changelog record does not exist yet";
  return mdt.name + ": " + std::strerror(code);
}

// `call` returns the errno of the reply. `user` is for messages.
Failure callChangelog(const ChangelogMdt& mdt, const std::string& user, Retry retry,
                      const std::function<int(MdsConnection&)>& call) {
  const auto check = [&](MdsConnection& connection) -> Failure {
    KJ_REQUIRE(connection.mdtIndex() == mdt.index, "the server serves a different MDT",
               connection.mdtIndex());
    const int code = call(connection);
    return {code, changelogRefusal(mdt, user, code)};
  };
  auto error = callLeader(mdt.mount, check, {retry});
  if (!error.reasons.empty()) error.message = mdt.name + ": " + error.message;
  return error;
}

}  // namespace

ChangelogAnswer readChanges(const ChangelogMdt& mdt, uint64_t first) {
  ChangelogAnswer answer;
  answer.error = callChangelog(mdt, "", Retry::kDuringElection, [&](MdsConnection& connection) {
    auto request = connection.mds().changelogRequest();
    request.setFirst(first);
    request.setMost(kChangesAtOnce);
    auto results = connection.call(request);
    KJ_REQUIRE(results.getChanges().size() <= kChangesAtOnce,
               "the server sent more records than requested");
    for (auto change : results.getChanges()) answer.changes.push_back(decodeChange(change));
    answer.last = results.getLast();
    return results.getError();
  });
  return answer;
}

ChangelogAnswer listUsers(const ChangelogMdt& mdt) {
  ChangelogAnswer answer;
  answer.error = callChangelog(mdt, "", Retry::kDuringElection, [&](MdsConnection& connection) {
    auto results = connection.call(connection.mds().changelogUsersRequest());
    for (auto user : results.getUsers())
      answer.users.push_back(
          {user.getId(), user.getName().cStr(), user.getCleared(), user.getIdleSeconds()});
    answer.last = results.getLast();
    return results.getError();
  });
  return answer;
}

ChangelogAnswer registerUser(const ChangelogMdt& mdt, const std::string& name) {
  ChangelogAnswer answer;
  answer.error = callChangelog(mdt, name, Retry::kAtMostOnce, [&](MdsConnection& connection) {
    auto request = connection.mds().registerChangelogRequest();
    request.setName(name.c_str());
    auto results = connection.call(request);
    answer.user = results.getUser();
    return results.getError();
  });
  return answer;
}

Failure deregisterUser(const ChangelogMdt& mdt, uint32_t user) {
  const auto call = [&](MdsConnection& connection) {
    auto request = connection.mds().deregisterChangelogRequest();
    request.setUser(user);
    return connection.call(request).getError();
  };
  return callChangelog(mdt, "cl" + std::to_string(user), Retry::kAtMostOnce, call);
}

Failure clearChanges(const ChangelogMdt& mdt, uint32_t user, uint64_t upTo) {
  const auto call = [&](MdsConnection& connection) {
    auto request = connection.mds().clearChangelogRequest();
    request.setUser(user);
    request.setUpTo(upTo);
    return connection.call(request).getError();
  };
  return callChangelog(mdt, "cl" + std::to_string(user), Retry::kAtMostOnce, call);
}

}  // namespace trainfs::tfs
