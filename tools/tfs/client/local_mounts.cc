#include "tfs/client/local_mounts.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cstring>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/output/durations.h"
#include "base/small_file.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {
namespace {

using nlohmann::json;
using std::chrono::seconds;

struct OpenedPath {
  Descriptor file;
  dev_t device = 0;
  bool takesIoctls = false;
  int error = 0;
};

// For a mount point, this sends no request to its client.
OpenedPath openPath(const std::string& path) {
  Descriptor file(open(path.c_str(), O_PATH | O_CLOEXEC));
  struct statx status{};
  if (!file || statx(*file, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE, &status) != 0)
    return {.file = Descriptor(), .error = errno};
  return {.file = std::move(file),
          .device = makedev(status.stx_dev_major, status.stx_dev_minor),
          .takesIoctls = S_ISDIR(status.stx_mode) || S_ISREG(status.stx_mode)};
}

json outcomeOfError(int error) {
  if (error == ENOTCONN || error == ECONNABORTED)
    return outcomeOf("dead", "its client has exited; unmount it and mount it again");
  return outcomeOf(error == ENOENT ? "not_found" : "failed", std::strerror(error));
}

json lostOutcome() {
  return outcomeOf("failed", "tfs could not run a process for it, or that process was killed");
}

json visitMount(const LocalMount& mount, seconds timeout, const ClientVisit& visit,
                const JobLimit& limit) {
  const std::string within = "within " + formatDuration(timeout.count());
  limit.set(timeout, outcomeOf("unresponsive", "the lookup of its mount point did not finish " +
                                                   within + "; a mount above it may hang"));
  int error = 0;
  for (const std::string& path : mount.paths) {
    const OpenedPath opened = openPath(path);
    if (opened.error == EACCES) error = EACCES;
    if (!opened.takesIoctls || opened.device != mount.device) continue;
    limit.set(timeout, outcomeOf("unresponsive", "its client did not respond " + within +
                                                     "; check whether the process is stopped"));
    ReachedClient client{.path = "/proc/self/fd/" + std::to_string(*opened.file)};
    const auto features = readMountAttribute(client.path, "features");
    if (!features) return outcomeOfError(features.error().code());
    for (const FeatureLine& line : parseFeatures(*features)) client.features[line.name] = line;
    return visit(client, limit);
  }
  if (error != 0) return outcomeOfError(error);
  return outcomeOf("hidden", "another mount hides it; unmount that one first");
}

// For each path, an object with "device", or an outcome.
std::vector<json> findDevices(const std::vector<std::string>& paths, seconds timeout) {
  std::vector<IsolatedJob> jobs;
  for (const std::string& path : paths)
    jobs.emplace_back([&path, timeout](const JobLimit& limit) {
      limit.set(timeout,
                outcomeOf("unresponsive", "the lookup of this path did not finish within " +
                                              formatDuration(timeout.count())));
      const OpenedPath opened = openPath(path);
      return opened.file ? json{{"device", opened.device}} : outcomeOfError(opened.error);
    });
  return runIsolated(jobs, lostOutcome());
}

// Appends the paths that lead to no trainfs mount to `results`.
std::vector<LocalMount> chooseMounts(const std::vector<LocalMount>& all,
                                     const std::vector<std::string>& paths, seconds timeout,
                                     json& results) {
  std::vector<LocalMount> chosen;
  auto found = findDevices(paths, timeout);
  for (size_t i = 0; i < paths.size(); ++i) {
    const auto device = found[i].value("device", dev_t{0});
    if (std::ranges::find(chosen, device, &LocalMount::device) != chosen.end()) continue;
    if (const auto mount = std::ranges::find(all, device, &LocalMount::device);
        mount != all.end()) {
      chosen.push_back(*mount);
      chosen.back().paths.push_back(paths[i]);  // such as ".", in a mount that is hidden
      continue;
    }
    if (found[i].contains("device"))
      found[i] = outcomeOf("not_found", "it is not on a mounted trainfs file system");
    found[i].update({{"mounted_on", paths[i]}, {"source", nullptr}});
    results.push_back(found[i]);
  }
  return chosen;
}

}  // namespace

std::vector<LocalMount> groupMounts(const std::vector<MountLine>& lines) {
  std::vector<std::pair<dev_t, Mount>> points;
  for (const MountLine& line : lines)  // One by one, to keep a mount that another one hides.
    for (const Mount& mount : trainfsMounts({line})) points.emplace_back(line.device, mount);
  std::vector<LocalMount> mounts;
  for (const bool whole : {true, false})
    for (const auto& [device, point] : points) {
      if ((point.root == "/") != whole) continue;
      auto mount = std::ranges::find(mounts, device, &LocalMount::device);
      if (mount == mounts.end()) mount = mounts.insert(mount, {device, point.source, {}});
      mount->paths.push_back(point.point);
    }
  return mounts;
}

std::string ReachedClient::detail(const std::string& feature) const {
  const auto found = features.find(feature);
  return found == features.end() ? "" : found->second.detail;
}

bool ReachedClient::lacks(const std::string& feature) const {
  const auto found = features.find(feature);
  return found != features.end() && found->second.state == "no";
}

std::string ReachedClient::whyNotRestartable() const {
  if (isOld()) return "its client is from a release that cannot be restarted";
  return features.at("restartable").state == "yes" ? "" : detail("restartable");
}

std::string ReachedClient::installedProgram() const {
  const std::string process = "/proc/" + detail("client_pid"), program = detail("client_program");
  // In another PID namespace, the client's numbers mean other processes.
  std::istringstream fields(firstLineOf(process + "/stat"));
  std::string number, name, state, parent;
  fields >> number >> name >> state >> parent;
  if (program.empty() || name != "(trainfs-client)" || parent != detail("supervisor_pid"))
    return {};
  struct stat running{}, installed{};
  if (stat((process + "/exe").c_str(), &running) != 0) return {};
  if (stat((process + "/root" + program).c_str(), &installed) != 0)
    return errno == ENOENT ? "missing" : "";
  const bool isSame = running.st_dev == installed.st_dev && running.st_ino == installed.st_ino;
  return isSame ? "same" : "replaced";
}

json outcomeOf(const char* outcome, const std::string& reason) {
  return {{"outcome", outcome}, {"reason", reason.empty() ? json() : json(reason)}};
}

json visitClients(const std::vector<std::string>& paths, seconds timeout,
                  const ClientVisit& visit) {
  const auto lines = readMountLines();
  json results = json::array();
  if (lines.empty()) {
    results.push_back(outcomeOf("failed", "cannot list the mounts; is /proc mounted?"));
    results.back().update({{"mounted_on", kMountinfoPath}, {"source", nullptr}});
    return results;
  }
  auto mounts = groupMounts(lines);
  if (!paths.empty()) mounts = chooseMounts(mounts, paths, timeout, results);
  std::vector<IsolatedJob> jobs;
  for (const LocalMount& mount : mounts)
    jobs.emplace_back(
        [&](const JobLimit& limit) { return visitMount(mount, timeout, visit, limit); });
  auto visits = runIsolated(jobs, lostOutcome());
  for (size_t i = 0; i < mounts.size(); ++i) {
    visits[i].update({{"mounted_on", mounts[i].paths.front()}, {"source", mounts[i].source}});
    results.push_back(visits[i]);
  }
  return results;
}

}  // namespace trainfs::tfs
