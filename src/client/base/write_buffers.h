// The memory of buffered writes. It is part of the mount's records if there are any, and then
// outlives the client process (docs/formats/client-records.md). Thread-safe; the owner of a buffer
// guards its contents.
//
// The kernel can put a FUSE write straight into a buffer in the records. The write seldom begins
// where its MiB of the object does, so such a buffer is a ring: it is mapped twice in a row.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "client/base/buffer_pool.h"
#include "client/records/records.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

struct WriteBuffer {
  std::byte* data = nullptr;        // WriteBuffers::kBytes; null until the buffer is first used
  WriteBufferHead* head = nullptr;  // null: it is not in the records
  uint32_t chunk = 0;               // see ChangeRecord::buffer
  bool isPopulated = false;         // a write to its pages causes no fault
};

class WriteBuffers : public std::enable_shared_from_this<WriteBuffers> {
 public:
  static constexpr size_t kBytes = kMiB;
  static constexpr size_t kBuffersMax = 256;
  // No more are used for receiving, so that some stay for writes that must be copied.
  static constexpr size_t kUsedWhileReceivingMax = 192;

  using Buffer = std::shared_ptr<const WriteBuffer>;  // returns with its last reference

  // `records` may be null. It is loaded, and outlives this object.
  explicit WriteBuffers(RecordFile* records);
  ~WriteBuffers();
  WriteBuffers(const WriteBuffers&) = delete;
  WriteBuffers& operator=(const WriteBuffers&) = delete;

  // Null: all are in use, or there is no memory.
  Buffer take() EXCLUDES(mutex_);
  // Memory to receive a request into: `headerBytes`, at most a page, and then a buffer. Null: the
  // mount has had no large write lately, or few buffers are left.
  BufferPool::Buffer takeForReceiving(size_t headerBytes) EXCLUDES(mutex_);
  // The buffer in memory from takeForReceiving(). Null for any other memory.
  static Buffer behind(const BufferPool::Buffer& memory);
  // Enables takeForReceiving() until the next trim(). Needs records.
  void noteLargeWrite() { hasLargeWrites_ = true; }
  // Before any take(): the buffer that the predecessor has filled for this record. Null: the record
  // has none, or a process that knows no buffers has served the mount since.
  Buffer inherit(const ChangeRecord& record) EXCLUDES(mutex_);
  // Frees the memory of the buffers that were not used since the last call.
  void trim() EXCLUDES(mutex_);

 private:
  struct Return;

  Buffer lend(size_t index) REQUIRES(mutex_);
  bool prepareLast() REQUIRES(mutex_);
  bool add() REQUIRES(mutex_);
  WriteBuffer bufferAt(size_t offsetBytes) const;
  std::byte* map(const WriteBuffer& buffer) const;
  static void discardData(WriteBuffer& buffer);

  RecordFile* const records_;
  std::atomic<bool> hasLargeWrites_{false};
  Mutex mutex_;
  size_t count_ GUARDED_BY(mutex_) = 0;
  std::vector<WriteBuffer> free_ GUARDED_BY(mutex_);  // the last one was used last
  // The first so many of `free_` have no memory, and were not used since the last trim().
  size_t trimmed_ GUARDED_BY(mutex_) = 0, idle_ GUARDED_BY(mutex_) = 0;
};

}  // namespace trainfs::client
