#include "oss/control/control.h"

#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <random>

#include "auth/rpc_link.h"
#include "auth/rpc_stream.h"
#include "oss/chain/marks.h"
#include "oss/control/control_rpc.h"
#include "oss/control/trash_relay.h"
#include "protocol/hello.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/jitter.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/connect.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::oss {

namespace {

using SteadyTime = std::chrono::steady_clock::time_point;

// The host to advertise if none is configured. A loopback address would send clients on other nodes
// to themselves. It shows that the MDS is on this node, which a wildcard host tells the clients.
std::string localHostOf(kj::AsyncIoStream& stream) {
  SocketAddress address{.bytes = sizeof(sockaddr_storage)};
  stream.getsockname(reinterpret_cast<sockaddr*>(&address.storage), &address.bytes);
  std::string host = address.host();  // if it is empty, the MDS takes the address that it sees
  if (!isLoopbackHost(host)) return host;
  static std::once_flag warned;
  std::call_once(warned, [] {
    spdlog::warn(
        "this server reaches the MDS over loopback, so it does not know its own address; clients "
        "will use the address at which they reach the MDS; set --advertise to choose another");
  });
  return "0.0.0.0";
}

// Runs a change of the index, which says on another thread that it is done.
kj::Promise<void> durably(std::function<void(ObjectIndex::Done)> change) {
  auto noted = kj::newPromiseAndCrossThreadFulfiller<void>();
  auto fulfiller =
      std::make_shared<kj::Own<kj::CrossThreadPromiseFulfiller<void>>>(kj::mv(noted.fulfiller));
  change([fulfiller](int error) {
    if (error == 0) return (*fulfiller)->fulfill();
    (*fulfiller)->reject(KJ_EXCEPTION(FAILED, "cannot write the object index", error));
  });
  co_await noted.promise;
}

constexpr size_t kToldMax = 16;  // servers of an MDT

std::vector<std::string> namesIn(capnp::List<capnp::Text>::Reader list) {
  std::vector<std::string> names;
  for (auto name : list)
    if (names.size() < kToldMax) names.push_back(name.cStr());
  return names;
}

// For messages; nothing is said of the only one that most file systems have.
std::string ofMdt(uint16_t mdt) {
  return mdt == 0 ? "" : fmt::format(" of MDT{:04x}", mdt);
}

uint64_t newServerId() {
  std::random_device device;
  return std::uniform_int_distribution<uint64_t>(1)(device);
}

rpc::Replaces replacesOnWire(Affiliation::Replaces replaces) {
  if (replaces == Affiliation::Replaces::kNothing) return rpc::Replaces::NOTHING;
  return replaces == Affiliation::Replaces::kLostTarget ? rpc::Replaces::LOST_TARGET
                                                        : rpc::Replaces::DOWN_TARGET;
}

// A full disk must still be served, so that files can be removed. The next registration retries.
void recordAcceptance(Ost& ost, uint16_t mdt, const FileSystemId& identity) {
  for (const auto& wrong : {ost.affiliation.remember(mdt, identity.uuid, identity.generation),
                            ost.affiliation.stopDisplacing()})
    if (!wrong.empty()) spdlog::error("{}: cannot record the registration: {}", ost.name, wrong);
}

bool mustReportLostRecords(ObjectIndex& index, uint16_t mdt) {
  return mdt == 0 && index.hasLostRecords() && !index.accepted(0);
}

std::string hostOf(const std::string& node) {
  HostPort place;
  parseHostPort(node, kDefaultMdsPort, place);
  return place.host;
}

std::string hostPortsText(const std::string& host, const std::vector<uint16_t>& ports) {
  std::string text;
  for (const uint16_t port : ports)
    text += text.empty() ? hostPortText({host, port}) : "," + std::to_string(port);
  return text;
}

}  // namespace

Control::Control(kj::AsyncIoContext& io, Config config, std::span<const std::unique_ptr<Ost>> osts,
                 SessionTable& sessions)
    : io_(io),
      timer_(io.provider->getTimer()),
      config_(std::move(config)),
      osts_(osts),
      sessions_(sessions),
      serverId_(newServerId()),
      tasks_(*this) {}

Control::~Control() = default;

