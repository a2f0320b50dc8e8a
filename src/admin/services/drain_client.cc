#include "admin/services/drain_client.h"

#include <cerrno>
#include <chrono>
#include <string>

#include "admin/cluster/cluster.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "admin/output/plain_text.h"
#include "drain.capnp.h"

namespace trainfs::tfs {
namespace {

// A scan pauses this often. That renews the connection's deadline, and leaves the MDS to others.
constexpr std::chrono::milliseconds kScanSlice{500};

using DrainCall = std::function<ConfigAnswer(MdsConnection&, rpc::DrainService::Client)>;

// `call` runs again if a server fails and another one leads.
ConfigAnswer withService(const Mount& mdt, const DrainCall& call) {
  ConfigAnswer answer;
  const auto open = [&](MdsConnection& connection, const MdsAddress& /*server*/) {
    try {
      auto opened = connection.call(connection.mds().drainServiceRequest());
      answer = {opened.getError(), onlyAdminMay(mdt, "drain or remove an OST")};
      if (answer.code == 0)
        answer = call(connection, opened.getService().castAs<rpc::DrainService>());
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED || !connection.leads()) throw;
      answer = {EOPNOTSUPP,
                "the MDS is too old for this command; upgrade it and run 'tfs upgrade'"};
    }
  };
  if (auto errors = askServers(mdt, open, AskAs::kRoot); !errors.empty())
    return {errnoOfFailure(errors), "cannot query the MDS: " + errors};
  return answer;
}

template <typename Reply>
ConfigAnswer answerOf(const Reply& reply) {
  return {reply.getError(), printable(reply.getMessage().cStr())};
}

ConfigAnswer scanMdt(const Mount& mdt, const std::vector<uint32_t>& osts, OstCensus& census,
                     const std::function<void()>& onStep) {
  std::vector<kj::byte> cursor;
  return withService(mdt, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    for (auto sliceBegan = std::chrono::steady_clock::now();;) {
      auto request = service.scanRequest();
      request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
      request.setConfigVersion(census.configVersion);
      request.setCursor(kj::arrayPtr(cursor.data(), cursor.size()));
      const auto reply = connection.call(request);
      if (reply.getError() != 0) return answerOf(reply);
      census.found.addLoads(reply);
      for (const auto use : reply.getUses()) {
        OstUse& sum = census.found.osts[use.getOst()];
        sum.files += use.getFiles();
        sum.bytes += use.getBytes();
        sum.pending += use.getPending();
      }
      cursor.assign(reply.getNext().begin(), reply.getNext().end());
      if (cursor.empty()) break;
      onStep();
      if (std::chrono::steady_clock::now() - sliceBegan < kScanSlice) continue;
      connection.pause();
      sliceBegan = std::chrono::steady_clock::now();
    }
    census.mdts.push_back(connection.mdtIndex());
    return ConfigAnswer{};
  });
}

}  // namespace

OstCensus scanAllMdts(const Mount& mount, const std::vector<uint32_t>& osts, uint64_t configVersion,
                      const std::function<void()>& onStep) {
  OstCensus census{.configVersion = configVersion};
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) census.answer = {errnoOfFailure(error), "cannot query the MDS: " + error};
  for (const Mount& mdt : mdts) {
    census.answer = scanMdt(mdt, osts, census, onStep);
    if (census.answer.code == 0) continue;
    if (census.answer.code == ENOTCONN || census.answer.code == EAGAIN)
      census.answer.message = "every MDT must be checked, but one cannot: " + census.answer.message;
    break;
  }
  return census;
}

ConfigAnswer startDrain(const Mount& mount, const std::vector<uint32_t>& osts,
                        const DrainCensus* census) {
  return withService(mount, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    auto request = service.drainRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    request.setMeasured(census != nullptr);
    if (census != nullptr) census->encodeLoads<rpc::DrainService::DrainParams::Builder>(request);
    return answerOf(connection.callWithPatience(request));
  });
}

ConfigAnswer cancelDrain(const Mount& mount, const std::vector<uint32_t>& osts) {
  return withService(mount, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    auto request = service.cancelRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    return answerOf(connection.callWithPatience(request));
  });
}

ConfigAnswer removeOsts(const Mount& mount, const std::vector<uint32_t>& osts,
                        const OstCensus& census) {
  return withService(mount, [&](MdsConnection& connection, rpc::DrainService::Client service) {
    auto request = service.removeRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    request.setConfigVersion(census.configVersion);
    request.setScannedMdts(kj::arrayPtr(census.mdts.data(), census.mdts.size()));
    return answerOf(connection.callWithPatience(request));
  });
}

}  // namespace trainfs::tfs
