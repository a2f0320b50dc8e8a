#include "tfs/bench/leader.h"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/relay_client.h"
#include "admin/output/progress.h"
#include "admin/services/activity_client.h"
#include "admin/services/quota_client.h"
#include "admin/services/server_stats.h"
#include "tfs/bench/rank_work.h"
#include "tfs/doctor/host_load.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs::bench {
namespace {

// Parts of --timeout: by how much a step may overrun, how much longer rank 0 waits for a report,
// and what it reserves for the clean-up.
constexpr double kGraceShare = 0.5, kReportShare = 0.2, kEndShare = 0.4;

uint64_t leftOf(const QuotaOf& quota) {
  const uint64_t limit = quota.soft != 0 ? quota.soft : quota.hard;
  return limit == 0 ? UINT64_MAX : limit - std::min(limit, quota.used);
}

// statvfs(2) covers a project's quota. A restricted key may not be allowed to see the others.
FreeSpace findFreeSpace(const Mount& mount, const Descriptor& file) {
  FreeSpace space;
  struct statvfs system{};
  struct stat owner{};
  if (fstatvfs(*file, &system) != 0 || fstat(*file, &owner) != 0)
    throw systemFailure("find the free space", errno);
  space.bytes = system.f_bavail * system.f_frsize;
  if (system.f_files != 0) space.inodes = system.f_favail;
  for (const auto& [kind, id] :
       {QuotaOwner{QuotaKind::kUser, owner.st_uid}, QuotaOwner{QuotaKind::kGroup, owner.st_gid}})
    for (const Quota& quota : readQuotas(mount, kind, id, id).quotas) {
      space.quotaBytes = std::min(space.quotaBytes, leftOf(quota.bytes));
      space.quotaInodes = std::min(space.quotaInodes, leftOf(quota.inodes));
    }
  return space;
}

// Only the mount knows the name of this job. So a job of this user counts if it has been delayed.
std::vector<QosLimit> findLimits(const Mount& mount, const Measurements& measured, Instant start) {
  using namespace activity;
  const auto rules = limitRules(measured.status.config);
  std::vector<QosLimit> limits;
  if (rules.empty()) return limits;
  const auto add = [&](const std::string& subject, const Rates& rates) {
    if (rates != Rates{})
      limits.push_back(
          {subject, static_cast<double>(rates[kBytes]), static_cast<double>(rates[kOperations])});
  };
  const std::string user = std::to_string(geteuid());
  add("user " + user, limitOf(rules, Scope::kUser, user));
  for (const JobUse& job : askActivity(mount, {Query::kJobs}).view.jobs)
    if (job.key.uid == geteuid() && job.usage[kThrottledTime] != 0 &&
        static_cast<double>(job.idleMilliseconds) < 1000 * secondsSince(start))
      add("job " + job.key.name, limitOf(rules, Scope::kJob, job.key.name));
  std::set<std::string> nodes;
  for (const RankResult& rank : measured.ranks) nodes.insert(rank.node);
  Rates sums = {};
  std::array<bool, kResources> isFree = {};
  for (const std::string& node : nodes)
    for (const Resource resource : {kBytes, kOperations}) {
      const uint64_t rate = limitOf(rules, Scope::kClient, node)[resource];
      isFree[resource] |= rate == 0;
      sums[resource] = isFree[resource] ? 0 : sums[resource] + rate;
    }
  add(nodes.size() == 1 ? "node " + *nodes.begin() : "the nodes together", sums);
  return limits;
}

// The counters of the servers' machines. Only an administrator gets any.
class ServerWatch {
 public:
  ServerWatch(Mount mount, const std::vector<const TargetStatus*>& osts)
      : mount_(std::move(mount)) {
    // The MDS would log the attempt of another user as a refused connection.
    isAllowed_ = !mayRelay(mount_) || (!mount_.clientHasKey && geteuid() == 0);
    std::set<std::string> seen;
    for (const TargetStatus* ost : osts)
      if (seen.insert(ost->nodeName()).second)
        nodes_[targetLabel(mount_.fsname, "OST", ost->index)] = ost->nodeName();
  }

  // Describes an interface that was saturated since the last call, if there is one.
  std::string nextSaturatedLink() {
    std::vector<std::string> names;
    for (const auto& [name, node] : nodes_) names.push_back(name);
    std::map<std::string, HostValues> now;
    std::string found;
    for (const auto& server :
         isAllowed_ ? askServerStats(mount_, names) : std::vector<ServerStats>()) {
      if (!nodes_.contains(server.name)) isAllowed_ = false;
      if (!isAllowed_) break;
      now[server.name] = parseHostValues(server.text);
      const HostLoad load = loadBetween(before_[server.name], now[server.name]);
      if (const LinkLoad* link = load.saturatedLink())
        found = "on " + nodes_[server.name] + ", " + link->describe();
    }
    before_ = std::move(now);
    return found;
  }

