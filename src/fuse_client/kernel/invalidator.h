// Makes the kernel forget what it caches of this mount. A thread of its own, because a notification
// may wait for requests in flight, which no thread that answers requests may do.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <unordered_set>

#include "client/base/statistics.h"
#include "client/cache/inodes.h"
#include "client/upper_cache.h"
#include "fuse_client/kernel/name_leases.h"
#include "fuse_client/kernel/page_invalidator.h"

struct fuse_session;

namespace trainfs::client {

class Invalidator final : public UpperCache {
 public:
  Invalidator(Inodes& inodes, Statistics& statistics);
  ~Invalidator() override;

  // From then on there is a kernel to talk to. Before, invalidation has nothing to do. nullptr: no
  // more.
  void setSession(fuse_session* session);
  // For PageInvalidator::Kernel::hasQueuedRequests. It is called until setSession(nullptr).
  void setQueueProbe(std::function<bool()> probe);
  NameLeases& leases() { return leases_; }
  PageInvalidator& pages() { return pages_; }
  // No invalidation of names or attributes is waiting or running.
  bool isIdle();

  // Makes the kernel drop all its directory entries, which detaches the mounts on top of them.
  // Before Linux 6.16 it has no effect. Call it before the mount serves.
  void dropInheritedNames();
  // What the kernel keeps of the inode's ACLs, and what it is being told of them right now: an
  // answer that leaves afterwards serves who asked, and nobody else. At once, from any thread.
  void invalidateAcls(InodeId inode) override;
  // Runs `done` afterwards.
  void invalidate(Inodes::Stale stale, std::function<void()> done) override;
  void extend(InodeId inode, uint64_t sizeBytes, std::function<void()> done) override;
  // Some time soon.
  void invalidatePagesLater(InodeId inode) override;
  // Names, attributes and pages of all inodes; then runs `done`.
  void invalidateAll(std::function<void()> done) override;

 private:
  struct Job {
    Inodes::Stale stale;
    bool all = false;
    std::function<void()> done;
  };
  void add(Job job);
  void run();
  void invalidate(fuse_session* session, std::deque<Job>& jobs);
  void invalidateAttributesNow(fuse_session* session, InodeId inode);
  void finish(Job job);
  void dropPages(InodeId inode, FileRange range);
  void raiseSize(InodeId inode, uint64_t sizeBytes);
  std::function<bool()> probeIfKernelIsOld();

  const std::chrono::steady_clock::time_point startedAt_ = std::chrono::steady_clock::now();
  Inodes& inodes_;
  Statistics& statistics_;
  NameLeases leases_{{progressOf, [this](InodeId id) { return inodes_.lookupsOf(id); }}};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Job> jobs_;
  std::unordered_set<InodeId> stalePages_;
  std::atomic<fuse_session*> session_{nullptr};  // changed under the mutex
  std::function<bool()> queueProbe_;
  bool busy_ = false, stopping_ = false;
  PageInvalidator pages_{{[this](InodeId id, FileRange range) { dropPages(id, range); },
                          [this](InodeId id, uint64_t sizeBytes) { raiseSize(id, sizeBytes); },
                          probeIfKernelIsOld()}};
  std::thread thread_;
};

}  // namespace trainfs::client
