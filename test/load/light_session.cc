#include "load/light_session.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "activity/wire.h"
#include "client/mds/mds_mutation.h"
#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"
#include "client/records/records.h"

namespace trainfs::load {

namespace {

using client::MdsCallKind;
using SessionRpc = rpc::Session::Client;

auto readdirSender(InodeId directory, uint64_t cookie, uint32_t entriesMax, Listed listed) {
  return [=](SessionRpc& session) {
    auto request = session.readdirRequest();
    request.setInode(directory.value);
    request.setCookie(cookie);
    request.setEntriesMax(entriesMax);
    request.setNamesOnly(listed == Listed::kNames);
    return request.send();
  };
}

}  // namespace

LightSession::LightSession(Simulation& simulation, const Role& role)
    : simulation_(simulation),
      isLibrary_(role.isLibrary),
      dialer_(simulation, simulation.settings.clientKeyring, role.node),
      options_{.servers = simulation.settings.servers,
               .fsname = simulation.settings.fsname,
               .clientName = role.name,
               .statistics = &simulation.statistics,
               .node = fmt::format("node{:05}", role.node),
               .keyring = simulation.settings.clientKeyring} {
  // As in src/library/ops/session.cc.
  options_.idles = options_.hasLifeline = options_.takesPartialMap = isLibrary_;
}

void LightSession::connect() {
  auto onAttempt = [this](const std::optional<client::NoSession>& failure) {
    if (failure) simulation_.results.mountFailure = failure->reasons;
  };
  auto dial = [this](std::vector<SocketAddress> to) { return dialer_.connectToMds(to.front()); };
  session_ = kj::heap<client::MdsSession>(0, options_.servers, options_, events(),
                                          simulation_.inbox, simulation_.io.provider->getNetwork(),
                                          simulation_.nodeTimer, onAttempt, dial);
  if (!isLibrary_)
    session_->decodeMapsWith(
        [this](auto bytes) { return simulation_.maps.decode(bytes, routes_); });
}

kj::Promise<void> LightSession::start() {
  connect();
  while (openings_ == 0) co_await changed_.wait();
}

kj::Promise<void> LightSession::restart(client::RecordFile& records) {
  const client::MdsSessionRecord record{
      .id = id_,
      .epoch = epoch_,
      .keyId = options_.keyring ? options_.keyring->credential()->key.id : 0,
      .trustedUntilNanoseconds = std::chrono::nanoseconds(leaseEnd_.time_since_epoch()).count()};
  // The records of a mount have the UUID, so its successor need not ask every server for it.
  const std::string uuid = session_->servers().uuid();
  session_ = nullptr;
  dropCache();
  activeOsts_.clear();
  routes_ = {};
  options_.records = &records;
  connect();
  session_->servers().expectUuid(uuid);
  session_->inherit({&records, record});
  for (const uint64_t before = openings_; openings_ == before;) co_await changed_.wait();
}

kj::Promise<void> LightSession::end() {
  ++simulation_.results.requests;
  KJ_DEFER(session_ = nullptr);
  co_await session_->end(/*settled=*/true);
}

kj::Promise<void> LightSession::verify() {
  const SessionId before = id_;
  auto valid = co_await ask<bool>(
      MdsCallKind::kOther, [](SessionRpc& session) { return session.renewRequest().send(); },
      [](auto& reply) { return reply.getValid(); });
  if (!valueOrFail(valid, "renew")) countEviction(before);
}

void LightSession::countEviction(SessionId session) {
  if (std::exchange(lastEvicted_, session) != session) ++simulation_.results.evictions;
}

MetadataCache* LightSession::cache() {
  return client::BootClock::now() < leaseEnd_ ? &cache_ : nullptr;
}

kj::Promise<void> LightSession::untilOstIs(uint32_t ost, bool active) {
  while (isActive(ost) != active) co_await changed_.wait();
}

// ---- requests ----

template <typename T, typename Send, typename Decode>
kj::Promise<Result<T>> LightSession::ask(MdsCallKind kind, Send send, Decode decode) {
  ++simulation_.results.requests;
  auto [answer, promise] = promiseAnswer<T>();
  session_->submit(
      client::makeQuestion<T>(kind, std::move(send), std::move(decode), std::move(answer)));
  return kj::mv(promise);
}

template <typename Send>
kj::Promise<Result<client::Node>> LightSession::askForNode(MdsCallKind kind, Send send) {
  return ask<client::Node>(kind, std::move(send), [this, askedAt = cache_.now()](auto& reply) {
    auto node = client::decodeNode(reply.getNode());
    cache_.addInode(node, askedAt);
    return node;
  });
}

kj::Promise<Result<client::LookedUp>> LightSession::lookup(InodeId directory, std::string name) {
  auto send = [=](SessionRpc& session) {
    auto request = session.lookupRequest();
    request.setParent(directory.value);
    request.setName(name.c_str());
    return request.send();
  };
  auto decode = [=, this, askedAt = cache_.now()](auto& reply) {
    auto found = client::decodeLookedUp(reply, directory);
    const InodeId inode = found.node ? found.node->attributes.inode : kNoInode;
    if (found.keepName) cache_.addEntry(directory, name, inode, askedAt);
    if (found.node) cache_.addInode(*found.node, askedAt);
    return found;
  };
  return ask<client::LookedUp>(MdsCallKind::kLookup, std::move(send), std::move(decode));
}

kj::Promise<Result<client::Node>> LightSession::getattr(InodeId inode) {
  return askForNode(MdsCallKind::kGetattr, client::about(inode, &SessionRpc::getattrRequest));
}

kj::Promise<Result<client::Node>> LightSession::openForReading(InodeId inode) {
  return askForNode(MdsCallKind::kOpen, client::about(inode, &SessionRpc::openRequest));
}

kj::Promise<Result<client::Node>> LightSession::instantiate(InodeId inode, uint8_t component) {
  return askForNode(MdsCallKind::kInstantiate, [=](SessionRpc& session) {
    auto request = session.instantiateRequest();
    request.setInode(inode.value);
    request.setComponent(component);
    return request.send();
  });
}

kj::Promise<Result<client::DirPage>> LightSession::readdir(InodeId directory, uint64_t cookie,
                                                           uint32_t entriesMax, Listed listed) {
  auto decode = [=, this, askedAt = cache_.now()](auto& reply) {
    auto page = client::decodePage(reply, entriesMax);
    page.directory = directory;
    cache_.addPage(page, askedAt);
    return page;
  };
  return ask<client::DirPage>(MdsCallKind::kReaddir,
                              readdirSender(directory, cookie, entriesMax, listed),
                              std::move(decode));
}

kj::Promise<Result<client::EntryPrefetchRule::Page>> LightSession::prefetch(
    InodeId directory, client::EntryPrefetchRule::Request wanted) {
  using Summary = client::EntryPrefetchRule::Page;
  auto decode = [=, this, askedAt = cache_.now()](auto& reply) {
    client::DirPage page = client::decodePage(reply, wanted.entries);
    page.directory = directory;
    return Summary{.entries = page.entries.size(),
                   .added = cache_.addPrefetched(page, askedAt),
                   .lastCookie = page.entries.empty() ? 0 : page.entries.back().cookie,
                   .end = page.end || page.entries.empty(),
                   .isRefused = !page.keepNames,
                   .clients = page.clients};
  };
  return ask<Summary>(MdsCallKind::kReaddir,
                      readdirSender(directory, wanted.after, wanted.entries, Listed::kNodes),
                      std::move(decode));
}

kj::Promise<void> LightSession::release(InodeId inode) {
  auto send = [=](SessionRpc& session) {
    auto request = session.releaseManyRequest();
    request.initInodes(1).set(0, inode.value);
    return request.send();
  };
  auto released = co_await ask<bool>(MdsCallKind::kRelease, send,
                                     [](auto& reply) { return reply.getLeft().size() == 0; });
  if (valueOrFail(released, "close")) co_return;
  released =
      co_await ask<bool>(MdsCallKind::kRelease, client::about(inode, &SessionRpc::releaseRequest),
                         [](auto&) { return true; });
  valueOrFail(released, "close");
}

kj::Promise<void> LightSession::requireChain(ChainId chain) {
  if (!hasPartialMap_) co_return;
  auto send = [chain](SessionRpc& session) {
    auto request = session.useChainsRequest();
    request.initChains(1).set(0, chain.value);
    return request.send();
  };
  valueOrFail(co_await ask<Done>(MdsCallKind::kOther, send, client::kNoResult), "useChains");
}

kj::Promise<Result<activity::Reply>> LightSession::reportActivity(activity::Report report) {
  auto send = [report = std::move(report)](SessionRpc& session) {
    auto request = session.reportActivityRequest();
    activity::encode(report, request.getReport());
    return request.send();
  };
  auto [answer, promise] = promiseAnswer<activity::Reply>();
  auto call = client::makeQuestion<activity::Reply>(
      MdsCallKind::kOther, std::move(send),
      [](const auto& reply) { return activity::decodeReply(reply.getReply()); }, std::move(answer));
  call->waits = call->keepsIdle = true;
  submit(std::move(call));
  return kj::mv(promise);
}

kj::Promise<Result<client::Outcome>> LightSession::execute(client::Operation op, bool urgent) {
  ++simulation_.results.requests;
  auto [answer, promise] = promiseAnswer<client::Outcome>();
  auto call = std::make_unique<client::Mutation>(
      client::Change{{}, std::move(op)},
      [this, askedAt = cache_.now(), done = std::move(answer)](Result<client::Outcome> outcome,
                                                               const client::Change& change) {
        cacheOutcome(change.op, outcome, askedAt);
        done(std::move(outcome));
      });
  call->urgent = urgent;
  session_->submit(std::move(call));
  return kj::mv(promise);
}

// The MDS does not recall what a client's own mutation makes stale.
void LightSession::cacheOutcome(const client::Operation& op, const Result<client::Outcome>& outcome,
                                MetadataCache::Tick askedAt) {
  const InodeId inode = outcome && outcome->node ? outcome->node->attributes.inode : kNoInode;
  auto replaceEntry = [&](InodeId directory, const std::string& name, bool cacheable) {
    cache_.dropInode(directory);
    if (cacheable)
      cache_.addEntry(directory, name, inode, askedAt);
    else
      cache_.dropEntry(directory, name);
  };
  const bool keepName = inode != kNoInode && outcome->keepName;
  if (const auto* create = std::get_if<client::CreateOp>(&op)) {
    replaceEntry(create->parent, create->name, keepName);
    if (inode != kNoInode && outcome->keepNames) cache_.addEmptyDirectory(inode, askedAt);
    // From now on a resumption has to list the file.
    if (inode != kNoInode && create->opening == client::Opening::kWriting)
      opens_[inode] = {.handles = 1, .writing = true, .knownToMds = true};
  } else if (const auto* rename = std::get_if<client::RenameOp>(&op)) {
    replaceEntry(rename->parent, rename->name, false);
    replaceEntry(rename->newParent, rename->newName, keepName);
  }
  if (!outcome) return;
  if (outcome->node) cache_.addInode(*outcome->node, askedAt);
  for (const auto& directory : outcome->directories) cache_.addInode(directory, askedAt);
}

kj::Promise<void> LightSession::report(InodeId inode, bool urgent) {
  auto open = opens_.find(inode);
  if (open == opens_.end() || !open->second.unreported) co_return;
  const ReportOp op = *open->second.unreported;
  auto outcome = co_await execute(op, urgent);
  open = opens_.find(inode);
  if (open == opens_.end()) co_return;  // another report was faster, and the file is closed
  valueOrFail(std::move(outcome), "fsync");
  auto& unreported = open->second.unreported;
  if (unreported && unreported->sizeBytes == op.sizeBytes) unreported.reset();
}

// ---- calls of the MDS ----

void LightSession::sessionOpened(SessionId session, uint32_t epoch, bool fresh,
                                 std::vector<InodeId>) {
  if (fresh && id_ != SessionId{}) {
    countEviction(id_);
    cache_.recall({});
  }
  id_ = session;
  epoch_ = epoch;
  ++openings_;
  changed_.notify();
}

void LightSession::mapChanged(ClusterMap map) {
  ++simulation_.results.mapUpdates;
  featureLevel_ = map.featureLevel;
  hasPartialMap_ = map.isPartial;
  routes_.merge(ChainRoutes(map.chains));
  for (auto& ost : map.osts) {
    if (ost.index >= activeOsts_.size()) activeOsts_.resize(ost.index + 1);
    activeOsts_[ost.index] = ost.active;
    // An OST that only went up or down comes without its address.
    if (ost.index >= simulation_.settings.mockOsts && !ost.ports.empty())
      realOsts_[ost.index] = ost;
  }
  changed_.notify();
}

void LightSession::recalled(uint16_t /*mdt*/, const std::vector<Recall>& recalls, Forgotten done) {
  ++simulation_.results.recallCalls;
  simulation_.results.recallItems += recalls.size();
  std::vector<InodeId> affected;
  kj::Vector<kj::Promise<void>> reports;
  for (const auto& [inode, state] : opens_) {
    const auto* cached = cache_.findInode(inode);
    auto covers = [&, file = inode](const Recall& recall) {
      if (recall.what == Kept::kDirectory)
        return cached == nullptr || cached->lease == recall.inode;
      return recall.what == Kept::kEverything || recall.inode == file;
    };
    if (!std::ranges::any_of(recalls, covers)) continue;
    affected.push_back(inode);
    if (state.unreported) reports.add(report(inode, /*urgent=*/true));
  }
  for (const auto& recall : recalls) cache_.recall(recall);
  if (reports.empty()) return done(std::move(affected));
  // The MDS gets its reply even if a report fails.
  auto reply = kj::defer([done = std::move(done), affected] { done(affected); });
  simulation_.inBackground(kj::joinPromises(reports.releaseAsArray()).attach(kj::mv(reply)));
}

void LightSession::tellWrites(InodeId) {
  simulation_.results.addError("the MDS called tellWrites, although no client caches file data");
}

void LightSession::batchDiverged(const std::vector<BatchedChange>& /*changes*/, int error) {
  if (error != 0) simulation_.results.addError(std::string("batch: ") + std::strerror(error));
}

ReportOp LightSession::written(InodeId inode) {
  auto open = opens_.find(inode);
  if (open != opens_.end() && open->second.unreported) return *open->second.unreported;
  return {.inode = inode, .stillWriting = true};
}

std::vector<client::OpenFile> LightSession::openFiles(uint16_t) {
  std::vector<InodeId> all;
  for (const auto& [inode, state] : opens_) all.push_back(inode);
  return openAmong(all);
}

std::vector<client::OpenFile> LightSession::openAmong(const std::vector<InodeId>& inodes) {
  std::vector<client::OpenFile> files;
  for (const InodeId inode : inodes) {
    auto open = opens_.find(inode);
    if (open == opens_.end()) continue;
    open->second.knownToMds = true;
    files.push_back({inode, open->second.writing});
  }
  return files;
}

}  // namespace trainfs::load
