#include "oss/data/data_worker.h"

#include <algorithm>
#include <chrono>
#include <csignal>
#include <future>
#include <thread>

#include "oss/disk/threaded_disk_queue.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kPeerConnectionsLeast = 128;
// After a change of this server's key, so that its clients do not all reconnect at once.
constexpr uint32_t kReplacedPerTickMax = 256;

// For SocketWriter.
void blockSigpipe() {
  sigset_t pipe;
  sigemptyset(&pipe);
  sigaddset(&pipe, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &pipe, nullptr);
}

}  // namespace

DataWorker::DataWorker(const WorkerConfig& config, int listener,
                       std::span<const std::unique_ptr<Ost>> osts, SessionTable& sessions,
                       SessionVerifier& verifier)
    : config_(config),
      osts_(osts),
      sessions_(sessions),
      verifier_(verifier),
      statistics_(osts.size()),
      authenticator_(reactor_, config.keyring, config.handshakesMax, statistics_),
      buffers_(reactor_, osts.size()),
      peerServer_(reactor_, std::max(kPeerConnectionsLeast, config.connectionsMax / 4)),
      connections_(reactor_),
      acceptor_(*this, listener, config.connectionsMax, config.count),
      requests_(osts.size()) {
  statistics_.connectionsMax.set(config.connectionsMax);
  for (auto& ost : osts_) {
    stores_.push_back(std::make_unique<ObjectStore>(reactor_, *ost->index, ost->directory,
                                                    ost->name, config_.limits));
    if (config.diskThreads)
      stores_.back()->setDisk(
          std::make_unique<ThreadedDiskQueue>(reactor_, *ost, osts.size() == 1));
    lenders_.emplace_back(*this, lenders_.size());
    const MemberContext context{.reactor = reactor_,
                                .store = *stores_.back(),
                                .index = *ost->index,
                                .board = ost->chains,
                                .lease = ost->leases[0],
                                .links = peerClient_,
                                .space = [&gauge = ost->space] { return gauge.measure(); },
                                .name = ost->name,
                                .share = {config.number, config.count},
                                .limits = config.chainLimits,
                                .awaitsTrash =
                                    [&own = *ost] {
                                      return own.trash.shouldRetry(
                                          {own.target.index}, std::chrono::steady_clock::now());
                                    },
                                .directory = ost->directory};
    replicas_.push_back(std::make_unique<Replicas>(context));
    groups_.push_back(std::make_unique<Groups>(context));
    peerServer_.addOst(ost->target.index, *replicas_.back(), *groups_.back());
  }
  if (config_.group) config_.group->join(*this);
}

void DataWorker::followChains() {
  for (auto& ost : osts_) {
    ost->chainChanged.add(this, [this] {
      if (refreshPosted_.exchange(true)) return;
      reactor_.post([this] {
        refreshPosted_ = false;
        for (auto& replicas : replicas_) replicas->refresh();
        for (auto& groups : groups_) groups->refresh();
      });
    });
  }
}

// Requests that wait for other members end at once.
void DataWorker::stopChains() {
  for (auto& ost : osts_) {
    ost->chainChanged.remove(this);
    ost->chains.resignAll();
  }
  peerClient_.stop();
  peerServer_.stop();
}

std::optional<uint32_t> DataWorker::findOst(uint32_t chain) const {
  for (uint32_t i = 0; i < osts_.size(); ++i)
    if (osts_[i]->target.index == chain) return i;
  return std::nullopt;
}

bool DataWorker::owns(const ObjectId& object) const {
  return workerOf(object, config_.count) == config_.number;
}

uint32_t DataWorker::ownerOf(const BulkExtent& extent) const {
  return workerOf(decodeObjectId(extent.object), config_.count);
}

BulkStatus DataWorker::mayStart(const Request& request) const {
  const Ost& target = *osts_[request.ost];
  if (!request.admission.holds()) return BulkStatus::kRetry;
  // A client must not hold back the payload of a write until its grant is revoked.
  if (target.grantEras[SessionId{request.header.session}.mdt()].get() > request.lastGrantEra)
    return BulkStatus::kRetry;
  if (request.isChange() && target.disk.failed) return BulkStatus::kRetry;
  if (!isForReplica(request.header) && request.header.chainVersion != target.chainVersion)
    return BulkStatus::kStaleChain;
  return BulkStatus::kOk;
}