kj::Promise<bool> Control::run(Workers workers, kj::Promise<void> stop) {
  workers_ = workers;
  for (auto& ost : osts_) agents_.push_back(std::make_unique<ChainAgent>(timer_, *ost, workers));
  auto fatal = kj::newPromiseAndFulfiller<void>();
  fatal_ = kj::mv(fatal.fulfiller);
  tasks_.add(answerChecks());
  addLink(0, {});
  auto stopped = stop.then([this] { return resignAll(); }).then([] { return true; });
  co_return co_await stopped.exclusiveJoin(fatal.promise.then([] { return false; }));
}

kj::Promise<void> Control::resignAll() {
  auto resigned = kj::heapArrayBuilder<kj::Promise<void>>(agents_.size());
  for (auto& own : links_.at(0).osts) {
    kj::Maybe<rpc::OstLease::Client> lease;
    if (own.client) lease = *own.client;
    resigned.add(agents_[own.number]->resignAll(kj::mv(lease)));
  }
  return kj::joinPromises(resigned.finish());
}

void Control::taskFailed(kj::Exception&& exception) {
  // Every task handles what a peer or the network can do; what is left is a bug.
  spdlog::critical("a control task failed, stopping: {}", words(exception));
  fatal_->fulfill();
}

void Control::addLink(uint16_t mdt, std::vector<std::string> servers) {
  Link& link = links_[mdt];
  link.mdt = mdt;
  link.servers = std::move(servers);
  link.osts = std::vector<Registration>(osts_.size());
  for (uint32_t number = 0; number < osts_.size(); ++number) {
    link.osts[number].number = number;
    link.osts[number].mdt = mdt;
  }
  link.checks = std::make_unique<SessionChecks>(
      timer_, sessions_, [&link](uint32_t ost) -> std::optional<rpc::OstLease::Client> {
        auto& client = link.osts[ost].client;
        if (!client) return std::nullopt;
        return *client;
      });
  const auto isReplica = [this, mdt](LeaderWatch::Hello hello) {
    return hello.getMdtIndex() == mdt &&
           whyStranger(decodeFileSystemId(hello.getIdentity()), mdt).empty();
  };
  link.watch = std::make_unique<LeaderWatch>(
      timer_, LeaderWatch::Replicas{[this, &link] { return nodesOf(link); },
                                    [this](std::string node) { return connect(std::move(node)); },
                                    isReplica});
  link.renewals = std::make_unique<LeaseRenewals>(timer_);
  tasks_.add(link.checks->run());
  tasks_.add(keepConnected(link));
}

std::vector<std::string> Control::nodesOf(const Link& link) const {
  auto nodes = link.servers;
  auto add = [&](const std::vector<std::string>& more) {
    for (auto& node : more)
      if (std::ranges::find(nodes, node) == nodes.end()) nodes.push_back(node);
  };
  if (link.mdt == 0)
    for (auto& ost : osts_) add(ost->mgsNodes->all());
  add(link.told);
  return nodes;
}

kj::Promise<kj::Own<kj::AsyncIoStream>> Control::connect(std::string node) {
  HostPort place;
  KJ_REQUIRE(parseHostPort(node, kDefaultMdsPort, place), "the address is malformed");
  auto addresses = co_await resolveServer(timer_, place, kLookUpWait);
  co_return co_await connectTimeout_.limit(
      kConnectMax,
      auth::connectRpc(io_, config_.keyring, std::move(addresses), auth::PlainPort::kAny));
}

