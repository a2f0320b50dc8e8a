// The memory of buffered writes. It is part of the mount's records if there are any, and then
// outlives the client process (docs/formats/client-records.md). Thread-safe; the owner of a buffer
// guards its contents.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "client/records/records.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

struct WriteBuffer {
  std::byte* data = nullptr;        // WriteBuffers::kBytes; null until the buffer is first used
  WriteBufferHead* head = nullptr;  // null: it is not in the records
  uint32_t chunk = 0;               // see ChangeRecord::buffer
};

class WriteBuffers : public std::enable_shared_from_this<WriteBuffers> {
 public:
  static constexpr size_t kBytes = kMiB;
  static constexpr size_t kBuffersMax = 256;

  using Buffer = std::shared_ptr<const WriteBuffer>;  // returns with its last reference

  // `records` may be null. It is loaded, and outlives this object.
  explicit WriteBuffers(RecordFile* records);
  ~WriteBuffers();
  WriteBuffers(const WriteBuffers&) = delete;
  WriteBuffers& operator=(const WriteBuffers&) = delete;

  // Null: all are in use, or there is no memory.
  Buffer take() EXCLUDES(mutex_);
  // Before any take(): the buffer that the predecessor has filled for this record. Null: the record
  // has none, or a process that knows no buffers has served the mount since.
  Buffer inherit(const ChangeRecord& record) EXCLUDES(mutex_);
  // Frees the memory of the buffers that were not used since the last call.
  void trim() EXCLUDES(mutex_);

 private:
  Buffer lend(size_t index) REQUIRES(mutex_);
  bool add() REQUIRES(mutex_);
  WriteBuffer bufferAt(size_t offsetBytes) const;
  std::byte* map(const WriteBuffer& buffer) const;

  RecordFile* const records_;
  Mutex mutex_;
  size_t count_ GUARDED_BY(mutex_) = 0;
  std::vector<WriteBuffer> free_ GUARDED_BY(mutex_);  // the last one was used last
  // The first so many of `free_` have no memory, and were not used since the last trim().
  size_t trimmed_ GUARDED_BY(mutex_) = 0, idle_ GUARDED_BY(mutex_) = 0;
};

}  // namespace trainfs::client
