#include "oss/control/control.h"

#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>

#include "oss/control/control_rpc.h"
#include "protocol/hello.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/base/space.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::oss {

namespace {

using SteadyTime = std::chrono::steady_clock::time_point;

// The host to advertise if none is configured. A loopback address would send clients on other nodes
// to themselves. It shows that the MDS is on this node, which a wildcard host tells the clients.
std::string localHostOf(kj::AsyncIoStream& stream) {
  sockaddr_storage address{};
  kj::uint bytes = sizeof address;
  stream.getsockname(reinterpret_cast<sockaddr*>(&address), &bytes);
  char host[NI_MAXHOST];
  if (getnameinfo(reinterpret_cast<sockaddr*>(&address), bytes, host, sizeof host, nullptr, 0,
                  NI_NUMERICHOST) != 0)
    return "";  // the MDS takes the address that it sees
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

std::string portList(const std::vector<uint16_t>& ports) {
  std::string list;
  for (uint16_t port : ports) list += (list.empty() ? "" : ",") + std::to_string(port);
  return list;
}

}  // namespace

Control::Control(kj::Network& network, kj::Timer& timer, Config config,
                 std::span<const std::unique_ptr<Ost>> osts, SessionTable& sessions)
    : network_(network),
      timer_(timer),
      config_(std::move(config)),
      osts_(osts),
      sessions_(sessions),
      tasks_(*this) {}

Control::~Control() = default;

kj::Promise<bool> Control::run(std::span<const std::unique_ptr<WorkerThread>> workers,
                               kj::Promise<void> stop) {
  workers_ = workers;
  auto fatal = kj::newPromiseAndFulfiller<void>();
  fatal_ = kj::mv(fatal.fulfiller);
  tasks_.add(answerChecks());
  for (uint32_t number = 0; number < osts_.size(); ++number)
    tasks_.add(keepRegistered(registrations_[{number, 0}] = {.number = number}));
  co_return co_await stop.then([] { return true; }).exclusiveJoin(fatal.promise.then([] {
    return false;
  }));
}

void Control::taskFailed(kj::Exception&& exception) {
  // Every task handles what a peer or the network can do; what is left is a bug.
  spdlog::critical("a control task failed, stopping: {}", words(exception));
  fatal_->fulfill();
}

std::vector<std::string> Control::nodesOf(const Registration& own) const {
  auto nodes = own.mdt == 0 ? osts_[own.number]->mgsNodes->all() : own.servers;
  for (auto& node : own.told)
    if (std::ranges::find(nodes, node) == nodes.end()) nodes.push_back(node);
  return nodes;
}

kj::Duration Control::patienceWith(const Registration& own) const {
  return nodesOf(own).size() > 1 ? kSilenceMax : kCallMax;
}

kj::Promise<void> Control::keepRegistered(Registration& own) {
  auto& ost = *osts_[own.number];
  kj::Duration backoff = kBackoffLeast;
  for (size_t attempt = 0;; ++attempt) {
    uint32_t before = leaseOf(own).registration();
    auto nodes = nodesOf(own);
    prefetchServers(nodes);
    std::string node = nodes[attempt % nodes.size()], why;
    try {
      co_await holdRegistration(own, node);
    } catch (const kj::Exception& exception) {
      why = words(exception);
    }
    bool served = leaseOf(own).registration() != before;
    own.client.reset();
    if (why.empty()) continue;  // refused, and told
    if (served || !own.reported)
      spdlog::warn("{}: no connection to the MDS{} at {}: {}; retrying", ost.name, ofMdt(own.mdt),
                   node, why);
    else
      spdlog::debug("{}: MDS{} at {}: {}", ost.name, ofMdt(own.mdt), node, why);
    own.reported = true;
    if (served) backoff = kBackoffLeast;
    if ((attempt + 1) % nodes.size() != 0) continue;  // the next one may lead
    co_await timer_.afterDelay(backoff);
    backoff = std::min(backoff * 2, kBackoffMost);
  }
}

// Returns if the MDS refused the OST a while ago; else by an exception.
kj::Promise<void> Control::holdRegistration(Registration& own, std::string node) {
  own.node = node;
  HostPort place;
  KJ_REQUIRE(parseHostPort(node, kDefaultMdsPort, place), "the address is malformed");
  auto stream = co_await connectByName(network_, timer_, place, kConnectMax);
  std::string localHost = config_.advertisedHost.empty() ? localHostOf(*stream) : "";
  capnp::TwoPartyClient client(*stream);
  int refused =
      co_await registerOst(own, client.bootstrap().castAs<rpc::Mds>(), std::move(localHost));
  if (refused != 0) {
    // A lease that another server of the target holds runs out. All else changes with the MDS: an
    // operator who brings the right one back has nothing to do here.
    auto wait = timer_.afterDelay(refused == EBUSY ? kBackoffMost : kRefusedMax);
    co_return co_await wait.exclusiveJoin(client.onDisconnect());
  }
  while (true) {
    co_await renew(own);
    co_await timer_.afterDelay(kRenewEvery).exclusiveJoin(client.onDisconnect());
  }
}

kj::Promise<int> Control::registerOst(Registration& own, rpc::Mds::Client mds,
                                      std::string localHost) {
  auto& ost = *osts_[own.number];
  auto helloRequest = makeHelloRequest(mds);
  auto hello = co_await timer_.timeoutAfter(patienceWith(own), helloRequest.send());
  const auto mismatch = protocolMismatch(hello);
  KJ_REQUIRE(mismatch.empty(), "cannot talk to the MDS", mismatch);
  KJ_REQUIRE(hello.getMdtIndex() == own.mdt, "the MDS serves a different MDT", hello.getMdtIndex());
  own.told = namesIn(hello.getServers());
  prefetchServers(own.told);

  std::string host = config_.advertisedHost.empty() ? localHost : config_.advertisedHost;
  auto& index = *ost.index;
  co_await durably([&](auto done) { index.beginStart(own.mdt, std::move(done)); });
  auto sent = std::chrono::steady_clock::now();
  auto response = co_await offerStart(own, mds, host);
  while (response.getError() == 0 && !index.accepted(own.mdt)) {
    co_await durably([&](auto done) { index.noteAccepted(own.mdt, std::move(done)); });
    if (index.accepted(own.mdt)) break;
    sent = std::chrono::steady_clock::now();
    response = co_await offerStart(own, mds, host);
  }
  if (response.getError() != 0) {
    std::string refusal = response.getMessage().cStr();
    auto level = response.getError() == EBUSY ? spdlog::level::warn : spdlog::level::err;
    if (refusal != own.refusal)
      spdlog::log(level, "{}: the MDS{} refused to register this target, retrying: {}", ost.name,
                  ofMdt(own.mdt), refusal);
    own.refusal = refusal;
    co_return response.getError();
  }
  own.client = response.getLease();
  own.termMilliseconds = response.getTermMilliseconds();
  own.reported = false;
  own.refusal.clear();
  if (own.mdt == 0) ost.chainVersion = response.getChainVersion();
  leaseOf(own).begin(endOfLease(own, sent));
  sessions_.clear(own.mdt);
  spdlog::info("serving {} on {}:{}{}", ost.name, host, portList(config_.ports), ofMdt(own.mdt));
  co_return 0;
}

kj::Promise<Control::Registered> Control::offerStart(const Registration& own, rpc::Mds::Client mds,
                                                     std::string host) {
  auto& ost = *osts_[own.number];
  auto request = mds.registerOstRequest();
  auto registration = request.initRequest();
  registration.setFsname(ost.target.fsname.c_str());
  registration.setIndex(ost.target.index);
  registration.setUuid(ost.target.uuid.c_str());
  registration.setHost(host.c_str());
  auto ports = registration.initPorts(config_.ports.size());
  for (size_t i = 0; i < config_.ports.size(); ++i) ports.set(i, config_.ports[i]);
  KJ_REQUIRE(fillStats(own.number, registration.initStats()), "statvfs failed");
  registration.setStart(ost.index->start(own.mdt).current);
  registration.setAcceptedStart(ost.index->start(own.mdt).accepted);
  registration.setOlderCopy(config_.acceptOlderCopy);
  registration.setNode(config_.node.c_str());
  registration.setRack(config_.rack.c_str());
  request.setControl(makeOssControl(own.number, ost, own.mdt, sessions_, workers_));
  co_return co_await timer_.timeoutAfter(kCallMax, request.send());
}

kj::Promise<void> Control::renew(Registration& own) {
  auto request = own.client->renewRequest();
  KJ_REQUIRE(fillStats(own.number, request.initStats()), "statvfs failed");
  auto sent = std::chrono::steady_clock::now();
  auto response = co_await timer_.timeoutAfter(patienceWith(own), request.send());
  leaseOf(own).extendTo(endOfLease(own, sent));
  if (own.mdt != 0) co_return;
  osts_[own.number]->chainVersion = response.getChainVersion();
  learnMdts(own.number, response.getMdts());
}

void Control::learnMdts(uint32_t number, capnp::List<rpc::Mdt>::Reader mdts) {
  for (auto mdt : mdts) {
    uint16_t index = mdt.getIndex();
    if (index >= kMdtsMax || mdt.getServers().size() == 0) continue;
    if (index == 0) {
      learnOfMdt0(registrations_.at({number, 0}), namesIn(mdt.getServers()));
      continue;
    }
    auto [at, isNew] = registrations_.try_emplace({number, index});
    auto& own = at->second;
    own.servers = namesIn(mdt.getServers());
    if (!isNew) continue;
    own.number = number;
    own.mdt = index;
    tasks_.add(keepRegistered(own));
  }
}

// One that is alone may go by a name that only itself knows: it is where it was reached.
void Control::learnOfMdt0(Registration& own, std::vector<std::string> servers) {
  if (servers.size() == 1) servers = {own.node};
  osts_[own.number]->mgsNodes->learn(servers);
  own.told = std::move(servers);
}

// A quarter of the term is left for requests that were admitted just before its end.
SteadyTime Control::endOfLease(const Registration& own, SteadyTime sent) {
  std::chrono::milliseconds term(own.termMilliseconds);
  return sent + term * 3 / 4;
}

bool Control::fillStats(uint32_t number, rpc::OstStats::Builder stats) {
  auto& ost = *osts_[number];
  auto space = spaceOf(ost.directory);
  if (!space) {
    spdlog::error("{}: statvfs of {}: {}", ost.name, ost.directory,
                  std::strerror(space.error().code()));
    return false;
  }
  encodeSpace(*space, stats);
  encodeConnections(connectionStats(workers_), stats.initConnections());
  return true;
}

void Control::check(uint32_t ost, SessionId session, uint32_t epoch,
                    std::function<void(Verdict)> done) {
  {
    std::lock_guard lock(mutex_);
    if (!ended_) {
      checks_.push_back({ost, session, epoch, std::move(done)});
      if (wake_.get() != nullptr) wake_->fulfill();
      wake_ = nullptr;
      return;
    }
  }
  done(Verdict::kUnknown);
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
    for (auto& check : checks) tasks_.add(answer(kj::mv(check)));
  }
}

kj::Promise<void> Control::answer(Check check) {
  Verdict verdict = Verdict::kUnknown;
  // Also when this task is given up.
  KJ_DEFER(check.done(verdict));
  auto registration = registrations_.find({check.ost, check.session.mdt()});
  if (registration == registrations_.end() || !registration->second.client) co_return;
  auto& lease = registration->second.client;
  try {
    auto request = lease->checkSessionRequest();
    request.setSession(check.session.value);
    request.setEpoch(check.epoch);
    auto response = co_await timer_.timeoutAfter(kCheckMax, request.send());
    verdict = response.getValid() ? Verdict::kValid : Verdict::kInvalid;
  } catch (const kj::Exception& exception) {
    spdlog::warn("cannot verify session {:x} with the MDS: {}", check.session.value,
                 words(exception));
  }
}

void Control::endChecks() {
  tasks_.clear();
  std::vector<Check> checks;
  {
    std::lock_guard lock(mutex_);
    ended_ = true;
    checks.swap(checks_);
    wake_ = nullptr;
  }
  for (auto& check : checks) check.done(Verdict::kUnknown);
}

}  // namespace trainfs::oss
