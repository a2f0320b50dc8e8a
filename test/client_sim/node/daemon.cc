#include "client_sim/node/daemon.h"

#include <kj/debug.h>
#include <unistd.h>

#include "client/client.h"
#include "client/dirops/async_dirops.h"
#include "client/mds/mds_loop.h"
#include "client/shared_buffers/buffer_fence.h"
#include "client_sim/base/link.h"
#include "client_sim/node/seams.h"

namespace trainfs::client_sim {
namespace {

using namespace client;

class NoNetwork final : public kj::Network {
  kj::Promise<kj::Own<kj::NetworkAddress>> parseAddress(kj::StringPtr, kj::uint) override {
    refuse();
  }
  kj::Own<kj::NetworkAddress> getSockaddr(const void*, kj::uint) override { refuse(); }
  kj::Own<kj::Network> restrictPeers(kj::ArrayPtr<const kj::StringPtr>,
                                     kj::ArrayPtr<const kj::StringPtr>) override {
    refuse();
  }
  [[noreturn]] static void refuse() { fail("the client connects without MdsLoop::connector()"); }
};

std::unique_ptr<RecordFile> recordsAfter(Daemon* predecessor) {
  if (predecessor == nullptr) return RecordFile::create();
  auto records = RecordFile::open(Descriptor(dup(predecessor->client().records()->descriptor())));
  records->load();
  return records;
}

class LoopDaemon final : public Daemon, private MdsLoop, private Stepped {
 public:
  LoopDaemon(MountFacts& mount, Host& machine, Mode mode, Daemon* predecessor, Action check)
      : mount_(mount),
        host_{&machine},
        check_(std::move(check)),
        records_(recordsAfter(predecessor)) {
    MdsClientOptions options{.fsname = "trainfs", .clientName = "n" + std::to_string(mount.node)};
    for (const auto& host : mount.cluster.servers.hostsOfMdt0())
      options.servers.push_back({host, kDefaultMdsPort});
    options.records = records_.get();
    options.allowsWriteBehind = mode == Mode::kWriteBehind;
    options.writesBack = options.asyncDirops = mode == Mode::kMountOptions;
    options.startLoop = [this](const std::function<void(MdsLoop&)>& body) {
      spawn(host_, [this, body] { body(*this); });
    };
    announceClient(std::as_bytes(std::span(&client_, 1)), mount, host_);
    client_.emplace(options, DataClientOptions{});
    fence_.emplace(*records_, client_->alarms());
    if (mode == Mode::kSnapshot) client_->serveSnapshot();
    addStepped(*this);
  }

  Client& client() override { return *client_; }
  BufferFence& fence() override { return *fence_; }
  Host& host() override { return host_; }
  void resetConnections() override {
    for (Link* link : std::exchange(links_, {})) link->reset();
  }
  void exit(bool closesConnections) override {
    host_.isDead = true;
    removeStepped(*this);
    // Its receives outlast its main thread, until the last of its requests has reached an OST.
    after(std::max(mount_.lastArrival - now(), 0ns) + 1ns, [this] { fence_.reset(); });
    if (closesConnections)
      for (Link* link : links_) link->close(0);
  }

 private:
  static constexpr auto kOrigin = kj::origin<kj::TimePoint>();

  kj::Timer& timer() override { return timer_; }
  kj::Network& network() override { return network_; }
  MdsServers::Connect connector() override {
    return [this](const std::vector<SocketAddress>& to) -> kj::Promise<kj::Own<kj::AsyncIoStream>> {
      Link* link = mount_.cluster.servers.connect(host_, to.front().host(), mount_.mdtCuts);
      if (link == nullptr) return KJ_EXCEPTION(DISCONNECTED, "connection refused");
      return links_.emplace_back(link)->stream(0);
    };
  }
  kj::Promise<void> whenWoken(MdsInbox& inbox) override {
    auto woken = kj::newPromiseAndFulfiller<void>();
    inbox_ = &inbox;
    wake_ = kj::mv(woken.fulfiller);
    return kj::mv(woken.promise);
  }
  void runUntil(kj::Promise<void> end) override {
    const auto task = end.eagerlyEvaluate([](const kj::Exception& exception) {
      fail("the MDS thread has ended: %s", exception.getDescription().cStr());
    });
    suspend();
  }

  Duration nextEvent() override {
    const auto next = timer_.nextEvent().orDefault(kOrigin + 1 * kj::DAYS);
    return dueAt_ =
               std::max(Duration((next - kOrigin) / kj::NANOSECONDS), host_.machine->stalledUntil);
  }
  void beforeStep() override {
    if (host_.machine->stalledUntil > now()) return;
    host_.machine->hasRun |= dueAt_ <= now();
    timer_.advanceTo(kOrigin + now().count() * kj::NANOSECONDS);
  }
  void afterStep() override {
    if (inbox_ != nullptr && inbox_->hasWork()) {
      inbox_ = nullptr;
      after(latency() / 10, host_, [this] { wake_->fulfill(); });
    }
    watchRefusals();
    if (std::exchange(host_.machine->hasRun, false)) check_();
  }

  // The MDS refuses the queued rename of a file in which another client has lost a write.
  void watchRefusals() {
    BatchQueue& queue = client_->mds().asyncDirops()->queue();
    if (mount_.hasRefusedChange) mount_.troubleAt = std::max(mount_.troubleAt, moment());
    if (!queue.hasMutations()) return void(mount_.hasRefusedChange = false);
    for (const BatchedChange& change : queue.mutations()) {
      if (mount_.hasRefusedChange || change.kind != BatchedChange::Kind::kRename ||
          !mount_.cluster.servers.refusesRenameOf(change.inode, "n" + std::to_string(mount_.node)))
        continue;
      count("refused-rename");
      mount_.hasRefusedChange = true;
      mount_.troubleAt = std::max(mount_.troubleAt, moment());
    }
  }

  MountFacts& mount_;
  Host host_;
  const Action check_;
  const std::unique_ptr<RecordFile> records_;
  NoNetwork network_;
  kj::TimerImpl timer_{kOrigin + now().count() * kj::NANOSECONDS};
  Duration dueAt_{};
  std::vector<Link*> links_;
  MdsInbox* inbox_ = nullptr;  // null: the loop is about to wake up
  kj::Own<kj::PromiseFulfiller<void>> wake_;
  std::optional<Client> client_;
  std::optional<BufferFence> fence_;
};

}  // namespace

Daemon& Daemon::create(MountFacts& mount, Host& machine, Mode mode, Daemon* predecessor,
                       Action check) {
  return *new LoopDaemon(mount, machine, mode, predecessor, std::move(check));
}

}  // namespace trainfs::client_sim
