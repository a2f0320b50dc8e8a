#include "admin/services/tier_client.h"

#include <algorithm>
#include <cerrno>
#include <chrono>

#include "admin/cluster/cluster.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "admin/output/progress.h"
#include "tiering/tier_wire.h"

namespace trainfs::tfs {
namespace {

using Service = rpc::TierService::Client;

ConfigAnswer askTiers(const Mount& mdt, const std::function<void(MdsConnection&, Service&)>& ask) {
  ConfigAnswer answer;
  const auto question = [&](MdsConnection& connection, const MdsAddress&) {
    if (connection.highestLevel() < kLevelRelocation) {
      answer = {EOPNOTSUPP, "the MDS is too old for tiers; update it, then run `tfs upgrade`"};
      return;
    }
    const auto opened = connection.call(connection.mds().tierServiceRequest());
    if (opened.getError() != 0) {
      answer = {opened.getError(), onlyAdminMay(mdt, "do this")};
      return;
    }
    auto service = opened.getService().castAs<rpc::TierService>();
    ask(connection, service);
  };
  const auto error = askServers(mdt, question, AskAs::kRoot);
  if (error.empty()) return answer;
  return {errnoOfFailure(error), "cannot query the MDS: " + error};
}

// After a change of the leader, the scan goes on after the last page that was visited.
using PageVisitor =
    std::function<void(MdsConnection&, Service&, capnp::List<rpc::TierFile>::Reader)>;
ConfigAnswer scanMdt(const Mount& mdt, const PageVisitor& visit) {
  uint64_t next = 0;
  return askTiers(mdt, [&](MdsConnection& connection, Service& service) {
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

void fetchPaths(MdsConnection& connection, Service& service, std::vector<PlannedMove>& moves,
                size_t count) {
  if (count == 0) return;
  auto request = service.pathsRequest();
  auto inodes = request.initInodes(count);
  for (size_t i = 0; i < count; ++i) inodes.set(i, moves[i].file.inode.value);
  const auto reply = connection.call(request);
  const auto paths = reply.getPaths();
  for (size_t i = 0; i < count && i < paths.size(); ++i)
    moves[i].path.assign(paths[i].begin(), paths[i].end());
}

}  // namespace

ConfigAnswer loadTierRules(const Mount& mount, const tiering::RuleFile& file) {
  ConfigAnswer loaded;
  const auto asked = askTiers(mount, [&](MdsConnection& connection, Service& service) {
    auto request = service.loadRequest();
    auto tiers = request.initTiers(file.tiers.size());
    for (size_t i = 0; i < file.tiers.size(); ++i) {
      tiers[i].setPool(file.tiers[i].pool.c_str());
      tiers[i].setTier(tiering::numberOf(file.tiers[i].tier));
    }
    const auto record = tiering::encodeRules(file.rules);
    request.setRules(kj::arrayPtr(record.data(), record.size()).asBytes());
    const auto reply = connection.callWithPatience(request);
    loaded = {reply.getError(), reply.getMessage().cStr()};
  });
  return asked.code != 0 ? asked : loaded;
}

ConfigAnswer surveyTiers(const Mount& mount, TierOverview& overview) {
  Progress progress;
  bool isFirst = true;
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) return {errnoOfFailure(error), "cannot query the MDS: " + error};
  for (const Mount& mdt : mdts) {
    auto answer = askTiers(mdt, [&](MdsConnection& connection, Service& service) {
      const auto reply = connection.call(service.stateRequest());
      if (isFirst) overview.state = tiering::decodeState(reply.getState());
      overview.droppedReads += reply.getState().getDroppedReads();
    });
    isFirst = false;
    if (answer.code != 0) return answer;
    answer = scanMdt(mdt, [&](MdsConnection&, Service&, capnp::List<rpc::TierFile>::Reader files) {
      for (const auto file : files) overview.survey.add(tiering::decodeFacts(file), overview.state);
      progress.look(files.size());
    });
    if (answer.code != 0) return answer;
  }
  return {};
}

ConfigAnswer planMoves(const Mount& mount, tiering::Planner& planner, uint64_t pathsMax,
                       const std::function<void(const PlannedMove&)>& visit) {
  const auto planPage = [&](MdsConnection& connection, Service& service,
                            capnp::List<rpc::TierFile>::Reader files) {
    std::vector<PlannedMove> moves;
    for (const auto each : files) {
      const auto file = tiering::decodeFacts(each);
      if (const auto move = planner.decide(file)) moves.push_back({file, *move});
    }
    const size_t named = std::min<uint64_t>(moves.size(), pathsMax);
    fetchPaths(connection, service, moves, named);
    pathsMax -= named;
    for (const PlannedMove& move : moves) visit(move);
  };
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) return {errnoOfFailure(error), "cannot query the MDS: " + error};
  for (const Mount& mdt : mdts)
    if (auto answer = scanMdt(mdt, planPage); answer.code != 0) return answer;
  return {};
}

}  // namespace trainfs::tfs
