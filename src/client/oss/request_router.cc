#include "client/oss/request_router.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cerrno>
#include <random>

#include "client/oss/chain_demand.h"
#include "client/oss/connection/oss_connection.h"
#include "client/oss/data_worker.h"
#include "protocol/identify.h"
#include "trainfs/base/host_port.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::client {

namespace {

constexpr std::chrono::seconds kRefusalReportEvery{10};

}  // namespace

RequestRouter::RequestRouter(const DataClientOptions& options)
    : options_(options),
      replicas_(options),
      ports_(options),
      keys_(options.keyring, options.grants, options.encrypt) {
  for (uint32_t i = 0; i < options_.threadCount(); ++i)
    workers_.push_back(std::make_unique<DataWorker>(*this, options_));
}

RequestRouter::~RequestRouter() {
  stop();
}

void RequestRouter::start() {
  for (auto& worker : workers_) worker->start();
}

void RequestRouter::stop() {
  for (auto& worker : workers_) worker->beginStop();
  for (auto& worker : workers_) worker->join();
  // A completion on one worker may have asked something new of another that was through already.
  bool more = true;
  while (more) {
    more = false;
    for (auto& worker : workers_) more |= worker->failLeftovers();
  }
}

void RequestRouter::setMap(const ClusterMap& map) {
  replicas_.setMap(map);
  {
    std::unique_lock lock(endpointsMutex_);
    bool upgraded = !shareConnections_ && map.featureLevel >= kLevelSharedConnections;
    shareConnections_ |= upgraded;
    for (const OstAddress& ost : map.osts) {
      const EndpointKey key{map.mdt, ost.index};
      down_.erase(key);
      lost_.erase(key);
      if (!ost.active) (ost.lost ? lost_ : down_).insert(key);
      setEndpoint(map.mdt, ost);
    }
    anyLost_.store(!lost_.empty(), std::memory_order_release);
    if (upgraded)
      for (auto& [key, endpoint] : endpoints_) retarget(endpoint);
    if (map.featureLevel >= kLevelScale) ports_.allowAnyPort();
  }
  if (options_.demand != nullptr) options_.demand->noteMap(map);
  unpark();
}

// An entry without ports has only the OST's state: its last address is the best guess.
void RequestRouter::setEndpoint(uint16_t mdt, OstAddress ost) {
  if (ost.ports.empty() && !(ost.active && endpoints_.contains({mdt, ost.index}))) return;
  Endpoint& endpoint = endpoints_[{mdt, ost.index}];
  bool moved = false;
  if (!ost.ports.empty()) {
    moved = endpoint.host != ost.host || endpoint.ports != ost.ports;
    if (moved) ports_.moveOst(ost);
    endpoint.host = std::move(ost.host);
    endpoint.ports = std::move(ost.ports);
    endpoint.chainVersion = ost.chainVersion;
    endpoint.tag = targetTag(ost.uuid);
    endpoint.addresses = std::move(ost.addresses);
  }
  // A new leader learns the further addresses only when the OST registers with it.
  if (ost.active || moved) endpoint.links = linksOf(endpoint);
  if (endpoint.links) endpoint.links->addOst({ost.index, endpoint.tag}, ost.active);
  retarget(endpoint);
}

std::shared_ptr<OssLinks> RequestRouter::linksOf(const Endpoint& endpoint) {
  std::vector<std::string> hosts{endpoint.host};
  for (const std::string& host : endpoint.addresses)
    if (hosts.size() < kOstAddressesMax && std::ranges::count(hosts, host) == 0)
      hosts.push_back(host);
  if (hosts.size() == 1) return nullptr;
  auto& entry = links_[{hosts, endpoint.ports}];
  if (auto links = entry.lock()) return links;
  auto links = std::make_shared<OssLinks>(std::move(hosts), lanes(), std::random_device{}());
  entry = links;
  std::erase_if(links_, [](const auto& each) { return each.second.expired(); });
  return links;
}

void RequestRouter::probeLinks(const OssAddress& address, TimePoint now) {
  for (OssLinks::Link link : address.links->takeDueProbes(now)) {
    auto name = fmt::format("probe of the OSS at {}", hostPortText({address.host, address.tcpPort}));
    std::make_shared<OssConnection>(anyWorker(link), *this, address, std::move(name), 0, 0)
        ->probe(link);
  }
}