Task<Reply> DataWorker::execute(Request& request) {
  const uint32_t owner = ownerOf(request.extents.front());
  if (owner == config_.number) return executeOwn(request);
  statistics_.forwarded.add();
  return config_.group->forward(reactor_, owner, request);
}

Task<Reply> DataWorker::executeOwn(Request& request) {
  if (request.header.op == BulkOp::kRead) {
    const BulkExtent& first = request.extents.front();
    const ObjectId object = decodeObjectId(first.object);
    recentReads_.add(object, request.header.session, request.received);
    request.isHot = (first.flags & kExtentHot) != 0 && recentReads_.isHot(object, request.received);
  }
  Ost& target = ost(request.ost);
  return perform(reactor_, store(request.ost), replicas(request.ost), groups(request.ost),
                 target.space, target.trash, target.name, request);
}

void DataWorker::run() {
  using Clock = std::chrono::steady_clock;
  if (auto missing = reactor_.ring().missingFlags(); config_.number == 0 && !missing.empty())
    spdlog::info("this kernel's io_uring lacks {}; Linux 6.1 or later is faster", missing);
  start(acceptor_.run());
  followChains();
  for (auto& lender : lenders_) lender.tick();
  auto nextTick = Clock::now() + kTick;
  while (!stopping_) {
    auto now = Clock::now();
    if (now >= nextTick) {
      tick(now);
      nextTick = now + kTick;
    }
    auto until = std::min(nextTick, buffers_.endBriefWaits(now).value_or(nextTick));
    // A coroutine that is ready may begin a brief wait, which `until` does not cover.
    reactor_.turn(reactor_.hasReady() ? std::chrono::milliseconds(0)
                                      : std::chrono::ceil<std::chrono::milliseconds>(until - now));
  }
  shutDown();
}

void DataWorker::tick(std::chrono::steady_clock::time_point now) {
  bool contended = buffers_.hasWaiters();
  uint32_t replacements = kReplacedPerTickMax;
  connections_.forEach([&](Connection& connection) {
    connection.tick(now, contended);
    connection.review(replacements);
  });
  while (connections_.closeLongestIdle(config_.idleTimeout)) {
  }
  abandonStuckRequests();
  for (size_t i = 0; i < stores_.size(); ++i)
    if (!osts_[i]->disk.failed) stores_[i]->cleaner().tick();
  for (auto& lender : lenders_) lender.tick();
  for (auto& replicas : replicas_) replicas->tick();
  for (auto& groups : groups_) groups->tick();
  peerClient_.tick();
  peerServer_.tick(*authenticator_.keyring());
  authenticator_.publish();
  publish();
}

DataWorker::Execution DataWorker::beginExecuting(Request& request) {
  if (request.isChange()) ++ost(request.ost).disk.changes;
  return executing_.insert(executing_.end(), &request);
}

void DataWorker::endExecuting(Execution execution) {
  const Request& request = **execution;
  if (request.isChange()) --ost(request.ost).disk.changes;
  executing_.erase(execution);
}

// Neither the other OSTs nor fences may wait for what is stuck on a failed disk.
void DataWorker::abandonStuckRequests() {
  bool any = false;
  for (Request* request : executing_) {
    const DiskState& disk = ost(request->ost).disk;
    if (!disk.failed) continue;
    any = true;
    if (request->isChange() || disk.withdrawn) buffers_.writeOff(request->buffer);
  }
  if (any) connections_.changedAll();
}

void DataWorker::publish() {
  uint64_t dirty = 0, open = 0;
  for (auto& store : stores_) dirty += store->dirtyObjects(), open += store->openDescriptors();
  statistics_.connections.set(connections_.size());
  statistics_.executing.set(executing_.size());
  statistics_.dirtyObjects.set(dirty);
  statistics_.openDescriptors.set(open);
}

