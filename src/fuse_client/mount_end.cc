#include "fuse_client/mount_end.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/unmount.h"

// tools/minicluster looks for the messages of this file.
namespace trainfs::client {
namespace {

bool logDropped(FuseMount& mount) {
  const auto described = std::make_shared<std::promise<std::vector<std::string>>>();
  auto result = described->get_future();
  describeUnsent(mount.client(), mount.toldDirectories().names(),
                 [described](auto lines) { described->set_value(std::move(lines)); });
  const auto lines = result.get();
  for (const auto& line : lines) spdlog::error("dropped at unmount: {}", line);
  return !lines.empty();
}

// False: it was forced to give up.
bool pollUnlessForced(const std::function<bool()>& isDone, const WaitForForce& waitForForce) {
  using namespace std::chrono_literals;
  using Clock = std::chrono::steady_clock;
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

bool collectDirtyPages(FuseMount& mount, const WaitForForce& waitForForce) {
  enum class Step : uint8_t { kDue, kRunning, kDone };
  const auto step = std::make_shared<std::atomic<Step>>(Step::kDue);
  const auto isDone = [&mount, step] {
    if (*step == Step::kDue) {
      *step = Step::kRunning;
      mount.invalidator().pages().writeBackMappings(
          [step](bool isComplete) { *step = isComplete ? Step::kDone : Step::kDue; });
    }
    return *step == Step::kDone;
  };
  if (pollUnlessForced(isDone, waitForForce)) return true;
  spdlog::error("dropped at unmount: {}", UnmountRequests::kDirtyPages);
  return false;
}

bool sendLastChanges(FuseMount& mount, const WaitForForce& waitForForce) {
  Client& client = mount.client();
  suspendQueueing(client);
  std::weak_ptr<void> sending;
  const auto isDone = [&client, &sending] {
    if (!hasUnsent(client)) return true;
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