// An OSS uses sendfile from 256 KiB on, so frames get no smaller.
void RequestRouter::noteLinks(size_t count) {
  if (count > 2) frameBytes_ = kFrameBytes / 4;
  uint32_t whole = kFrameBytes;
  if (count == 2) frameBytes_.compare_exchange_strong(whole, kFrameBytes / 2);
}

void RequestRouter::reviewConnections() {
  for (auto& worker : workers_) worker->reviewAll();
}

void RequestRouter::unpark() {
  for (auto& worker : workers_) worker->unpark();
}

// A port that the OST does not have any more gets no address, and no request matches it.
OssTarget RequestRouter::targetOf(const Endpoint& endpoint, size_t port) const {
  if (port >= endpoint.ports.size()) return {};
  return {.address = {endpoint.host, endpoint.ports[port], shareConnections_, endpoint.links},
          .portCount = static_cast<uint32_t>(endpoint.ports.size()),
          .chainVersion = endpoint.chainVersion};
}

void RequestRouter::retarget(Endpoint& endpoint) {
  for (size_t i = 0; i < endpoint.channels.size(); ++i)
    if (endpoint.channels[i]) endpoint.channels[i]->setTarget(targetOf(endpoint, i / lanesMax()));
}

std::shared_ptr<OssConnection> RequestRouter::connectionTo(const OssAddress& address,
                                                           DataWorker& worker,
                                                           const ChannelKey& key) {
  auto create = [&](const std::string& server, uint32_t window) {
    auto name = fmt::format("{} at {} lane {}", server, hostPortText({address.host, address.tcpPort}), key.lane);
    return std::make_shared<OssConnection>(worker, *this, address, std::move(name), window,
                                           key.lane);
  };
  uint32_t window = options_.inFlightPerConnection;
  if (!address.shared) return create(fmt::format("OST{:04x}", key.ost), window);
  std::lock_guard lock(connectionsMutex_);
  if (shared_.size() >= sweepAt_) {
    std::erase_if(shared_, [](const auto& entry) { return entry.second.expired(); });
    sweepAt_ = 2 * shared_.size() + 1;
  }
  auto& entry = shared_[{address, key.lane, &worker}];
  auto connection = entry.lock();
  if (!connection) entry = connection = create("OSS", std::min(window, kBulkChannelRequestsMax));
  return connection;
}

void RequestRouter::connectionRefused(const std::string& name, uint32_t limit) {
  if (options_.statistics != nullptr) ++options_.statistics->dataRefused;
  {
    std::lock_guard lock(connectionsMutex_);
    TimePoint now = std::chrono::steady_clock::now();
    if (now < nextRefusalReport_) return;
    nextRefusalReport_ = now + kRefusalReportEvery;
  }
  spdlog::warn(
      "{}: the OSS refused the connection because it has too many (its limit is {}); I/O waits "
      "while the client retries. Raise max-connections or the limit on open files of that OSS",
      name, limit);
}

void RequestRouter::setSession(Session session) {
  ports_.setSession(session.id);
  {
    std::lock_guard lock(sessionMutex_);
    sessions_[session.id.mdt()] = session;
    reportedStale_.erase(session.id.value);
  }
  reviewConnections();
}

// A change that starts concurrently is either counted by the second look or finds the seal.
bool RequestRouter::isSettled() const {
  if (changes_ > 0) return false;
  sealed_ = true;
  return changes_ == 0 && !changeUnanswered_;
}

void RequestRouter::setRemoved(uint16_t mdt, std::vector<InodeId> inodes) {
  std::lock_guard lock(sessionMutex_);
  std::erase_if(removed_, [&](InodeId inode) { return inode.birthMdt() == mdt; });
  removed_.insert(inodes.begin(), inodes.end());
  anyRemoved_.store(!removed_.empty(), std::memory_order_release);
}

bool RequestRouter::isRemoved(InodeId inode) const {
  if (!anyRemoved_.load(std::memory_order_acquire)) return false;
  const auto lock = sessionMutex_.share();
  return removed_.contains(inode);
}

bool RequestRouter::isRefused(const Request& request) const {
  if (request.operation->isMisplaced() || request.canBeLeftOut()) return true;
  if (request.operation->changeDone && sealed_) return true;
  // Clones may still read the objects of a removed file. Such a read cannot return wrong zeros.
  return std::any_of(request.slices.begin(), request.slices.end(), [&](const Slice& slice) {
    return isRemoved(slice.object.inode) &&
           (request.operation->changeDone || (slice.flags & kExtentMustExist) == 0);
  });
}