kj::Promise<void> Control::keepConnected(Link& link) {
  kj::Duration backoff = kBackoffLeast;
  for (size_t attempt = 0;; ++attempt) {
    auto nodes = nodesOf(link);
    prefetchServers(nodes);
    if (const auto leader = link.watch->takeLeader())
      attempt = std::ranges::find(nodes, *leader) - nodes.begin();
    std::string node = nodes[attempt % nodes.size()], why;
    bool denied = false;
    try {
      co_await link.watch->run(node).exclusiveJoin(holdConnection(link, node));
    } catch (const kj::Exception& exception) {
      denied = noteDenial(link, exception);
      why = words(exception);
    }
    bool served = std::exchange(link.served, false);
    for (auto& own : link.osts) own.client.reset();
    if (why.empty()) continue;  // refused, and told
    if (served && hasNewKey(link)) {
      spdlog::info("reconnecting to the MDS{} with the new key", ofMdt(link.mdt));
      --attempt;  // the same server, at once
      continue;
    }
    if (!denied && (served || !link.reported))
      spdlog::warn("no connection to the MDS{} at {}: {}; retrying", ofMdt(link.mdt), node, why);
    else
      spdlog::debug("MDS{} at {}: {}", ofMdt(link.mdt), node, why);
    link.reported |= !denied;
    if (served) backoff = kBackoffLeast;
    if (denied) backoff = kDeniedBackoff;
    if (link.watch->knowsLeader()) continue;
    if ((attempt + 1) % nodes.size() != 0) continue;  // the next one may lead
    co_await timer_.afterDelay(randomDelay(backoff / 2, backoff));
    backoff = std::min(backoff * 2, kBackoffMost);
  }
}

// Returns whether the exception is a refusal of this server's key, or of its absence.
bool Control::noteDenial(Link& link, const kj::Exception& exception) {
  const std::string denial = auth::accessDenial(exception);
  if (denial.empty()) return false;
  if (std::exchange(link.denial, denial) == denial) return true;
  const char* how = config_.keyring->credential() ? "with the key in" : "until a server key is in";
  spdlog::error("cannot use the MDS{} at {}: {}; retrying {} {}", ofMdt(link.mdt), link.node,
                denial, how, config_.keyring->file());
  return true;
}

// A forged policy with a high version would hide all later revocations.
void Control::learnPolicy(const Link& link, capnp::Data::Reader policy) {
  if (policy.size() == 0 || (!link.authenticated && config_.keyring->credential())) return;
  config_.keyring->learn({policy.asChars().begin(), policy.size()});
}

// After a reply from the leader of MDT0, which has the current policy.
void Control::warnIfUnprotected() {
  if (!config_.listensBeyondLoopback || config_.keyring->credential() ||
      config_.keyring->policy()->mode != auth::Mode::kOff || std::exchange(warnedOfNoKeys_, true))
    return;
  spdlog::warn(
      "this file system has no keys, so any host that reaches the data ports can read and change "
      "its data; see tfs-auth(1)");
}

// Returns if the MDS has refused all OSTs for a while; else ends by an exception.
kj::Promise<void> Control::holdConnection(Link& link, std::string node) {
  link.node = node;
  link.credential = config_.keyring->credential();
  auto stream = co_await connect(node).attach(link.watch->awaitReply());
  link.authenticated = auth::isAuthenticated(*stream);
  std::string host = config_.advertisedHost.empty() ? localHostOf(*stream) : config_.advertisedHost;
  capnp::TwoPartyClient client(*stream);
  auto mds = client.bootstrap().castAs<rpc::Mds>();
  co_await greet(link, mds);
  sessions_.clear(link.mdt);
  auto ended = client.onDisconnect().then([]() -> kj::Promise<void> {
    return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
  });
  for (auto& own : link.osts) ended = ended.exclusiveJoin(keepRegistered(link, own, mds, host));
  co_await ended;
}

kj::Promise<void> Control::greet(Link& link, rpc::Mds::Client mds) {
  auto helloRequest = makeHelloRequest(mds);
  encodeFileSystemId(expectedIdentity(link.mdt), helloRequest.initExpected());
  helloRequest.setPolicyVersion(config_.keyring->policyVersion());
  const auto awaited = link.watch->awaitReply();
  auto hello = co_await helloRequest.send();
  link.watch->setTerm(hello.getTerm());
  const auto mismatch = protocolMismatch(hello);
  KJ_REQUIRE(mismatch.empty(), "cannot talk to the MDS", mismatch);
  KJ_REQUIRE(hello.getMdtIndex() == link.mdt, "the MDS serves a different MDT",
             hello.getMdtIndex());
  link.identity = decodeFileSystemId(hello.getIdentity());
  link.highestLevel = hello.getHighestLevel();
  if (const auto reason = whyStranger(link.identity, link.mdt); !reason.empty()) {
    logStranger(link, reason);
    kj::throwFatalException(
        kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::str(reason.c_str())));
  }
  learnPolicy(link, hello.getPolicy());
  // A server without a UUID has not proved that it belongs to this file system.
  if (link.identity.uuid.empty() && !expectedIdentity(link.mdt).uuid.empty()) co_return;
  link.told = namesIn(hello.getServers());
  prefetchServers(link.told);
}

