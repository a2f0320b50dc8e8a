// Waits for the data of released files (docs/design/buckets.md). All waiters of a file share one
// request to the MDS, which takes no slot. Thread-safe; no call blocks.
#pragma once

#include <cerrno>
#include <chrono>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/file/bucket_calls.h"
#include "client/file/io/io_context.h"
#include "protocol/refusal_log.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

// As an errno, from the MDS and from the classes of FileIo: the call needs a restore first.
inline constexpr int kFileIsReleased = ENODATA;

// The file may have been restored since, because a restore recalls nothing.
inline bool seemsReleased(Inode& inode) {
  const MutexLock lock(inode.mutex);
  return inode.isReleased();
}

class FileRestores {
 public:
  using Clock = std::chrono::steady_clock;
  // Requests in flight. Further files take turns with these.
  static constexpr size_t kRequestsMax = 1024;

  explicit FileRestores(IoContext& io) : io_(io) {}

  // For a `soft` mount, before any wait. It applies while the MDS reports an obstacle.
  void setTimeout(Clock::duration timeout) { timeout_ = timeout; }

  // Succeeds when the inode has got a layout with data. The file can be released again at any time.
  // EINTR: `isUnwanted`, which runs under this object's mutex, has returned true. That is noticed
  // at the next reply of the MDS. EIO, ENOSPC: the restore has failed.
  void wait(const InodePtr& inode, std::function<bool()> isUnwanted, Answer<Done> answer)
      EXCLUDES(mutex_);
  // Ends the file's unwanted waits now.
  void dropUnwanted(InodeId id) EXCLUDES(mutex_);
  // All waits fail with ESHUTDOWN, also later ones.
  void stop() EXCLUDES(mutex_);

 private:
  struct Waiting {
    std::function<bool()> isUnwanted;
    Answer<Done> answer;
    Clock::time_point since = Clock::now();
  };
  struct File {
    InodePtr inode;
    std::vector<Waiting> waiting;  // limited by the calls in flight
    uint64_t task = 0;
    Clock::time_point since = Clock::now();
    bool isLogged = false;
  };
  // Answers to give without the mutex, each with its errno.
  using Endings = std::vector<std::pair<Answer<Done>, int>>;

  void sendQueued() EXCLUDES(mutex_);
  void onReply(InodeId id, Clock::time_point sentAt, const Result<RestoreReply>& reply)
      EXCLUDES(mutex_);
  void requeue(InodeId id) EXCLUDES(mutex_);
  void noteDelay(File& file, const RestoreReply& reply, Endings& endings) REQUIRES(mutex_);
  void log(const std::string& line) REQUIRES(mutex_);
  static void takeUnwanted(File& file, Endings& endings);
  static void end(Endings endings);

  IoContext& io_;
  std::optional<Clock::duration> timeout_;
  Mutex mutex_;
  // Each is in `queued_`, or counts as in flight.
  std::unordered_map<InodeId, File> files_ GUARDED_BY(mutex_);
  std::deque<InodeId> queued_ GUARDED_BY(mutex_);
  size_t inFlight_ GUARDED_BY(mutex_) = 0;
  bool isStopped_ GUARDED_BY(mutex_) = false;
  RefusalLog logged_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
