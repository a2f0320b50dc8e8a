// Lets the kernel cache directory entries for a short time, and treats that timeout as a lease: a
// recall waits until it has expired. The kernel revalidates an expired entry instead of dropping
// it, so mounts on top of it stay. This needs no notification and no directory lock, and works on
// every kernel. Thread-safe.
//
// The kernel starts the timeout when the caller next runs, which can be long after the reply. So a
// lease starts to expire only when the caller is known to have applied the reply: it has sent
// another request, or /proc shows that it has moved on. docs/design/fuse.md has the reasoning.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <thread>
#include <unordered_map>
#include <vector>

#include "client/cache/entry_names.h"
#include "client/cache/entry_table.h"
#include "client/cache/inode.h"
#include "fuse_client/kernel/thread_progress.h"
#include "trainfs/types.h"

namespace trainfs::client {

class NameLeases {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kDurationMin{10};  // the longest jiffy
  static constexpr std::chrono::milliseconds kDurationMax{1000};
  // For listings, and for entries other than subdirectories. Other clients remove these more often.
  static constexpr std::chrono::milliseconds kShortDurationMax{250};
  static constexpr size_t kLeasesMax = 64 * 1024;
  static constexpr size_t kListedPerLease = 32;  // names of a listing that count as one lease

  struct Probes {
    std::function<ThreadProgress(int thread)> progress;
    std::function<uint64_t(InodeId)> lookups;  // the kernel's references to the inode
  };
  struct Lease;
  using LeasePtr = std::shared_ptr<Lease>;

  explicit NameLeases(Probes probes);
  ~NameLeases();
  NameLeases(const NameLeases&) = delete;
  NameLeases& operator=(const NameLeases&) = delete;

  void start();
  // The kernel is gone: ends all leases, and runs all that waits before it returns.
  void stop();
  bool isOn() const { return on_; }
  // Grants no further leases while it is set.
  void withhold(bool withheld) { withheld_ = withheld; }

  // The duration for an entry whose directory has not changed for `quiet`, or zero. Waiting for
  // leases thus adds only a fraction to the time between the mutations of a directory.
  static Clock::duration durationAfter(Clock::duration quiet, Clock::duration most = kDurationMax);
  // Notes a lookup. True if a short lease on the previous one would have saved it.
  bool isRepeated(InodeId inode);
  // At most the time since an entry of the directory was last recalled.
  Clock::duration sinceRecall(InodeId directory) const;

  // Call before the reply, and check afterwards that the entry is still delegated: either that
  // check sees a recall, or the recall sees the lease. Returns null if there can be no lease.
  LeasePtr grant(EntryName entry, InodeId inode, int caller, Clock::duration duration);
  // The same for one reply to READDIRPLUS through the open directory `handle`. The lease covers all
  // entries until delivered() says which ones it has.
  LeasePtr grantListing(InodeId directory, const void* handle, int caller,
                        Clock::duration duration);
  using NameKey = size_t;
  static NameKey keyOf(std::string_view name) { return std::hash<std::string_view>{}(name); }
  // One of these must follow: the reply was written to the kernel, or it does not carry the lease.
  void delivered(const LeasePtr& lease, std::vector<NameKey> listed = {});
  void cancel(const LeasePtr& lease);
  // The thread has sent a request that it can only send after it has applied earlier replies.
  void callerReturned(int caller);
  void listingClosed(const void* handle);  // which proves the same for its listings
  // The kernel moves an entry's timeout along with a rename.
  void moved(EntryName from, EntryName to);

  // These run `done` once the present leases have expired: at once, or on this object's thread. An
  // empty name means all entries of the directory.
  void afterExpiry(const std::vector<StaleName>& names, std::function<void()> done);
  void afterAllExpired(std::function<void()> done);
  bool isAnyValid() const;

  // Runs `work` on this object's thread, which never blocks in the kernel's FUSE code.
  void post(std::function<void()> work);

 private:
  static constexpr size_t kSlots = 4096;  // inodes share them, which only results in fewer leases

  struct Held {
    LeasePtr lease;
    std::optional<NameKey> name;  // none: the names of the lease's listing
    bool covers(NameKey key) const;
    size_t weight() const;  // against kLeasesMax
  };
  struct Waiter {
    std::vector<LeasePtr> leases;
    std::function<void()> done;
  };

  static size_t slotOf(InodeId inode);
  std::atomic<uint32_t>& unconfirmedOf(int caller) {
    return unconfirmedCounts_.at(static_cast<size_t>(caller) % kSlots);
  }
  LeasePtr add(InodeId directory, Held held);
  void run();
  void wait(std::unique_lock<std::mutex>& lock, Waiter waiter);
  void probeCallers(std::unique_lock<std::mutex>& lock);
  bool hasApplied(Lease& lease) const;
  // These need mutex_.
  void startExpiry(Lease& lease);
  std::vector<std::function<void()>> takeReady();
  void dropExpired();

  const Probes probes_;
  const Clock::duration jiffy_;
  std::atomic<bool> on_{false}, withheld_{false};
  std::atomic<bool> anyUnconfirmed_{false};
  // The last lookup in each slot: a tag of the inode, and the low bits of a time in milliseconds.
  std::array<std::atomic<uint64_t>, kSlots> lookedUp_{};
  // These three change under the mutex. Most lookups and opens only read them.
  std::array<std::atomic<uint32_t>, kSlots> unconfirmedCounts_{};    // by caller
  std::array<std::atomic<Clock::time_point>, kSlots> recalledAt_{};  // by directory
  std::atomic<size_t> count_{0};                                     // the weights of the leases
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::unordered_map<InodeId, std::vector<Held>> leases_;  // by directory
  std::unordered_map<int, LeasePtr> unconfirmed_;          // by caller
  std::vector<Waiter> waiters_;                            // one per recall or request in flight
  bool stopping_ = false;
  std::mutex runningMutex_;  // held while the thread runs what has waited
  std::thread thread_;
};

}  // namespace trainfs::client
