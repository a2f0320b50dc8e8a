#include "admin/cluster/cluster.h"

#include <algorithm>
#include <cstring>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/relay_client.h"
#include "protocol/config_wire.h"
#include "protocol/pages.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/protocol/connect.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::tfs {
namespace {

std::vector<TargetStatus> decodeTargets(capnp::List<rpc::TargetStatus>::Reader targets) {
  std::vector<TargetStatus> result;
  for (auto target : targets)
    result.push_back({.index = target.getIndex(),
                      .uuid = target.getUuid().cStr(),
                      .address = target.getAddress().cStr(),
                      .active = target.getActive(),
                      .totalBytes = target.getTotalBytes(),
                      .freeBytes = target.getFreeBytes(),
                      .availableBytes = target.getAvailableBytes(),
                      .files = target.getFiles(),
                      .freeFiles = target.getFreeFiles(),
                      .connections = decodeConnections(target.getConnections()),
                      .trashBytes = target.getTrashBytes()});
  std::sort(result.begin(), result.end(),
            [](const auto& a, const auto& b) { return a.index < b.index; });
  return result;
}

void decodeLists(rpc::ClusterStatus::Reader in, ClusterStatus& status) {
  for (auto session : in.getSessions())
    status.sessions.push_back({.id = session.getId(),
                               .clientName = session.getClientName().cStr(),
                               .connected = session.getConnected(),
                               .ending = session.getEnding(),
                               .silentSeconds = session.getSilentSeconds(),
                               .openFiles = session.getOpenFiles(),
                               .delegations = session.getDelegations(),
                               .key = session.getKey().cStr(),
                               .idle = session.getIdle()});
  for (auto refused : in.getRefused())
    status.refused.push_back(
        {refused.getTarget().cStr(), refused.getHost().cStr(), refused.getReason().cStr()});
  for (auto mdt : in.getMap().getMdts()) {
    auto known = std::ranges::find(status.mdts, mdt.getIndex(), &TargetStatus::index);
    if (known == status.mdts.end()) continue;
    for (auto address : mdt.getServers())
      for (auto& server : parseServers(address.cStr())) known->replicas.push_back(server);
  }
}

ScrubReport decodeScrub(rpc::ScrubStatus::Reader in) {
  ScrubReport scrub{.running = in.getRunning(),
                    .startedSeconds = in.getStartedSeconds(),
                    .finishedSeconds = in.getFinishedSeconds(),
                    .objectsDone = in.getObjectsDone(),
                    .objectsTotal = in.getObjectsTotal(),
                    .bytesDone = in.getBytesDone(),
                    .repaired = in.getRepaired(),
                    .corrupt = in.getCorrupt()};
  for (auto id : in.getCorruptObjects())
    if (id.size() == kObjectIdBytes) scrub.corruptObjects.push_back(decodeObjectId(id.begin()));
  return scrub;
}

void decodeReplication(rpc::ClusterStatus::Reader in, ClusterStatus& status) {
  for (auto bytes : in.getMap().getChains()) {
    auto row = decodeChainRow({bytes.asChars().begin(), bytes.size()});
    KJ_REQUIRE(row.has_value(), "the chain table is malformed, or too new for this tfs");
    status.chains.push_back(std::move(*row));
  }
  std::ranges::sort(status.chains, {}, [](const ChainRow& row) { return row.id.value; });
  auto replication = in.getReplication();
  status.rebuildHeldBack = replication.getHeldBack().cStr();
  for (auto resync : replication.getResyncs())
    status.resyncs.push_back({.objectsDone = resync.getObjectsDone(),
                              .objectsTotal = resync.getObjectsTotal(),
                              .objectsStuck = resync.getObjectsStuck(),
                              .bytesSent = resync.getBytesSent(),
                              .seconds = resync.getSeconds(),
                              .chain = {resync.getChain()}});
  for (auto ost : replication.getOsts()) {
    auto known = std::ranges::find(status.osts, ost.getIndex(), &TargetStatus::index);
    if (known == status.osts.end()) continue;
    known->downSeconds = ost.getDownSeconds();
    known->diskFault = ost.getDiskFault().cStr();
    known->scrub = decodeScrub(ost.getScrub());
  }
}

bool listensBeyondLoopback(const ClusterStatus& status) {
  const auto mdtDoes = [](const TargetStatus& mdt) {
    HostPort at;
    return parseHostPort(mdt.address, kDefaultMdsPort, at) && !isLoopbackHost(at.host);
  };
  const auto ostDoes = [](const TargetStatus& ost) {
    return ost.active && !isLoopbackHost(ost.address);
  };
  return std::ranges::any_of(status.mdts, mdtDoes) || std::ranges::any_of(status.osts, ostDoes);
}

ClusterStatus decodeStatus(rpc::ClusterStatus::Reader status, const HostPort& server,
                           uint32_t mdtIndex) {
  ClusterStatus result{.server = hostPortText(server),
                       .fsname = status.getFsname().cStr(),
                       .mdts = decodeTargets(status.getMdts()),
                       .osts = decodeTargets(status.getOsts()),
                       .config = decodeConfig(status.getMap().getConfig()),
                       .featureLevel = status.getMap().getFeatureLevel()};
  decodeLists(status, result);
  decodeReplication(status, result);
  result.sessionCount = std::max<size_t>(status.getSessionCount(), result.sessions.size());
  const auto trash = status.getTrash();
  result.trash = {.entries = trash.getEntries(),
                  .dataBytes = trash.getDataBytes(),
                  .metadataBytes = trash.getMetadataBytes(),
                  .oldestSeconds = trash.getOldestSeconds(),
                  .purgedEarlySeconds = trash.getPurgedEarlySeconds(),
                  .nowSeconds = trash.getNowSeconds()};
  result.authMode = static_cast<auth::Mode>(status.getAuthMode());
  result.listensBeyondLoopback = listensBeyondLoopback(result);
  // What it listens on may be an address that nobody else can use; this one has been used.
  for (TargetStatus& mdt : result.mdts)
    if (mdt.index == mdtIndex) mdt.address = result.server;
  // An OST with a wildcard host is on the node of this server.
  auto reachable = [&](const std::string& host) { return isAnyHost(host) ? server.host : host; };
  for (TargetStatus& ost : result.osts) ost.address = reachable(ost.address);
  for (auto ost : status.getMap().getOsts()) {
    if (result.config.isRemoved(ost.getIndex())) continue;
    const std::string first = reachable(ost.getHost().cStr());
    std::vector<std::string> further;
    for (auto host : ost.getAddresses())
      if (host.cStr() != first) further.emplace_back(host.cStr());
    for (uint16_t port : ost.getPorts())
      result.dataPorts.push_back({ost.getIndex(), first, port, further});
    auto known = std::ranges::find(result.osts, ost.getIndex(), &TargetStatus::index);
    if (known == result.osts.end()) continue;
    known->node = ost.getNode().cStr();
    known->rack = ost.getRack().cStr();
    known->furtherAddresses = further;
  }
  return result;
}

}  // namespace

