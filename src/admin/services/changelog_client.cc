#include "admin/services/changelog_client.h"

#include <cerrno>
#include <chrono>
#include <cstring>
#include <functional>
#include <utility>

#include "admin/cluster/call_leader.h"

namespace trainfs::tfs {
namespace {

constexpr uint32_t kChangesAtOnce = 4096;
constexpr size_t kPositionWritersMax = size_t{1} << 26;
// The MDS itself may wait for two seconds, and the servers of an MDT share this time.
constexpr std::chrono::seconds kPositionTimeout{15};
// How often the client asks again while the MDT waits for another one, which may be electing.
constexpr int kPositionAttempts = 15;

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
  if (code == EOPNOTSUPP) return mdt.name + " is below feature level 10; run `tfs upgrade`";
  if (code == EAGAIN)
    return mdt.name + " waits for another MDT to commit a transaction; run `tfs health`";
  if (code == EINVAL) return "that changelog record does not exist yet";
  return mdt.name + ": " + std::strerror(code);
}

// `call` returns the errno of the reply. `user` is for messages.
Failure callChangelog(const ChangelogMdt& mdt, const std::string& user, const CallOptions& options,
                      const std::function<int(MdsConnection&)>& call) {
  const auto check = [&](MdsConnection& connection) -> Failure {
    KJ_REQUIRE(connection.mdtIndex() == mdt.index, "the server serves a different MDT",
               connection.mdtIndex());
    const int code = call(connection);
    return {code, changelogRefusal(mdt, user, code)};
  };
  auto error = callLeader(mdt.mount, check, options);
  if (!error.reasons.empty()) error.message = mdt.name + ": " + error.message;
  return error;
}

// Returns the errno of the reply.
int readPosition(MdsConnection& connection, bool recallsHolds, ChangelogPosition& position) {
  position = {};
  int attempts = 0;
  for (uint64_t first = 0;; connection.extendDeadline()) {
    auto request = connection.mds().changelogPositionRequest();
    request.setFirst(first);
    request.setRecallHolds(std::exchange(recallsHolds, false));
    const auto page = connection.call(request);
    if (page.getError() == EAGAIN && ++attempts < kPositionAttempts) continue;
    if (page.getError() != 0) return page.getError();
    KJ_REQUIRE(position.writers.size() + page.getWriters().size() <= kPositionWritersMax,
               "the server lists too many files with a write mark");
    for (const uint64_t file : page.getWriters()) position.writers.push_back({file});
    if (page.getNext() == 0) {
      position.last = page.getLast();
      position.history = page.getHistory().cStr();
      return 0;
    }
    KJ_REQUIRE(page.getNext() > first, "the server repeats a page of files with a write mark");
    first = page.getNext();
  }
}

// To the MDS, 0 means all records.
Failure sendClearChangelog(const ChangelogMdt& mdt, uint32_t user, uint64_t upTo) {
  const auto call = [&](MdsConnection& connection) {
    auto request = connection.mds().clearChangelogRequest();
    request.setUser(user);
    request.setUpTo(upTo);
    return connection.call(request).getError();
  };
  return callChangelog(mdt, "cl" + std::to_string(user), {Retry::kAtMostOnce}, call);
}

}  // namespace

ChangelogPosition askPosition(const ChangelogMdt& mdt, bool recallsHolds) {
  const auto tooOld = changelogRefusal(mdt, "", EOPNOTSUPP);
  const CallOptions options{
      .retry = Retry::kIdempotent, .tooOld = tooOld.c_str(), .timeout = kPositionTimeout};
  ChangelogPosition position;
  auto error = callChangelog(mdt, "", options, [&](MdsConnection& connection) {
    return readPosition(connection, recallsHolds, position);
  });
  if (error.code != 0) position = {};
  position.error = std::move(error);
  return position;
}

ChangelogAnswer readChanges(const ChangelogMdt& mdt, uint64_t first) {
  ChangelogAnswer answer;
  answer.error = callChangelog(mdt, "", {Retry::kDuringElection}, [&](MdsConnection& connection) {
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
  answer.error = callChangelog(mdt, "", {Retry::kDuringElection}, [&](MdsConnection& connection) {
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
  answer.error = callChangelog(mdt, name, {Retry::kAtMostOnce}, [&](MdsConnection& connection) {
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
  return callChangelog(mdt, "cl" + std::to_string(user), {Retry::kAtMostOnce}, call);
}

Failure clearChanges(const ChangelogMdt& mdt, uint32_t user, uint64_t upTo) {
  return upTo == 0 ? Failure() : sendClearChangelog(mdt, user, upTo);
}

Failure clearAllChanges(const ChangelogMdt& mdt, uint32_t user) {
  return sendClearChangelog(mdt, user, 0);
}

}  // namespace trainfs::tfs