Task<BulkStatus> DataWorker::verify(uint32_t number, SessionId session, uint32_t epoch,
                                    SessionAccess& access) {
  if (session.mdt() >= kMdtsMax) co_return BulkStatus::kStaleSession;
  if (ost(number).leases[session.mdt()].registration() == 0) co_return BulkStatus::kRetry;
  using Call = ForeignCall<SessionCheck>;
  auto check = co_await Call(reactor_, [&](Call::Done done) {
    verifier_.check(number, session, epoch, access.key() != nullptr, std::move(done));
  });
  if (check.verdict == Verdict::kUnknown) co_return BulkStatus::kRetry;
  if (check.verdict != Verdict::kValid || sessions_.isFenced(session, epoch))
    co_return BulkStatus::kStaleSession;
  co_return access.bind(check.key, authenticator_.keysAreOptional());
}

Task<> DataWorker::counted(Task<> task) {
  ++tasks_;
  co_await std::move(task);
  --tasks_;
}

Task<> DataWorker::fence(std::shared_ptr<const FencedEpochs> fenced) {
  for (auto [session, epoch] : *fenced) connections_.closeFenced(SessionId{session}, epoch);
  for (auto [session, epoch] : *fenced)
    if (connections_.closeFenced(SessionId{session}, epoch))
      co_await connections_.awaitFenced(SessionId{session}, epoch);
}

namespace {

// Stores the task's outcome in `status`, unless that has an error already.
Task<> runChange(Task<Status> change, Permits& permits, Status& status) {
  Status outcome = co_await change;
  if (status) status = outcome;
  permits.release();
}

Task<Status> refuseChange() {
  co_return Errno(EINVAL);
}

Task<> recreateOne(ObjectStore& store, DataWorker::Cut former, Permits& permits, Status& first) {
  Status status = co_await store.markLost(former.object);
  if (status && former.sizeBytes == 0) status = co_await store.resetLost(former.object);
  if (first) first = status;
  permits.release();
}

}  // namespace

Task<Status> DataWorker::recreate(uint32_t ost, std::vector<Cut> objects) {
  Status status = Done{};
  Permits permits(reactor_, kChangingMax);
  for (auto& object : objects) {
    if (fragmentOf(object.object)) continue;  // its group rebuilds it
    co_await permits.acquire();
    spawn(recreateOne(*stores_[ost], object, permits, status));
  }
  for (uint32_t i = 0; i < kChangingMax; ++i) co_await permits.acquire();
  co_return status;
}

Task<Status> DataWorker::changeReplicas(uint32_t ost, ChainRef chain, PeerRequest request,
                                        Admission admission) {
  auto changed = co_await replicas_[ost]->change(chain, request, admission);
  co_return changed ? Status(Done{}) : Status(changed.error());
}

Task<Status> DataWorker::destroyOne(uint32_t ost, ObjectId object, std::optional<ChainRef> chain,
                                    Admission admission) {
  const bool isFragment = fragmentOf(object).has_value();
  if (chain && isParityGroup(chain->chain) != isFragment) return refuseChange();
  if (isFragment) return groups_[ost]->destroy(chain, object, admission);
  if (!chain) return stores_[ost]->destroy(object);
  return changeReplicas(ost, *chain, {.op = PeerOp::kDestroy, .object = object}, admission);
}

Task<Status> DataWorker::destroy(uint32_t ost, std::vector<ObjectId> objects,
                                 std::optional<ChainRef> chain, Admission admission) {
  Status status = Done{};
  Permits permits(reactor_, kChangingMax);
  for (auto& object : objects) {
    // After any other error, the remaining objects would wait for the chain too.
    if (chain && !status && status.error() != Errno(EROFS)) break;
    co_await permits.acquire();
    spawn(runChange(destroyOne(ost, object, chain, admission), permits, status));
  }
  for (uint32_t i = 0; i < kChangingMax; ++i) co_await permits.acquire();
  co_return status;
}

