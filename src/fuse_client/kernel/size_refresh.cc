#include "fuse_client/kernel/size_refresh.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <sched.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <future>
#include <optional>
#include <system_error>
#include <thread>

namespace trainfs::client {

// The threads use nothing else of the client, because they can block beyond its end.
struct RunningRefresh {
  enum class State : uint8_t { kRunning, kDone, kFailed, kDenied };

  Alarms::Clock::duration age() const { return Alarms::Clock::now() - startedAt; }
  bool hasTimedOut() const { return age() >= SizeRefresh::kTimeout; }
  Alarms::Clock::duration pause() const {
    return std::clamp<Alarms::Clock::duration>(age() / 8, std::chrono::microseconds(100),
                                               std::chrono::milliseconds(10));
  }

  const Alarms::Clock::time_point startedAt = Alarms::Clock::now();
  std::atomic<State> state{State::kRunning};
};

namespace {

// The thread's own working directory names the mount. Unlike an open directory, that needs no
// rights of the mount's key. The thread also gets an empty descriptor table, which ends with it.
// Otherwise, blocked in a killed client, it would keep open the FUSE device that it waits for.
int openByNode(const std::string& mountPoint, const SizeRefresh::File& file) {
  struct statx root = {};
  if (close_range(STDERR_FILENO + 1, ~0U, CLOSE_RANGE_UNSHARE) != 0 || unshare(CLONE_FS) != 0 ||
      chdir(mountPoint.c_str()) != 0 ||
      statx(AT_FDCWD, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &root) != 0 ||
      makedev(root.stx_dev_major, root.stx_dev_minor) != file.device)
    return -1;
  // A struct file_handle as FUSE encodes it: length, FILEID_INO64_GEN, node ID and generation.
  std::array<uint32_t, 5> handle{12, 0x81, static_cast<uint32_t>(file.node >> 32),
                                 static_cast<uint32_t>(file.node), 0};
  return open_by_handle_at(AT_FDCWD, reinterpret_cast<file_handle*>(handle.data()),
                           O_PATH | O_CLOEXEC);
}

std::optional<uint64_t> sizeByStatx(int fd, int sync) {
  struct statx found = {};
  if (statx(fd, "", AT_EMPTY_PATH | sync, STATX_SIZE, &found) != 0) return std::nullopt;
  return found.stx_size;
}

// A stat that lowers the size then waits for the pages that the read has locked. So it runs on a
// second thread, and the caller must not wait for `stat` before it has reported the result.
bool lowerKernelSize(int fd, uint64_t endBytes, const RunningRefresh& refresh,
                     std::future<std::optional<uint64_t>>& stat) {
  const auto before = sizeByStatx(fd, AT_STATX_DONT_SYNC);
  while (before && !refresh.hasTimedOut()) {
    const uint64_t cached = sizeByStatx(fd, AT_STATX_DONT_SYNC).value_or(*before);
    if (cached <= endBytes) return true;
    // The file has grown since the read, and the stat is waiting for the pages.
    if (cached != *before && stat.valid()) return true;
    if (!stat.valid()) stat = std::async(std::launch::async, sizeByStatx, fd, AT_STATX_FORCE_SYNC);
    if (stat.wait_for(refresh.pause()) != std::future_status::ready) continue;
    const auto replied = stat.get();
    if (!replied) return false;
    endBytes = *replied;
    std::this_thread::sleep_for(refresh.pause());
  }
  return false;
}

void runRefresh(const std::string& mountPoint, SizeRefresh::File file, RunningRefresh& refresh) {
  using enum RunningRefresh::State;
  const int fd = openByNode(mountPoint, file);
  if (fd < 0 && errno == EPERM) {
    refresh.state = kDenied;
    return;
  }
  std::future<std::optional<uint64_t>> stat;
  try {
    refresh.state = fd >= 0 && lowerKernelSize(fd, file.endBytes, refresh, stat) ? kDone : kFailed;
  } catch (const std::system_error&) {
    refresh.state = kFailed;  // no thread
  }
}

}  // namespace

void SizeRefresh::start(File file, std::function<void(bool)> done) {
  const auto refresh = std::make_shared<RunningRefresh>();
  try {
    if (mountPoint_.use_count() > kRunningMax)
      refresh->state = RunningRefresh::State::kFailed;
    else
      std::thread([path = mountPoint_, file, refresh] {
        runRefresh(*path, file, *refresh);
      }).detach();
  } catch (const std::system_error&) {
    refresh->state = RunningRefresh::State::kFailed;
  }
  await(refresh, std::move(done));
}

void SizeRefresh::await(const std::shared_ptr<RunningRefresh>& refresh,
                        std::function<void(bool)> done) {
  alarms_.after(refresh->pause(), [this, refresh, done = std::move(done)]() mutable {
    using enum RunningRefresh::State;
    const auto state = refresh->state.load();
    if (state == kRunning && !refresh->hasTimedOut()) return await(refresh, std::move(done));
    if (state == kDenied && !isDenied_.exchange(true))
      spdlog::warn(
          "this client may not open files by handle, so a read can return zeros beyond the end of "
          "a file that another node has truncated; run it with CAP_DAC_READ_SEARCH");
    done(state == kDone);
  });
}

}  // namespace trainfs::client
