#include "oss/loop/buffer_pool.h"

#include <sys/mman.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <system_error>
#include <utility>

namespace trainfs::oss {

BufferPool::BufferPool(Reactor& reactor, uint32_t osts) : reactor_(reactor) {
  for (Shelf& shelf : shelves_) shelf.shares.resize(osts + 1);
  for (auto& size : kClasses) mappedBytes_ += size.bytes * size.count;
  void* mapping = mmap(nullptr, mappedBytes_, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (mapping == MAP_FAILED)
    throw std::system_error(errno, std::generic_category(), "cannot map the buffer pool");
  mapping_ = static_cast<std::byte*>(mapping);
  std::byte* next = mapping_;
  for (size_t i = 0; i < kClasses.size(); ++i)
    for (uint32_t n = 0; n < kClasses[i].count; ++n, next += kClasses[i].bytes)
      shelves_[i].free.push_back(next);
  // A direct write from huge pages reaches the disk as one request instead of hundreds of segments.
  madvise(shelves_[1].free.front(), kClasses[1].bytes * kClasses[1].count, MADV_HUGEPAGE);
}

BufferPool::~BufferPool() {
  munmap(mapping_, mappedBytes_);
  for (auto replacement : replacements_) munmap(replacement.data(), replacement.size());
}

bool BufferPool::Shelf::allows(const Share& share) const {
  bool isOnlyOst = shares.size() == 2 && &share == &shares[0];
  return !free.empty() && (isOnlyOst || share.held < 2 * free.size());
}

uint32_t BufferPool::classFor(size_t bytes) {
  uint32_t sizeClass = 0;
  while (kClasses.at(sizeClass).bytes < bytes) ++sizeClass;
  return sizeClass;
}

BufferPool::Buffer BufferPool::handOut(uint32_t sizeClass, uint32_t ost) {
  Shelf& shelf = shelves_[sizeClass];
  Buffer buffer;
  buffer.pool_ = this;
  buffer.sizeClass_ = sizeClass;
  buffer.ost_ = ost;
  // The one given back last: its pages are there and perhaps still in the processor's cache.
  buffer.memory_ = {shelf.free.back(), kClasses[sizeClass].bytes};
  shelf.free.pop_back();
  ++shelf.shares[ost].held;
  return buffer;
}

// This passes no waiter by: an OST has waiters only while it is allowed no buffer.
BufferPool::Buffer BufferPool::tryTake(size_t bytes, uint32_t ost) {
  uint32_t sizeClass = classFor(bytes);
  const Shelf& shelf = shelves_[sizeClass];
  return shelf.allows(shelf.shares[ost]) ? handOut(sizeClass, ost) : Buffer();
}

void BufferPool::writeOff(Buffer& buffer) {
  if (!buffer || buffer.writtenOff_) return;
  auto& spare = shelves_[buffer.sizeClass_].spare;
  if (spare.empty()) {
    const size_t bytes = buffer.memory_.size();
    void* mapping =
        mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapping == MAP_FAILED) return;
    spare.push_back(replacements_.emplace_back(static_cast<std::byte*>(mapping), bytes).data());
  }
  buffer.writtenOff_ = true;
  restock(buffer, spare.back());
  spare.pop_back();
}

void BufferPool::giveBack(const Buffer& buffer) {
  if (buffer.writtenOff_)
    shelves_[buffer.sizeClass_].spare.push_back(buffer.memory_.data());
  else
    restock(buffer, buffer.memory_.data());
}

// The OST that holds the fewest goes first; among equals, the one that has waited longest.
void BufferPool::restock(const Buffer& buffer, std::byte* memory) {
  Shelf& shelf = shelves_[buffer.sizeClass_];
  shelf.free.push_back(memory);
  --shelf.shares[buffer.ost_].held;
  auto rank = [](const Share& share) { return std::pair(share.held, share.line.front()->since_); };
  while (shelf.waiters > 0) {
    Share* next = nullptr;
    for (Share& share : shelf.shares)
      if (!share.line.empty() && shelf.allows(share) &&
          (next == nullptr || rank(share) < rank(*next)))
        next = &share;
    if (next == nullptr) return;
    Waiter& waiter = *next->line.front();
    waiter.granted_ = handOut(waiter.sizeClass_, waiter.ost_);
    waiter.cancel();
  }
}

Task<BufferPool::Buffer> BufferPool::Waiter::take(size_t bytes, uint32_t ost, Patience patience) {
  if (auto buffer = pool_.tryTake(bytes, ost)) co_return buffer;
  sizeClass_ = classFor(bytes);
  ost_ = ost;
  since_ = Instant::clock::now();
  Shelf& shelf = pool_.shelves_[sizeClass_];
  auto& line = shelf.shares[ost].line;
  inLine_ = line.insert(line.end(), this);
  ++shelf.waiters;
  if (patience == Patience::kBrief) amongBrief_ = pool_.brief_.insert(pool_.brief_.end(), this);
  co_await woken_;
  co_return std::move(granted_);
}

void BufferPool::Waiter::cancel() {
  if (!inLine_) return;
  Shelf& shelf = pool_.shelves_[sizeClass_];
  shelf.shares[ost_].line.erase(*std::exchange(inLine_, std::nullopt));
  --shelf.waiters;
  if (amongBrief_) pool_.brief_.erase(*std::exchange(amongBrief_, std::nullopt));
  woken_.pulse();
}

std::optional<BufferPool::Instant> BufferPool::endBriefWaits(Instant now) {
  while (!brief_.empty()) {
    Instant end = brief_.front()->since_ + kBriefWait;
    if (end > now) return end;
    brief_.front()->cancel();
  }
  return std::nullopt;
}

bool BufferPool::hasWaiters() const {
  return std::ranges::any_of(shelves_, [](const Shelf& shelf) { return shelf.waiters > 0; });
}

}  // namespace trainfs::oss