FileSystemId Control::knownIdentity(uint32_t number, uint16_t mdt) const {
  const auto& affiliation = osts_[number]->affiliation;
  return {.uuid = affiliation.uuid(), .generation = affiliation.generation(mdt)};
}

// Empty if the OSTs remember no file system, or different ones.
FileSystemId Control::expectedIdentity(uint16_t mdt) const {
  FileSystemId expected;
  for (uint32_t number = 0; number < osts_.size(); ++number) {
    const auto known = knownIdentity(number, mdt);
    if (known.uuid.empty()) continue;
    if (!expected.uuid.empty() && expected.uuid != known.uuid) return {};
    expected = {.uuid = known.uuid, .generation = std::max(expected.generation, known.generation)};
  }
  return expected;
}

// Why no OST may use the server; empty if some may. A new OST follows the other OSTs of this OSS.
// If they disagree, one disk of another file system must not stop the rest.
std::string Control::whyStranger(const FileSystemId& offered, uint16_t mdt) const {
  if (const auto expected = expectedIdentity(mdt); !expected.uuid.empty())
    return identityMismatch(expected, offered);
  std::string reason;
  for (uint32_t number = 0; number < osts_.size(); ++number) {
    const auto known = knownIdentity(number, mdt);
    if (known.uuid.empty()) continue;
    reason = identityMismatch(known, offered);
    if (reason.empty()) break;
  }
  return reason;
}

void Control::logStranger(Link& link, const std::string& reason) {
  if (link.strangerLogged && timer_.now() - *link.strangerLogged < kStrangerLogEvery) return;
  link.strangerLogged = timer_.now();
  spdlog::error("refusing the MDS{} at {}: {}; stop that server, or start the right one there",
                ofMdt(link.mdt), link.node, reason);
}

void Control::noteRefusal(Registration& own, int error, const std::string& message) {
  auto& ost = *osts_[own.number];
  if (std::exchange(own.refusal, message) != message)
    spdlog::log(error == EBUSY ? spdlog::level::warn : spdlog::level::err,
                "{}: the MDS{} refused to register this target, retrying: {}", ost.name,
                ofMdt(own.mdt), message);
  // After a mistyped --index, this target must not take over when the other one next restarts.
  if (error != EADDRINUSE) return;
  if (auto wrong = ost.affiliation.stopDisplacing(); !wrong.empty())
    spdlog::error("{}: {}", ost.name, wrong);
}

// Ends as holdConnection() does. A failure of this OST alone leaves the others connected.
kj::Promise<void> Control::keepRegistered(Link& link, Registration& own, rpc::Mds::Client mds,
                                          std::string host) {
  using Type = kj::Exception::Type;
  for (bool reported = false;;) {
    int refused = 0;
    try {
      co_await stayWithdrawn(link, *osts_[own.number], mds);
      refused = co_await registerOst(own, mds, host);
      if (refused == 0) {
        auto registered = keepRenewing(link, own, reported);
        registered = registered.exclusiveJoin(
            relayTrashRequests(timer_, *osts_[own.number], own.mdt, *own.client));
        if (own.mdt == 0)
          registered =
              registered.exclusiveJoin(agents_[own.number]->follow(*own.client, hostOf(link.node)));
        co_await registered;
      }
    } catch (const kj::Exception& exception) {
      // A renewal says DISCONNECTED if only this lease has ended, too. Registering tells which.
      bool leaseEnded = own.client && exception.getType() == Type::DISCONNECTED;
      if (!leaseEnded && exception.getType() != Type::FAILED) throw;
      if (!hasNewKey(link) && !std::exchange(reported, true))
        spdlog::warn("{}: not registered with the MDS{}: {}; retrying", osts_[own.number]->name,
                     ofMdt(link.mdt), words(exception));
    }
    own.client.reset();
    // A lease that another server of the target holds runs out. All else changes with the MDS: an
    // operator who brings the right one back has nothing to do here.
    bool lasting = refused != 0 && refused != EBUSY;
    const auto pause = std::max(kBackoffMost, kRetryPerOst * std::ssize(osts_));
    co_await timer_.afterDelay(lasting ? kRefusedMax : randomDelay(pause / 2, pause));
    auto isRegistered = [](const Registration& each) { return each.client.has_value(); };
    if (lasting && std::ranges::none_of(link.osts, isRegistered)) co_return;
  }
}