void RequestRouter::onStaleSession(std::function<void()> callback) {
  std::lock_guard lock(sessionMutex_);
  onStaleSession_ = std::move(callback);
}

std::optional<Session> RequestRouter::session(uint16_t mdt) const {
  const auto lock = sessionMutex_.share();
  auto found = sessions_.find(mdt);
  return found == sessions_.end() ? std::nullopt : std::optional(found->second);
}

void RequestRouter::staleSession(Session session) {
  std::function<void()> callback;
  {
    std::lock_guard lock(sessionMutex_);
    auto found = sessions_.find(session.id.mdt());
    if (found == sessions_.end() || found->second != session) return;
    if (!reportedStale_.insert(session.id.value).second) return;
    callback = onStaleSession_;
  }
  spdlog::warn("an OSS reports that session {:x} epoch {} has ended", session.id.value,
               session.epoch);
  if (callback) callback();
}

uint32_t RequestRouter::portCount(uint16_t mdt, ChainId chain) const {
  const auto lock = endpointsMutex_.share();
  auto found = endpoints_.find({mdt, chain.value});
  return found == endpoints_.end() ? 0 : found->second.ports.size();
}

bool RequestRouter::hasChain(uint16_t mdt, ChainId chain) const {
  return options_.demand == nullptr || options_.demand->require(mdt, chain);
}

bool RequestRouter::isDown(uint16_t mdt, ChainId chain) const {
  if (isReplicated(chain)) return replicas_.isDown(mdt, chain);
  const auto lock = endpointsMutex_.share();
  return down_.contains({mdt, chain.value});
}

bool RequestRouter::isLost(const Request& request) const {
  if (!anyLost() || request.isTimer) return false;
  if (isReplicated(request.chain)) return replicas_.isLost(request.mdt, request.chain);
  const auto lock = endpointsMutex_.share();
  return lost_.contains({request.mdt, request.chain.value});
}

std::set<RequestRouter::EndpointKey> RequestRouter::lostOsts() const {
  const auto lock = endpointsMutex_.share();
  return lost_;
}

void RequestRouter::submit(DataOperation* operation, RequestList requests) {
  if (operations_.fetch_add(1, std::memory_order_relaxed) >= kOperationsMax) {
    while (Request* request = requests.popFront()) pool_.give(request);
    operations_.fetch_sub(1, std::memory_order_relaxed);
    return completeSoon(operation, EAGAIN);
  }
  if (operation->changeDone) ++changes_;
  // Before the first is sent: the operation may be over, and gone, when the last is on its way.
  operation->requestsLeft.store(requests.size(), std::memory_order_release);
  TimePoint now = std::chrono::steady_clock::now();
  uint64_t id = nextRequestId_.fetch_add(requests.size(), std::memory_order_relaxed);
  if (options_.statistics != nullptr) options_.statistics->dataFrames += requests.size();
  while (Request* request = requests.popFront()) {
    request->id = id++;
    request->started = now;
    route(request);
  }
}

void RequestRouter::withdraw() {
  for (auto& worker : workers_) worker->withdraw();
}

void RequestRouter::completeSoon(DataOperation* operation, int error) {
  operations_.fetch_add(1, std::memory_order_relaxed);
  if (operation->changeDone) ++changes_;
  operation->error.store(error, std::memory_order_release);
  anyWorker(0).complete(operation);
}

// It does not count against kOperationsMax, because its callers rely on it to complete.
void RequestRouter::after(std::chrono::milliseconds delay, DataClient::Completion done,
                          Unwanted unwanted) {
  operations_.fetch_add(1, std::memory_order_relaxed);
  Request* request = pool_.take();
  request->isTimer = true;
  request->operation = new DataOperation;
  request->operation->done = std::move(done);
  request->operation->unwanted = std::move(unwanted);
  request->operation->requestsLeft.store(1, std::memory_order_release);
  anyWorker(newRequestId()).park(request, delay);
}

