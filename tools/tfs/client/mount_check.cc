#include "tfs/client/mount_check.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "admin/output/durations.h"
#include "mounting/fstab.h"
#include "tfs/client/local_mounts.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {
namespace {

// The check of one path, in a process of its own. Each step returns nothing if it passes.
class MountProbe {
 public:
  using Clock = std::chrono::steady_clock;
  using Failure = std::optional<nlohmann::json>;

  MountProbe(std::string path, const JobLimit& limit, Clock::time_point deadline,
             std::chrono::seconds timeout)
      : path_(std::move(path)),
        limit_(limit),
        deadline_(std::max<Clock::time_point>(deadline, Clock::now() + std::chrono::seconds(1))),
        within_("within " + formatDuration(timeout.count())) {}

  nlohmann::json run() {
    if (auto failure = findMount()) return *failure;
    step(clientIsSilent());
    if (auto failure = askClient()) return *failure;
    step(mdsIsSilent());
    // A soft mount's timeout can be shorter than ours. The time limit ends these loops.
    int error = 0;
    while ((error = askMds()) == EIO) std::this_thread::sleep_for(kProbeEvery);
    if (error != 0) return askClient().value_or(outcomeOfCallError(error));
    step(outcomeOf("unreachable", "the client did not regain its lease from every MDT " + within_ +
                                      "; see 'tfs health'"));
    for (;; std::this_thread::sleep_for(kProbeEvery)) {
      if (auto failure = askClient()) return *failure;
      if (!client_.lacks("caching")) return outcomeOf("ready", "");
    }
  }

 private:
  static constexpr std::chrono::milliseconds kProbeEvery{200};

  void step(const nlohmann::json& resultIfLate) const {
    limit_.set(std::chrono::ceil<std::chrono::milliseconds>(deadline_ - Clock::now()),
               resultIfLate);
  }

  nlohmann::json clientIsSilent() const {
    return outcomeOf("unresponsive", "its client did not respond " + within_ +
                                         "; check whether the process is stopped");
  }

  nlohmann::json mdsIsSilent() const {
    return outcomeOf("unreachable", "no MDS responded " + within_ + "; see 'tfs health'");
  }

  static nlohmann::json outcomeOfCallError(int error) {
    if (error == ENOTCONN || error == ECONNABORTED)
      return outcomeOf("dead", "its client has exited; unmount it and mount it again");
    if (error == ESTALE || error == ENOENT)
      return outcomeOf("removed", "the directory does not exist, or has been removed");
    return outcomeOf("failed", std::strerror(error));
  }

  // Without this, a path below a missing mount would pass if another trainfs mount is above that.
  Failure findMissingMount(const std::vector<Mount>& mounts) const {
    const std::string below = mounting::normalPath(path_) + "/";
    const Mount* above = mountOf(mounts, path_);
    const auto isMissing = [&](const std::string& point) {
      return above != nullptr && below.starts_with(point + "/") &&
             point.starts_with(above->point + "/");
    };
    if (const auto waiting = waitingMountOf(path_); waiting && isMissing(waiting->mountPoint))
      return notMounted(waiting);
    for (const auto& line : mounting::readFstab())
      if (isMissing(line.mountPoint) && !line.has("x-systemd.automount")) return notMounted({});
    return std::nullopt;
  }

  // The client of the mount above the path can say more than a failed lookup does.
  Failure askClientAbove() {
    const auto mounts = trainfsMounts();
    if (auto failure = findMissingMount(mounts)) return failure;
    const Mount* mount = mountOf(mounts, path_);
    if (mount == nullptr) return std::nullopt;
    client_.path = mount->point;
    step(clientIsSilent());
    if (auto failure = askClient()) return failure;
    step(mdsIsSilent());
    return std::nullopt;
  }

