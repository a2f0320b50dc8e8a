#include "tfs/doctor/observation.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <thread>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/health/health_report.h"
#include "admin/output/progress.h"
#include "admin/services/activity_client.h"
#include "admin/services/manager_client.h"
#include "admin/services/server_stats.h"
#include "tfs/access/sources.h"

namespace trainfs::tfs {
namespace {

using ServerReadings = std::map<std::string, ServerStats>;

constexpr uint32_t kAllParts = activity::Query::kJobs | activity::Query::kMounts |
                               activity::Query::kFacts | activity::Query::kOsts |
                               activity::Query::kFiles;

// A server that was slow to reply gets further chances, since its readings matter most.
ServerReadings readServers(const Mount& mount) {
  constexpr int kAttempts = 3;
  ServerReadings all;
  std::vector<std::string> wanted = {"*"};
  for (int attempt = 0; attempt < kAttempts && !wanted.empty(); ++attempt) {
    for (auto& server : askServerStats(mount, std::exchange(wanted, {}))) {
      const bool isStarting = server.text.find("host clock_ms") != std::string::npos &&
                              server.text.find("host uptime_us") == std::string::npos;
      if (server.error.code == ETIMEDOUT || isStarting) wanted.push_back(server.name);
      all[server.name] = std::move(server);
    }
  }
  return all;
}

ObservedServer compareServer(const std::string& name, ServerReadings& before, ServerReadings& now) {
  const ServerStats &first = before[name], &last = now[name];
  ObservedServer server{.timedOut = first.error.code == ETIMEDOUT || last.error.code == ETIMEDOUT};
  if (first.text.empty() || last.text.empty()) {
    const Failure& error = last.error ? last.error : first.error;
    server.whyUnread = error ? error.message : "no reply";
    return server;
  }
  server.stats = parseStats(last.text).since(parseStats(first.text));
  server.load = loadBetween(parseHostValues(first.text), parseHostValues(last.text));
  return server;
}

// MDT0 reads its clock after the OSTs have read theirs, and waits for them at most 500 ms.
int64_t clockAheadOfMdt(const ServerStats& ost) {
  auto values = parseHostValues(ost.text);
  if (!values.contains("clock_ms") || !values.contains("mds_clock_ms")) return 0;
  const auto ahead = static_cast<int64_t>(values["clock_ms"] - values["mds_clock_ms"]);
  return ahead > 0 ? ahead : std::min<int64_t>(ahead + 500, 0);
}

void compareServers(Observation& seen, ServerReadings before, ServerReadings now) {
  const auto& status = seen.survey.status;
  for (const auto& mdt : status.mdts)
    seen.mdts[mdt.index] = compareServer(targetLabel(status.fsname, "MDT", mdt.index), before, now);
  for (const auto& ost : status.osts) {
    const auto name = targetLabel(status.fsname, "OST", ost.index);
    seen.osts[ost.index] = compareServer(name, before, now);
    seen.osts[ost.index].clockAheadMs = clockAheadOfMdt(now[name]);
  }
}

void compareMounts(Observation& seen, const activity::View& before) {
  std::map<uint64_t, const std::string*> earlier;
  for (const auto& mount : before.mounts) earlier[mount.session] = &mount.facts;
  for (const auto& use : seen.change.mounts) {
    ObservedMount mount{use.name, use.node, use.usage, parseHostValues(use.facts)};
    const auto found = earlier.find(use.session);
    auto first = found == earlier.end() ? mount.facts : parseHostValues(*found->second);
    mount.load = loadBetween(first, mount.facts);
    mount.isLosingMemoryCache =
        mount.fact("memory_cache.reclaimed_bytes") > first["memory_cache.reclaimed_bytes"];
    seen.mounts.push_back(std::move(mount));
  }
}

void locateFiles(Observation& seen) {
  fillMissingPaths(seen.mount, seen.change.files);
  const auto lines = readMountLines();
  for (auto& file : seen.change.files) {
    const auto here = writablePath(seen.mount, lines, file.path);
    if (!here) seen.filesElsewhere[file.inode.value] = file.path;
    file.path = here.value_or(displayPath(seen.mount, file));
  }
}

bool isMountedReadOnly(const Mount& mount, const std::vector<MountLine>& lines) {
  const auto line =
      std::ranges::find(lines.rbegin(), lines.rend(), mount.point, &MountLine::mountPoint);
  const auto isReadOnly = [](const std::string& options) {
    return (options + ",").starts_with("ro,");
  };
  return isReadOnly(line->options) || isReadOnly(line->superOptions);
}

// The source can name a directory of the file system, and a bind mount a directory of that.
std::string directoryShownBy(const Mount& mount) {
  const size_t end = mount.source.find(":/") + 2 + mount.fsname.size();
  std::string top =
      std::filesystem::path(mount.source.substr(end) + mount.root).lexically_normal().string();
  if (top.ends_with('/')) top.pop_back();
  return top;
}

Failure observeLoad(Observation& seen, std::chrono::seconds duration) {
  const Mount& mount = seen.mount;
  auto servers = readServers(mount);
  auto first = askActivity(mount, {kAllParts});
  const auto start = std::chrono::steady_clock::now();
  if (first.error) return first.error;
  if (!first.view.complete)
    return {
        EPERM,
        "only root or an admin key may observe the load; `tfs profile` reports on your own jobs"};
  // The busiest files are known after a window of two intervals.
  const auto least = std::chrono::milliseconds(2 * first.view.intervalMilliseconds);
  const auto wait =
      wholeIntervals(std::max<std::chrono::milliseconds>(duration, least), first.view);
  showProgress("watching the load for " + std::to_string(wait.count() / 1000) + " s");
  std::this_thread::sleep_until(start + wait);
  auto last = askActivity(mount, {kAllParts});
  hideProgress();
  if (last.error) return last.error;
  if (last.view.epoch != first.view.epoch)
    return {EAGAIN, "the leader of MDT0000 has changed meanwhile; run tfs doctor again"};
  compareServers(seen, std::move(servers), readServers(mount));
  seen.change = activity::changeBetween(first.view, std::move(last.view));
  seen.seconds = std::max(static_cast<double>(seen.change.uptimeMilliseconds) / 1000, 1e-3);
  compareMounts(seen, first.view);
  locateFiles(seen);
  auto reply = askManager(mount);
  if (!reply.error) seen.manager = std::move(reply.status);
  // An MDS that is too old for a manager needs none.
  if (reply.error.code != EOPNOTSUPP) seen.whyNoManagerStatus = reply.error.message;
  return {};
}

}  // namespace

std::optional<std::string> writablePath(const Mount& mount, const std::vector<MountLine>& lines,
                                        const std::string& path) {
  std::optional<std::string> found;
  for (const Mount& each : trainfsMounts(lines)) {
    const bool isOwn = each.point == mount.point;
    if (each.fsname.empty() || (!isOwn && (found || !isSameFileSystem(each, mount)))) continue;
    const std::string top = directoryShownBy(each);
    if (path.starts_with(top + "/") && !isMountedReadOnly(each, lines))
      found = (each.point == "/" ? "" : each.point) + path.substr(top.size());
  }
  return found;
}

Observation observe(const Mount& mount, std::chrono::seconds duration) {
  auto report = examineHealth(mount);
  Observation seen{mount, std::move(report.survey), std::move(report.findings),
                   std::move(report.unchecked)};
  const auto error = seen.survey.status.error.empty()
                         ? observeLoad(seen, duration)
                         : Failure(ENOTCONN, "MDT0000 does not respond");
  // A mount would wait for an MDT that is down.
  if (error.code == 0 && !mount.point.empty() &&
      stateOf(seen.health) != static_cast<int>(Severity::kUnavailable))
    if (auto layout = readDefaultLayout(mount.point); layout.ok())
      seen.defaultLayout = *std::move(layout);
  seen.error = error.code;
  seen.whyNoLoad = error.message;
  return seen;
}

}  // namespace trainfs::tfs
