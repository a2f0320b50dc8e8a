#include "client/mds/mds_sessions.h"

#include <algorithm>

namespace trainfs::client {
namespace {

bool isAmong(const std::vector<HostPort>& servers, const HostPort& server) {
  return std::ranges::find(servers, server) != servers.end();
}

std::vector<HostPort> parseAddresses(const std::vector<std::string>& addresses) {
  std::vector<HostPort> servers;
  for (auto& address : addresses)
    if (HostPort server; parseHostPort(address, kDefaultMdsPort, server)) servers.push_back(server);
  return servers;
}

}  // namespace

MdsSessions::MdsSessions(const MdsClientOptions& options, MdsEvents& events, MdsInbox& inbox,
                         kj::AsyncIoContext& io, MdsSession::FirstSession onFirst)
    : options_(options), events_(events), inbox_(inbox), io_(io) {
  sessions_[0] = std::make_unique<MdsSession>(0, options.servers, options, events, inbox,
                                              io.provider->getNetwork(), io.provider->getTimer(),
                                              std::move(onFirst));
  sessions_[0]->onMdts([this](auto& mdts) { learn(mdts); });
}

void MdsSessions::learn(const std::vector<MdtAddress>& mdts) {
  for (auto& mdt : mdts) {
    auto servers = parseAddresses(mdt.servers);
    if (mdt.index == 0) {
      learnOfMdt0(std::move(servers));
      continue;
    }
    servers_[mdt.index] = servers;
    auto session = sessions_.find(mdt.index);
    if (session != sessions_.end()) session->second->setServers(std::move(servers));
  }
}

// One that has always been alone may go by a name that only itself knows: no other server has used
// it.
void MdsSessions::learnOfMdt0(std::vector<HostPort> told) {
  auto& known = servers_[0];
  bool isProven = told.size() > 1 || (told.size() == 1 && isAmong(known, told[0]));
  if (!isProven) return;
  known = std::move(told);
  sessions_[0]->setServers(servers());
}

std::vector<HostPort> MdsSessions::servers() const {
  std::vector<HostPort> all;
  if (auto told = servers_.find(0); told != servers_.end()) all = told->second;
  for (auto& server : options_.servers)
    if (!isAmong(all, server)) all.push_back(server);
  return all;
}

// Its servers may not be known yet: then it waits for the map.
MdsSession& MdsSessions::of(uint16_t mdt) {
  auto& session = sessions_[mdt];
  if (session == nullptr) {
    session = std::make_unique<MdsSession>(mdt, servers_[mdt], options_, events_, inbox_,
                                           io_.provider->getNetwork(), io_.provider->getTimer(),
                                           MdsSession::FirstSession());
    session->servers().expectUuid(sessions_[0]->servers().uuid());
  }
  return *session;
}

void MdsSessions::check() {
  for (auto& [mdt, session] : sessions_) session->check();
}

kj::Promise<void> MdsSessions::end(bool settled) {
  auto ends = kj::heapArrayBuilder<kj::Promise<void>>(sessions_.size());
  for (auto& [mdt, session] : sessions_) ends.add(session->end(settled));
  return kj::joinPromises(ends.finish());
}

}  // namespace trainfs::client
