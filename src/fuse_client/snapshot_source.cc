#include "fuse_client/snapshot_source.h"

#include <spdlog/spdlog.h>
#include <sys/prctl.h>

#include <cstring>
#include <filesystem>
#include <future>
#include <memory>

#include "client/mds/snapshot_pin.h"
#include "fuse_client/kernel/kernel_features.h"

namespace trainfs::client {
namespace {

// Other sealed directories are unfinished, or the images of backups, which nothing may keep.
bool isTopOfSnapshot(const std::filesystem::path& path) {
  return path.parent_path().filename() == kSnapshotsName &&
         !path.filename().string().starts_with('.');
}

std::string whyNotPinned(int error) {
  if (error == EOPNOTSUPP) return "option snapshot needs feature level 16; run 'tfs upgrade'";
  if (error == ETIMEDOUT) return "the MDS did not reply in time; see 'tfs health'";
  return isGone(error) ? "the snapshot is being deleted" : std::strerror(error);
}

}  // namespace

void SnapshotSource::noteDirectory(const std::string& path, const Attributes& attributes) {
  path_ = path;
  isSealed_ = (attributes.flags & kSealed) != 0;
  if (!isSealed_ || top_ != kNoInode) return;
  top_ = attributes.inode;
  topPath_ = path;
}

Status SnapshotSource::pin(Client& client, std::chrono::seconds timeout,
                           const std::function<void()>& whileWaiting, std::string& message) const {
  if (!isSealed_ || !isTopOfSnapshot(topPath_)) {
    message = path_ + (isSealed_ && top_ == client.key().root()
                           ? ": option snapshot needs a key that reaches the whole snapshot"
                           : " is not in a complete snapshot; with the option snapshot, mount "
                             "DIR/.snapshots/NAME (see 'tfs snapshot list DIR')");
    return Errno(EINVAL);
  }
  const auto reply = std::make_shared<std::promise<Status>>();
  auto replied = reply->get_future();
  const auto askedAt = std::chrono::steady_clock::now();
  const auto waited = [&] { return std::chrono::steady_clock::now() - askedAt; };
  client.snapshot()->pin(top_, [reply](Status pinned) { reply->set_value(pinned); });
  const auto hasReply = [&] {
    return replied.wait_for(std::chrono::milliseconds(100)) == std::future_status::ready;
  };
  while (!hasReply() && waited() < timeout) whileWaiting();
  Status pinned = hasReply() ? replied.get() : Errno(ETIMEDOUT);
  if (pinned.errnoOrZero() == EIO && client.timesOutAfter(waited())) pinned = Errno(ETIMEDOUT);
  if (!pinned) message = topPath_ + ": " + whyNotPinned(pinned.error().code());
  return pinned;
}

// Without OPEN, a read-ahead holds no reference to its inode before Linux 6.19. A thread of the
// client that reclaims memory could evict that inode, and would wait for its own reply. An I/O
// flusher reclaims no inodes.
void avoidReclaimDeadlock() {
  if (!isLinuxAtLeast(6, 19) && prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0) != 0)
    spdlog::warn("reads may hang when memory is short, because the client lacks CAP_SYS_RESOURCE");
}

}  // namespace trainfs::client
