#include "admin/services/upgrade_client.h"

#include <cerrno>

#include "admin/cluster/call_leader.h"

namespace trainfs::tfs {
namespace {

void callForUpgrade(MdtLevels& mdt, const LeaderCall& call) {
  const auto ask = [&](MdsConnection& connection) {
    connection.requireLeader();
    return call(connection);
  };
  mdt.error = callLeader(mdt.source, ask, {.retry = Retry::kIdempotent});
  if (!mdt.error.reasons.empty()) mdt.error.message = mdt.error.reasons;
}

Failure takeReply(rpc::Mds::UpgradeResults::Reader reply, MdtLevels& mdt) {
  const int code = reply.getError();
  if (code == EPERM) return {code, onlyAdminMay(mdt.source, "run this command")};
  if (code != 0 && code != EBUSY) return {code, "the request is invalid"};
  const auto status = reply.getStatus();
  mdt.levels = {.floor = status.getFloor(), .level = status.getLevel()};
  for (auto blocker : status.getBlockers())
    mdt.blockers.push_back({blocker.getKind().cStr(), blocker.getName().cStr(),
                            blocker.getReason().cStr(), blocker.getTransient()});
  mdt.unlistedBlockers = status.getBlockerCount() - status.getBlockers().size();
  return {};
}

}  // namespace

std::vector<MdtLevels> listMdts(const Mount& mount) {
  MdtLevels first{.source = mount};
  std::vector<MdtLevels> all;
  callForUpgrade(first, [&](MdsConnection& connection) -> Failure {
    if (connection.mdtIndex() != 0)
      return {EINVAL,
              "this server does not serve MDT0000; give the mount source of the file system"};
    auto request = connection.mds().statusRequest();
    request.initQuery().setSections(kStatusSummary);
    auto reply = connection.call(request);
    for (auto mdt : reply.getStatus().getMap().getMdts()) {
      if (mdt.getIndex() == 0) continue;
      MdtLevels other{.index = mdt.getIndex(), .source = mount.withServers({})};
      for (auto address : mdt.getServers())
        for (const auto& server : parseServers(address.cStr()))
          other.source.servers.push_back(server);
      all.push_back(std::move(other));
    }
    return {};
  });
  all.insert(all.begin(), std::move(first));
  return all;
}

void requestStep(MdtLevels& mdt, UpgradeStep step, bool allowDownOsts) {
  mdt.blockers.clear();
  mdt.unlistedBlockers = 0;
  callForUpgrade(mdt, [&](MdsConnection& connection) -> Failure {
    KJ_REQUIRE(connection.mdtIndex() == mdt.index, "the server serves a different MDT");
    auto request = connection.mds().upgradeRequest();
    request.setStep(static_cast<rpc::UpgradeStep>(step));
    request.setLevel(kFeatureLevelMax);
    request.setAllowDownOsts(allowDownOsts);
    try {
      return takeReply(connection.callWithPatience(request), mdt);
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED) throw;
      mdt.blockers.push_back({"replica", hostPortText(connection.server()),
                              "supports only feature level 0; restart this MDS with the new "
                              "program, then check the OSTs and clients"});
    }
    return {};
  });
}

}  // namespace trainfs::tfs
