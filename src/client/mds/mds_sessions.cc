#include "client/mds/mds_sessions.h"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/debug.h>

#include <algorithm>

#include "activity/wire.h"
#include "auth/rpc_stream.h"
#include "protocol/pages.h"

namespace trainfs::client {
namespace {

constexpr uint32_t kToolQueriesMax = 64;

template <typename Results>
std::string flatMessageOf(const capnp::Response<Results>& response) {
  capnp::MallocMessageBuilder message;
  message.setRoot(typename Results::Reader(response));
  const auto words = capnp::messageToFlatArray(message);
  return {words.asChars().begin(), words.asChars().size()};
}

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
                         MdsLoop& loop, MdsSession::FirstSession onFirst,
                         MapFeed::OnMap onMapOfMdt0)
    : options_(options), events_(events), inbox_(inbox), loop_(loop) {
  sessions_[0] = std::make_unique<MdsSession>(0, options.servers, options, events, inbox,
                                              loop_.network(), loop_.timer(),
                                              std::move(onFirst), loop_.connector());
  sessions_[0]->onMap([this, onMap = std::move(onMapOfMdt0)](const ClusterMap& map) {
    learn(map.mdts);
    onMap(map);
  });
  sessions_[0]->servers().expectUuid(options.uuid);
  if (options.records != nullptr) inheritSessions();
}

// A process that died while it replaced a record has left two. Later sessions have higher IDs.
void MdsSessions::inheritSessions() {
  for (auto& record : options_.records->take<MdsSessionRecord>()) {
    auto& known = inherited_[record->id.mdt()];
    if (!known || known->id < record->id) known = std::move(record);
  }
  for (const auto& [mdt, record] : inherited_)
    events_.sessionInherited(
        mdt, BootClock::time_point(std::chrono::nanoseconds(record->trustedUntilNanoseconds)));
  if (auto first = inherited_.extract(0)) sessions_[0]->inherit(std::move(first.mapped()));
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
    if (inherited_.contains(mdt.index)) of(mdt.index);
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
                                           loop_.network(), loop_.timer(),
                                           MdsSession::FirstSession(), loop_.connector());
    session->servers().expectUuid(sessions_[0]->servers().uuid());
    if (auto earlier = inherited_.extract(mdt)) session->inherit(std::move(earlier.mapped()));
  }
  return *session;
}

// A new session would make the mount's caches depend on an MDT that it does not use.
kj::Promise<kj::Own<MdsConnection>> MdsSessions::connectionTo(uint16_t mdt) {
  if (auto session = sessions_.find(mdt); session != sessions_.end())
    co_return co_await session->second->connected();
  MdsServers servers(mdt, options_.fsname, servers_[mdt], loop_.network(),
                     loop_.timer(), options_.keyring, loop_.connector());
  servers.expectUuid(uuid());
  for (;;) {
    for (const auto& server : servers.candidates()) {
      try {
        auto connection = co_await servers.contact(server);
        if (connection->wrong.empty() && (connection->term != 0 || !servers.hasReplicas()))
          co_return kj::mv(connection);
      } catch (const kj::Exception& exception) {
        if (!auth::accessDenial(exception).empty()) throw;
      }
    }
    co_await servers.pause(kj::SECONDS);
  }
}

kj::Promise<std::string> MdsSessions::ask(ToolQuery query) {
  auto connection = co_await connectionTo(query.mdt);
  if (query.method == ToolQuery::Method::kStatus) {
    StatusPages pages(query.sections);
    while (!pages.isComplete()) {
      auto request = connection->mds.statusRequest();
      pages.writeNextQuery(request.initQuery());
      const auto reply = co_await request.send();
      pages.add(reply.getStatus());
    }
    const auto words = capnp::messageToFlatArray(*pages.join());
    co_return std::string(words.asChars().begin(), words.asChars().size());
  }
  if (query.method == ToolQuery::Method::kActivity) {
    auto request = connection->mds.activityRequest();
    using Query = activity::Query;
    activity::encode(Query{Query::kJobs | Query::kJobFiles, query.job, query.profile, query.uid},
                     request.getQuery());
    co_return flatMessageOf(co_await request.send());
  }
  auto request = connection->mds.quotasRequest();
  request.setKind(static_cast<rpc::QuotaKind>(query.quotaKind));
  request.setFirst(query.first);
  request.setMost(query.most);
  co_return flatMessageOf(co_await request.send());
}

kj::Promise<void> MdsSessions::query(ToolQuery query, Answer<std::string> answer) {
  if (query.mdt != 0 && !servers_.contains(query.mdt)) co_return answer(Errno(ENODEV));
  if (queries_ == kToolQueriesMax) co_return answer(Errno(EAGAIN));
  using Reply = Result<std::string>;
  ++queries_;
  KJ_DEFER(--queries_);
  auto late = loop_.timer()
                  .afterDelay(query.timeout.count() * kj::MILLISECONDS)
                  .then([] { return Reply(Errno(ETIMEDOUT)); });
  auto reply = ask(query).then([](std::string bytes) { return Reply(std::move(bytes)); },
                               [](const kj::Exception& exception) {
                                 if (exception.getType() == kj::Exception::Type::UNIMPLEMENTED)
                                   return Reply(Errno(EOPNOTSUPP));
                                 const bool denied = !auth::accessDenial(exception).empty();
                                 return Reply(Errno(denied ? EACCES : EIO));
                               });
  answer(co_await reply.exclusiveJoin(kj::mv(late)));
}

void MdsSessions::check() {
  for (auto& [mdt, session] : sessions_) session->check();
}

void MdsSessions::wake() {
  for (auto& [mdt, session] : sessions_) session->wake();
}

kj::Promise<void> MdsSessions::end(bool settled) {
  auto ends = kj::heapArrayBuilder<kj::Promise<void>>(sessions_.size());
  for (auto& [mdt, session] : sessions_) ends.add(session->end(settled));
  return kj::joinPromises(ends.finish());
}

}  // namespace trainfs::client