Task<std::vector<Status>> DataWorker::truncate(uint32_t ost, std::vector<Cut> cuts,
                                               Admission admission, std::optional<ChainRef> chain) {
  std::vector<Status> outcomes(cuts.size(), Done{});
  Permits permits(reactor_, kChangingMax);
  for (size_t i = 0; i < cuts.size(); ++i) {
    auto [object, sizeBytes] = cuts[i];
    if (fragmentOf(object) || (chain && isParityGroup(chain->chain))) {
      outcomes[i] = Errno(EINVAL);
      continue;
    }
    co_await permits.acquire();
    PeerRequest request{.op = PeerOp::kCut, .object = object, .offsetBytes = sizeBytes};
    spawn(runChange(chain ? changeReplicas(ost, *chain, request, admission)
                          : stores_[ost]->cut(object, sizeBytes, admission),
                    permits, outcomes[i]));
  }
  for (uint32_t i = 0; i < kChangingMax; ++i) co_await permits.acquire();
  if (!chain) stores_[ost]->noteSingleCopyChanged();
  co_return outcomes;
}

Task<> DataWorker::cleanStores() {
  for (size_t i = 0; i < stores_.size(); ++i) {
    if (co_await stores_[i]->cleaner().cleanAll()) continue;
    osts_[i]->unclean = true;
    spdlog::warn("{}: {} dirty objects could not be flushed", osts_[i]->name,
                 stores_[i]->dirtyObjects() + stores_[i]->failedObjects());
  }
  cleaned_ = true;
}

// Posted calls run in order, so all forwarded requests count as tasks when this returns.
void DataWorker::leaveGroup() {
  if (!config_.group) return;
  config_.group->leave(*this);
  bool drained = false;
  reactor_.post([&drained] { drained = true; });
  reactor_.runUntil([&] { return drained; });
}

void DataWorker::shutDown() {
  using Clock = std::chrono::steady_clock;
  acceptor_.stop();
  authenticator_.stop();
  stopChains();
  for (auto& lender : lenders_) lender.stop();
  connections_.forEach([](Connection& connection) { connection.finish(); });
  auto deadline = Clock::now() + kFinishMax;
  reactor_.runUntil([&] {
    if (Clock::now() > deadline)
      connections_.forEach([](Connection& each) { each.close("this server is stopping"); });
    return connections_.size() == 0;
  });
  leaveGroup();
  reactor_.runUntil([&] {
    return tasks_ == 0 && peerServer_.idle() && peerClient_.idle() &&
           std::ranges::all_of(replicas_, [](auto& replicas) { return replicas->idle(); }) &&
           std::ranges::all_of(groups_, [](auto& groups) { return groups->idle(); });
  });
  spawn(cleanStores());
  reactor_.runUntil([&] { return cleaned_; });
}

WorkerThread::WorkerThread(const WorkerConfig& config, int listener,
                           std::span<const std::unique_ptr<Ost>> osts, SessionTable& sessions,
                           SessionVerifier& verifier) {
  std::promise<DataWorker*> ready;
  thread_ = std::thread([&, config, listener, osts] {
    blockSigpipe();
    std::unique_ptr<DataWorker> worker;
    try {
      worker = std::make_unique<DataWorker>(config, listener, osts, sessions, verifier);
    } catch (...) {
      ready.set_exception(std::current_exception());
      return;
    }
    ready.set_value(worker.get());
    worker->run();
  });
  try {
    worker_ = ready.get_future().get();
  } catch (...) {
    thread_.join();
    throw;
  }
}

void WorkerThread::post(std::function<void(DataWorker&)> call) {
  worker_->reactor().post([worker = worker_, call = std::move(call)] { call(*worker); });
}

void WorkerThread::beginStop() {
  if (stopping_) return;
  stopping_ = true;
  post([](DataWorker& worker) { worker.stop(); });
}

void WorkerThread::stop() {
  if (!thread_.joinable()) return;
  beginStop();
  thread_.join();
}

ConnectionStats connectionStats(Workers workers) {
  ConnectionStats stats;
  uint64_t refusedAt = 0;
  for (auto& worker : workers) {
    const WorkerStatistics& statistics = worker->statistics();
    stats.open += statistics.connections.value();
    stats.limit += statistics.connectionsMax.value();
    stats.refused += statistics.refused.value();
    refusedAt = std::max(refusedAt, statistics.refusedAt.value());
  }
  if (stats.refused > 0) stats.refusedAgoSeconds = WorkerStatistics::secondsNow() - refusedAt;
  return stats;
}

}  // namespace trainfs::oss
