#include "tfs/cache/cache_job.h"

#include <dirent.h>
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <map>
#include <memory>
#include <thread>

#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/cache/cache_status.h"
#include "tfs/cli/command.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/types.h"
#include "tree/bucket_tasks.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs {
namespace {

using client::CacheCall;
using client::CacheOp;
using Clock = std::chrono::steady_clock;

constexpr uint64_t kPartBytes = 4 * kMiB;  // what one thread fetches of a large file at a time
constexpr std::chrono::milliseconds kRedrawInterval{200};
// A writer's close reaches the MDS a moment after it has returned.
constexpr std::chrono::seconds kBusyTimeout{1};
constexpr std::chrono::seconds kOverloadTimeout{120};
constexpr unsigned kCountingThreads = 4;

// One call, repeated while the failure is temporary. Returns 0 or an errno.
int callCache(int file, CacheCall& call) {
  const auto began = Clock::now();
  for (std::chrono::milliseconds pause{2};; pause = std::min(2 * pause, kRedrawInterval)) {
    CacheCall attempt = call;
    if (ioctl(file, client::kCacheControl, &attempt) == 0) {
      call = attempt;
      return 0;
    }
    const int error = errno;
    if (error != EBUSY && error != EAGAIN && error != EINTR) return error;
    if (Clock::now() - began > (error == EBUSY ? kBusyTimeout : kOverloadTimeout)) return error;
    std::this_thread::sleep_for(pause);
  }
}

void noteCacheFailure(const CacheJob& job, CacheTotals& totals, int error,
                      const std::string& message) {
  ++totals.failures;
  if (totals.code == 0) totals.code = error;
  warning(job.command, message);
}

// The part of a job that is on one mount.
class MountJob {
 public:
  MountJob(const CacheJob& job, CacheTotals& totals, dev_t device, std::vector<std::string> paths,
           uint64_t since)
      : job_(job),
        totals_(totals),
        device_(device),
        paths_(std::move(paths)),
        since_(since),
        walk_(walkFiles(
            job.threads, [this](const Visit& found, const struct stat&) { visit(found); },
            [this](const std::string& path, int error) {
              fail(path, error, std::strerror(error));
            })) {}

  void run() {
    if (job_.op == CacheOp::kUnpinAll || job_.op == CacheOp::kDropAll) return runOnWholeCache();
    const bool shows = !job_.quiet && isatty(STDERR_FILENO) != 0;
    std::atomic<uint64_t> totalBytes{0};
    // Only the bar needs the total, and the work does not wait for it.
    TreeWalk counting = walkFiles(
        kCountingThreads,
        [&](const Visit&, const struct stat& file) { totalBytes += within(file); },
        [](const std::string&, int) {});
    for (const auto& path : paths_) {
      if (shows && fetches()) counting.run(path);
      walk_.run(path);
    }
    while (!walk_.pool().waitFor(kRedrawInterval))
      if (shows) draw(counting.pool().waitFor({}) ? totalBytes.load() : 0);
    hideProgress();
  }

 private:
  struct OpenFile {
    std::string path;
    Descriptor descriptor;
    uint64_t end = 0;
    std::atomic<uint64_t> next{0};  // the first byte that no thread has taken
    std::atomic<bool> failed{false};
  };

  // Visits the regular files on this mount. It follows symbolic links to files, but not to
  // directories, except in the given paths.
  TreeWalk walkFiles(unsigned threads,
                     const std::function<void(const Visit&, const struct stat&)>& visitFile,
                     const std::function<void(const std::string&, int)>& complain) const {
    const auto look = [device = device_, visitFile, complain](const Visit& found) {
      struct stat status{};
      const auto examine = [&](int flags) {
        return fstatat(found.directory, found.relative(), &status, flags) == 0;
      };
      if (!examine(found.depth == 0 ? 0 : AT_SYMLINK_NOFOLLOW)) {
        if (found.depth == 0 || errno != ENOENT) complain(found.path, errno);
        return false;
      }
      if (S_ISLNK(status.st_mode) && (!examine(0) || !S_ISREG(status.st_mode))) return false;
      if (status.st_dev != device) return false;
      if (S_ISREG(status.st_mode)) visitFile(found, status);
      return S_ISDIR(status.st_mode);
    };
    return {look, complain, {.threads = threads, .sharesFiles = true, .followsStart = true}};
  }

