// Drops pages from the kernel's cache, and raises file sizes there. Both wait uninterruptibly for
// pages that a request has locked, and that request may be waiting for an OST that is down or for
// this very invalidation. So they run on a pool of threads. When a thread is blocked, the others go
// on with other files, and with the rest of that file (PageUse::detour). Thread-safe.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/base/alarms.h"
#include "client/base/striped_mutex.h"
#include "fuse_client/kernel/page_use.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class PageInvalidator {
 public:
  // Each thread beyond the first few is blocked by a different request. At the limit, work waits.
  static constexpr size_t kThreadsMax = 2048;

  struct Kernel {
    // The notifications, which may block.
    std::function<void(InodeId, FileRange)> invalidate;
    std::function<void(InodeId, uint64_t sizeBytes)> extend;  // takes effect before it can block
    // Whether it may have requests that the client has not read. Only for a kernel before Linux
    // 6.16, whose invalidations pass the pages of a write-back that it has only queued.
    std::function<bool()> hasQueuedRequests = nullptr;
  };
  // Released when the work is done, but never on a thread that sends notifications. It may reply to
  // a request, and over io_uring that thread would then have to deliver the next request.
  using Completion = std::shared_ptr<void>;

  explicit PageInvalidator(Kernel kernel);
  // Waits for the threads, so the kernel must not be waiting for any reply.
  ~PageInvalidator();

  // The same object for all handles of a file. `first`: there was no other.
  std::shared_ptr<PageUse> open(InodeId inode, bool& first);
  void close(InodeId inode);
  std::shared_ptr<PageUse> find(InodeId inode);  // null: it is not open
  using Files = std::vector<std::pair<InodeId, std::shared_ptr<PageUse>>>;
  Files filesToWriteBack();  // those that may have dirty pages

  void invalidate(InodeId inode, FileRange range, Completion done);
  void extend(InodeId inode, uint64_t sizeBytes, Completion done);
  // Makes the kernel pass the dirty pages of all mappings to the client, by invalidating their
  // files. Unless `repeats` gets kIdle, the kernel may still have some. It does all that again for
  // as long as `repeats` returns true.
  using AfterWriteBack = std::function<bool(PageUse::WriteBack)>;
  void writeBackMappings(const AfterWriteBack& repeats);
  bool isNotifying();  // a thread is in the kernel, also if nothing waits for it any more

 private:
  using Clock = PageUse::Clock;
  struct Task {
    InodeId inode;
    FileRange range;
    bool extends = false;  // to the end of `range`
    Completion done;
  };
  struct Worker {
    std::thread thread;
    Descriptor status;  // its /proc/thread-self/stat
    std::optional<Task> task;
    Clock::time_point since;
    bool replaced = false;         // nothing waits for its task any more
    std::shared_ptr<PageUse> use;  // that made `detour`
    std::optional<PageUse::Detour> detour;
  };
  struct OpenFile {
    std::shared_ptr<PageUse> use;
    uint32_t handles = 0;
  };
  struct OpenFiles {
    Mutex mutex;  // after mutex_
    std::unordered_map<InodeId, OpenFile> files GUARDED_BY(mutex);
  };

  void writeBackOnce(const AfterWriteBack& repeats);
  PageUse::WriteBack stateOfWriteBack(const Files& files) const;
  void add(Task task);
  void work(Worker& worker);
  void perform(Worker& worker, Task task, std::unique_lock<std::mutex>& lock);
  void supervise();
  // These need the mutex.
  void startWorker();
  Completion replaceIfBlocked(Worker& worker, Clock::time_point now);
  void addFirst(InodeId inode, const std::vector<FileRange>& parts, const Completion& done);

  const Kernel kernel_;
  Alarms completions_;

  Stripes<OpenFiles> open_;

  std::mutex mutex_;
  std::condition_variable hasTasks_, hasWork_;
  std::deque<Task> tasks_;
  std::list<Worker> workers_;
  size_t idle_ = 0;
  uint64_t begun_ = 0;  // tasks
  bool watching_ = false, stopping_ = false;
  std::thread supervisor_;
};

}  // namespace trainfs::client
