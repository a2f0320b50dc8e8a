#include "client/mds/mds_thread.h"

#include <kj/async-unix.h>

#include <future>

#include "auth/rpc_stream.h"
#include "client/mds/mds_question.h"

namespace trainfs::client {
namespace {

class SystemMdsLoop final : public MdsLoop {
 public:
  SystemMdsLoop(std::shared_ptr<auth::Keyring> keyring, const MdsInbox& inbox)
      : keyring_(std::move(keyring)),
        wakeUps_(io_.unixEventPort, inbox.wakeFd(), kj::UnixEventPort::FdObserver::OBSERVE_READ) {}

  kj::Timer& timer() override { return io_.provider->getTimer(); }
  kj::Network& network() override { return io_.provider->getNetwork(); }
  MdsServers::Connect connector() override {
    return [this](std::vector<SocketAddress> to) {
      return auth::connectRpc(io_, keyring_, std::move(to), auth::PlainPort::kReservedIfPermitted);
    };
  }
  kj::Promise<void> whenWoken(MdsInbox&) override { return wakeUps_.whenBecomesReadable(); }
  void runUntil(kj::Promise<void> end) override { end.wait(io_.waitScope); }

 private:
  const std::shared_ptr<auth::Keyring> keyring_;
  kj::AsyncIoContext io_ = kj::setupAsyncIo();
  kj::UnixEventPort::FdObserver wakeUps_;
};

}  // namespace

void MdsThread::start(BatchQueue* batches) {
  if (options_.startLoop)
    return options_.startLoop([this, batches](MdsLoop& loop) { run(loop, batches); });
  thread_ = std::thread([this, batches] {
    SystemMdsLoop loop(options_.keyring, inbox_);
    run(loop, batches);
  });
}

void MdsThread::later(std::chrono::milliseconds delay, std::function<void()> function) {
  inbox_.post([this, delay, function = std::move(function)] {
    alarms_->add(timer_->afterDelay(delay.count() * kj::MILLISECONDS).then(kj::cp(function)));
  });
}

void MdsThread::stop() {
  inbox_.post([this] { stop_->fulfill(); });
  if (thread_.joinable()) thread_.join();
}

void MdsThread::freeze() {
  if (options_.startLoop) return;  // the owner of that loop halts it
  std::promise<void> frozen;
  const auto done = frozen.get_future();
  inbox_.post([frozen = std::make_shared<std::promise<void>>(std::move(frozen))] {
    frozen->set_value();
    for (;;) pause();
  });
  done.wait();
}

std::optional<NoSession> MdsThread::waitForSession(std::chrono::milliseconds timeout) {
  MutexLock lock(mutex_);
  changed_.wait_for(lock, timeout, [&]() REQUIRES(mutex_) { return open_ || failure_.denied; });
  if (open_) return std::nullopt;
  return failure_;
}

bool MdsThread::end(std::chrono::milliseconds timeout, bool dataSettled) {
  inbox_.post([this, dataSettled] {
    ending_ = sessions_->end(dataSettled)
                  .then([this] { noteEnded(); },
                        [this](kj::Exception&& exception) {
                          spdlog::warn("cannot close the MDS session: {}", words(exception));
                          noteEnded();
                        })
                  .eagerlyEvaluate(nullptr);
  });
  MutexLock lock(mutex_);
  return changed_.wait_for(lock, timeout, [&]() REQUIRES(mutex_) { return ended_; });
}

void MdsThread::query(ToolQuery query, Answer<std::string> answer) {
  inbox_.post(
      [this, query, answer = std::move(answer)] { alarms_->add(sessions_->query(query, answer)); });
}

// Programs often set the mode or the times of a file right after its close. Such a change can be
// queued only while no report of the file is in flight.
void MdsThread::soon(std::function<void()> calls) {
  constexpr std::chrono::milliseconds kTimeForLocalChanges{2};
  const bool mayQueue = hasWriteBehind() && options_.allowsWriteBehind;
  const auto delay = mayQueue ? kTimeForLocalChanges : std::chrono::milliseconds();
  if (gathering_.add(std::move(calls), delay)) inbox_.post([this] { ticking_ = tick(); });
}

void MdsThread::taskFailed(kj::Exception&& exception) {
  spdlog::error("internal error in asynchronous directory operations: {}", words(exception));
}

void MdsThread::noteParameters(const ClusterMap& map) {
  if (map.config.version == 0) return;  // The configuration has not changed.
  const bool isOn =
      map.featureLevel >= kLevelWriteBehind && map.config.valueOf(kWriteBehind, 0) != 0;
  if (hasWriteBehind_.exchange(isOn) != isOn && options_.allowsWriteBehind)
    spdlog::info("write-behind is {}", isOn ? "on" : "off");
  hasQueuedRenames_ = map.config.valueOf(kQueuedRenames, 0) != 0;
  trashSeconds_ = map.config.valueOf(kTrash, 0);
}

void MdsThread::noteEnded() {
  MutexLock lock(mutex_);
  ended_ = true;
  changed_.notify_all();
}

void MdsThread::noteFirst(std::optional<NoSession> failure) {
  MutexLock lock(mutex_);
  open_ = !failure;
  if (failure) failure_ = std::move(*failure);
  changed_.notify_all();
}

void MdsThread::run(MdsLoop& loop, BatchQueue* batches) {
  auto paf = kj::newPromiseAndFulfiller<void>();
  stop_ = kj::mv(paf.fulfiller);
  {
    MdsSessions sessions(
        options_, events_, inbox_, loop, [this](auto failure) { noteFirst(std::move(failure)); },
        [this](const ClusterMap& map) { noteParameters(map); });
    sessions_ = &sessions;
    timer_ = &loop.timer();
    kj::TaskSet alarms(*this);
    alarms_ = &alarms;
    inheritMutations();
    if (batches != nullptr) resumeBatches(*batches);
    loop.runUntil(pumpInbox(loop).exclusiveJoin(kj::mv(paf.promise)));
    ending_ = nullptr;
    ticking_ = nullptr;
  }
  inbox_.close();
  if (batches != nullptr) batches->stop();
}

// The MDS replies to getattr when a predecessor's truncation is over. A newer request in its slot
// would keep it from setting the size.
void MdsThread::inheritMutations() {
  if (options_.records == nullptr) return;
  for (auto& record : options_.records->take<BusySlotRecord>()) {
    auto& calls = sessions_->calls(record->session.mdt());
    calls.noteUnsettled();
    const InodeId inode = record->truncated;
    if (inode == kNoInode) continue;
    auto slot = calls.slots().takeExactly(static_cast<uint16_t>(record->slot));
    auto held = std::make_shared<std::pair<MdsSlots::Slot, Recorded<BusySlotRecord>>>(
        std::move(slot), std::move(record));
    awaitTruncation(inode, held);
  }
}

void MdsThread::awaitTruncation(InodeId inode, const std::shared_ptr<void>& held) {
  auto call = makeQuestion<Done>(
      MdsCallKind::kGetattr, about(inode, &rpc::Session::Client::getattrRequest), kNoResult,
      Answer<Done>([this, inode, held](Status status) {
        // Only a soft mount's timeout is worth another attempt.
        if (status.errnoOrZero() != EIO || !options_.soft) return;
        alarms_->add(timer_->afterDelay(options_.softTimeout.count() * kj::MILLISECONDS)
                         .then([this, inode, held] { awaitTruncation(inode, held); }));
      }));
  call->mdt = inode.birthMdt();
  sessions_->submit(std::move(call));
}

void MdsThread::resumeBatches(BatchQueue& batches) {
  const auto hold = [this](uint16_t mdt, uint16_t slot) {
    return sessions_->calls(mdt).slots().takeExactly(slot);
  };
  for (auto& call : batches.resumeBatches(hold)) sessions_->submit(std::move(call));
}

kj::Promise<void> MdsThread::tick() {
  constexpr auto kGatheringTime = 10 * kj::MILLISECONDS;
  do {
    co_await timer_->afterDelay(kGatheringTime);
  } while (gathering_.tick());
}

kj::Promise<void> MdsThread::pumpInbox(MdsLoop& loop) {
  for (;;) {
    auto readable = loop.whenWoken(inbox_);
    auto batch = inbox_.take();
    // Calls first: a function that was posted after some may have to wait for them (see end()).
    for (auto& call : batch.calls) sessions_->submit(std::move(call));
    for (auto& function : batch.functions) function();
    bool idle = batch.calls.empty() && batch.functions.empty();
    co_await (idle ? kj::mv(readable) : kj::evalLater([] {}));  // lets replies in between bursts
  }
}

}  // namespace trainfs::client
