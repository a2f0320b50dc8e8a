// Waits for the data of released files (docs/design/buckets.md). All waiters for a file, or for one
// block of it, share one request to the MDS, which takes no slot. Thread-safe; no call blocks.
#pragma once

#include <cerrno>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/cache/layout_view.h"
#include "client/file/bucket_calls.h"
#include "client/file/io/io_context.h"
#include "protocol/refusal_log.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

// The file may have been restored since, because a restore recalls nothing.
inline bool seemsReleased(Inode& inode) {
  return LayoutView(inode).isReleased();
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
  // With an offset, it also succeeds when Inode::arrived has the block at that offset.
  void wait(const InodePtr& inode, std::function<bool()> isUnwanted, Answer<Done> answer,
            std::optional<uint64_t> offsetBytes = std::nullopt) EXCLUDES(mutex_);
  // The same for the whole file, but without the timeout, because no application waits.
  void watch(const InodePtr& inode, std::function<bool()> isUnwanted, Answer<Done> answer)
      EXCLUDES(mutex_);
  // Ends the file's unwanted waits now.
  void dropUnwanted(InodeId id) EXCLUDES(mutex_);
  // All waits fail with ESHUTDOWN, also later ones.
  void stop() EXCLUDES(mutex_);

 private:
  using Key = std::pair<InodeId, std::optional<uint64_t>>;  // with the offset of a block
  struct Waiting {
    std::function<bool()> isUnwanted;
    Answer<Done> answer;
    bool timesOut = true;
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

  void add(const InodePtr& inode, const Key& key, Waiting waiting) EXCLUDES(mutex_);
  void sendQueued() EXCLUDES(mutex_);
  void onReply(const Key& key, Clock::time_point sentAt, const Result<RestoreReply>& reply)
      EXCLUDES(mutex_);
  void requeue(const Key& key) EXCLUDES(mutex_);
  void take(Inode& inode, const RestoreReply& reply);
  void noteDelay(File& file, const RestoreReply& reply, Endings& endings) REQUIRES(mutex_);
  void log(const std::string& line) REQUIRES(mutex_);
  static void takeUnwanted(File& file, Endings& endings);
  static void end(Endings endings);

  IoContext& io_;
  std::optional<Clock::duration> timeout_;
  Mutex mutex_;
  // Each is in `queued_`, or counts as in flight.
  std::map<Key, File> files_ GUARDED_BY(mutex_);
  std::deque<Key> queued_ GUARDED_BY(mutex_);
  size_t inFlight_ GUARDED_BY(mutex_) = 0;
  bool isStopped_ GUARDED_BY(mutex_) = false;
  RefusalLog logged_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::client
