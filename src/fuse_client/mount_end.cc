#include "fuse_client/mount_end.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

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

}  // namespace

bool sendLastChanges(FuseMount& mount, const WaitForForce& waitForForce) {
  using namespace std::chrono_literals;
  using Clock = std::chrono::steady_clock;
  Client& client = mount.client();
  suspendQueueing(client);
  std::weak_ptr<void> sending;
  auto nextWarning = Clock::now() + 2s;
  for (auto pause = 1ms; hasUnsent(client); pause = std::min(2 * pause, 100ms)) {
    // A write that has waited for a buffer can take one after the flush.
    if (sending.expired()) {
      const auto token = std::make_shared<int>();
      sending = token;
      sendUnsent(client, [token] {});
    }
    if (waitForForce(pause)) return !logDropped(mount);
    if (Clock::now() < nextWarning) continue;
    nextWarning = Clock::now() + 1min;
    spdlog::warn("waiting for the servers to take the last changes; 'kill -USR1 {}' drops them",
                 getpid());
  }
  return true;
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
