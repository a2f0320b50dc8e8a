#include "fuse_client/mount_end.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/unmount.h"

// tools/minicluster looks for the messages of this file.
namespace trainfs::client {
namespace {

using Clock = std::chrono::steady_clock;

// A process that keeps storing or keeps an old kernel's queue full could delay the end for ever.
constexpr std::chrono::seconds kFlowTimeout{5};

bool logDropped(FuseMount& mount) {
  const auto described = std::make_shared<std::promise<std::vector<std::string>>>();
  auto result = described->get_future();
  describeUnsent(mount.client(), mount.toldDirectories().names(),
                 [described](auto lines) { described->set_value(std::move(lines)); });
  const auto lines = result.get();
  for (const auto& line : lines) spdlog::error("dropped at unmount: {}", line);
  return !lines.empty();
}

// False: a force has cancelled the wait.
bool pollUnlessForced(const std::function<bool()>& isDone, const WaitForForce& waitForForce) {
  using namespace std::chrono_literals;
  auto nextWarning = Clock::now() + 2s;
  for (auto pause = 1ms; !isDone(); pause = std::min(2 * pause, 100ms)) {
    if (waitForForce(pause)) return false;
    if (Clock::now() < nextWarning) continue;
    nextWarning = Clock::now() + 1min;
    spdlog::warn("waiting for the servers to take the last changes; 'kill -USR1 {}' drops them",
                 getpid());
  }
  return true;
}

}  // namespace

bool collectDirtyPages(FuseMount& mount, const KernelMount& kernel,
                       const WaitForForce& waitForForce) {
  using enum PageUse::WriteBack;
  PageInvalidator& pages = mount.invalidator().pages();
  const auto outcome = std::make_shared<std::atomic<PageUse::WriteBack>>(kPending);
  pages.writeBackMappings(
      [waiting = std::weak_ptr(outcome),
       flowsSince = std::optional<Clock::time_point>()](PageUse::WriteBack state) mutable {
        const auto result = waiting.lock();
        if (!result) return false;
        if (state == kPending) flowsSince.reset();
        if (state == kFlowing && !flowsSince) flowsSince = Clock::now();
        if (state != kIdle && (!flowsSince || Clock::now() - *flowsSince < kFlowTimeout))
          return true;
        *result = state;
        return false;
      });
  const auto isOver = [&] { return *outcome != kPending || !kernel.isConnected(); };
  const bool isCollected =
      pollUnlessForced(isOver, waitForForce) && *outcome == kIdle && kernel.isConnected();
  // The connection also ends when its last user has closed its files.
  if (isCollected || pages.filesToWriteBack().empty()) return true;
  spdlog::error("dropped at unmount: {}", UnmountRequests::kDirtyPages);
  return false;
}

bool sendLastChanges(FuseMount& mount, const WaitForForce& waitForForce) {
  Client& client = mount.client();
  suspendQueueing(client);
  std::weak_ptr<void> sending;
  const auto isDone = [&client, &sending] {
    // The abort may have overtaken a write-back that the client had just read.
    if (!hasUnsent(client)) return client.mappedWrites().isIdle();
    // A write that has waited for a buffer can take one after the flush.
    if (sending.expired()) {
      const auto token = std::make_shared<int>();
      sending = token;
      sendUnsent(client, [token] {});
    }
    return false;
  };
  return pollUnlessForced(isDone, waitForForce) || !logDropped(mount);
}

bool logUnreportedLosses(Client& client) {
  LossLedger& ledger = client.inodes().lossLedger();
  if (ledger.isEmpty()) return false;
  const auto located = std::make_shared<std::promise<void>>();
  const auto done = located->get_future();
  client.lostChanges().locate(client.inodes().root(), [&client, located] {
    client.lostChanges().announce(kNoInode, [located] { located->set_value(); });
  });
  done.wait_for((2 * InodeLocator::kTimeout) + LossAnnouncer::kTimeout);
  const auto lines = ledger.takeUnreported();
  for (const auto& line : lines) spdlog::error("lost before unmount: {}", line);
  return !lines.empty();
}

}  // namespace trainfs::client
