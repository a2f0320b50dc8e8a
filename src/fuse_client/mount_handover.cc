#include "fuse_client/mount_handover.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

#include "client/activity/activity_meter.h"
#include "client/restart/handover.h"
#include "fuse_client/handlers/fuse_handle.h"
#include "fuse_client/restart/restart_reply.h"
#include "trainfs/base/name_resolver.h"

namespace trainfs::client {

namespace {

class Handover {
 public:
  using Clock = std::chrono::steady_clock;

  Handover(FuseMount& mount, KernelMount& kernel, Clock::duration timeout)
      : mount_(mount), kernel_(kernel), deadline_(Clock::now() + timeout) {}

  // Returns what is still unfinished at the deadline. If that is nothing, no requests are received.
  std::string drain();
  [[noreturn]] void leave(const Channel& supervisor);

 private:
  // The pause doubles with each attempt.
  static constexpr std::chrono::milliseconds kPauseFirst{400}, kPauseMax{3200};
  static constexpr std::chrono::milliseconds kLookEvery{1}, kFlushEvery{50};
  static constexpr std::chrono::milliseconds kLastReplies{20};

  template <typename Condition>
  static bool waitUntil(Clock::time_point deadline, Condition condition) {
    while (!condition()) {
      if (Clock::now() >= deadline || isStopPending()) return false;
      std::this_thread::sleep_for(kLookEvery);
    }
    return true;
  }
  std::set<uint64_t> changes();
  std::string unfinished();
  bool finishesBy(Clock::time_point deadline);

  FuseMount& mount_;
  KernelMount& kernel_;
  const Clock::time_point deadline_;
  BootClock::time_point pausedAt_;
};

std::set<uint64_t> Handover::changes() {
  auto requests = mount_.journal().pending(RequestClass::kMutation);
  requests.merge(mount_.journal().pending(RequestClass::kWrite));
  return requests;
}

std::string Handover::unfinished() {
  if (!kernel_.loop().isPaused()) return "a request is waiting for memory";
  if (!mount_.throttle().isEmpty()) return "a request is waiting for a limit";
  if (const size_t count = changes().size(); count != 0)
    return fmt::format("writes or other changes are waiting for a server ({} in all)", count);
  return unfinishedWork(mount_.client());
}

bool Handover::finishesBy(Clock::time_point deadline) {
  Clock::time_point nextFlush;
  return waitUntil(deadline, [&] {
    if (Clock::now() >= nextFlush && changes().empty()) {
      flushForHandover(mount_.client());
      nextFlush = Clock::now() + kFlushEvery;
    }
    // Access times are no reason to refuse a restart, but one in flight would cost the caches.
    return unfinished().empty() && !mount_.client().accessTimes().isTelling();
  });
}

// A reply can wait for an invalidation, and that for a request that is still in the kernel's queue.
// So a pause that does not suffice ends again. The next one begins only when the changes that were
// left have finished: a server that is down must not keep all readers waiting.
std::string Handover::drain() {
  auto& leases = mount_.invalidator().leases();
  waitUntil(std::min(deadline_, Clock::now() + 2 * NameLeases::kDurationMax),
            [&] { return !leases.isAnyValid(); });
  std::set<uint64_t> left = changes();
  for (auto pause = kPauseFirst;; pause = std::min(2 * pause, kPauseMax)) {
    mount_.throttle().startAll();
    const bool mayPause = waitUntil(deadline_, [&] {
      const auto now = changes();
      std::erase_if(left, [&](uint64_t request) { return !now.contains(request); });
      return left.empty() && mount_.records().file().count(RecordKind::kMove) == 0;
    });
    if (!mayPause && !left.empty())
      return fmt::format("writes or other changes are waiting for a server ({} in all)",
                         left.size());
    if (auto moves = mayPause ? "" : unfinishedWork(mount_.client()); !moves.empty()) return moves;
    pausedAt_ = BootClock::now();
    kernel_.loop().pause();
    mount_.throttle().suspend(true);
    if (finishesBy(Clock::now() + pause)) return {};
    std::string reason = unfinished();
    if (reason.empty()) return reason;
    left = changes();
    mount_.throttle().suspend(false);
    kernel_.loop().resume();
    const auto again = Clock::now() + (4 * pause);
    if (again >= deadline_) return reason;
    if (left.empty()) waitUntil(again, [&] { return unfinishedWork(mount_.client()).empty(); });
    if (isStopPending()) return "the mount is being stopped";
  }
}

void Handover::leave(const Channel& supervisor) {
  // The callers of reads into shared buffers repeat them, and need not wait for this exit then.
  for (const auto& weak : mount_.inFlight().all())
    if (const auto request = weak.lock(); request && request->hasLentMemory()) request->giveUp();
  // The successor repeats the rest, but each of them can leave a lookup counted twice.
  RequestJournal& journal = mount_.journal();
  waitUntil(Clock::now() + kLastReplies, [&] {
    return journal.pending(RequestClass::kRepeatable).empty() &&
           journal.pending(RequestClass::kFlush).empty();
  });
  const bool keepsCaches = handOver(mount_.client());
  updateHandleRecords(mount_, journal.pending(RequestClass::kFlush).empty());
  MountRecord& record = mount_.records().mount();
  record.hasNameLeases = mount_.invalidator().leases().isAnyValid() ? 1 : 0;
  record.keepsCaches = keepsCaches && mount_.invalidator().isIdle() ? 1 : 0;
  journal.closeReplies();
  record.pausedAtNanoseconds = pausedAt_.time_since_epoch().count();
  supervisor.send(ChannelMessage::Type::kLeaving);
  _exit(0);
}

// Empty once a successor stands by. The supervisor gives up on one that does not.
std::string prepareSuccessor(const Channel& supervisor) {
  constexpr std::chrono::seconds kReplyMax{60};
  while (supervisor.receive({})) {
  }
  supervisor.send(ChannelMessage::Type::kPrepare);
  const auto reply = supervisor.receive(kReplyMax);
  if (!reply) return "the supervisor does not respond";
  return reply->type == ChannelMessage::Type::kStandingBy ? "" : reply->text;
}

}  // namespace

RestartCall handOverMount(FuseMount& mount, KernelMount& kernel, const Channel& supervisor,
                          std::chrono::milliseconds timeout) {
  if (auto wrong = prepareSuccessor(supervisor); !wrong.empty()) {
    supervisor.send(ChannelMessage::Type::kCancel);
    return restartReply(RestartOutcome::kFailed, wrong);
  }
  Handover handover(mount, kernel, timeout);
  mount.invalidator().leases().withhold(true);
  mount.client().activity().flush();
  const std::string unfinished = handover.drain();
  if (unfinished.empty()) handover.leave(supervisor);
  mount.invalidator().leases().withhold(false);
  supervisor.send(ChannelMessage::Type::kCancel);
  return restartReply(RestartOutcome::kBusy, unfinished);
}

}  // namespace trainfs::client