  // O_DIRECTORY triggers an automount. The open of a mount point sends no request to its client.
  Failure findMount() {
    const auto waiting = waitingMountOf(path_);
    step(waiting ? notMounted(waiting)
                 : outcomeOf("unresponsive", "the lookup of this path did not finish " + within_));
    if (auto failure = askClientAbove()) return failure;
    file_ = Descriptor(open(path_.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    isDirectory_ = file_ || errno != ENOTDIR;
    if (!isDirectory_) file_ = Descriptor(open(path_.c_str(), O_PATH | O_CLOEXEC));
    struct statx status{};
    const bool isOpen =
        file_ && statx(*file_, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &status) == 0;
    if (!isOpen) return explainFailedLookup(errno, waiting);
    client_.path = "/proc/self/fd/" + std::to_string(*file_);
    const auto mounts = groupMounts(readMountLines());
    const dev_t device = makedev(status.stx_dev_major, status.stx_dev_minor);
    if (std::ranges::find(mounts, device, &LocalMount::device) != mounts.end()) return std::nullopt;
    std::error_code ignored;
    return notMounted(waitingMountOf(std::filesystem::read_symlink(client_.path, ignored)));
  }

  nlohmann::json explainFailedLookup(int error,
                                     const std::optional<mounting::WaitingMount>& waiting) {
    if (waiting) return notMounted(waiting);
    if (client_.path.empty())
      return error == ENOENT || error == ENODEV ? notMounted({}) : outcomeOfCallError(error);
    return askClient().value_or(outcomeOfCallError(error));
  }

  static nlohmann::json notMounted(const std::optional<mounting::WaitingMount>& waiting) {
    if (waiting) return outcomeOf("waiting", outcomeOfWaiting(*waiting)["reason"]);
    return outcomeOf("not_mounted", "no trainfs file system is mounted there");
  }

  Failure askClient() {
    const auto features = readMountAttribute(client_.path, "features");
    if (!features) return outcomeOfCallError(features.error().code());
    for (const FeatureLine& line : parseFeatures(*features)) client_.features[line.name] = line;
    if (client_.lacks("access"))
      return outcomeOf("refused", "the MDS refuses this mount: " + client_.detail("access"));
    if (!client_.lacks("snapshot")) return std::nullopt;
    return outcomeOf("removed", "its snapshot is gone: " + client_.detail("snapshot"));
  }

  // No cache answers statfs. The attributes of a file could need an OST.
  int askMds() const {
    struct statfs space{};
    if (fstatfs(*file_, &space) != 0) return errno;
    if (!isDirectory_) return 0;
    struct statx status{};
    if (statx(*file_, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_NLINK, &status) != 0)
      return errno;
    return status.stx_nlink == 0 ? ESTALE : 0;
  }

  const std::string path_;
  const JobLimit& limit_;
  const Clock::time_point deadline_;
  const std::string within_;
  Descriptor file_;
  bool isDirectory_ = false;
  ReachedClient client_;
};

}  // namespace

std::optional<mounting::WaitingMount> waitingMountOf(const std::string& path) {
  const std::string below = mounting::normalPath(path) + "/";
  std::optional<mounting::WaitingMount> deepest;
  for (const auto& mount : mounting::listWaitingMounts())
    if (below.starts_with(mount.mountPoint + "/") &&
        (!deepest || deepest->mountPoint.size() < mount.mountPoint.size()))
      deepest = mount;
  return deepest;
}

nlohmann::json outcomeOfWaiting(const mounting::WaitingMount& mount) {
  auto outcome = outcomeOf(
      "waiting", "not mounted yet; process " + std::to_string(mount.pid) + " has been trying for " +
                     formatDuration(mount.waitedSeconds()) + ": " + mount.reason);
  outcome.update({{"mounted_on", mount.mountPoint}, {"source", mount.source}});
  return outcome;
}

std::vector<std::string> expectedMountPoints(bool withFstab) {
  std::vector<std::string> paths;
  const auto add = [&paths](const std::string& path) {
    if (std::ranges::count(paths, path) == 0) paths.push_back(path);
  };
  for (const LocalMount& mount : groupMounts(readMountLines())) add(mount.paths.front());
  for (const auto& mount : mounting::listWaitingMounts()) add(mount.mountPoint);
  for (const auto& line : mounting::readFstab())
    if (withFstab && !line.has("noauto")) add(line.mountPoint);
  return paths;
}

nlohmann::json checkMounts(const std::vector<std::string>& paths, std::chrono::seconds timeout) {
  const auto deadline = MountProbe::Clock::now() + timeout;
  std::vector<IsolatedJob> jobs;
  jobs.reserve(paths.size());
  for (const std::string& path : paths)
    jobs.emplace_back([path, deadline, timeout](const JobLimit& limit) {
      return MountProbe(path, limit, deadline, timeout).run();
    });
  nlohmann::json results =
      runIsolated(jobs, outcomeOf("failed", "tfs could not run a process for the check"));
  for (size_t i = 0; i < paths.size(); ++i) results[i]["path"] = paths[i];
  return results;
}

}  // namespace trainfs::tfs
