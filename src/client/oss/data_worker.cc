#include "client/oss/data_worker.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "client/oss/connection/oss_connection.h"
#include "client/oss/request_router.h"

namespace trainfs::client {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

DataWorker::DataWorker(RequestRouter& router, const DataClientOptions& options)
    : router_(router), options_(options) {}

DataWorker::~DataWorker() {
  beginStop();
  join();
}

void DataWorker::start() {
  std::promise<void> started;
  auto up = started.get_future();
  thread_ = std::thread([this, &started] { run(started); });
  up.get();
}

void DataWorker::beginStop() {
  stopping_.store(true, std::memory_order_release);
  unpark();  // and wakes it
}

void DataWorker::join() {
  if (thread_.joinable()) thread_.join();
}

// Wakes the thread for the first thing put in only: it takes all that is there.
template <typename Put>
void DataWorker::put(Put put) {
  std::lock_guard lock(mutex_);
  bool first = inbox_.empty();
  put(inbox_);
  if (first && waker_ != nullptr && std::this_thread::get_id() != thread_.get_id()) waker_->wake();
}

void DataWorker::attend(OssConnection& connection) {
  if (!connection.wantAttention()) return;
  put([&](Inbox& inbox) { inbox.connections.push_back(connection.shared_from_this()); });
}

void DataWorker::park(Request* request, milliseconds delay) {
  put([&](Inbox& inbox) { inbox.parked.emplace_back(request, delay); });
}

void DataWorker::complete(DataOperation* operation) {
  put([&](Inbox& inbox) { inbox.operations.push_back(operation); });
}

void DataWorker::unpark() {
  put([](Inbox& inbox) { inbox.unpark = true; });
}

void DataWorker::withdraw() {
  put([](Inbox& inbox) { inbox.withdraw = true; });
}

void DataWorker::reviewAll() {
  put([](Inbox& inbox) { inbox.review = true; });
}

void DataWorker::wakeAt(OssConnection& connection, TimePoint when) {
  timers_.emplace(when, connection.weak_from_this());
}

bool DataWorker::claimSocket(OssConnection& connection) {
  constexpr size_t kCandidatesMax = 32;  // per call
  if (sockets_.size() < std::max(1u, options_.connectionsMax / options_.threadCount())) {
    socketOf_[&connection] = sockets_.insert(sockets_.end(), &connection);
    if (options_.statistics != nullptr) ++options_.statistics->dataConnections;
    return true;
  }
  if (!std::exchange(reportedLimit_, true))
    spdlog::warn(
        "reached the limit of {} connections to OSSs, so they take turns; to avoid this, raise the "
        "hard limit on open files (ulimit -Hn) and mount again",
        options_.connectionsMax);
  for (size_t left = std::min(sockets_.size(), kCandidatesMax); left > 0; --left) {
    OssConnection* candidate = sockets_.front();
    sockets_.splice(sockets_.end(), sockets_, sockets_.begin());
    if (candidate->closeIfUnused()) break;
  }
  return false;
}

void DataWorker::releaseSocket(OssConnection& connection) {
  sockets_.erase(socketOf_.extract(&connection).mapped());
  if (options_.statistics != nullptr) --options_.statistics->dataConnections;
}

void DataWorker::run(std::promise<void>& started) {
  // Made here, because a ring belongs to the thread that made it.
  try {
    ring_ = std::make_unique<Ring>(kRingEntries, options_.spinMicroseconds);
    auto waker = std::make_unique<Waker>(*ring_, [] {});  // the loop looks into the inbox anyway
    std::lock_guard lock(mutex_);
    waker_ = std::move(waker);
  } catch (...) {
    ring_.reset();
    started.set_exception(std::current_exception());
    return;
  }
  started.set_value();
  if (options_.soft) nextExpiry_ = steady_clock::now();
  for (;;) {
    while (handleInbox()) {
    }
    if (stopping() && parked_.empty() && connections_.empty()) break;
    runTimers();
    ring_->run(untilNextTimer());
  }
  std::unique_ptr<Waker> waker;
  {
    std::lock_guard lock(mutex_);
    waker.swap(waker_);
  }
  waker.reset();
  ring_.reset();
}

DataWorker::Inbox DataWorker::takeInbox() {
  std::lock_guard lock(mutex_);
  return std::exchange(inbox_, {});
}

// False when there was nothing.
bool DataWorker::handleInbox() {
  Inbox inbox = takeInbox();
  if (inbox.empty()) return false;
  auto now = steady_clock::now();
  for (DataOperation* operation : inbox.operations) conclude(operation);
  for (auto& [request, delay] : inbox.parked) {
    // It may have become unwanted on its way here, after the last withdrawal.
    if (request->canBeLeftOut())
      finish(request, EINTR);
    else if (request->replica.failure != 0)
      finish(request, request->replica.failure);
    else if (router_.isLost(*request))
      finish(request, EIO);
    else
      parked_.emplace(now + delay, request);
  }
  for (const ConnectionPtr& connection : inbox.connections) {
    connection->attentionGiven();
    attendNow(connection);
  }
  if (inbox.withdraw) leaveOutUnwanted();
  if (inbox.unpark && router_.anyLost()) {
    // A request that was sent fails only after its channel has closed, so this takes several turns.
    sweepsUntil_ = now + std::chrono::seconds(2);
    nextExpiry_ = now;
  }
  if (inbox.unpark || stopping()) routeParked(true, now);
  if (inbox.review)
    for (const ConnectionPtr& connection : connections_) connection->review();
  if (stopping()) {
    std::vector<ConnectionPtr> all(connections_.begin(), connections_.end());
    for (const ConnectionPtr& connection : all) attendNow(connection);
  }
  return true;
}

void DataWorker::attendNow(const ConnectionPtr& connection) {
  // Withdrawals have passed it by while it was dormant.
  if (connections_.insert(connection).second) connection->leaveOutUnwanted();
  connection->attend();
  if (connection->dormant()) connections_.erase(connection);
}

void DataWorker::routeParked(bool all, TimePoint now) {
  while (!parked_.empty() && (all || parked_.begin()->first <= now)) {
    Request* request = parked_.begin()->second;
    parked_.erase(parked_.begin());
    if (stopping()) {
      finish(request, ESHUTDOWN);
    } else if (request->isTimer) {
      finish(request, 0);
    } else {
      if (options_.statistics != nullptr) ++options_.statistics->dataRerouted;
      router_.route(request);
    }
  }
}

void DataWorker::runTimers() {
  if (timers_.empty() && parked_.empty() && !nextExpiry_ && sockets_.empty()) return;
  auto now = steady_clock::now();
  while (!timers_.empty() && timers_.begin()->first <= now) {
    auto timer = timers_.extract(timers_.begin());
    if (auto connection = timer.mapped().lock()) connection->timerExpired(timer.key());
  }
  routeParked(false, now);
  if (now >= nextKeyCheck_) checkKeys(now);
  if (nextExpiry_ && *nextExpiry_ <= now) {
    expire(options_.soft ? now - options_.softTimeout : TimePoint::min());
    if (now < sweepsUntil_)
      nextExpiry_ = now + milliseconds(50);
    else if (options_.soft)
      nextExpiry_ = now + std::clamp<milliseconds>(options_.softTimeout / 4, milliseconds(10),
                                                   milliseconds(1000));
    else
      nextExpiry_.reset();
  }
}

void DataWorker::checkKeys(TimePoint now) {
  nextKeyCheck_ = now + kKeyCheckInterval;
  if (sockets_.empty() || !router_.keys().isInUse()) return;
  for (OssConnection* connection : sockets_) connection->checkKey(now);
}

template <typename Concerned>
void DataWorker::failParked(Concerned concerned, int error) {
  for (auto entry = parked_.begin(); entry != parked_.end();) {
    Request* request = entry->second;
    if (concerned(*request)) {
      entry = parked_.erase(entry);
      finish(request, error);
    } else {
      ++entry;
    }
  }
}

void DataWorker::leaveOutUnwanted() {
  failParked([](const Request& request) { return request.canBeLeftOut(); }, EINTR);
  for (const ConnectionPtr& connection : connections_)
    if (connection->mux().load() > 0) connection->leaveOutUnwanted();
}

void DataWorker::expire(TimePoint startedBefore) {
  const auto late = [this, startedBefore, lost = router_.lostOsts()](const Request& request) {
    if (request.isTimer) return false;
    if (request.started < startedBefore && !request.isFence()) return true;
    if (!isReplicated(request.chain)) return lost.contains({request.mdt, request.chain.value});
    return !lost.empty() && router_.replicas().isLost(request.mdt, request.chain);
  };
  failParked(late, EIO);
  for (const ConnectionPtr& connection : connections_)
    if (connection->mux().load() > 0) connection->expire(late);
}

milliseconds DataWorker::untilNextTimer() const {
  {
    std::lock_guard lock(mutex_);
    if (!inbox_.empty()) return milliseconds(0);  // put in by the timers, on this thread
  }
  std::optional<TimePoint> next = nextExpiry_;
  auto consider = [&next](TimePoint when) { next = next ? std::min(*next, when) : when; };
  if (!timers_.empty()) consider(timers_.begin()->first);
  if (!parked_.empty()) consider(parked_.begin()->first);
  if (options_.keyring && !sockets_.empty()) consider(nextKeyCheck_);
  if (!next) return milliseconds(-1);
  auto left = std::chrono::ceil<milliseconds>(*next - steady_clock::now());
  return std::max(left, milliseconds(0));
}

void DataWorker::count(const Request& request, int error) {
  if (ring_) ring_->spinner().moved(request.payloadBytes);
  if (options_.statistics == nullptr || static_cast<size_t>(request.op) >= kBulkOpsEnd) return;
  // A write that is refused to keep the reserve goes to another OST, so it has not failed.
  const bool spills = error == ENOSPC && std::ranges::any_of(request.slices, [](const Slice& each) {
                        return (each.flags & kExtentKeepReserve) != 0;
                      });
  auto& timer = options_.statistics->of(request.op);
  std::chrono::nanoseconds away = request.answeredAt - request.sentAt;
  auto disk = std::min(request.there.disk, away),
       server = std::min(request.there.rest, away - disk);
  const TimeParts parts{.queue = request.sentAt - request.started,
                        .wire = away - server - disk,
                        .server = server,
                        .disk = disk};
  timer.add(request.answeredAt - request.started, error != 0 && !spills, parts);
  if (error == 0) timer.bytes += request.payloadBytes;
  if (error == 0 && (request.op == BulkOp::kRead || request.op == BulkOp::kWrite))
    options_.statistics->byOst.addRequest(request.ost, request.op == BulkOp::kWrite,
                                          request.payloadBytes, parts);
  if (error != 0 || request.op != BulkOp::kRead) return;
  using enum ReplicaTable::Distance;
  Statistics& statistics = *options_.statistics;
  if (isParityGroup(request.chain)) statistics.parityFetchedBytes += request.payloadBytes;
  const auto distance = router_.replicas().distanceTo(request.ost);
  (distance == kNode   ? statistics.bytesNodeLocal
   : distance == kRack ? statistics.bytesRackLocal
                       : statistics.bytesRemote) += request.payloadBytes;
}

void DataWorker::finish(Request* request, int error) {
  DataOperation* operation = request->operation;
  router_.pool().give(request);
  int none = 0;
  if (error != 0) operation->error.compare_exchange_strong(none, error, std::memory_order_acq_rel);
  if (operation->requestsLeft.fetch_sub(1, std::memory_order_acq_rel) == 1) conclude(operation);
}

void DataWorker::conclude(DataOperation* operation) {
  if (operation->changeDone) router_.changeDone();  // before its caller can ask isSettled()
  operation->complete();
  router_.operationDone();
  delete operation;
}

bool DataWorker::failLeftovers() {
  Inbox inbox = takeInbox();
  if (inbox.empty()) return false;
  for (DataOperation* operation : inbox.operations) conclude(operation);
  for (auto& [request, delay] : inbox.parked) finish(request, ESHUTDOWN);
  for (const ConnectionPtr& connection : inbox.connections) connection->mux().failAll();
  return true;
}

}  // namespace trainfs::client