void RequestRouter::route(Request* request) {
  if (!hasChain(request->mdt, request->chain))
    return anyWorker(request->id).park(request, kMapPoll);
  if (request->isFence()) return routeFence(request);
  for (;;) {
    DataWorker& worker = anyWorker(request->id);
    const bool replicated = isReplicated(request->chain);
    ports_.prepare(*request);
    if (replicated)
      if (auto delay = replicas_.choose(*request, std::chrono::steady_clock::now()))
        return worker.park(request, *delay);
    uint32_t ports = portCount(request->mdt, ChainId{request->ost});
    if (ports == 0 || worker.stopping() || isLost(*request)) return worker.park(request, kMapPoll);
    if (!replicated && ports != request->portCount) return split(request);
    request->portCount = ports;
    OssChannel* channel = choose(*request);
    if (channel != nullptr && channel->submit(request)) return;
    // There is a new map, or the client is stopping. The next round sees either.
  }
}

// The least busy worker, so that all of them have something to do. When all are equally busy, OSTs
// go to different workers, and requests of one OST stay together.
uint32_t RequestRouter::leastBusyWorker(const Request& request) {
  uint32_t best = request.ost % options_.workers;
  uint32_t least = workers_[best]->load().load(std::memory_order_relaxed);
  for (uint32_t i = 1; i < options_.workers; ++i) {
    uint32_t candidate = (request.ost + i) % options_.workers;
    uint32_t load = workers_[candidate]->load().load(std::memory_order_relaxed);
    if (load < least) {
      best = candidate;
      least = load;
    }
  }
  return best;
}

// The first and the end of the lanes to choose from: those of the best link if there are several,
// else those of the least busy worker, or all if the ports spread over more threads. The caller
// holds endpointsMutex_.
std::pair<uint32_t, uint32_t> RequestRouter::lanesFor(const Request& request,
                                                      const Endpoint& endpoint) {
  if (endpoint.links) {
    const TimePoint now = std::chrono::steady_clock::now();
    probeLinks(targetOf(endpoint, ports_.portOf(request, 0)).address, now);
    if (!ports_.affords(std::max<size_t>(lanes(), endpoint.addresses.size() + 1))) {
      const uint32_t lane = endpoint.links->laneOfFirstLink();
      return {lane, lane + 1};
    }
    if (auto lane = endpoint.links->chooseLane(now)) return {*lane, *lane + 1};
  }
  if (ports_.keepsFewConnections()) {
    const OssChannel* channel = endpoint.channelAt(ports_.portOf(request, 0) * lanesMax());
    const bool isBusy = channel != nullptr && PortChoice::isBacklog(request, channel->load());
    return {0, isBusy && ports_.affords(lanes()) ? lanes() : 1};
  }
  if (spreadsPorts()) return {0, lanes()};
  const uint32_t first = leastBusyWorker(request) * options_.lanesPerWorker;
  return {first, first + options_.lanesPerWorker};
}

// The least busy of those lanes. Sets the request's port. Null if the OST's ports have changed.
OssChannel* RequestRouter::choose(Request& request) {
  auto lock = endpointsMutex_.share();
  const Endpoint& endpoint = endpoints_.at({request.mdt, request.ost});
  if (endpoint.ports.size() != request.portCount) return nullptr;
  const auto [first, end] = lanesFor(request, endpoint);
  OssChannel* best = nullptr;
  for (uint32_t lane = first; lane < end; ++lane) {
    if (best != nullptr && best->load() == 0) break;
    const uint32_t port = ports_.portOf(request, lane);
    OssChannel* channel = endpoint.channelAt(port * lanesMax() + lane);
    if (channel == nullptr) {
      lock.unlock();
      request.port = port;
      return createChannel(request, lane);
    }
    if (best != nullptr && channel->load() >= best->load()) continue;
    best = channel;
    request.port = port;
  }
  return best;
}

// The caller holds endpointsMutex_ exclusively.
DataWorker& RequestRouter::workerOfLane(const Endpoint& endpoint, const OssAddress& address,
                                        uint32_t lane) {
  const auto numberOf = [&](uint16_t port) {
    return portNumbers_.try_emplace({endpoint.host, port}, portNumbers_.size()).first->second;
  };
  size_t first = 0;
  if (ports_.keepsFewConnections())
    first = numberOf(endpoint.ports.front());
  else if (spreadsPorts())
    first = numberOf(address.tcpPort) * options_.workers;
  return anyWorker(first + (lane < lanes() ? lane / options_.lanesPerWorker : lane));
}