kj::Promise<void> Control::stayWithdrawn(Link& link, const Ost& ost, rpc::Mds::Client mds) {
  while (ost.disk.withdrawn) {
    auto request = mds.reportDiskFaultRequest();
    request.setIndex(ost.target.index);
    request.setUuid(ost.target.uuid.c_str());
    request.setFault(ost.disk.fault.c_str());
    try {
      const auto awaited = link.watch->awaitReply();
      co_await request.send().ignoreResult();
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED) throw;
    }
    co_await timer_.afterDelay(LeaseRenewals::kInterval);
  }
}

// Returns when the OST is withdrawn.
kj::Promise<void> Control::keepRenewing(Link& link, Registration& own, bool& reported) {
  DiskState& disk = osts_[own.number]->disk;
  while (!disk.withdrawn) {
    // A renewal reports the free space, which placement needs at once when the OST fills up.
    auto filling = kj::newPromiseAndCrossThreadFulfiller<void>();
    Listeners& listeners = osts_[own.number]->space.filling;
    listeners.add(&filling, [&filling] { filling.fulfiller->fulfill(); });
    KJ_DEFER(listeners.remove(&filling));
    auto diskChanged = kj::newPromiseAndFulfiller<void>();
    disk.changed.add(&diskChanged, [&diskChanged] { diskChanged.fulfiller->fulfill(); });
    KJ_DEFER(disk.changed.remove(&diskChanged));
    link.served = true;
    const auto due = link.renewals->nextDue();
    co_await renew(link, own);
    reported = false;
    co_await timer_.atTime(due)
        .exclusiveJoin(kj::mv(filling.promise))
        .exclusiveJoin(kj::mv(diskChanged.promise));
  }
  if (own.mdt == 0) co_await agents_[own.number]->reportStopped(*own.client);
}

// The index cannot take a second write of the start record before the first is done.
kj::Promise<void> Control::writeStart(Registration& own,
                                      void (ObjectIndex::*write)(uint16_t, ObjectIndex::Done)) {
  co_await own.indexWrite.addBranch().catch_([](kj::Exception&&) {});
  auto& index = *osts_[own.number]->index;
  own.indexWrite = durably([&](auto done) { (index.*write)(own.mdt, std::move(done)); }).fork();
  co_await own.indexWrite.addBranch();
}

kj::Promise<int> Control::registerOst(Registration& own, rpc::Mds::Client mds, std::string host) {
  auto& ost = *osts_[own.number];
  auto& index = *ost.index;
  const FileSystemId offered = links_.at(own.mdt).identity;
  const FileSystemId known = knownIdentity(own.number, own.mdt);
  auto reason = identityMismatch(known, offered);
  // An OST that has served only under older programs has not stored a UUID yet.
  const bool hasServed = own.mdt == 0 && index.start(0).accepted != 0;
  if (known.uuid.empty() && hasServed && offered.unused && !config_.acceptOlderCopy)
    reason = "the server belongs to another file system of the same name: it has never had an OST";
  if (mustReportLostRecords(index, own.mdt) && links_.at(0).highestLevel < kLevelOstCommits)
    reason = "the index has lost records, and that release cannot resync them; upgrade the MDS";
  if (!reason.empty()) {
    if (std::exchange(own.refusal, reason) != reason)
      spdlog::error("{}: refusing the MDS{} at {}: {}", ost.name, ofMdt(own.mdt),
                    links_.at(own.mdt).node, reason);
    co_return EINVAL;
  }
  co_await writeStart(own, &ObjectIndex::beginStart);
  ost.grantEras[own.mdt].beginRegistration();
  SteadyTime sent;
  auto response = co_await offerStart(own, mds, host, sent);
  while (response.getError() == 0 && !index.accepted(own.mdt)) {
    co_await writeStart(own, &ObjectIndex::noteAccepted);
    if (index.accepted(own.mdt)) break;
    response = co_await offerStart(own, mds, host, sent);
  }
  if (response.getError() == EUCLEAN) {
    spdlog::warn("{}: {}", ost.name, response.getMessage().cStr());
    const auto erasure = ChainMarks::erasureOfAllCursors(index);
    KJ_REQUIRE(erasure.ok(), "cannot read the object index");
    co_await durably([&](auto done) { index.change(*erasure, std::move(done)); });
    own.hasGoneBack = true;
    co_return EBUSY;
  }
  if (response.getError() != 0) {
    noteRefusal(own, response.getError(), response.getMessage().cStr());
    co_return response.getError();
  }
  recordAcceptance(ost, own.mdt, offered);
  if (own.mdt == 0) agents_[own.number]->apply(response.getChains(), hostOf(links_.at(0).node));
  own.client = response.getLease();
  own.termMilliseconds = response.getTermMilliseconds();
  own.numberAtMds = response.getRegistration();
  own.refusal.clear();
  own.hasGoneBack = false;
  if (own.mdt == 0) ost.chainVersion = response.getChainVersion();
  links_.at(own.mdt).checks->clearCache();
  ost.grantEras[own.mdt].registered(response.getGrantEra());
  leaseOf(own).begin(endOfLease(own, sent));
  spdlog::info("serving {} on {}{}", ost.name, hostPortsText(host, config_.ports), ofMdt(own.mdt));
  co_return 0;
}

