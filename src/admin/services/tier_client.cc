#include "admin/services/tier_client.h"

#include <algorithm>
#include <cerrno>
#include <chrono>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/output/progress.h"
#include "tiering/tier_wire.h"

namespace trainfs::tfs {
namespace {

using TierService = rpc::TierService::Client;

// `call` gets the connection and the service, and may throw a Failure.
Failure askTiers(const Mount& mdt, const auto& call) {
  return callLeader(mdt, [&](MdsConnection& connection) -> Failure {
    if (connection.highestLevel() < kLevelRelocation)
      return {EOPNOTSUPP, "the MDS is too old for tiers; update it, then run `tfs upgrade`"};
    const auto opened = openService(connection, connection.mds().tierServiceRequest(), "do this");
    auto service = opened.getService().castAs<rpc::TierService>();
    call(connection, service);
    return {};
  });
}

// After a change of the leader, the scan goes on after the last page that was visited.
using PageVisitor =
    std::function<void(MdsConnection&, TierService&, capnp::List<rpc::TierFile>::Reader)>;
Failure scanMdt(const Mount& mdt, const PageVisitor& visit) {
  uint64_t next = 0;
  return askTiers(mdt, [&](MdsConnection& connection, TierService& service) {
    constexpr std::chrono::milliseconds kTimeoutRenewal{500};
    auto renewed = std::chrono::steady_clock::now();
    do {
      if (std::chrono::steady_clock::now() - renewed > kTimeoutRenewal) {
        connection.pause();
        renewed = std::chrono::steady_clock::now();
      }
      auto request = service.scanRequest();
      request.setAfter(next);
      const auto page = connection.call(request);
      visit(connection, service, page.getFiles());
      next = page.getNext();
    } while (next != 0);
  });
}

std::vector<std::string> fetchPaths(MdsConnection& connection, TierService& service,
                                    const std::vector<InodeId>& inodes) {
  if (inodes.empty()) return {};
  auto request = service.pathsRequest();
  auto numbers = request.initInodes(inodes.size());
  for (size_t i = 0; i < inodes.size(); ++i) numbers.set(i, inodes[i].value);
  const auto reply = connection.call(request);
  std::vector<std::string> paths;
  for (const auto path : reply.getPaths())
    if (paths.size() < inodes.size()) paths.emplace_back(path.begin(), path.end());
  return paths;
}

}  // namespace

Failure loadTierRules(const Mount& mount, const tiering::RuleFile& file) {
  return askTiers(mount, [&](MdsConnection& connection, TierService& service) {
    auto request = service.loadRequest();
    auto tiers = request.initTiers(file.tiers.size());
    for (size_t i = 0; i < file.tiers.size(); ++i) {
      tiers[i].setPool(file.tiers[i].pool.c_str());
      tiers[i].setTier(tiering::numberOf(file.tiers[i].tier));
    }
    const auto record = tiering::encodeRules(file.rules);
    request.setRules(kj::arrayPtr(record.data(), record.size()).asBytes());
    const auto reply = connection.callWithPatience(request);
    if (reply.getError() != 0) throw errorOfReply(reply);
  });
}

Failure surveyTiers(const Mount& mount, TierOverview& overview) {
  Progress progress;
  bool isFirst = true;
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) return noReply(error);
  for (const Mount& mdt : mdts) {
    auto answer = askTiers(mdt, [&](MdsConnection& connection, TierService& service) {
      const auto reply = connection.call(service.stateRequest());
      if (isFirst) overview.state = tiering::decodeState(reply.getState());
      overview.droppedReads += reply.getState().getDroppedReads();
    });
    isFirst = false;
    if (answer) return answer;
    answer =
        scanMdt(mdt, [&](MdsConnection&, TierService&, capnp::List<rpc::TierFile>::Reader files) {
          for (const auto file : files)
            overview.survey.add(tiering::decodeFacts(file), overview.state);
          progress.look(files.size());
        });
    if (answer) return answer;
  }
  return {};
}

Failure planMoves(const Mount& mount, tiering::Planner& planner, uint64_t pathsMax,
                  const std::function<void(const PlannedMove&)>& visit) {
  const auto planPage = [&](MdsConnection& connection, TierService& service,
                            capnp::List<rpc::TierFile>::Reader files) {
    std::vector<PlannedMove> moves;
    for (const auto each : files) {
      const auto file = tiering::decodeFacts(each);
      if (const auto move = planner.decide(file)) moves.push_back({file, *move});
    }
    std::vector<InodeId> named;
    for (size_t i = 0; i < moves.size() && i < pathsMax; ++i) named.push_back(moves[i].file.inode);
    const auto paths = fetchPaths(connection, service, named);
    for (size_t i = 0; i < paths.size(); ++i) moves[i].path = paths[i];
    pathsMax -= named.size();
    for (const PlannedMove& move : moves) visit(move);
  };
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) return noReply(error);
  for (const Mount& mdt : mdts)
    if (auto answer = scanMdt(mdt, planPage)) return answer;
  return {};
}

std::vector<std::string> askPaths(const Mount& mdt, const std::vector<InodeId>& inodes) {
  std::vector<std::string> paths;
  askTiers(mdt, [&](MdsConnection& connection, TierService& service) {
    paths = fetchPaths(connection, service, inodes);
  });
  return paths;
}

}  // namespace trainfs::tfs
