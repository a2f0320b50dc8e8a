// Holds writes that were acknowledged before the OSTs have them, merges them and sends them
// (docs/design/write-behind.md). It serves both the parameter write-behind and -o writeback.
// Thread-safe; nothing here blocks.
#pragma once

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "client/base/alarms.h"
#include "client/cache/buffer_view.h"
#include "client/cache/inode.h"
#include "client/cache/write_session.h"

namespace trainfs::client {

class WriteBack {
 public:
  enum class Mode : uint8_t {
    kGather,  // -o writeback: small writes wait for a full buffer or a flush, and need no grant
    kBehind,  // writes of any size leave at once or soon, and need a space grant
  };
  static constexpr size_t kWriteBytesMax = 256 * kKiB;  // with kGather
  // A buffer that has received less is not worth taking over.
  static constexpr size_t kAdoptedBytesLeast = 64 * kKiB;
  // These count buffers, sent or not. When the mount has kHeldPlentyMax, a chain gets only
  // kHeldOfChainLeast, so that chains that are down leave some to the others.
  static constexpr size_t kHeldOfFileMax = 16, kGatheredMax = 64;
  static constexpr size_t kHeldPlentyMax = 128, kHeldOfChainMax = 64, kHeldOfChainLeast = 2;
  // With kBehind, how long data that arrives behind a request in flight may wait for more.
  static constexpr std::chrono::milliseconds kLinger{20};

  // `records` may be null.
  WriteBack(MdsClient& mds, DataClient& data, Alarms& alarms, RecordFile* records);

  std::shared_ptr<WriteSession> session(uint16_t mdt) EXCLUDES(mutex_);
  // Requests the MDS's consent to kBehind in the background, if the mount needs it.
  void prepare(uint16_t mdt);
  // Both come before DataClient::setSession. lose() is for an evicted session: other clients may
  // have written its files since, so its writes are never sent.
  void lose(uint16_t mdt) EXCLUDES(mutex_);
  void noteSession(SessionId id) { session(id.mdt())->id = id.value; }

  using Outcome = HoldOutcome;
  // Buffers all pieces of one write, or none. It is the `store` of BufferView::hold(). `received`
  // is null, or has the data of all pieces. After kHeld, its contents are no longer the caller's.
  Outcome hold(const InodePtr& inode, HeldWrites& held, const Layout& layout,
               std::span<const WritePiece> pieces, Mode mode,
               const std::shared_ptr<WriteSession>& session, const WriteBuffers::Buffer& received);
  void sendReady(const InodePtr& inode);
  // Keeps `waiter` until the oldest buffer of the file is free.
  void afterOldest(const InodePtr& inode, const Waiter& waiter);

  // Sends what is held of the file, and runs `next` when the OSTs have it or it is among the
  // inode's losses: now, or on a data worker.
  template <typename Next>
  void flush(const InodePtr& inode, Next next) {
    if (isEmpty()) return next();
    flushFor(inode, makeWaiter(std::move(next)));
  }
  // The same for co_await.
  auto flush(const InodePtr& inode) {
    return untilReleased([this, &inode](const Waiter& next) { flushFor(inode, next); }, isEmpty());
  }
  // Before the flush of an fsync: lets a small write take the sync along.
  void prepareSync(Inode& inode);
  // A flush would wait for an OST that is down.
  bool isStuck(Inode& inode) const;
  bool isEmpty() const { return files_.buffers() == 0; }
  std::vector<InodePtr> bufferedFiles() { return files_.all(); }
  WriteBuffers& buffers() { return *buffers_; }

  // For a process that takes over, before it starts. Takes a record of stage kBuffered if its data
  // has survived. The writes stay until resume().
  bool inherit(const InodePtr& inode, Recorded<ChangeRecord>& record);
  // Fences the predecessor, and then sends the file's inherited writes in their order.
  void resume(const InodePtr& inode);

 private:
  using Held = HeldWrites::iterator;
  // The part of a write that lies in one aligned MiB of one object.
  struct Segment {
    ObjectExtent extent;
    HeldWrite* target = nullptr;  // null: it needs `buffer`
    WriteBuffers::Buffer buffer = {};
    uint64_t rotationBytes = 0;
    bool isInPlace = false;  // `buffer` has the data already
  };

  static std::vector<Segment> plan(HeldWrites& held, std::span<const WritePiece> pieces, Mode mode,
                                   const WriteSession& session);
  void adopt(std::vector<Segment>& segments, std::span<const WritePiece> pieces,
             const WriteBuffers::Buffer& received);
  bool admit(size_t heldOfFile, std::vector<Segment>& segments, Mode mode, WriteSession& session);
  void linger(const InodePtr& inode, uint64_t number);
  void flushFor(const InodePtr& inode, const Waiter& waiter);
  void send(const InodePtr& inode, Held write);
  void finish(const InodePtr& inode, Held write, const Result<Verifiers>& verifiers);

  MdsClient& mds_;
  DataClient& data_;
  Alarms& alarms_;
  RecordFile* const records_;
  const std::shared_ptr<WriteBuffers> buffers_;
  BufferedFiles files_;
  std::atomic<uint64_t> nextNumber_;
  // The mount has had an fsync, and no small write without one since. Small writes then linger.
  std::atomic<bool> expectsSync_{false};

  Mutex mutex_;
  std::map<uint16_t, std::shared_ptr<WriteSession>> sessions_ GUARDED_BY(mutex_);  // by MDT
};

}  // namespace trainfs::client
