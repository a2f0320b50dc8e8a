#include "fuse_client/handlers/unmount_requests.h"

#include <linux/capability.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <string>
#include <utility>
#include <vector>

#include "base/small_file.h"
#include "client/file/only_once.h"
#include "client/unmount.h"
#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/kernel/thread_progress.h"
#include "mounting/unmount_attributes.h"

namespace trainfs::client {
namespace {

// After a drain, queueing stays suspended for this long, so that the caller can unmount.
constexpr std::chrono::seconds kUnmountWindow{2};
constexpr std::chrono::seconds kForcedDrainTimeout{2}, kForceLasts{10};

std::string joinChanges(const std::vector<std::string>& lines) {
  constexpr size_t kLastLineBytes = 64;
  std::string text;
  for (size_t i = 0; i < lines.size(); ++i) {
    if (text.size() + lines[i].size() + kLastLineBytes >= mounting::kUnmountValueBytesMax)
      return text + fmt::format("{} more; see the client's log\n", lines.size() - i);
    text += lines[i] + "\n";
  }
  return text;
}

// Root in a container must not affect the mount's other users. The client cannot read the
// capabilities of a caller outside its PID namespace, which therefore needs the root of the mount.
bool mayUnmount(Request& request, InodeId inode) {
  if (request.identity().uid != 0) return false;
  const auto capabilities = capabilitiesOf(request.caller());
  return capabilities ? ((*capabilities >> CAP_SYS_ADMIN) & 1) != 0
                      : inode == request.client().inodes().root();
}

}  // namespace

bool UnmountRequests::startDrain(std::function<void()> done) {
  if (++drains_ > kDrainsMax) {
    --drains_;
    return false;
  }
  suspendQueueing(client_);
  drain(client_, [this, done = std::move(done)] {
    client_.alarms().after(kUnmountWindow, [this] {
      resumeQueueing(client_);
      --drains_;
    });
    done();
  });
  return true;
}

void UnmountRequests::force(const RequestPtr& request, size_t size) {
  forcedUntil_ = Clock::now() + kForceLasts;
  const auto hasAllPages = std::make_shared<std::atomic<bool>>(false);
  const auto reply = onlyOnce([this, request, size, hasAllPages] {
    describeUnsent(client_, request->mount().toldDirectories().names(),
                   [request, size, lacksPages = !*hasAllPages](std::vector<std::string> lines) {
                     if (lacksPages) {
                       lines.insert(lines.begin(), kDirtyPages);  // The list may be cut.
                       spdlog::error("dropped at unmount: {}", kDirtyPages);
                     }
                     request->xattr(joinChanges(lines), size);
                   });
  });
  client_.alarms().after(kForcedDrainTimeout, reply);
  startDrain([] {});  // The other changes must not wait for the pages.
  request->mount().invalidator().pages().writeBackMappings(
      [this, reply, hasAllPages,
       end = Clock::now() + kForcedDrainTimeout](PageUse::WriteBack state) {
        if (state != PageUse::WriteBack::kIdle) return Clock::now() < end;
        *hasAllPages = true;
        startDrain(reply);
        return false;
      });
}

void UnmountRequests::answer(const RequestPtr& request, InodeId inode, std::string_view name,
                             size_t size) {
  using namespace mounting;
  if (name != kDrainAttribute && name != kShutdownAttribute && name != kLossesAttribute &&
      name != kForceAttribute)
    return request->error(ENODATA);
  if (!mayUnmount(*request, inode)) return request->error(EPERM);
  // The size, or ERANGE.
  if (size < kUnmountValueBytesMax)
    return request->xattr(std::string(kUnmountValueBytesMax, ' '), size);
  if (name == kForceAttribute) return force(request, size);
  if (name == kLossesAttribute) {
    return client_.lostChanges().locate(client_.inodes().root(), [this, request, size] {
      if (request->answered()) return;
      request->xattr(joinChanges(client_.inodes().lossLedger().listUnreported()), size);
    });
  }
  if (name == kShutdownAttribute && !isShuttingDown_.exchange(true)) suspendQueueing(client_);
  if (!startDrain([request, size] { request->xattr({}, size); })) request->error(EBUSY);
}

// Without options, umount(8) takes the type from statfs(2). That says "fuse", so it would miss the
// helper. After an error it reads the mount table, which has the subtype. If no helper is
// installed, this request is the only chance to make it wait.
bool UnmountRequests::takesStatfs(const RequestPtr& request) {
  if (request->identity().uid != 0) return false;
  const std::string process = "/proc/" + std::to_string(request->caller());
  if (firstLineOf(process + "/comm") != "umount") return false;
  const auto refuse = [request] { request->error(EOPNOTSUPP); };
  struct stat helper{};
  if (lstat("/sbin/umount.fuse.trainfs", &helper) == 0 || !mayUnmount(*request, kNoInode) ||
      !hasUnsent(client_) || !startDrain(refuse))
    refuse();
  return true;
}

}  // namespace trainfs::client
