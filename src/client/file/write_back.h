// Small writes are answered from memory, and gathered for each object until there is a megabyte or
// somebody needs them on the OSTs (-o writeback). What is held of a file never overlaps, so all of
// it can be under way at once. Any thread; nothing here blocks.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <span>

#include "client/cache/inode.h"

namespace trainfs::client {

// For each MDT, a flag that is set when the present session with it is lost. Thread-safe.
class SessionFlags {
 public:
  Misplaced of(uint16_t mdt) {
    const MutexLock lock(mutex_);
    auto& flag = flags_[mdt];
    if (!flag) flag = std::make_shared<std::atomic<bool>>(false);
    return flag;
  }
  void lose(uint16_t mdt) {
    const MutexLock lock(mutex_);
    if (auto former = flags_.extract(mdt)) *former.mapped() = true;
  }

 private:
  Mutex mutex_;
  std::map<uint16_t, std::shared_ptr<std::atomic<bool>>> flags_ GUARDED_BY(mutex_);
};

class WriteBack {
 public:
  static constexpr size_t kWriteBytesMax = 256 * 1024;         // a larger one is not worth the copy
  static constexpr size_t kHeldBytesMax = kMiB;                // in one piece
  static constexpr size_t kHeldOfFileMax = 16, kHeldMax = 64;  // pieces, sent or not

  explicit WriteBack(DataClient& data) : data_(data) {}

  // Copies the pieces of one write; sendFull() is to follow. False: there is no room, or they
  // overlap what is held, and nothing is taken. The inode's mutex held.
  bool hold(Inode& inode, std::span<const WritePiece> pieces);
  void sendFull(const InodePtr& inode);
  // A flush would wait for an OST that is down.
  bool isStuck(Inode& inode) const;
  bool isEmpty() const { return held_ == 0; }

  // Sends what is held of the file, and runs `next` when the OSTs have it or it is among the
  // inode's losses: now, or on a data worker.
  template <typename Next>
  void flush(const InodePtr& inode, Next next) {
    if (isEmpty()) return next();
    flushFor(inode, makeWaiter(std::move(next)));
  }

  // The session with that MDT was evicted, and others may have written its files since: what is
  // held of them is never sent. Before DataClient::setSession.
  void lose(uint16_t mdt) { lost_.lose(mdt); }

 private:
  using Held = std::list<HeldWrite>::iterator;

  HeldWrite& placeFor(Inode& inode, const ObjectExtent& extent);
  void flushFor(const InodePtr& inode, std::shared_ptr<void> waiter);
  void send(const InodePtr& inode, Held write);

  DataClient& data_;
  const std::shared_ptr<BufferPool> buffers_ = std::make_shared<BufferPool>(kHeldBytesMax);
  std::atomic<size_t> held_{0};  // of all files
  SessionFlags lost_;
};

}  // namespace trainfs::client
