#include "client/base/write_buffers.h"

#include <sys/mman.h>

#include <algorithm>

namespace trainfs::client {

namespace {

// Every program reads the start of each chunk as its head, so the data leaves those out, and a
// mapping joins the parts. The gap is a multiple of every page size.
constexpr size_t kBufferGapBytes = 64 * kKiB;
constexpr size_t kBufferPartBytes = RecordFile::kChunkBytes - kBufferGapBytes;
constexpr size_t kBufferChunks = (WriteBuffers::kBytes + kBufferPartBytes - 1) / kBufferPartBytes;

}  // namespace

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
    if (buffer.data != nullptr) munmap(buffer.data, kBytes);
}

WriteBuffer WriteBuffers::bufferAt(size_t offsetBytes) const {
  return {.head = reinterpret_cast<WriteBufferHead*>(records_->at(offsetBytes)),
          .chunk = static_cast<uint32_t>(offsetBytes / RecordFile::kChunkBytes)};
}

std::byte* WriteBuffers::map(const WriteBuffer& buffer) const {
  constexpr int kAccess = PROT_READ | PROT_WRITE;
  void* memory = mmap(nullptr, kBytes, kAccess, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) return nullptr;
  auto* data = static_cast<std::byte*>(memory);
  for (size_t part = 0; records_ != nullptr && part < kBufferChunks; ++part) {
    const size_t at = part * kBufferPartBytes;
    const size_t offset = ((buffer.chunk + part) * RecordFile::kChunkBytes) + kBufferGapBytes;
    if (mmap(data + at, std::min(kBufferPartBytes, kBytes - at), kAccess, MAP_SHARED | MAP_FIXED,
             records_->descriptor(), static_cast<off_t>(offset)) == MAP_FAILED) {
      munmap(data, kBytes);
      return nullptr;
    }
  }
  madvise(data, kBytes, MADV_DONTDUMP);
  return data;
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
  WriteBuffer buffer = free_[index];
  if (buffer.data == nullptr) buffer.data = map(buffer);
  if (buffer.data == nullptr) return nullptr;
  free_.erase(free_.begin() + static_cast<ptrdiff_t>(index));
  trimmed_ = std::min(trimmed_, free_.size());
  idle_ = std::min(idle_, free_.size());
  return {new WriteBuffer(buffer), [self = shared_from_this()](const WriteBuffer* returned) {
            const std::unique_ptr<const WriteBuffer> owned(returned);
            const MutexLock lock(self->mutex_);
            self->free_.push_back(*owned);
          }};
}

WriteBuffers::Buffer WriteBuffers::take() {
  const MutexLock lock(mutex_);
  if (free_.empty() && !add()) return nullptr;
  return lend(free_.size() - 1);
}

WriteBuffers::Buffer WriteBuffers::inherit(const ChangeRecord& record) {
  const MutexLock lock(mutex_);
  const auto found = std::ranges::find(free_, record.buffer, &WriteBuffer::chunk);
  if (found == free_.end()) return nullptr;
  const WriteBufferHead& head = *found->head;
  if (head.generation != records_->generation() || head.inode != record.inode ||
      head.beginBytes >= head.endBytes || head.endBytes > kBytes ||
      head.windowBytes % kBytes != 0 || head.windowBytes > kFileBytesMax)
    return nullptr;
  return lend(static_cast<size_t>(found - free_.begin()));
}

void WriteBuffers::trim() {
  const MutexLock lock(mutex_);
  for (; trimmed_ < idle_; ++trimmed_) {
    const WriteBuffer& buffer = free_[trimmed_];
    if (buffer.head != nullptr) {
      madvise(reinterpret_cast<std::byte*>(buffer.head) + kBufferGapBytes,
              (kBufferChunks * RecordFile::kChunkBytes) - kBufferGapBytes, MADV_REMOVE);
    } else if (buffer.data != nullptr) {
      madvise(buffer.data, kBytes, MADV_DONTNEED);
    }
  }
  idle_ = free_.size();
}

}  // namespace trainfs::client
