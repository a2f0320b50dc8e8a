#include "client/base/write_buffers.h"

#include <sys/mman.h>

#include <algorithm>
#include <utility>

namespace trainfs::client {

namespace {

// Every program reads the start of each chunk as its head, so the data leaves those out, and a
// mapping joins the parts. The gap is a multiple of every page size.
constexpr size_t kBufferGapBytes = 64 * kKiB;
constexpr size_t kBufferPartBytes = RecordFile::kChunkBytes - kBufferGapBytes;
constexpr size_t kBufferChunks = (WriteBuffers::kBytes + kBufferPartBytes - 1) / kBufferPartBytes;
// Private memory for the header of a request, and the data twice.
constexpr size_t kBufferMappingBytes = kBufferGapBytes + (2 * WriteBuffers::kBytes);
constexpr int kPopulateForWriting = 23;  // MADV_POPULATE_WRITE, which older headers lack

}  // namespace

struct WriteBuffers::Return {
  std::shared_ptr<WriteBuffers> pool;
  WriteBuffer buffer;

  void operator()(const void* /*unused*/) const {
    const MutexLock lock(pool->mutex_);
    pool->free_.push_back(buffer);
  }
};

WriteBuffers::WriteBuffers(RecordFile* records) : records_(records) {
  if (records_ == nullptr) return;
  for (const size_t offset : records_->findExtents(WriteBufferHead::kTag, kBufferChunks))
    free_.push_back(bufferAt(offset));
  count_ = free_.size();
  // This comes early in a takeover, so that the data survives if this process dies during the rest.
  const uint32_t generation = records_->generation();
  for (const WriteBuffer& buffer : free_)
    if (buffer.head->generation + 1 == generation) buffer.head->generation = generation;
}

WriteBuffers::~WriteBuffers() {
  for (const WriteBuffer& buffer : free_)
    if (buffer.data != nullptr) munmap(buffer.data - kBufferGapBytes, kBufferMappingBytes);
}

WriteBuffer WriteBuffers::bufferAt(size_t offsetBytes) const {
  return {.head = reinterpret_cast<WriteBufferHead*>(records_->at(offsetBytes)),
          .chunk = static_cast<uint32_t>(offsetBytes / RecordFile::kChunkBytes)};
}

std::byte* WriteBuffers::map(const WriteBuffer& buffer) const {
  constexpr int kAccess = PROT_READ | PROT_WRITE;
  void* memory = mmap(nullptr, kBufferMappingBytes, kAccess, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) return nullptr;
  auto* data = static_cast<std::byte*>(memory) + kBufferGapBytes;
  for (size_t i = 0; records_ != nullptr && i < 2 * kBufferChunks; ++i) {
    const size_t part = i % kBufferChunks, at = part * kBufferPartBytes;
    const size_t offset = ((buffer.chunk + part) * RecordFile::kChunkBytes) + kBufferGapBytes;
    if (mmap(data + (i / kBufferChunks * kBytes) + at, std::min(kBufferPartBytes, kBytes - at),
             kAccess, MAP_SHARED | MAP_FIXED, records_->descriptor(),
             static_cast<off_t>(offset)) == MAP_FAILED) {
      munmap(memory, kBufferMappingBytes);
      return nullptr;
    }
  }
  madvise(memory, kBufferMappingBytes, MADV_DONTDUMP);
  return data;
}

void WriteBuffers::discardData(WriteBuffer& buffer) {
  buffer.isPopulated = false;
  if (buffer.head != nullptr) {
    madvise(reinterpret_cast<std::byte*>(buffer.head) + kBufferGapBytes,
            (kBufferChunks * RecordFile::kChunkBytes) - kBufferGapBytes, MADV_REMOVE);
  } else if (buffer.data != nullptr) {
    madvise(buffer.data, kBytes, MADV_DONTNEED);
  }
}

bool WriteBuffers::add() {
  if (count_ >= kBuffersMax) return false;
  WriteBuffer buffer;
  if (records_ != nullptr) {
    const size_t offset = records_->addExtent(WriteBufferHead::kTag, kBufferChunks);
    if (offset == 0) return false;
    buffer = bufferAt(offset);
  }
  free_.push_back(buffer);
  ++count_;
  return true;
}

WriteBuffers::Buffer WriteBuffers::lend(size_t index) {
  Buffer owner(nullptr, Return{shared_from_this(), free_[index]});
  free_.erase(free_.begin() + static_cast<ptrdiff_t>(index));
  trimmed_ = std::min(trimmed_, free_.size());
  idle_ = std::min(idle_, free_.size());
  return {owner, &std::get_deleter<Return>(owner)->buffer};
}

// The kernel may still be copying a request for a thread of a killed predecessor. That copy cannot
// reach new pages, because the kernel handles no page fault for such a thread.
bool WriteBuffers::prepareLast() {
  if (free_.empty() && !add()) return false;
  WriteBuffer& buffer = free_.back();
  if (buffer.data != nullptr) return true;
  discardData(buffer);
  buffer.data = map(buffer);
  return buffer.data != nullptr;
}

WriteBuffers::Buffer WriteBuffers::take() {
  const MutexLock lock(mutex_);
  return prepareLast() ? lend(free_.size() - 1) : nullptr;
}

BufferPool::Buffer WriteBuffers::takeForReceiving(size_t headerBytes) {
  if (!hasLargeWrites_) return nullptr;
  MutexLock lock(mutex_);
  if (count_ - free_.size() >= kUsedWhileReceivingMax || !prepareLast()) return nullptr;
  const bool wasPopulated = std::exchange(free_.back().isPopulated, true);
  const Buffer buffer = lend(free_.size() - 1);
  lock.unlock();
  // The kernel fails a request that needs a page fault while the client is being killed.
  if (!wasPopulated) madvise(buffer->data, kBytes, kPopulateForWriting);
  return {buffer, buffer->data - headerBytes};
}

WriteBuffers::Buffer WriteBuffers::behind(const BufferPool::Buffer& memory) {
  const auto* owner = std::get_deleter<Return>(memory);
  return owner == nullptr ? nullptr : Buffer(memory, &owner->buffer);
}

WriteBuffers::Buffer WriteBuffers::inherit(const ChangeRecord& record) {
  const MutexLock lock(mutex_);
  const auto found = std::ranges::find(free_, record.buffer, &WriteBuffer::chunk);
  if (found == free_.end()) return nullptr;
  const WriteBufferHead& head = *found->head;
  if (head.generation != records_->generation() || head.inode != record.inode ||
      head.beginBytes >= head.endBytes || head.endBytes > kBytes ||
      head.windowBytes % kBytes != 0 || head.windowBytes > kFileBytesMax ||
      head.rotationBytes >= kBytes)
    return nullptr;
  if (found->data == nullptr) found->data = map(*found);
  if (found->data == nullptr) return nullptr;
  return lend(static_cast<size_t>(found - free_.begin()));
}

void WriteBuffers::trim() {
  const MutexLock lock(mutex_);
  hasLargeWrites_ = false;
  for (; trimmed_ < idle_; ++trimmed_) discardData(free_[trimmed_]);
  idle_ = free_.size();
}

}  // namespace trainfs::client
