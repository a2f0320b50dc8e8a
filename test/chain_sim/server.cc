#include "chain_sim/server.h"

#include <algorithm>
#include <utility>

#include "trainfs/protocol/bulk.h"

namespace trainfs::chain_sim {

namespace {

Server* currentServer = nullptr;

// A direct write is no more durable than another. It may fail after any part of its data.
class DirectDisk final : public oss::DiskQueue {
 public:
  DirectDisk(oss::Reactor& reactor, World& world) : DiskQueue(reactor), world_(world) {}

  Task<bool> writeDirectly(std::string path, uint64_t offsetBytes,
                           std::span<const iovec> parts) override {
    world_.count(Count::kDirectWrites);
    if (parts.size() > 1) world_.count(Count::kGroupedAppends, parts.size());
    const int file = co_await openFile(path, O_WRONLY);
    if (file < 0) co_return false;
    for (const iovec& part : parts) {
      std::span data(static_cast<const std::byte*>(part.iov_base), part.iov_len);
      while (!data.empty()) {
        const int bytes = co_await operate([&](io_uring_sqe* sqe) {
          io_uring_prep_write(sqe, file, data.data(), data.size(), offsetBytes);
        });
        if (bytes <= 0 || (world_.faulty && world_.chance(2))) co_return false;
        data = data.subspan(bytes);
        offsetBytes += bytes;
      }
    }
    co_return true;
  }

