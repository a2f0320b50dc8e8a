#include "fuse_client/kernel/name_leases.h"

#include <pthread.h>

#include <algorithm>
#include <ctime>
#include <utility>

namespace trainfs::client {

struct NameLeases::Lease {
  InodeId inode = kNoInode;      // of a lookup
  const void* handle = nullptr;  // of a listing
  std::vector<NameKey> listed = {};
  int caller = 0;
  Clock::duration duration{};
  std::optional<Clock::time_point> deliveredAt = {};
  Clock::time_point expiresAt = Clock::time_point::max();  // until the caller has applied it
  std::optional<std::chrono::nanoseconds> cpuTime = {};    // at the first probe; the thread's own
};

namespace {

constexpr std::chrono::milliseconds kLeasePollWaiting{5};
constexpr std::chrono::milliseconds kLeasePollIdle{50};
// Most callers send their next request before this, and need no probe.
constexpr std::chrono::milliseconds kProbeAfter{5};
// By then a FORGET that the kernel sent before the lookup has been processed.
constexpr std::chrono::milliseconds kForgetsArriveWithin{250};
// Allocating an inode takes less than this. Without a limit, a caller that has long applied the
// reply and then spins or blocks would hold up a recall until the client is evicted.
constexpr std::chrono::seconds kInodeAllocatedWithin{10};
// Applying a reply takes microseconds.
constexpr std::chrono::milliseconds kCpuTimeToApply{2};
// The kernel rounds the timeout up, and accepts the entry throughout its last jiffy.
constexpr int kExtraJiffies = 3;

NameLeases::Clock::duration durationOf(const timespec& time) {
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

NameLeases::Clock::duration lengthOfJiffy() {
  timespec resolution{};
  clock_getres(CLOCK_MONOTONIC_COARSE, &resolution);
  return durationOf(resolution);
}

// The kernel's timeouts count jiffies. This clock advances with them, also when ticks are late.
NameLeases::Clock::time_point jiffiesNow() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  return NameLeases::Clock::time_point(durationOf(now));
}

}  // namespace

bool NameLeases::Held::covers(NameKey key) const {
  if (name) return *name == key;
  return !lease->deliveredAt || std::ranges::find(lease->listed, key) != lease->listed.end();
}

size_t NameLeases::Held::weight() const {
  return 1 + (name ? 0 : lease->listed.size() / kListedPerLease);
}

NameLeases::NameLeases(Probes probes) : probes_(std::move(probes)), jiffy_(lengthOfJiffy()) {}

NameLeases::~NameLeases() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void NameLeases::start() {
  thread_ = std::thread([this] { run(); });
  on_ = true;
}

// The thread stays, because the kernel cancels the io_uring replies of a thread that exits.
void NameLeases::stop() {
  std::vector<Waiter> waiters;
  {
    std::lock_guard lock(mutex_);
    on_ = false;
    leases_.clear();
    count_ = 0;
    unconfirmed_.clear();
    waiters.swap(waiters_);
  }
  std::lock_guard running(runningMutex_);
  for (auto& waiter : waiters) waiter.done();
}

NameLeases::Clock::duration NameLeases::durationAfter(Clock::duration quiet, Clock::duration most) {
  constexpr int kShare = 4;
  const auto duration = std::min(quiet / kShare, most);
  return duration < kDurationMin ? Clock::duration::zero() : duration;
}

size_t NameLeases::slotOf(InodeId inode) {
  constexpr int kWeakBits = 32;  // the low bits of a multiplicative hash
  return (std::hash<InodeId>{}(inode) >> kWeakBits) % kSlots;
}

bool NameLeases::isRepeated(InodeId inode) {
  constexpr int kTimeBits = 32;
  const auto now =
      static_cast<uint32_t>(jiffiesNow().time_since_epoch() / std::chrono::milliseconds(1));
  const uint64_t tag = static_cast<uint32_t>(inode.value);
  const uint64_t last =
      lookedUp_[slotOf(inode)].exchange(tag << kTimeBits | now, std::memory_order_relaxed);
  // Twice the duration, so that the lookup at the end of a lease renews it.
  const std::chrono::milliseconds age(now - static_cast<uint32_t>(last));
  return last >> kTimeBits == tag && age <= 2 * kShortDurationMax;
}

NameLeases::Clock::duration NameLeases::sinceRecall(InodeId directory) const {
  const Clock::time_point recalledAt = recalledAt_[slotOf(directory)];
  return Clock::now() - recalledAt;
}

NameLeases::LeasePtr NameLeases::grant(EntryName entry, InodeId inode, int caller,
                                       Clock::duration duration) {
  auto lease =
      std::make_shared<Lease>(Lease{.inode = inode, .caller = caller, .duration = duration});
  return add(entry.directory, {std::move(lease), keyOf(entry.name)});
}

NameLeases::LeasePtr NameLeases::grantListing(InodeId directory, const void* handle, int caller,
                                              Clock::duration duration) {
  auto lease =
      std::make_shared<Lease>(Lease{.handle = handle, .caller = caller, .duration = duration});
  return add(directory, {std::move(lease), std::nullopt});
}

NameLeases::LeasePtr NameLeases::add(InodeId directory, Held held) {
  auto lease = held.lease;
  // The kernel reports 0 for a thread outside the client's PID namespace.
  if (lease->caller == 0 || withheld_ || count_ >= kLeasesMax) return nullptr;
  std::lock_guard lock(mutex_);
  if (!on_ || count_ >= kLeasesMax || !unconfirmed_.emplace(lease->caller, lease).second)
    return nullptr;
  anyUnconfirmed_ = true;
  ++unconfirmedOf(lease->caller);
  leases_[directory].push_back(std::move(held));
  if (count_++ == 0) changed_.notify_all();
  return lease;
}

void NameLeases::delivered(const LeasePtr& lease, std::vector<NameKey> listed) {
  std::lock_guard lock(mutex_);
  count_ += listed.size() / kListedPerLease;
  lease->listed = std::move(listed);
  lease->deliveredAt = Clock::now();
}

void NameLeases::cancel(const LeasePtr& lease) {
  std::lock_guard lock(mutex_);
  startExpiry(*lease);
  lease->expiresAt = Clock::time_point::min();
}

void NameLeases::callerReturned(int caller) {
  if (unconfirmedOf(caller) == 0) return;
  std::lock_guard lock(mutex_);
  if (auto found = unconfirmed_.find(caller); found != unconfirmed_.end())
    startExpiry(*found->second);
}

void NameLeases::listingClosed(const void* handle) {
  if (!anyUnconfirmed_) return;
  std::lock_guard lock(mutex_);
  std::vector<LeasePtr> applied;
  for (const auto& [caller, lease] : unconfirmed_)
    if (lease->handle == handle) applied.push_back(lease);
  for (const auto& lease : applied) startExpiry(*lease);
}

void NameLeases::startExpiry(Lease& lease) {
  auto found = unconfirmed_.find(lease.caller);
  if (found == unconfirmed_.end() || found->second.get() != &lease) return;
  lease.expiresAt = Clock::now() + lease.duration + kExtraJiffies * jiffy_;
  unconfirmed_.erase(found);
  --unconfirmedOf(lease.caller);
  anyUnconfirmed_ = !unconfirmed_.empty();
}

void NameLeases::moved(EntryName from, EntryName to) {
  std::lock_guard lock(mutex_);
  auto source = leases_.find(from.directory);
  if (source == leases_.end()) return;
  const NameKey old = keyOf(from.name);
  const auto now = jiffiesNow();
  std::vector<LeasePtr> moving;
  // A listing stays, for its other names.
  count_ -= std::erase_if(source->second, [&](const Held& held) {
    if (held.lease->expiresAt > now && held.covers(old)) moving.push_back(held.lease);
    return held.name == old;
  });
  count_ += moving.size();
  for (auto& lease : moving) leases_[to.directory].push_back({std::move(lease), keyOf(to.name)});
}

// ---- waiting ----

void NameLeases::afterExpiry(const std::vector<StaleName>& names, std::function<void()> done) {
  Waiter waiter{{}, std::move(done)};
  std::unique_lock lock(mutex_);
  const auto now = jiffiesNow();
  for (const auto& stale : names) {
    recalledAt_[slotOf(stale.directory)] = now;
    auto found = leases_.find(stale.directory);
    if (found == leases_.end()) continue;
    const NameKey key = keyOf(stale.name);
    for (const auto& held : found->second)
      if (held.lease->expiresAt > now && (stale.name.empty() || held.covers(key)))
        waiter.leases.push_back(held.lease);
  }
  wait(lock, std::move(waiter));
}

void NameLeases::afterAllExpired(std::function<void()> done) {
  Waiter waiter{{}, std::move(done)};
  std::unique_lock lock(mutex_);
  for (const auto& [directory, leases] : leases_)
    for (const auto& held : leases) waiter.leases.push_back(held.lease);
  wait(lock, std::move(waiter));
}

void NameLeases::wait(std::unique_lock<std::mutex>& lock, Waiter waiter) {
  const auto now = jiffiesNow();
  std::erase_if(waiter.leases, [now](const LeasePtr& lease) { return lease->expiresAt <= now; });
  if (waiter.leases.empty()) {
    lock.unlock();
    return waiter.done();
  }
  waiters_.push_back(std::move(waiter));
  changed_.notify_all();
}

bool NameLeases::isAnyValid() const {
  const auto now = jiffiesNow();
  auto isValid = [now](const Held& held) { return held.lease->expiresAt > now; };
  std::lock_guard lock(mutex_);
  return std::ranges::any_of(leases_, [&](const auto& directory) {
    return std::ranges::any_of(directory.second, isValid);
  });
}

void NameLeases::post(std::function<void()> work) {
  std::unique_lock lock(mutex_);
  if (!on_) {
    lock.unlock();
    return work();
  }
  waiters_.push_back({{}, std::move(work)});
  changed_.notify_all();
}

// ---- the thread ----

void NameLeases::run() {
  pthread_setname_np(pthread_self(), "name-leases");
  auto droppedAt = Clock::now();
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    probeCallers(lock);
    if (Clock::now() - droppedAt >= kDurationMax) {
      dropExpired();
      droppedAt = Clock::now();
    }
    if (auto ready = takeReady(); !ready.empty()) {
      std::unique_lock running(runningMutex_);
      lock.unlock();
      for (auto& done : std::exchange(ready, {})) done();
      running.unlock();
      lock.lock();
    } else if (!waiters_.empty() || count_ != 0) {
      changed_.wait_for(lock, waiters_.empty() ? kLeasePollIdle : kLeasePollWaiting);
    } else if (!stopping_) {
      changed_.wait(lock);
    }
  }
}