OssChannel* RequestRouter::createChannel(const Request& request, uint32_t lane) {
  std::unique_lock lock(endpointsMutex_);
  Endpoint& endpoint = endpoints_.at({request.mdt, request.ost});
  size_t at = request.port * lanesMax() + lane;
  if (at >= endpoint.channels.size()) endpoint.channels.resize(at + 1);
  auto& channel = endpoint.channels[at];
  if (channel) return channel.get();
  const OssTarget target = targetOf(endpoint, request.port);
  channel = std::make_unique<OssChannel>(*this, workerOfLane(endpoint, target.address, lane),
                                         ChannelKey{request.mdt, request.ost, lane}, target);
  return channel.get();
}

// The OST has another number of ports than when the request was cut, so its objects may belong to
// several now.
void RequestRouter::split(Request* request) {
  DataOperation* operation = request->operation;
  FramePlanner planner(*this, operation, request->op, kFrameBytes);
  for (const Slice& slice : request->slices) planner.add(request->chain, slice.lengthBytes, slice);
  RequestList parts = planner.finish();  // never too large: at most one for each extent
  operation->requestsLeft.fetch_add(parts.size() - 1, std::memory_order_acq_rel);
  uint64_t id = nextRequestId_.fetch_add(parts.size(), std::memory_order_relaxed);
  TimePoint started = request->started;
  bool sent = request->sent && !operation->isUnwanted();  // or the new sums may be of other data
  pool_.give(request);
  while (Request* part = parts.popFront()) {
    part->id = id++;
    part->started = started;
    part->sent = sent;
    route(part);
  }
}

// ---- fencing an earlier process of the session ----
//
// An OSS finishes or drops the requests of a channel before it replies to that channel's next
// hello. So it is enough to open every channel that could carry a change of an object: one for each
// lane, at the object's port. That needs neither a grant nor the object.
//
// For a replicated chain only the head matters. The predecessor knew no later epoch than this
// process does, and a change of an earlier epoch cannot be executed after one of a later epoch.

// It does not count against kOperationsMax, because it must not fail. Its only errors are a lost
// OST and the end of this client, and no later change can be overtaken in either case.
void RequestRouter::fence(const std::vector<ObjectRef>& objects, std::function<void()> done) {
  auto owned = std::make_unique<DataOperation>();
  owned->changeDone = [done = std::move(done)](const Result<Verifiers>&) { done(); };
  if (objects.empty()) return completeSoon(owned.release(), 0);
  operations_.fetch_add(1, std::memory_order_relaxed);
  ++changes_;
  DataOperation* operation = owned.release();
  operation->requestsLeft.store(objects.size() * lanesMax(), std::memory_order_release);
  for (const auto& [object, chain] : objects) {
    for (uint32_t lane = 0; lane < lanesMax(); ++lane) {
      Request* request = pool_.take();
      request->operation = operation;
      request->op = BulkOp::kHello;
      request->mdt = object.inode.birthMdt();
      request->chain = chain;
      request->ost = chain.value;
      request->lane = lane;
      request->id = newRequestId();
      request->started = std::chrono::steady_clock::now();
      request->slices.push_back({.object = object});
      routeFence(request);
    }
  }
}

// Nothing while the OST is down, because the map then may lack its further addresses.
std::optional<uint32_t> RequestRouter::lanesInUse(const Request& request) const {
  const auto lock = endpointsMutex_.share();
  const EndpointKey key{request.mdt, request.ost};
  const auto found = endpoints_.find(key);
  if (found == endpoints_.end() || down_.contains(key) || lost_.contains(key)) return std::nullopt;
  const auto links = static_cast<uint32_t>(found->second.addresses.size() + 1);
  return std::clamp(links, lanes(), lanesMax());
}

void RequestRouter::routeFence(Request* request) {
  DataWorker& worker = anyWorker(request->id);
  if (isReplicated(request->chain))
    if (const auto delay = replicas_.choose(*request, std::chrono::steady_clock::now()))
      return worker.park(request, *delay);
  const auto used = lanesInUse(*request);
  request->portCount = portCount(request->mdt, ChainId{request->ost});
  if (!used || request->portCount == 0 || worker.stopping()) return worker.park(request, kMapPoll);
  request->port = workerOf(request->slices.front().object, request->portCount);
  OssChannel* channel = createChannel(*request, std::min(request->lane, *used - 1));
  if (!channel->submit(request)) worker.park(request, kMapPoll);
}

}  // namespace trainfs::client
