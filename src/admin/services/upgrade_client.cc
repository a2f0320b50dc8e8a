#include "admin/services/upgrade_client.h"

#include <cerrno>
#include <functional>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"

namespace trainfs::tfs {
namespace {

void askLeader(MdtLevels& mdt, const Question& request) {
  const auto ask = [&](MdsConnection& connection, const MdsAddress& server) {
    connection.requireLeader();
    request(connection, server);
  };
  mdt.error = 0;
  const auto errors = askServers(mdt.source, ask, AskAs::kRoot, Retry::kIdempotent);
  if (errors.empty()) return;
  mdt.error = errnoOfFailure(errors);
  mdt.message = errors;
}

rpc::UpgradeStep wireStep(UpgradeStep step) {
  if (step == UpgradeStep::kCheck) return rpc::UpgradeStep::CHECK;
  return step == UpgradeStep::kRaiseFloor ? rpc::UpgradeStep::RAISE_FLOOR
                                          : rpc::UpgradeStep::ACTIVATE;
}

void takeReply(rpc::Mds::UpgradeResults::Reader reply, MdtLevels& mdt) {
  if (reply.getError() != 0 && reply.getError() != EBUSY) {
    mdt.error = reply.getError();
    mdt.message = mdt.error == EPERM ? onlyAdminMay(mdt.source, "run this command")
                                     : "the request is invalid";
    return;
  }
  const auto status = reply.getStatus();
  mdt.levels = {.floor = status.getFloor(), .level = status.getLevel()};
  for (auto blocker : status.getBlockers())
    mdt.blockers.push_back({blocker.getKind().cStr(), blocker.getName().cStr(),
                            blocker.getReason().cStr(), blocker.getTransient()});
  mdt.unlistedBlockers = status.getBlockerCount() - status.getBlockers().size();
}

}  // namespace

std::vector<MdtLevels> listMdts(const Mount& mount) {
  MdtLevels first{.source = mount};
  std::vector<MdtLevels> all;
  askLeader(first, [&](MdsConnection& connection, const MdsAddress& /*server*/) {
    if (connection.mdtIndex() != 0) {
      first.error = EINVAL;
      first.message =
          "this server does not serve MDT0000; give the mount source of the file system";
      return;
    }
    auto reply = connection.call(connection.mds().statusRequest());
    for (auto mdt : reply.getStatus().getMap().getMdts()) {
      if (mdt.getIndex() == 0) continue;
      MdtLevels other{.index = mdt.getIndex(), .source = mount};
      other.source.servers.clear();
      for (auto address : mdt.getServers())
        for (const auto& server : parseServers(address.cStr()))
          other.source.servers.push_back(server);
      all.push_back(std::move(other));
    }
  });
  all.insert(all.begin(), std::move(first));
  return all;
}

void requestStep(MdtLevels& mdt, UpgradeStep step, bool allowDownOsts) {
  mdt.blockers.clear();
  mdt.unlistedBlockers = 0;
  askLeader(mdt, [&](MdsConnection& connection, const MdsAddress& server) {
    KJ_REQUIRE(connection.mdtIndex() == mdt.index, "the server serves a different MDT");
    auto request = connection.mds().upgradeRequest();
    request.setStep(wireStep(step));
    request.setLevel(kFeatureLevelMax);
    request.setAllowDownOsts(allowDownOsts);
    try {
      takeReply(connection.callWithPatience(request), mdt);
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED) throw;
      mdt.blockers.push_back({"replica", nameOf(server),
                              "supports only feature level 0; restart this MDS with the new "
                              "program, then check the OSTs and clients"});
    }
  });
}

}  // namespace trainfs::tfs
