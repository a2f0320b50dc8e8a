// One request of the kernel, until it is answered: exactly once, from any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "client/base/buffer_pool.h"
#include "client/base/places.h"
#include "client/base/statistics.h"
#include "client/cache/coherence.h"
#include "client/cache/inodes.h"
#include "client/ops/call_context.h"
#include "client/ops/namespace_ops.h"
#include "fuse_client/handlers/fuse_counting.h"
#include "fuse_client/handlers/in_flight.h"
#include "fuse_client/kernel/name_leases.h"
#include "fuse_client/throttle/restore_waits.h"
#include "trainfs/protocol/file_lock.h"

namespace trainfs::client {

class FuseMount;

class Request final : public CallContext,
                      public std::enable_shared_from_this<Request>,
                      public InFlight::Link {
 public:
  // `interruptible`: the caller may be killed while it waits, once the handler has returned.
  // Nothing that the request still does after that may rely on what came in the kernel's ring, or
  // use a handle.
  static std::shared_ptr<Request> begin(fuse_req_t request, bool interruptible = true);
  // To be called after each handler, on its thread: until then it reads what came with the request,
  // which must not be answered by another thread.
  static void handlerReturned();
  Request(fuse_req_t request, FuseMount& mount, const fuse_ctx& context);
  ~Request() override;

  FuseMount& mount() { return mount_; }
  int caller() const { return caller_; }  // thread id; 0: the kernel itself
  InodeId inode() const { return client().inodes().ofNode(node_); }  // that it is about
  // For `tfs top`. Both only in the handler.
  const CallerPtr& chargedCaller() const { return charge_.caller; }
  void chargeTo(CallerPtr caller) { charge_.caller = std::move(caller); }
  uint64_t number() const { return number_; }  // see ReceiveLoop::currentRequest
  bool answered() const { return answered_.load(); }
  std::chrono::steady_clock::time_point receivedAt() const { return begunAt_; }
  std::chrono::nanoseconds age() const { return std::chrono::steady_clock::now() - begunAt_; }

  // For a request that waits for other callers, and so must end at any signal: what to do then. An
  // answer must come of it. In the handler.
  void onSignal(std::function<void()> end) { end_ = std::move(end); }
  bool endsAtSignal() const { return end_ != nullptr; }
  void signal() { end_(); }
  // What InterruptWatch has seen of its caller.
  struct Seen {
    bool asleep = false, signal = false;
  };
  Seen& seen() { return seen_; }

  // Where the data of the answer is to be put, kRequestBytesMax at most: over io_uring the ring's
  // own memory, which is the next request's once this one is answered. In the handler.
  BufferPool::Buffer answerBuffer();

  // For memory that belongs to others once the request is answered. In the handler.
  void lendMemory(const BufferPool::Buffer& memory) { lentMemory_ = memory; }
  bool hasLentMemory() const { return !lentMemory_.expired(); }

  // Answers EINTR, for a caller that is being killed. While lent memory is in use, its user or a
  // later call has to answer.
  void giveUp() override;
  bool hasGivenUp() const override { return answered(); }
  // The mutation has succeeded, and the kernel must learn that even if the caller is killed.
  void ignoreKill() { ignoresKill_ = true; }
  // Keeps the place until it is answered. Before any other thread knows of the request.
  void keep(Places::Place place) { place_ = std::move(place); }
  // Keeps one of ImplicitHandles open for as long as the request lives. In the handler.
  void uses(std::shared_ptr<void> handle) { implicitHandle_ = std::move(handle); }

  // Likewise for a PageUse::Held.
  void locksPages(std::shared_ptr<void> held) { pages_ = std::move(held); }
  // The same for a read into the page cache. One of several pages is a read-ahead, which may fail at
  // any time: the kernel then requests each page that a process needs.
  void fillsPages(std::shared_ptr<void> held, bool severalPages) {
    pages_ = std::move(held);
    fills_ = true;
    readsAhead_ = severalPages;
  }
  // For a link or a rename. In the handler.
  void setNewParent(fuse_ino_t node) { newParent_ = node; }
  // True if its caller holds a lock that the kernel needs to move an entry out of the directory.
  bool blocksMoveFrom(fuse_ino_t directory) const;
  bool isLookup() const { return kind_ == RequestKind::kLookup; }
  bool isFlush() const { return kind_ == RequestKind::kFlush; }
  bool fillsPages() const { return fills_; }
  bool readsAhead() const { return readsAhead_; }
  // As giveUp(), for a caller that lives: it gets EIO.
  void timeOut();
  void setTimeoutError(int code) { timeoutError_ = code; }  // in the handler
  // True on a `soft` mount if it has waited too long, and an OST of its file is down.
  bool isOverdue() const;
  bool needsDownOst() const;  // for its file

  // Only the first call asks the kernel, and it must come from the handler: the kernel's request
  // ends with the reply, and a killed caller may get its reply at any time after that.
  Identity identityWithGroups() override;
  int processId() const override;
  int processGroup() const override;
  int processSession() const override;
  bool isKilled() const override;
  bool seesResult() const override;
  // See SecondTries.
  bool isLastAttempt() override;
  void holdOpen(const InodePtr& inode, const Answer<Done>& answer) override;
  Places::Place admitRestoreWait() override;

  // Returns an answer that replies with the status.
  Answer<Done> replyWithStatus();
  // Returns an answer that replies with the error, or else calls reply(*this, value).
  template <typename Reply>
  auto replyWith(Reply reply) {
    return [self = shared_from_this(), reply](const auto& result) {
      if (!result) return self->error(result.error().code());
      std::invoke(reply, *self, *result);
    };
  }

  void error(int code);  // 0: done
  bool succeed();        // false: the caller is gone
  // A directory entry, positive or negative. For a positive one the kernel counts a lookup.
  void entry(const Result<ops::Entry>& found);
  // False: the caller is gone, and the file is not open.
  bool created(const ops::Entry& entry, const fuse_file_info& file,
               const Coherence::Answering& answering);
  bool opened(const fuse_file_info& file);
  void attributes(Inode& inode, const Inodes::Taken& taken);
  void attributesWithBirth(Inode& inode, const Inodes::Taken& taken);  // statx
  // Returns an answer that replies to a stat with one of those two, once Resizes allows it.
  using AttributesReply = void (Request::*)(Inode&, const Inodes::Taken&);
  Answer<Inodes::Taken> replyToStat(InodePtr inode, AttributesReply reply);
  void link(const std::string& target);
  bool bytes(std::span<const std::byte> data);  // false: the caller is gone
  void read(std::span<const iovec> parts);
  void written(size_t bytes);
  void found(uint64_t offset);  // lseek
  void ioctlDone(std::span<const std::byte> result);
  void statfs(const FsStats& stats);
  void lock(const std::optional<FileLock>& found);
  // size 0: only how long it is.
  void xattr(const std::string& value, size_t size);

  fuse_req_t raw() { return request_; }

 private:
  bool claim(int error = 0, uint64_t bytes = 0);  // true once: the caller of claim() answers
  // What is to be answered of the inode, not current if the kernel must not keep it.
  Inodes::Taken withoutRace(Inode& inode, Inodes::Taken taken) const;
  // How long the kernel may cache the entry under NameLeases, or zero.
  NameLeases::Clock::duration leaseDuration(const ops::Entry& found) const;
  void replyWithEntry(const ops::Entry& found, bool mayLease);
  // See InheritedSizes. True: it runs `again` later.
  bool correctsSizeFirst(Inode& inode, const Inodes::Taken& taken, AttributesReply again);
  void noEntry(const ToldName& name);
  int errorThatKeepsMounts(int code) const;
  void log(int error, std::chrono::nanoseconds took) const;

  fuse_req_t request_;
  FuseMount& mount_;
  const int caller_;
  const bool overUring_;
  const uint64_t number_;
  const RestoreWaits::Ring ring_;
  std::optional<std::vector<uint32_t>> groups_;  // of the caller, once asked for
  bool interruptible_ = false;
  RequestKind kind_ = RequestKind::kOther;
  fuse_ino_t node_ = 0, newParent_ = 0;
  RequestCharge charge_;
  std::function<void()> end_;
  Seen seen_;  // the watch's thread
  std::chrono::steady_clock::time_point begunAt_ = std::chrono::steady_clock::now();
  std::atomic<bool> answered_{false};
  std::atomic<bool> ignoresKill_{false};
  std::atomic<bool> timedOut_{false};
  bool fills_ = false, readsAhead_ = false, isSizeCorrected_ = false;
  Places::Place place_;
  std::shared_ptr<void> pages_, implicitHandle_;
  std::weak_ptr<std::byte> lentMemory_;
  int timeoutError_ = EIO;
};
using RequestPtr = std::shared_ptr<Request>;

struct stat toStat(const Attributes& attributes);

// A name and its inode, with how long the kernel may cache the attributes.
fuse_entry_param entryOf(FuseMount& mount, Inode& inode, const Inodes::Taken& taken,
                         const ToldName& name, const Coherence::Answering& answering);

FuseMount& mountOf(fuse_req_t request);

// The kernel's number of an inode is the inode's own, but for the root of the mount.
InodeId inodeOf(fuse_req_t request, fuse_ino_t node);

}  // namespace trainfs::client
