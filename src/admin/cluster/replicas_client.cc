#include "admin/cluster/replicas_client.h"

#include <algorithm>
#include <cerrno>
#include <functional>
#include <utility>

#include "admin/cluster/call_leader.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_port.h"

namespace trainfs::tfs {
namespace {

constexpr kj::Duration kReplicaPatience = 2 * kj::SECONDS;
constexpr std::chrono::seconds kWorkPatience{10};  // with a server that has work to do

std::string roleOf(rpc::Role role) {
  switch (role) {
    case rpc::Role::STANDBY:
      return "standby";
    case rpc::Role::VOTER:
      return "voter";
    case rpc::Role::SPARE:
      return "spare";
  }
  return "unknown";
}

HostPort addressOf(const std::string& text) {
  HostPort at;
  KJ_REQUIRE(parseHostPort(text, kDefaultMdsPort, at), "not a valid HOST[:PORT]", text);
  return at;
}

// What a replica knows, and of itself for certain.
struct ReplicaView {
  uint64_t self = 0, leader = 0, appliedIndex = 0, term = 0;
  uint32_t mdt = 0;
  std::vector<ReplicaState> members;
};

ReplicaView viewOfReplica(MdsConnection& connection, const Mount& mount) {
  auto response = connection.call(connection.mds().replicasRequest());
  if (response.getError() != 0)
    kj::throwFatalException({kj::Exception::Type::FAILED, __FILE__, __LINE__,
                             kj::str(onlyAdminMay(mount, "run this command").c_str())});
  auto status = response.getStatus();
  ReplicaView view{.self = status.getSelf().getId(),
                   .leader = status.getLeader(),
                   .appliedIndex = status.getAppliedIndex(),
                   .term = status.getTerm(),
                   .mdt = status.getMdtIndex()};
  for (auto member : status.getMembers())
    view.members.push_back({.id = member.getId(),
                            .address = member.getAddress().cStr(),
                            .role = roleOf(member.getRole())});
  return view;
}

constexpr const char* kNoLeader =
    "no replica is the leader; check that a majority of the replicas are up";

const ReplicaState* leaderOf(const ReplicasAnswer& there) {
  auto leader = std::ranges::find(there.replicas, "leader", &ReplicaState::role);
  return leader == there.replicas.end() ? nullptr : &*leader;
}

ReplicasAnswer askEachReplica(const Mount& mount) {
  ReplicasAnswer answer;
  ReplicaView first;
  HostPort firstAt;
  answer.error = askServers(
      mount,
      [&](MdsConnection& connection) {
        first = viewOfReplica(connection, mount);
        KJ_REQUIRE(!first.members.empty(), "the replica is empty and knows no other replicas");
        firstAt = connection.server();
        answer.uuid = connection.identity().uuid;
        answer.generation = connection.identity().generation;
      },
      AskAs::kRoot);
  answer.mdt = first.mdt;
  answer.replicas = first.members;
  uint64_t newestTerm = 0;
  ReplicaState* leader = nullptr;
  for (auto& replica : answer.replicas) {
    ReplicaView view = first;
    replica.reachedAt = firstAt;
    try {
      if (replica.id != first.self) {
        replica.reachedAt = addressOf(replica.address);
        auto io = kj::setupAsyncIo();
        MdsConnection connection(io, replica.reachedAt, mount, AskAs::kRoot, kReplicaPatience);
        view = viewOfReplica(connection, mount);
        KJ_REQUIRE(view.self == replica.id, "this address now belongs to a different target");
      }
    } catch (const StrangerError& error) {
      replica.error = "this address now belongs to a different target: " + words(error);
      continue;
    } catch (const kj::Exception& exception) {
      replica.error = words(exception);
      continue;
    }
    replica.appliedIndex = view.appliedIndex;
    if (view.leader != view.self || view.term <= newestTerm) continue;
    newestTerm = view.term;
    leader = &replica;
  }
  if (leader != nullptr) leader->role = "leader";
  return answer;
}

// The replicas after a running election, when its winner has applied its log and takes requests.
ReplicasAnswer askAfterElection(const Mount& mount) {
  const auto serves = [](MdsConnection& connection) { connection.requireLeader(); };
  askServers(mount, serves, AskAs::kRoot);  // The next call reports the errors.
  return askEachReplica(mount);
}

// The survey gives a better reason than callLeader() if the caller is refused or no replica leads.
Failure changeMembers(const Mount& mount, const auto& makeRequest) {
  auto there = askAfterElection(mount);
  if (!there.error.empty()) return {errnoOfFailure(there.error), there.error};
  auto* leader = leaderOf(there);
  if (leader == nullptr) return {EAGAIN, kNoLeader};
  const auto change = [&](MdsConnection& connection) -> Failure {
    try {
      return errorOfReply(connection.callWithPatience(makeRequest(connection.mds())));
    } catch (const kj::Exception& exception) {
      return {ENOTCONN, leader->address + ": " + words(exception)};
    }
  };
  auto error = callLeader(mount.withServers({leader->reachedAt}), change,
                          {.retry = Retry::kAtMostOnce, .timeout = kWorkPatience});
  if (!error.reasons.empty()) error.message = error.reasons;
  return error;
}

// `begin` makes the request for the check.
template <typename Begin>
std::string followCheck(const Mount& mount, const ReplicaState& replica, const Findings& tell,
                        const Begin& begin) {
  try {
    auto io = kj::setupAsyncIo();
    MdsConnection connection(io, replica.reachedAt, mount, AskAs::kRoot,
                             kWorkPatience.count() * kj::SECONDS);
    auto response = connection.call(begin(connection.mds()));
    if (response.getError() == ENODATA) return "this MDT was not recovered from a checkpoint";
    if (response.getError() != 0) return onlyAdminMay(mount, "run this command");
    auto check = response.getCheck();
    uint64_t before = 0;
    for (bool end = false; !end; connection.pause()) {
      auto found = connection.callWithPatience(check.nextRequest());
      std::vector<std::string> problems;
      for (auto problem : found.getProblems()) problems.emplace_back(problem.cStr());
      tell(problems, found.getSeen() - std::exchange(before, found.getSeen()));
      end = found.getEnd();
    }
    return {};
  } catch (const kj::Exception& exception) {
    if (exception.getType() != kj::Exception::Type::DISCONNECTED &&
        words(exception) != "already shut down")
      return words(exception);
    return words(exception) + "; the replica may have stopped, or have found damage that it now "
                              "repairs; see 'tfs health', and repeat the command";
  }
}

}  // namespace

ReplicasAnswer askReplicas(const Mount& mount) {
  auto answer = askEachReplica(mount);
  const size_t up = std::ranges::count(answer.replicas, "", &ReplicaState::error);
  if (leaderOf(answer) != nullptr || 2 * up <= answer.replicas.size()) return answer;
  return askAfterElection(mount);
}

Failure addReplica(const Mount& mount, const std::string& address) {
  return changeMembers(mount, [&](rpc::Mds::Client mds) {
    auto request = mds.addReplicaRequest();
    request.setAddress(address.c_str());
    return request;
  });
}

Failure removeReplica(const Mount& mount, uint64_t id) {
  return changeMembers(mount, [&](rpc::Mds::Client mds) {
    auto request = mds.removeReplicaRequest();
    request.setReplica(id);
    return request;
  });
}

Failure handOver(const Mount& mount, uint64_t id) {
  return changeMembers(mount, [&](rpc::Mds::Client mds) {
    auto request = mds.handOverRequest();
    request.setReplica(id);
    return request;
  });
}

std::string checkCopy(const Mount& mount, const ReplicaState& replica, const Findings& tell) {
  return followCheck(mount, replica, tell,
                     [](rpc::Mds::Client mds) { return mds.checkStoreRequest(); });
}

namespace {

std::string followLeader(const Mount& mount, const Findings& tell, auto ask) {
  const auto there = askAfterElection(mount);
  if (!there.error.empty()) return there.error;
  auto* leader = leaderOf(there);
  if (leader == nullptr) return kNoLeader;
  return followCheck(mount, *leader, tell, ask);
}

}  // namespace

std::string mendCopies(const Mount& mount, const Findings& tell) {
  return followLeader(mount, tell, [](rpc::Mds::Client mds) { return mds.mendStoreRequest(); });
}

std::string checkObjects(const Mount& mount, const Findings& tell) {
  return followLeader(mount, tell, [](rpc::Mds::Client mds) { return mds.checkObjectsRequest(); });
}

std::string mendNames(const Mount& mount, const Findings& tell) {
  return followLeader(mount, tell, [](rpc::Mds::Client mds) { return mds.mendNamesRequest(); });
}

std::string mendObjects(const Mount& mount, const Findings& tell) {
  return followLeader(mount, tell, [](rpc::Mds::Client mds) { return mds.mendObjectsRequest(); });
}

std::string compareObjects(const Mount& mount, bool discard, const Findings& tell) {
  return followLeader(mount, tell, [discard](rpc::Mds::Client mds) {
    auto request = mds.compareObjectsRequest();
    request.setDiscard(discard);
    return request;
  });
}

std::string checkNames(const Mount& mount, const Findings& tell) {
  return followLeader(mount, tell, [](rpc::Mds::Client mds) { return mds.checkNamesRequest(); });
}

}  // namespace trainfs::tfs
