// Counts a mount's requests by job, and reports them to MDT0, from a thread that sleeps while the
// mount is idle. The replies bring this mount's shares of the limits. Thread-safe.
// docs/design/activity.md.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "activity/records.h"
#include "client/activity/callers.h"
#include "client/activity/limiter.h"
#include "client/activity/loss_reporter.h"
#include "client/activity/reread_sampler.h"
#include "client/base/alarms.h"
#include "client/base/statistics.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

class DiskCache;

class ActivityMeter {
 public:
  using Clock = std::chrono::steady_clock;

  ActivityMeter(MdsClient& mds, Inodes& inodes, Statistics& statistics, std::string node);

  // Call before the client starts. `facts` returns further `host` lines.
  struct Hooks {
    std::function<std::string()> facts = [] { return std::string(); };
    std::function<void()> eased = [] {};  // see Limiter
  };
  void setHooks(Hooks hooks) { hooks_ = std::move(hooks); }
  void setDiskCache(const DiskCache* cache) { diskCache_ = cache; }
  void mapChanged(const ClusterMap& map);

  Callers& callers() { return callers_; }
  Limiter& limiter() { return limiter_; }
  LossReporter& losses() { return losses_; }
  void count(Caller& caller, const CallEvent& event);
  // For a large file whose inode may be dropped before the next report, as when the library closes
  // it. The caller does not hold the inode's mutex.
  void rememberLayout(Inode& inode);

  // Sends what has been counted, unless a report is in flight. It does not wait for the reply.
  void flush();
  void stop() { timer_.stop(); }

 private:
  static constexpr size_t kPendingJobsMax = 1024;

  void schedule(bool atOnce);
  void setTimer() REQUIRES(mutex_);
  void step();
  void report();
  activity::Usage takeMountCounters();
  void collect(activity::Report& report);
  void takeJobs(activity::Report& report);
  void takeOsts(activity::Report& report);
  void describeFile(activity::FileUse& file);
  std::string facts(Clock::time_point now);
  void send(activity::Report report);
  void replied(const activity::Report& report, const Result<activity::Reply>& reply,
               std::chrono::system_clock::time_point sentAt);

  MdsClient& mds_;
  Inodes& inodes_;
  Statistics& statistics_;
  Hooks hooks_;
  std::atomic<const DiskCache*> diskCache_ = nullptr;
  Callers callers_;
  Limiter limiter_;
  RereadSampler rereads_;
  LossReporter losses_{mds_, statistics_};

  std::atomic<bool> isScheduled_ = false;
  Mutex mutex_;
  bool isUrgent_ GUARDED_BY(mutex_) = false, isInFlight_ GUARDED_BY(mutex_) = false;
  std::chrono::milliseconds interval_ GUARDED_BY(mutex_){1000};
  Clock::time_point due_ GUARDED_BY(mutex_), silentUntil_ GUARDED_BY(mutex_);
  int64_t clockAheadMs_ GUARDED_BY(mutex_) = 0;                   // of the MDS's, at least
  std::vector<activity::FileUse> remembered_ GUARDED_BY(mutex_);  // without counters; oldest first

  // Under reportMutex_, which comes before mutex_.
  std::mutex reportMutex_;
  uint64_t lastNumber_;
  activity::Usage mountCounters_;  // at the last report
  std::map<activity::JobKey, activity::JobUse> pendingJobs_;
  OstUsage::ByOst pendingOsts_;
  Clock::time_point factsAt_;

  Alarms timer_{"activity", [this] { step(); }};  // last: it uses what is above
};

}  // namespace trainfs::client