// The mount lists the leader first.
ClusterStatus askThroughMount(const Mount& mount, StatusSections sections,
                              std::chrono::seconds timeout) {
  try {
    const auto reply = relayStatus(mount, sections, timeout);
    if (reply.code != 0) return {.error = reply.error};
    return decodeStatus(reply.message->getRoot<rpc::Mds::StatusResults>().getStatus(),
                        mount.servers.front(), mount.mdt);
  } catch (const kj::Exception& exception) {
    return {.error = words(exception)};
  }
}

ClusterStatus askCluster(const Mount& mount, StatusSections sections) {
  if (usesRelay(mount) && !mount.servers.empty()) return askThroughMount(mount, sections);
  ClusterStatus status;
  status.error = askServers(mount, [&](MdsConnection& connection) {
    const auto answer = fetchStatus(connection.mds(), sections, [&](auto& request) {
      auto page = connection.call(request);
      connection.extendDeadline();
      return page;
    });
    status = decodeStatus(joinedStatus(*answer), connection.server(), connection.mdtIndex());
  });
  return status;
}

std::vector<std::string> probe(const std::vector<DataPort>& ports) {
  auto io = kj::setupAsyncIo();
  auto& network = io.provider->getNetwork();
  auto& timer = io.provider->getTimer();
  auto attempt = [&](const DataPort& port) {
    const auto patience = kPatience.count() * kj::SECONDS;
    return connectByName(network, timer, {port.host, port.port}, patience, 2 * patience)
        .then([](kj::Own<kj::AsyncIoStream>) { return std::string(); },
              [](kj::Exception&& exception) { return trainfs::words(exception); });
  };
  std::vector<std::string> answers;
  for (size_t begin = 0; begin < ports.size(); begin += kProbesAtOnce) {
    size_t end = std::min(ports.size(), begin + kProbesAtOnce);
    auto promises = kj::heapArrayBuilder<kj::Promise<std::string>>(end - begin);
    for (size_t i = begin; i < end; i++) promises.add(attempt(ports[i]));
    for (auto& answer : kj::joinPromises(promises.finish()).wait(io.waitScope))
      answers.push_back(kj::mv(answer));
  }
  return answers;
}