kj::Promise<Control::Registered> Control::offerStart(const Registration& own, rpc::Mds::Client mds,
                                                     std::string host, SteadyTime& sent) {
  auto& ost = *osts_[own.number];
  Link& link = links_.at(own.mdt);
  while (link.offers >= kOffersMax) {
    auto turn = kj::newPromiseAndFulfiller<void>();
    link.waitingOffers.push_back(kj::mv(turn.fulfiller));
    co_await turn.promise;
  }
  ++link.offers;
  const auto slot = kj::defer([&link] {
    --link.offers;
    for (auto& waiter : std::exchange(link.waitingOffers, {})) waiter->fulfill();
  });
  auto request = mds.registerOstRequest();
  auto registration = request.initRequest();
  registration.setFsname(ost.target.fsname.c_str());
  registration.setIndex(ost.target.index);
  registration.setUuid(ost.target.uuid.c_str());
  registration.setHost(host.c_str());
  if (config_.furtherHosts) {
    const auto hosts = config_.furtherHosts(host);
    auto addresses = registration.initAddresses(hosts.size());
    for (size_t i = 0; i < hosts.size(); ++i) addresses.set(i, hosts[i].c_str());
  }
  auto ports = registration.initPorts(config_.ports.size());
  for (size_t i = 0; i < config_.ports.size(); ++i) ports.set(i, config_.ports[i]);
  KJ_REQUIRE(fillStats(own, registration.initStats()), "statvfs failed");
  registration.setStart(ost.index->start(own.mdt).current);
  registration.setAcceptedStart(ost.index->start(own.mdt).accepted);
  registration.setOlderCopy(config_.acceptOlderCopy);
  registration.setResumedAt(ost.index->resumedAt(own.mdt));
  registration.setLostRecords(own.hasGoneBack || mustReportLostRecords(*ost.index, own.mdt));
  registration.setNode(config_.node.c_str());
  registration.setRack(config_.rack.c_str());
  registration.setServer(serverId_);
  registration.setReplaces(replacesOnWire(ost.affiliation.replaces()));
  auto& agent = *agents_[own.number];
  if (own.mdt == 0) agent.describe(registration);
  request.setControl(
      makeOssControl(own.number, ost, own.mdt, sessions_, workers_, agent.scrubber()));
  const auto awaited = link.watch->awaitReply();
  sent = std::chrono::steady_clock::now();
  co_return co_await request.send();
}