 private:
  World& world_;
};

}  // namespace

Server::Worker::Worker(Server& server, oss::WorkerShare share)
    : store(reactor, server.index_, "/ost", text("OST %u", server.node.ost),
            server.cluster.storeLimits),
      links(server),
      replicas({.reactor = reactor,
                .store = store,
                .index = server.index_,
                .board = server.board,
                .lease = server.lease_,
                .links = links,
                .space = [&disk = server.node.disk]() -> Result<Space> { return disk.space(); },
                .name = text("OST %u", server.node.ost),
                .share = share,
                .limits = server.cluster.chainLimits}) {
  if (server.cluster.streams) store.setDisk(std::make_unique<DirectDisk>(reactor, server.world));
}

Server::Server(Cluster& owner, Node& machine)
    : cluster(owner),
      world(owner.world),
      node(machine),
      verifier_(node.disk.verifier),
      incarnation_(++node.starts),
      index_("", node.disk.beginRun(), verifier_) {
  const uint32_t count = world.between(1, cluster.workersMax);
  for (uint32_t number = 0; number < count; ++number)
    workers_.emplace_back(*this, oss::WorkerShare{number, count});
  board.setRebuildRate(cluster.rebuildBytesPerSecond);
  board.allowCursors(cluster.storesCursors);
  board.onChange = [this] {
    for (Worker& each : workers_) after(world.latency(20us), [&each] { each.replicas.refresh(); });
  };
  board.onReport = [this] { after(world.latency(20us), [this] { report(); }); };
}

Server::~Server() {
  world.count(Count::kContinuedResyncs, board.statistics.resyncsContinued);
  world.count(Count::kRevisits, board.statistics.resyncRevisits);
  world.count(Count::kRepairs, board.statistics.repairedBlocks);
  world.count(Count::kResignations, board.statistics.resignations);
}

Server& Server::current() {
  return *currentServer;
}

void Server::start() {
  world.trace("OST %u starts with %u workers", node.ost, workers());
  if (!std::exchange(node.disk.stoppedInOrder, false))
    after(world.upTo(world.oneOf<Duration>({5ms, 5s})), [this] { serve(cleanLeftovers()); });
  after(world.latency(100us), [this] { renew(); });
  after(world.upTo(1s), [this] { tick(); });
}

void Server::after(Duration delay, Action action) {
  world.after(delay, [weak = weak_from_this(), action = std::move(action)] {
    if (const auto self = weak.lock()) self->run(action);
  });
}

void Server::run(const Action& action) {
  if (paused_) return delayed_.push_back(action);
  currentServer = this;
  action();
  for (bool ran = true; std::exchange(ran, false);) {
    for (Worker& each : workers_) {
      ran |= each.reactor.hasReady();
      each.reactor.turn(0ms);
    }
  }
  for (; !entries_.empty(); entries_.pop_front()) submit(entries_.front());
  currentServer = nullptr;
}

void Server::resume() {
  if (std::exchange(paused_, false)) world.trace("OST %u continues", node.ost);
  for (auto& action : std::exchange(delayed_, {})) after(world.latency(100us), std::move(action));
}

Task<> Server::counted(Task<> request) {
  ++requests_;
  co_await std::move(request);
  --requests_;
}

Server::Worker& Server::workerFor(const ObjectId& object) {
  return workers_[workerOf(object, workers())];
}

oss::ChainEpochPtr Server::epochOf(ChainId chain) const {
  for (auto& epoch : board.epochs())
    if (epoch->row.id == chain) return epoch;
  return nullptr;
}

void Server::tick() {
  for (Worker& each : workers_) {
    each.store.cleaner().tick();
    each.replicas.tick();
  }
  after(1s, [this] { tick(); });
}

Task<> Server::cleanLeftovers() {
  for (const Object& object : cluster.objects)
    if (node.disk.find(object.id))
      (void)co_await workerFor(object.id).store.cleaner().cleanLeftover(object.id);
}

// ---- MDT0 ----

void Server::renew() {
  if (isRegistered_) {
    cluster.mdt->renew(*this, version_);
    report();
  } else if (!stopping_) {
    registration_ = (incarnation_ << 32) + (registration_ & UINT32_MAX) + 1;
    cluster.mdt->offer(*this);
  }
  after(cluster.term / 4, [this] { renew(); });
}

void Server::report() {
  if (!isRegistered_) return;
  if (resignedAll_) return cluster.mdt->resignAll(*this);
  if (auto reports = board.reports(); !reports.empty())
    cluster.mdt->report(*this, std::move(reports));
}

// As Control::endOfLease().
void Server::extendLease(Duration sent, bool begins) {
  const oss::Lease::Instant end(sent + (cluster.term * 3 / 4));
  if (begins)
    lease_.begin(end);
  else
    lease_.extendTo(std::max(end, lease_.end()));
}

void Server::registered(uint64_t registration, Duration sent, const Mdt::Update& first) {
  if (registration != registration_) return;
  isRegistered_ = true;
  version_ = 0;
  update(registration, first);
  extendLease(sent, true);
}

void Server::renewed(uint64_t registration, Duration sent, bool known) {
  if (registration != registration_ || !isRegistered_) return;
  isRegistered_ = known;
  if (known) extendLease(sent, false);
}

void Server::update(uint64_t registration, const Mdt::Update& update) {
  if (registration != registration_ || !isRegistered_ || update.version <= version_) return;
  version_ = update.version;
  std::vector<ChainRow> rows;
  for (const ChainRow& row : update.rows) {
    if (row.find(node.ost) == nullptr && std::ranges::count(row.former, node.ost) == 0) continue;
    world.trace("OST %u has epoch %u of chain %u", node.ost, row.epoch, numberOf(row.id));
    rows.push_back(row);
  }
  board.apply(node.ost, rows, update.peers);
}

// ---- clean shutdown ----

void Server::stop(Action ended) {
  if (std::exchange(stopping_, true)) return;
  after(0us, [this, ended = std::move(ended)] { spawn(shutDown(ended)); });
}

Task<> Server::shutDown(Action ended) {
  oss::Reactor& reactor = workers_.front().reactor;
  board.resignAll();
  while (std::chrono::steady_clock::now() < board.loansUntil())
    co_await oss::sleepFor(reactor, 100ms);
  resignedAll_ = true;
  report();
  co_await cleanLeftovers();
  const auto isIdle = [](const Worker& each) { return each.replicas.idle(); };
  for (oss::Backoff backoff(reactor); requests_ > 0 || !std::ranges::all_of(workers_, isIdle);)
    co_await backoff.wait();
  bool clean = true;
  for (Worker& each : workers_) clean = co_await each.store.cleaner().cleanAll() && clean;
  node.disk.stoppedInOrder = clean;
  world.after(0us, [weak = weak_from_this(), ended] {
    if (!weak.expired()) ended();
  });
}

}  // namespace trainfs::chain_sim