 private:
  const Mount mount_;
  std::map<std::string, std::string> nodes_;  // by the name of one of their OSTs
  std::map<std::string, HostValues> before_;
  bool isAllowed_ = true;
};

class Leader {
 public:
  Leader(const RunSettings& settings, RunDirectory& directory, Team& team)
      : settings_(settings), directory_(directory), team_(team) {}

  Report run() {
    directory_.removeLeftovers(after(settings_.timeoutSeconds / 3));
    team_.gather(Step::kJoin, after(settings_.timeoutSeconds, settings_.start));
    Measurements& measured = report_.measured;
    measured.status = askCluster(settings_.mount, kStatusOsts);
    if (!measured.status.error.empty())
      throw Failure(ENOTCONN, "cannot query the MDS: " + measured.status.error);
    const auto layout = readLayout(pathOf(directory_.ownFile()));
    if (!layout) throw systemFailure("read the layout of a new file", layout.error().code());
    const auto osts = usableOsts(measured.status, *layout);
    for (const TargetStatus* ost : osts) measured.osts.push_back(ost->index);
    const auto nodes = team_.nodes();
    report_.allowance = fitAllowance(settings_.allowance, nodes.size(),
                                     findFreeSpace(settings_.mount, directory_.ownFile()), osts);
    // A component may have only some of these OSTs.
    for (const Component& component : layout->components)
      if (const auto own = usableOsts(measured.status, {.components = {component}}); !own.empty())
        report_.allowance = fitAllowance(report_.allowance, nodes.size(), {}, own);
    const auto tasks = assignTasks(nodes, osts, report_.allowance.bytes, settings_.durationSeconds);
    team_.assign(tasks, report_.allowance);
    RankWork work(team_, {directory_.data(), settings_.mount.point, report_.allowance}, tasks[0],
                  measured.status.fsname, settings_.node);
    ServerWatch servers(settings_.mount, osts);
    measure(work, servers);
    collect(work);
    return std::move(report_);
  }

 private:
  void measure(RankWork& work, ServerWatch& servers) {
    for (const Step step : {Step::kDisks, Step::kLinks, Step::kNetwork, Step::kWrite, Step::kRead,
                            Step::kCreate, Step::kStat, Step::kReadSmall}) {
      const double seconds = kindOf(step).share * settings_.durationSeconds;
      const double spare = secondsLeft() - seconds - kReportShare * settings_.timeoutSeconds;
      if (spare < 1) {
        report_.problems.push_back(
            {ETIMEDOUT, fmt::format("no time was left for {} and later steps", kindOf(step).name)});
        return;
      }
      take(work,
           {step, seconds, seconds + std::min(spare, kGraceShare * settings_.timeoutSeconds)});
      // A server starts to sample at the first request.
      if (step > Step::kRead || step == Step::kDisks) continue;
      const std::string link = servers.nextSaturatedLink();
      if (step == Step::kWrite) report_.measured.serverLinkInWrite = link;
      if (step == Step::kRead) report_.measured.serverLinkInRead = link;
    }
  }

  void collect(RankWork& work) {
    Measurements& measured = report_.measured;
    const auto bodies = take(work, {Step::kFinish, 0, kEndShare / 3 * settings_.timeoutSeconds});
    measured.ranks.push_back(work.result());
    for (size_t rank = 1; rank < bodies.size(); ++rank)
      measured.ranks.push_back(decodeResult(bodies[rank]));
    // The files may be on chains that are new.
    if (auto now = askCluster(settings_.mount, kStatusOsts | kStatusChains); now.error.empty())
      measured.status = std::move(now);
    measured.limits = findLimits(settings_.mount, measured, settings_.start);
    report_.seconds = secondsSince(settings_.start);
  }

  std::vector<nlohmann::json> take(RankWork& work, const Announcement& step) {
    if (step.step != Step::kFinish)
      showProgress(std::string("measuring: ") + kindOf(step.step).name);
    team_.announce(step);
    const Instant deadline = after(step.limitSeconds + kReportShare * settings_.timeoutSeconds);
    work.take(step);
    return team_.gather(step.step, deadline);
  }

  double secondsLeft() const {
    return settings_.runSeconds() - kEndShare * settings_.timeoutSeconds -
           secondsSince(settings_.start);
  }

  const RunSettings& settings_;
  RunDirectory& directory_;
  Team& team_;
  Report report_{.directory = settings_.directory};
};

}  // namespace

Report leadRun(const RunSettings& settings, RunDirectory& directory, Team& team) {
  return Leader(settings, directory, team).run();
}

}  // namespace trainfs::tfs::bench