// OSTs share the ports of their OSS.
std::map<uint32_t, std::string> probeOsts(const std::vector<DataPort>& all) {
  std::map<std::pair<std::string, uint16_t>, size_t> places;
  std::vector<DataPort> distinct;
  for (const DataPort& port : all)
    if (places.try_emplace({port.host, port.port}, distinct.size()).second)
      distinct.push_back(port);
  auto answers = probe(distinct);
  std::vector<DataPort> others;
  std::vector<size_t> placeOfOther;
  for (size_t i = 0; i < distinct.size(); ++i) {
    if (answers[i].empty()) continue;
    for (const std::string& host : distinct[i].furtherHosts) {
      others.push_back({distinct[i].ost, host, distinct[i].port});
      placeOfOther.push_back(i);
    }
  }
  const auto otherAnswers = others.empty() ? std::vector<std::string>() : probe(others);
  for (size_t i = 0; i < others.size(); ++i)
    if (otherAnswers[i].empty()) answers[placeOfOther[i]].clear();
  std::map<uint32_t, std::string> reasons;
  for (const DataPort& port : all)
    if (auto& answer = answers[places.at({port.host, port.port})]; !answer.empty())
      reasons.try_emplace(port.ost, hostPortText({port.host, port.port}) + ": " + answer);
  return reasons;
}

Failure evictSession(const Mount& mdt, uint64_t session) {
  const auto evict = [&](MdsConnection& connection) -> Failure {
    auto request = connection.mds().evictSessionRequest();
    request.setSession(session);
    const int code = connection.callWithPatience(request).getError();
    return {code, code == EPERM ? onlyAdminMay(mdt, "evict a client") : std::strerror(code)};
  };
  auto error = callLeader(mdt, evict,
                          {.tooOld = "the leading MDS is too old to evict on request; upgrade it"});
  if (!error.reasons.empty()) error.message = error.reasons;
  return error;
}

std::vector<Mount> mdtsOf(const Mount& mount, const ClusterStatus& status) {
  std::vector<Mount> all{mount};
  for (const auto& mdt : status.mdts) {
    if (mdt.index == 0) continue;
    all.push_back(
        mount.withServers(mdt.replicas.empty() ? parseServers(mdt.address) : mdt.replicas));
    all.back().mdt = mdt.index;
  }
  return all;
}

MdtList askMdts(const Mount& mount) {
  const auto status = askCluster(mount, kStatusSummary);
  if (!status.error.empty()) return {.error = status.error};
  return {.mdts = mdtsOf(mount, status)};
}

}  // namespace trainfs::tfs