kj::Promise<void> Control::renew(Link& link, Registration& own) {
  auto stats = kj::heap<capnp::MallocMessageBuilder>(128);
  KJ_REQUIRE(fillStats(own, stats->initRoot<rpc::OstStats>()), "statvfs failed");
  auto sent = std::chrono::steady_clock::now();
  const auto awaited = link.watch->awaitReply();
  auto renewing = link.renewals->renew({*own.client, osts_[own.number]->target.index,
                                        own.numberAtMds, kj::mv(stats),
                                        config_.keyring->policyVersion()});
  const auto renewed = co_await renewing;
  const auto& response = *renewed.reply;
  learnPolicy(link, response.getPolicy());
  link.denial.clear();
  leaseOf(own).extendTo(endOfLease(own, sent));
  osts_[own.number]->trash.noteRenewal(own.mdt, response.getHasTrash(), sent);
  if (own.mdt != 0) co_return;
  warnIfUnprotected();
  osts_[own.number]->chainVersion = renewed.chainVersion;
  osts_[own.number]->index->setFeatureLevel(response.getFeatureLevel());
  osts_[own.number]->chains.allowCursors(response.getFeatureLevel() >= kLevelScale);
  learnMdts(own.number, response.getMdts());
}

void Control::learnMdts(uint32_t number, capnp::List<rpc::Mdt>::Reader mdts) {
  for (auto mdt : mdts) {
    uint16_t index = mdt.getIndex();
    if (index >= kMdtsMax || mdt.getServers().size() == 0) continue;
    auto servers = namesIn(mdt.getServers());
    if (index == 0)
      learnOfMdt0(number, std::move(servers));
    else if (auto link = links_.find(index); link != links_.end())
      link->second.servers = std::move(servers);
    else
      addLink(index, std::move(servers));
  }
}

// One that is alone may go by a name that only itself knows: it is where it was reached.
void Control::learnOfMdt0(uint32_t number, std::vector<std::string> servers) {
  Link& link = links_.at(0);
  if (servers.size() == 1) servers = {link.node};
  osts_[number]->mgsNodes->learn(servers);
  link.told = std::move(servers);
}

// A quarter of the term is left for requests that were admitted just before its end.
SteadyTime Control::endOfLease(const Registration& own, SteadyTime sent) {
  if (osts_[own.number]->disk.withdrawn) return {};
  std::chrono::milliseconds term(own.termMilliseconds);
  return sent + term * 3 / 4;
}

bool Control::fillStats(const Registration& own, rpc::OstStats::Builder stats) {
  auto& ost = *osts_[own.number];
  auto space = spaceOf(ost.directory);
  if (!space) {
    spdlog::error("{}: statvfs of {}: {}", ost.name, ost.directory,
                  std::strerror(space.error().code()));
    return false;
  }
  encodeSpace(*space, stats);
  const auto progress = ost.index->reportProgress();
  stats.setCommits(progress.commits);
  stats.setSingleCopiesChangedAt(progress.singleCopiesChangedAt);
  if (ost.disk.failed) stats.setDiskFault(ost.disk.fault.c_str());
  encodeConnections(connectionStats(workers_), stats.initConnections());
  if (own.mdt == 0) agents_[own.number]->fillStats(stats);
  return true;
}

void Control::check(uint32_t ost, SessionId session, uint32_t epoch, bool withKey,
                    std::function<void(SessionCheck)> done) {
  {
    std::lock_guard lock(mutex_);
    if (!ended_) {
      checks_.push_back({ost, session, epoch, withKey, std::move(done)});
      if (wake_.get() != nullptr) wake_->fulfill();
      wake_ = nullptr;
      return;
    }
  }
  done({Verdict::kUnknown});
}

kj::Promise<void> Control::answerChecks() {
  while (true) {
    auto waiting = kj::newPromiseAndCrossThreadFulfiller<void>();
    std::vector<Check> checks;
    {
      std::lock_guard lock(mutex_);
      checks.swap(checks_);
      if (checks.empty()) wake_ = kj::mv(waiting.fulfiller);
    }
    if (checks.empty()) co_await waiting.promise;
    for (auto& check : checks) {
      auto link = links_.find(check.session.mdt());
      if (link == links_.end())
        check.done({Verdict::kUnknown});
      else
        link->second.checks->add(check.ost, check.session, check.epoch, check.withKey, check.done);
    }
  }
}

void Control::endChecks() {
  tasks_.clear();
  links_.clear();
  agents_.clear();
  std::vector<Check> checks;
  {
    std::lock_guard lock(mutex_);
    ended_ = true;
    checks.swap(checks_);
    wake_ = nullptr;
  }
  for (auto& check : checks) check.done({Verdict::kUnknown});
}

}  // namespace trainfs::oss
