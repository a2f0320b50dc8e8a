#include "client/activity/activity_meter.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <thread>
#include <utility>

#include "activity/wire.h"
#include "client/activity/job_lookup.h"
#include "client/cache/read_view.h"
#include "client/disk_cache/disk_cache.h"
#include "client/mds/mds_question.h"
#include "process/host_counters.h"
#include "striping/layout.h"
#include "trainfs/base/clock_skew.h"
#include "trainfs/base/jitter.h"

namespace trainfs::client {
namespace {

constexpr std::chrono::milliseconds kUrgentSpacing{50}, kFactsSpacing{900};
constexpr std::chrono::milliseconds kReportIntervalMin{1000}, kReportIntervalMax{600'000};
constexpr std::chrono::seconds kSilenceAfterOldMds{60};
constexpr std::chrono::hours kWorkingSetAge{6};
constexpr size_t kFilesPerReportMax = 64;

// Gives each job a part of the mount's counters, in proportion to its weight.
template <typename Weight>
void divideAmongJobs(std::vector<activity::JobUse>& jobs, const activity::Usage& mount,
                     std::initializer_list<activity::Counter> counters, const Weight& weightOf) {
  uint64_t all = 0;
  for (const auto& job : jobs) all += weightOf(job.usage);
  for (auto& job : jobs) {
    const double share = activity::ratio(weightOf(job.usage), all);
    for (const auto counter : counters)
      job.usage[counter] = std::llround(share * static_cast<double>(mount[counter]));
  }
}

activity::FileShape shapeOfFile(const Layout& layout, uint64_t sizeBytes) {
  activity::FileShape shape;
  uint64_t mostBytes = 0;
  for (const Component& component : layout.components) {
    if (!component.instantiated()) continue;
    shape.stripeBytes = component.stripeBytes;
    shape.pool = component.pool;
    if (component.startBytes >= sizeBytes) continue;
    const uint64_t bytes = std::min(component.endBytes, sizeBytes) - component.startBytes;
    const uint64_t stripes =
        std::min<uint64_t>(component.chains.size(), ((bytes - 1) / component.stripeBytes) + 1);
    if (bytes / stripes <= mostBytes) continue;
    mostBytes = bytes / stripes;
    shape.stripes = stripes;
    shape.chain = component.chains.front();
  }
  return shape;
}

// A file that is read to its end is judged by its last component, which holds most of it.
void describeLayout(Inode& inode, uint64_t lastEnd, activity::FileUse& file) {
  const auto [sizeBytes, layout] = ReadView(inode).sizeAndLayout();
  if (!layout) return;
  file.sizeBytes = std::max(sizeBytes, lastEnd);
  file.shape = shapeOfFile(*layout, file.sizeBytes);
  const auto index = striping::componentAt(*layout, std::max<uint64_t>(file.sizeBytes, 1) - 1);
  if (!index) return;
  const auto& chains = layout->components[*index].chains;
  file.stripes = chains.size();
  if (!chains.empty()) file.chain = chains.front();
}

void mergeJob(activity::JobUse& into, const activity::JobUse& more) {
  into.usage += more.usage;
  for (const auto& file : more.files) {
    const auto known = std::ranges::find(into.files, file.inode, &activity::FileUse::inode);
    if (known != into.files.end()) known->threads += file.threads;
    activity::addFile(into.files, file);
  }
  if (into.files.size() > 4 * activity::kFilesPerJobMax)
    activity::keepSlowest(into.files, 2 * activity::kFilesPerJobMax);
}

}  // namespace

// The random phase spreads the reports of mounts that start together. The numbers of a successor
// differ from those of this process.
ActivityMeter::ActivityMeter(MdsClient& mds, Inodes& inodes, Statistics& statistics,
                             std::string node)
    : mds_(mds),
      inodes_(inodes),
      statistics_(statistics),
      callers_(lookUpJob),
      limiter_(std::move(node), {[this] { schedule(true); }, [this] { hooks_.eased(); }}),
      due_(Clock::now() + std::chrono::microseconds(randomDelay(0 * kj::SECONDS, 1 * kj::SECONDS) /
                                                    kj::MICROSECONDS)),
      lastNumber_(Clock::now().time_since_epoch().count()) {}

void ActivityMeter::mapChanged(const ClusterMap& map) {
  // An update has no configuration unless that has changed.
  if (map.mdt == 0 && map.config.version != 0) limiter_.setRules(activity::limitRules(map.config));
}

void ActivityMeter::count(Caller& caller, const CallEvent& event) {
  caller.count(event);
  // Of all caches, only the one on disk serves O_DIRECT.
  if (event.kind == CallEvent::Kind::kRead && (!event.isDirect || diskCache_ != nullptr))
    rereads_.read(event.file, {event.offsetBytes, event.bytes}, event.ended);
  if (!isScheduled_.load(std::memory_order_relaxed)) schedule(false);
}

// ---- when to report ----

void ActivityMeter::schedule(bool atOnce) {
  const MutexLock lock(mutex_);
  isScheduled_ = true;
  isUrgent_ |= atOnce;
  setTimer();
}

// Reports keep their phase, so that a tool that samples at a multiple of the interval sees the same
// number of them each time.
void ActivityMeter::setTimer() {
  if (!isScheduled_ || isInFlight_) return;
  const auto now = Clock::now();
  if (due_ <= now) due_ += ((now - due_) / interval_ + 1) * interval_;
  timer_.stepWithin(isUrgent_ ? Clock::duration() : due_ - now);
}

void ActivityMeter::step() {
  MutexLock lock(mutex_);
  if (!isScheduled_ || isInFlight_) return;
  const bool wasUrgent = std::exchange(isUrgent_, false);
  isScheduled_ = wasUrgent;
  lock.unlock();
  report();
  if (wasUrgent) std::this_thread::sleep_for(kUrgentSpacing);
  lock.lock();
  setTimer();
}

void ActivityMeter::flush() {
  losses_.flush();
  if (isScheduled_) report();
}

void ActivityMeter::report() {
  const std::lock_guard reporting(reportMutex_);
  const auto now = Clock::now();
  MutexLock lock(mutex_);
  if (isInFlight_) {
    isScheduled_ = true;
    return;
  }
  const bool isSilent = now < silentUntil_;
  isInFlight_ = !isSilent;
  lock.unlock();
  activity::Report report{.number = ++lastNumber_, .demands = limiter_.takeDemands(now)};
  collect(report);
  takeJobs(report);
  takeOsts(report);
  if (isSilent) return;
  report.facts = facts(now);
  // Requests that wait for a limit must keep their share.
  if (!pendingJobs_.empty() || !pendingOsts_.empty() || !report.demands.empty()) schedule(false);
  send(std::move(report));
}

// ---- what to report ----

activity::Usage ActivityMeter::takeMountCounters() {
  using namespace activity;
  Usage now;
  now[kMemoryHitBytes] = statistics_.memoryCacheHitBytes;
  if (const DiskCache* cache = diskCache_) now[kDiskHitBytes] = cache->counters().hitBytes;
  now[kPrefetchHitBytes] = statistics_.bytesFoundAhead;
  now[kNodeBytes] = statistics_.bytesNodeLocal;
  now[kRackBytes] = statistics_.bytesRackLocal;
  now[kRemoteBytes] = statistics_.bytesRemote;
  now[kRereadBytes] = rereads_.rereadBytes();
  now[kMdsRequests] = statistics_.mdsQuestions.count + statistics_.mdsChanges.count;
  now[kMdsTime] =
      (statistics_.mdsQuestions.nanoseconds + statistics_.mdsChanges.nanoseconds) / 1000;
  return now.since(std::exchange(mountCounters_, now));
}

// Prefetching and the caches work for the mount as a whole, so jobs get their part by proportion.
void ActivityMeter::collect(activity::Report& report) {
  using namespace activity;
  std::map<JobKey, JobUse> byKey;
  callers_.collect([&](const JobUse& use) {
    JobUse& job = byKey[use.key];
    job.key = use.key;
    ++job.threads;
    mergeJob(job, use);
    report.usage += use.usage;
  });
  std::vector<JobUse> jobs;
  for (auto& [key, job] : byKey) jobs.push_back(std::move(job));
  const Usage mount = takeMountCounters();
  report.usage += mount;
  divideAmongJobs(jobs, mount,
                  {kMemoryHitBytes, kDiskHitBytes, kPrefetchHitBytes, kNodeBytes, kRackBytes,
                   kRemoteBytes, kRereadBytes},
                  [](const Usage& usage) { return usage[kReadBytes]; });
  divideAmongJobs(jobs, mount, {kMdsRequests, kMdsTime},
                  [](const Usage& usage) { return usage[kMetadataOps] + usage[kSyncs]; });
  for (auto& job : jobs) {
    if (job.usage[kReadBytes] != 0) job.usage[kMountReadBytes] = report.usage[kReadBytes];
    if (pendingJobs_.size() >= kPendingJobsMax && !pendingJobs_.contains(job.key))
      job.key = {kUnknownJob, pendingJobs_.size() < 2 * kPendingJobsMax ? job.key.uid : 0};
    JobUse& pending = pendingJobs_[job.key];
    pending.key = job.key;
    pending.threads = std::max(pending.threads, job.threads);
    mergeJob(pending, job);
  }
}

// Rows that do not fit into a report wait for the next one, and grow until it is their turn.
void ActivityMeter::takeJobs(activity::Report& report) {
  for (auto& [key, job] : std::exchange(pendingJobs_, {})) report.jobs.push_back(std::move(job));
  std::ranges::sort(report.jobs, std::greater{},
                    [](const auto& job) { return job.usage[activity::kBlockedTime]; });
  for (; report.jobs.size() > activity::kJobsPerReportMax; report.jobs.pop_back())
    pendingJobs_.emplace(report.jobs.back().key, report.jobs.back());
  size_t filesLeft = kFilesPerReportMax;
  for (auto& job : report.jobs) {
    activity::keepSlowest(job.files, std::min(filesLeft, activity::kFilesPerJobMax));
    filesLeft -= job.files.size();
    for (auto& file : job.files) describeFile(file);
  }
}

void ActivityMeter::takeOsts(activity::Report& report) {
  using namespace activity;
  for (const auto& [index, usage] : statistics_.byOst.take()) {
    pendingOsts_[index] += usage;
    for (const Counter each :
         {kOstRequests, kOstBytes, kQueueTime, kWireTime, kServerTime, kDiskTime})
      report.usage[each] += usage[each];
  }
  for (const auto& [index, usage] : pendingOsts_) report.osts.push_back({index, usage});
  std::ranges::sort(report.osts, std::greater{},
                    [](const OstUse& ost) { return ost.usage.microseconds(); });
  if (report.osts.size() > kOstsPerReportMax) report.osts.resize(kOstsPerReportMax);
  for (const auto& ost : report.osts) pendingOsts_.erase(ost.index);
}

void ActivityMeter::rememberLayout(Inode& inode) {
  activity::FileUse file{.inode = inode.id};
  describeLayout(inode, 0, file);
  if (file.sizeBytes < activity::kRestripeBytesMin) return;
  const MutexLock lock(mutex_);
  std::erase_if(remembered_, [&](const auto& each) { return each.inode == file.inode; });
  if (remembered_.size() >= kFilesPerReportMax) remembered_.erase(remembered_.begin());
  remembered_.push_back(std::move(file));
}

void ActivityMeter::describeFile(activity::FileUse& file) {
  const uint64_t lastEnd = std::exchange(file.sizeBytes, 0);
  if (const auto inode = inodes_.find(file.inode)) describeLayout(*inode, lastEnd, file);
  if (file.sizeBytes != 0) return;
  const MutexLock lock(mutex_);
  const auto known = std::ranges::find(remembered_, file.inode, &activity::FileUse::inode);
  if (known != remembered_.end()) file.add(*known);
}

std::string ActivityMeter::facts(Clock::time_point now) {
  if (now - factsAt_ < kFactsSpacing) {
    schedule(false);  // If the mount becomes idle now, no other report would carry them.
    return {};
  }
  factsAt_ = now;
  std::string text = hooks_.facts();
  appendHostValue(text, "memory_cache.bytes", statistics_.memoryCacheBytes);
  appendHostValue(text, "memory_cache.limit_bytes", statistics_.memoryCacheLimitBytes);
  appendHostValue(text, "memory_cache.reclaimed_bytes", statistics_.memoryCacheReclaimedBytes);
  if (const DiskCache* cache = diskCache_) {
    const auto figures = cache->figures();
    appendHostValue(text, "disk_cache.bytes", figures.used.bytes);
    appendHostValue(text, "disk_cache.limit_bytes", figures.limitBytes);
  }
  appendHostValue(text, "working_set_bytes", rereads_.workingSetBytes(now - kWorkingSetAge, now));
  MutexLock lock(mutex_);
  const int64_t ahead = clockAheadMs_;
  lock.unlock();
  appendHostValue(text, ahead < 0 ? "clock_behind_ms" : "clock_ahead_ms", std::abs(ahead));
  return text + readHostCounters();
}

// ---- the request ----

void ActivityMeter::send(activity::Report report) {
  const auto shared = std::make_shared<const activity::Report>(std::move(report));
  const auto sentAt = std::chrono::system_clock::now();
  auto call = makeQuestion<activity::Reply>(
      MdsCallKind::kOther,
      [shared](rpc::Session::Client& session) {
        auto request = session.reportActivityRequest();
        activity::encode(*shared, request.getReport());
        return request.send();
      },
      [](const auto& response) { return activity::decodeReply(response.getReply()); },
      [this, shared, sentAt](Result<activity::Reply> reply) { replied(*shared, reply, sentAt); });
  call->waits = true;  // it takes no slot from a caller, and is not among the statistics
  call->keepsIdle = true;
  mds_.call(std::move(call));
}

void ActivityMeter::replied(const activity::Report& report, const Result<activity::Reply>& reply,
                            std::chrono::system_clock::time_point sentAt) {
  if (reply) limiter_.setShares(report.demands, reply->shares, Clock::now());
  const MutexLock lock(mutex_);
  isInFlight_ = false;
  if (reply.errnoOrZero() == EOPNOTSUPP) silentUntil_ = Clock::now() + kSilenceAfterOldMds;
  if (!reply) return setTimer();
  const std::chrono::milliseconds interval =
      std::clamp(std::chrono::milliseconds(reply->intervalMilliseconds), kReportIntervalMin,
                 kReportIntervalMax);
  if (std::exchange(interval_, interval) < interval)
    due_ += std::chrono::milliseconds(
        randomDelay(0 * kj::SECONDS, interval.count() * kj::MILLISECONDS) / kj::MILLISECONDS);
  const int64_t ahead =
      -remoteClockAheadMs(reply->clockMilliseconds, sentAt, std::chrono::system_clock::now());
  if (std::abs(std::exchange(clockAheadMs_, ahead) - ahead) >= 500) isScheduled_ = true;
  setTimer();
}

}  // namespace trainfs::client