void NameLeases::probeCallers(std::unique_lock<std::mutex>& lock) {
  std::vector<LeasePtr> due;
  const auto now = Clock::now();
  for (const auto& [caller, lease] : unconfirmed_)
    if (lease->deliveredAt && now - *lease->deliveredAt >= kProbeAfter) due.push_back(lease);
  if (due.empty()) return;
  lock.unlock();
  std::erase_if(due, [this](const LeasePtr& lease) { return !hasApplied(*lease); });
  lock.lock();
  for (const auto& lease : due) startExpiry(*lease);
}

// The reply has woken the caller, and it does not sleep interruptibly before it has applied it. If
// the kernel still has the inode from an earlier lookup, the caller does not block at all, and it
// needs next to no CPU time. Otherwise it allocates the inode, which can take long. So can any
// listing.
bool NameLeases::hasApplied(Lease& lease) const {
  using enum ThreadProgress::State;
  const auto waited = Clock::now() - *lease.deliveredAt;
  const uint64_t lookups = lease.handle != nullptr ? 1 : probes_.lookups(lease.inode);
  const auto progress = probes_.progress(lease.caller);
  if (lookups == 0 || progress.state == kGone || progress.state == kAsleep) return true;
  if (progress.state == kUnknown) return false;
  if (!lease.cpuTime) lease.cpuTime = progress.cpuTime;
  if (waited < kForgetsArriveWithin || (lookups == 1 && waited < kInodeAllocatedWithin))
    return false;
  return progress.state == kUninterruptible || progress.cpuTime - *lease.cpuTime >= kCpuTimeToApply;
}

std::vector<std::function<void()>> NameLeases::takeReady() {
  const auto now = jiffiesNow();
  std::vector<std::function<void()>> ready;
  for (auto& [leases, done] : waiters_) {
    while (!leases.empty() && leases.back()->expiresAt <= now) leases.pop_back();
    if (leases.empty()) ready.push_back(std::move(done));
  }
  std::erase_if(waiters_, [](const Waiter& waiter) { return waiter.leases.empty(); });
  return ready;
}

void NameLeases::dropExpired() {
  const auto now = jiffiesNow();
  count_ = 0;
  for (auto& [directory, leases] : leases_) {
    std::erase_if(leases, [now](const Held& held) { return held.lease->expiresAt <= now; });
    for (const auto& held : leases) count_ += held.weight();
  }
  std::erase_if(leases_, [](const auto& directory) { return directory.second.empty(); });
}

}  // namespace trainfs::client
