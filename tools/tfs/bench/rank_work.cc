#include "tfs/bench/rank_work.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "tfs/bench/server_probes.h"

namespace trainfs::tfs::bench {
namespace {

constexpr double kDiskSecondsMax = 5, kLinkSecondsMax = 1;
constexpr size_t kProblemsMax = 32;
constexpr const char* kHangText = "timed out; see 'tfs health' and 'tfs doctor'";

}  // namespace

RankWork::RankWork(Team& team, MountProbe probe, Tasks tasks, std::string fsname, std::string node)
    : team_(team),
      probe_(std::move(probe)),
      tasks_(std::move(tasks)),
      fsname_(std::move(fsname)),
      result_{.node = std::move(node)} {}

void RankWork::take(const Announcement& step) {
  probe_.seconds = step.seconds;
  deadline_ = after(step.limitSeconds);
  graceSeconds_ = step.limitSeconds - step.seconds;
  switch (step.step) {
    case Step::kDisks:
      return probeDisks();
    case Step::kLinks:
      probeLinks();
      return prepareNetwork();
    case Step::kNetwork:
      return probeNetwork();
    case Step::kWrite:
      return probeWrite();
    case Step::kRead:
      return probeRead();
    default:
      return probeSmallFiles(step.step);
  }
}

template <typename Value>
std::optional<Value> RankWork::attempt(const std::string& subject, Instant deadline,
                                       std::function<Value(const Cancellation&)> work) {
  using Outcome = std::pair<std::optional<Value>, Failure>;
  const auto guarded = [work](const Cancellation& cancelled) -> Outcome {
    try {
      return {work(cancelled), {}};
    } catch (const Failure& failure) {
      return {std::nullopt, failure};
    }
  };
  auto outcome = computeUntil<Outcome>(deadline, [this] { team_.watch(); }, guarded);
  if (!outcome) outcome = {std::nullopt, {ETIMEDOUT, kHangText}};
  if (outcome->second && !subject.empty()) note(subject, outcome->second);
  return std::move(outcome->first);
}

// An old client is no fault of the file system.
void RankWork::note(const std::string& subject, const Failure& failure) {
  const Problem problem = failure.code == ENOTTY
                              ? Problem{0, "some figures are missing: " + failure.message}
                              : Problem{failure.code, subject + ": " + failure.message};
  if (result_.problems.size() < kProblemsMax &&
      std::ranges::count(result_.problems, problem.text, &Problem::text) == 0)
    result_.problems.push_back(problem);
}

std::string RankWork::nameOf(uint32_t ost) const {
  return targetLabel(fsname_, "OST", ost);
}

Instant RankWork::deadlineFor(double seconds) const {
  return std::min(deadline_, after(seconds + graceSeconds_ / 2));
}

bool RankWork::hasTimeFor(double seconds) const {
  return after(seconds + graceSeconds_ / 3) < deadline_;
}

void RankWork::probeDisks() {
  for (const auto& tasks : tasks_.diskGroups) {
    const auto group = std::make_shared<DiskGroup>();
    group->tasks = tasks;
    group->seconds = std::min(kDiskSecondsMax, probe_.seconds / tasks_.diskGroups.size());
    group->replySeconds = graceSeconds_ / 5;
    if (!hasTimeFor(group->seconds)) return;
    const auto outcomes = attempt<std::vector<DiskOutcome>>(
        "", deadlineFor(group->seconds), [group, directory = probe_.directory](auto& cancelled) {
          return measureDisks(*directory, *group, cancelled);
        });
    for (size_t i = 0; i < tasks.size(); ++i) {
      const Failure failure = outcomes              ? (*outcomes)[i].failure
                              : group->isWaiting[i] ? Failure(ETIMEDOUT, kHangText)
                                                    : Failure();
      if (failure) note(nameOf(tasks[i].ost), failure);
      if (failure) failedOsts_.insert(tasks[i].ost);
      if (outcomes && !failure) result_.disks.push_back((*outcomes)[i].result);
    }
  }
}

void RankWork::probeLinks() {
  for (const OstTask& task : tasks_.links) {
    const double seconds = std::min(kLinkSecondsMax, 0.8 * probe_.seconds / tasks_.links.size());
    if (!hasTimeFor(seconds)) return;
    if (failedOsts_.contains(task.ost)) continue;
    const auto measure = [task, seconds, directory = probe_.directory,
                          replySeconds = graceSeconds_ / 5](const Cancellation& cancelled) {
      if (isOwnAddress(task.address)) return LinkResult{task.ost, true};
      const auto files = makeLinkFiles(*directory, {task.ost}, kLinkFiles, replySeconds, cancelled);
      const double roundTripUs = measureRoundTripUs(files[0], seconds / 5, cancelled);
      return LinkResult{task.ost, false, measureLinks(files, seconds, cancelled).rate(),
                        roundTripUs};
    };
    const auto link =
        attempt<LinkResult>("the link to " + nameOf(task.ost), deadlineFor(seconds), measure);
    if (link)
      result_.links.push_back(*link);
    else
      failedOsts_.insert(task.ost);
  }
}

void RankWork::prepareNetwork() {
  using Prepared = std::pair<std::vector<LinkResult>, Files>;
  auto tasks = tasks_.network;
  std::erase_if(tasks, [this](const OstTask& task) { return failedOsts_.contains(task.ost); });
  const auto prepare = [tasks, directory = probe_.directory,
                        replySeconds = graceSeconds_ / 5](const Cancellation& cancelled) {
    Prepared prepared;
    std::vector<uint32_t> remote;
    for (const OstTask& task : tasks) {
      prepared.first.push_back({task.ost, isOwnAddress(task.address)});
      if (!prepared.first.back().isLocal) remote.push_back(task.ost);
    }
    if (!remote.empty())
      prepared.second = std::make_shared<std::vector<ScratchFile>>(
          makeLinkFiles(*directory, remote, kNetworkFiles, replySeconds, cancelled));
    return prepared;
  };
  const auto prepared = attempt<Prepared>(kindOf(Step::kNetwork).name, deadline_, prepare);
  if (!prepared) return;
  result_.links.insert(result_.links.end(), prepared->first.begin(), prepared->first.end());
  networkFiles_ = prepared->second;
}

void RankWork::probeNetwork() {
  if (!networkFiles_) return;
  const auto measure = [files = std::move(networkFiles_), seconds = probe_.seconds](auto& stop) {
    return measureLinks(*files, seconds, stop);
  };
  result_.network =
      attempt<Amount>(kindOf(Step::kNetwork).name, deadline_, measure).value_or(Amount());
}

// Each step also prepares the next, so that all ranks start to measure at the same time.
void RankWork::probeWrite() {
  const auto files = std::make_shared<std::vector<ScratchFile>>();
  const auto written = attempt<StreamResult>(
      kindOf(Step::kWrite).name, deadline_,
      [files, probe = probe_](auto& cancelled) { return writeStreams(probe, *files, cancelled); });
  hasWriteHung_ = !written && Clock::now() >= deadline_;
  if (!written) return;
  result_.write = *written;
  const auto coldness =
      attempt<Coldness>(kindOf(Step::kRead).name, deadline_,
                        [files](auto& cancelled) { return evictFromServers(*files, cancelled); });
  if (!coldness) return;
  whyWarm_ = coldness->whyWarm;
  streamFiles_ = files;
}

// The files stay until the end, because freeing them would keep the disks busy.
void RankWork::probeRead() {
  if (!streamFiles_) return;
  const auto measure = [files = streamFiles_, probe = probe_](const Cancellation& cancelled) {
    return readStreams(probe, *files, cancelled);
  };
  result_.read =
      attempt<StreamResult>(kindOf(Step::kRead).name, deadline_, measure).value_or(StreamResult());
  result_.read.whyWarm = whyWarm_;
}

// A small file has a name, which cannot be removed while its fsync hangs.
void RankWork::probeSmallFiles(Step step) {
  if (hasWriteHung_) return;
  const auto count = static_cast<uint64_t>(result_.create.count);
  const auto measure = [step, count, probe = probe_](const Cancellation& cancelled) {
    if (step == Step::kCreate) return createSmallFiles(probe, cancelled);
    if (step == Step::kStat) return statSmallFiles(probe, count, cancelled);
    if (step == Step::kReadSmall) return readSmallFiles(probe, count, cancelled);
    removeSmallFiles(probe, count, cancelled);
    return Amount();
  };
  if ((step != Step::kCreate && count == 0) || (step == Step::kStat && !areSmallFilesCold_)) return;
  // Rank 0 removes what the last step leaves.
  const std::string subject = step == Step::kFinish ? "" : kindOf(step).name;
  const Amount amount = attempt<Amount>(subject, deadline_, measure).value_or(Amount());
  if (step == Step::kStat) result_.stat = amount;
  if (step == Step::kReadSmall) result_.readSmall = amount;
  if (step != Step::kCreate || amount.count == 0) return;
  result_.create = amount;
  const auto forget = [probe = probe_](const Cancellation& cancelled) {
    if (!forgetSmallFiles(probe, cancelled)) throw Failure(ENOTTY, kClientTooOld);
    return true;
  };
  areSmallFilesCold_ = attempt<bool>(kindOf(Step::kStat).name, deadline_, forget).has_value();
}

}  // namespace trainfs::tfs::bench
