#include "admin/services/drain_client.h"

#include <cerrno>
#include <chrono>
#include <string>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "drain.capnp.h"

namespace trainfs::tfs {
namespace {

// A scan pauses this often. That renews the connection's deadline, and leaves the MDS to others.
constexpr std::chrono::milliseconds kScanSlice{500};

// `call` gets the connection and the service. It runs again if a server fails and another one
// leads.
Failure callDrainService(const Mount& mdt, const auto& call) {
  const auto open = [&](MdsConnection& connection) {
    const auto opened =
        openService(connection, connection.mds().drainServiceRequest(), "drain or remove an OST");
    return call(connection, opened.getService().castAs<rpc::DrainService>());
  };
  return callLeader(
      mdt, open,
      {.tooOld = "the MDS is too old for this command; upgrade it and run 'tfs upgrade'"});
}

Failure countOnMdt(const Mount& mdt, const std::vector<uint32_t>& osts, OstCensus& census,
                   const std::function<void()>& onStep, bool purgesTrash) {
  std::vector<kj::byte> cursor;
  return callDrainService(mdt, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    for (auto sliceBegan = std::chrono::steady_clock::now();;) {
      auto request = service.scanRequest();
      request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
      request.setConfigVersion(census.configVersion);
      request.setCursor(kj::arrayPtr(cursor.data(), cursor.size()));
      request.setSparesTrash(!purgesTrash);
      const auto reply = connection.call(request);
      if (reply.getError() != 0) return errorOfReply(reply);
      census.found.addLoads(reply);
      for (const auto use : reply.getUses()) {
        auto& sum = census.found.osts[use.getOst()];
        sum.files += use.getFiles();
        sum.bytes += use.getBytes();
        sum.pending += use.getPending();
        sum.kept += use.getKept();
      }
      cursor.assign(reply.getNext().begin(), reply.getNext().end());
      if (cursor.empty()) break;
      onStep();
      if (std::chrono::steady_clock::now() - sliceBegan < kScanSlice) continue;
      connection.pause();
      sliceBegan = std::chrono::steady_clock::now();
    }
    census.mdts.push_back(connection.mdtIndex());
    return Failure{};
  });
}

}  // namespace

OstCensus scanAllMdts(const Mount& mount, const std::vector<uint32_t>& osts, uint64_t configVersion,
                      const std::function<void()>& onStep, bool purgesTrash) {
  OstCensus census{.configVersion = configVersion};
  const auto [error, mdts] = askMdts(mount);
  census.error = noReply(error);
  for (const Mount& mdt : mdts) {
    census.error = countOnMdt(mdt, osts, census, onStep, purgesTrash);
    if (!census.error) continue;
    if (census.error.code == ENOTCONN || census.error.code == EAGAIN)
      census.error.message = "every MDT must be checked, but one cannot: " + census.error.message;
    break;
  }
  return census;
}

Failure startDrain(const Mount& mount, const std::vector<uint32_t>& osts,
                   const DrainCensus* census) {
  return callDrainService(mount, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    auto request = service.drainRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    request.setMeasured(census != nullptr);
    if (census != nullptr) census->encodeLoads<rpc::DrainService::DrainParams::Builder>(request);
    return errorOfReply(connection.callWithPatience(request));
  });
}

Failure cancelDrain(const Mount& mount, const std::vector<uint32_t>& osts) {
  return callDrainService(mount, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    auto request = service.cancelRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    return errorOfReply(connection.callWithPatience(request));
  });
}

Failure removeOsts(const Mount& mount, const std::vector<uint32_t>& osts, const OstCensus& census) {
  return callDrainService(mount, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    auto request = service.removeRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    request.setConfigVersion(census.configVersion);
    request.setScannedMdts(kj::arrayPtr(census.mdts.data(), census.mdts.size()));
    return errorOfReply(connection.callWithPatience(request));
  });
}

}  // namespace trainfs::tfs