  bool fetches() const { return job_.op == CacheOp::kWarm || job_.op == CacheOp::kPin; }

  uint64_t within(const struct stat& file) const {
    const uint64_t end = std::min<uint64_t>(file.st_size, job_.endBytes);
    return end - std::min(end, job_.startBytes);
  }

  void runOnWholeCache() {
    const auto& path = paths_.front();
    const Descriptor any(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
    if (const int error = any ? apply(*any, 0, UINT64_MAX) : errno; error != 0)
      explain(path, error);
  }

  void visit(const Visit& found) {
    const std::string& path = found.path;
    const auto file = std::make_shared<OpenFile>();
    file->path = path;
    file->descriptor = Descriptor(
        openat(found.directory, found.relative(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
    struct stat status{};
    if (!file->descriptor || fstat(*file->descriptor, &status) != 0) {
      if (const int error = errno; error != ENOENT) fail(path, error, std::strerror(error));
      return;
    }
    if (!S_ISREG(status.st_mode) || status.st_dev != device_) return;  // it was just replaced
    {
      const std::lock_guard lock(mutex_);
      ++totals_.files;
      ++files_;
      totals_.sizeBytes += within(status);
    }
    if (!fetches()) {
      const int error = apply(*file->descriptor, job_.startBytes, job_.endBytes);
      // Nothing of a file that is being written counts as cached.
      if (error != 0 && error != EBUSY) explain(path, error);
      return;
    }
    if (within(status) != 0 && !restoreIfReleased(found)) return;
    file->next = job_.startBytes;
    file->end = job_.startBytes + within(status);
    const uint64_t parts = (within(status) + kPartBytes - 1) / kPartBytes;
    for (uint64_t i = 1; i < std::min<uint64_t>(parts, job_.threads); ++i)
      walk_.pool().post(nullptr, [this, weak = std::weak_ptr(file)] {
        if (const auto shared = weak.lock()) fetchParts(*shared);
      });
    fetchParts(*file);
  }

  // False: no agent can do that. The size of the cache limits the download, because the job stops
  // there.
  bool restoreIfReleased(const Visit& found) {
    if (!isReleasedFile(found.reachable())) return true;
    if (!hasMetReleased_.exchange(true)) {
      const std::lock_guard lock(mutex_);
      warning(job_.command, "released files are downloaded first; 'tfs bucket load' is faster");
    }
    const Failure error = requestRestore(found.reachable());
    if (error) stop(error.code, printable(found.path) + ": " + error.message);
    return !error;
  }

  void fetchParts(OpenFile& file) {
    while (!file.failed && !walk_.isCancelled()) {
      const uint64_t start = file.next.fetch_add(kPartBytes);
      if (start >= file.end) return;
      const int error = apply(*file.descriptor, start, std::min(start + kPartBytes, file.end));
      if (error != 0 && !file.failed.exchange(true)) explain(file.path, error);
    }
  }

  int apply(int file, uint64_t start, uint64_t end) {
    CacheCall call{.op = job_.op, .offset = start, .end = end, .since = since_};
    while (call.offset < call.end && !walk_.isCancelled()) {
      if (const int error = callCache(file, call); error != 0) return error;
      const std::lock_guard lock(mutex_);
      totals_.bytes += call.bytes;
      totals_.fetchedBytes += call.fetchedBytes;
      totals_.pinnedBytes += call.pinnedBytes;
      doneBytes_ += call.bytes;
    }
    return 0;
  }

  // For the errors of the ioctl.
  void explain(const std::string& path, int error) {
    if (error == EBUSY)
      return fail(
          path, error,
          "not cached: the file is open for writing, or the client's MDS lease has expired");
    if (error == EHOSTDOWN) return fail(path, error, "not cached: one of its OSTs is down");
    if (error == EPERM && job_.op == CacheOp::kDrop)
      return fail(path, error, "only root can drop pinned data, or a file of another user");
    if (error == EPERM) return stop(error, "only root can do this");
    if (error == EAGAIN) return stop(error, "the cache disk is overloaded; try again later");
    if (error != ENOSPC && error != ENOMEDIUM) return fail(path, error, std::strerror(error));
    const auto status = readCacheStatus(path);
    if (!status) return stop(error, std::strerror(error));
    if (error == ENOSPC) return stop(error, lackOfRoom(*status));
    const auto obstacle = status->obstacle();
    stop(error, obstacle.empty() ? "cannot write to the disk of " + status->directory : obstacle);
  }

  static std::string lackOfRoom(const CacheStatus& status) {
    const uint64_t limit = status.number("limit_bytes");
    auto text = fmt::format("the data does not fit: the disk cache in {} holds {}",
                            status.directory, formatBytes(limit));
    if (const uint64_t pinned = status.number("pinned_bytes"); pinned != 0)
      text += ", of which " + formatBytes(pinned) + " are pinned";
    if (limit < status.number("capacity_bytes")) return text + "; free some space on its disk";
    return text + "; mount with a larger cache_size, or choose fewer files";
  }

  void fail(const std::string& path, int error, const std::string& reason) {
    const std::lock_guard lock(mutex_);
    noteCacheFailure(job_, totals_, error, printable(path) + ": " + reason);
  }

  // The other files would fail in the same way.
  void stop(int error, const std::string& reason) {
    const std::lock_guard lock(mutex_);
    if (!walk_.isCancelled()) noteCacheFailure(job_, totals_, error, reason);
    walk_.cancel();
  }

  // `totalBytes` is 0 while it is not known.
  void draw(uint64_t totalBytes) {
    const std::lock_guard lock(mutex_);
    const double seconds = std::chrono::duration<double>(Clock::now() - began_).count();
    if (totalBytes == 0)
      return showProgress(fmt::format("{} files, {}", files_, formatBytes(doneBytes_)));
    const uint64_t done = std::min(doneBytes_, totalBytes);
    const double share = static_cast<double>(done) / totalBytes;
    showProgress(fmt::format("{} {} of {}{}", progressBar(share), formatBytes(done),
                             formatBytes(totalBytes), progressRate(share, doneBytes_, seconds)));
  }

  const CacheJob& job_;
  CacheTotals& totals_;
  const dev_t device_;
  const std::vector<std::string> paths_;
  const uint64_t since_;
  const Clock::time_point began_ = Clock::now();
  std::mutex mutex_;  // for the totals and the terminal
  uint64_t files_ = 0, doneBytes_ = 0;
  std::atomic<bool> hasMetReleased_{false};
  TreeWalk walk_;  // last, because its threads use the rest
};

}  // namespace

CacheTotals runCacheJob(const CacheJob& job) {
  const auto began = Clock::now();
  CacheTotals totals;
  auto refuse = [&](const std::string& path, int error, const std::string& reason) {
    noteCacheFailure(job, totals, error, printable(path) + ": " + reason);
  };
  std::map<dev_t, std::vector<std::string>> mounts;
  for (const auto& path : job.paths) {
    struct stat status{};
    if (const int error = stat(path.c_str(), &status) == 0 ? 0 : errno; error != 0)
      refuse(path, error, std::strerror(error));
    else
      mounts[status.st_dev].push_back(path);
  }
  for (auto& [device, paths] : mounts) {
    const auto status = readCacheStatus(paths.front());
    if (status.errnoOrZero() == ENOTTY)
      refuse(paths.front(), ENOTTY, "not on a mounted trainfs file system");
    else if (!status)
      refuse(paths.front(), status.error().code(), std::strerror(status.error().code()));
    else if (const auto obstacle = status->obstacle(); !obstacle.empty())
      refuse(paths.front(), status->obstacleCode(), obstacle);
    else
      MountJob(job, totals, device, std::move(paths), status->number("clock")).run();
  }
  totals.seconds = std::chrono::duration<double>(Clock::now() - began).count();
  return totals;
}

}  // namespace trainfs::tfs
