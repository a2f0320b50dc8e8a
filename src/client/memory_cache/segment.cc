#include "client/memory_cache/segment.h"

#include <sys/mman.h>
#include <unistd.h>

#include <array>

namespace trainfs::client {

namespace {

// Volatile, because the kernel can replace the page with zeros between any two accesses.
volatile uint64_t* firstNonZeroWord(std::byte* page) {
  auto* words = reinterpret_cast<volatile uint64_t*>(page);
  for (size_t i = 0; i < Segment::kPageBytes / sizeof(uint64_t); ++i)
    if (__atomic_load_n(words + i, __ATOMIC_RELAXED) != 0) return words + i;
  return nullptr;
}

// The exchange checks the word and dirties its page in one step.
bool takePageBack(std::byte* page) {
  volatile uint64_t* word = firstNonZeroWord(page);
  if (word == nullptr) return false;
  uint64_t value = __atomic_load_n(word, __ATOMIC_RELAXED);
  return value != 0 && __atomic_compare_exchange_n(word, &value, value, false, __ATOMIC_SEQ_CST,
                                                   __ATOMIC_SEQ_CST);
}

// Replaces the mapping at `address`, unless that is null. Returns null if it fails.
void* mapSegments(void* address, size_t bytes, Segment::Commit commit) {
  const int flags = MAP_PRIVATE | MAP_ANONYMOUS | (address != nullptr ? MAP_FIXED : 0);
  void* mapped = commit == Segment::Commit::kNever
                     ? mmap(address, bytes, PROT_READ | PROT_WRITE, flags | MAP_NORESERVE, -1, 0)
                     : mmap(address, bytes, PROT_NONE, flags, -1, 0);
  if (mapped == MAP_FAILED) return nullptr;
  for (const int advice : {MADV_HUGEPAGE, MADV_DONTDUMP, MADV_DONTFORK})
    madvise(mapped, bytes, advice);
  return mapped;
}

}  // namespace

std::shared_ptr<std::byte> Segment::map(size_t count, Commit commit) {
  const size_t bytes = count * kBytes + kHugePageBytes;
  void* mapped = mapSegments(nullptr, bytes, commit);
  if (mapped == nullptr) return nullptr;
  const size_t skipped = -reinterpret_cast<uintptr_t>(mapped) % kHugePageBytes;
  return {static_cast<std::byte*>(mapped) + skipped,
          [mapped, bytes](std::byte*) { munmap(mapped, bytes); }};
}

bool Segment::beginFilling() {
  const std::lock_guard lock(mutex_);
  if (state_ == State::kEmpty && commit_ == Commit::kWhileInUse &&
      mprotect(memory(), kBytes, PROT_READ | PROT_WRITE) != 0)
    return false;
  if (state_ == State::kSealed) takeAllPagesBack();
  state_ = State::kFilling;
  dirty_.set();
  return true;
}

// The kernel can fill a page without dirtying it: kernel TLS decrypts through a mapping of its own.
// A lazy page would stay lazy then. Absent pages need no store, because a new page is never lazy,
// and their faults would delay the threads that wait for the caller's locks.
void Segment::takeAllPagesBack() {
  std::array<unsigned char, kPages> present{};
  if (mincore(memory(), kBytes, present.data()) != 0) present.fill(1);
  const size_t pageBytes = getpagesize();
  volatile std::byte* bytes = memory();
  for (size_t i = 0; i < kBytes / pageBytes; ++i)
    if ((present[i] & 1) != 0) bytes[i * pageBytes] = std::byte{1};
}

bool Segment::secure(std::span<std::byte> bytes) {
  const size_t first = bytes.data() - memory(), last = first + bytes.size() - 1;
  {
    // This also waits for a makeLazy() that has not seen the caller's pin.
    const std::lock_guard lock(mutex_);
    if (state_ != State::kSealed) return true;
    for (size_t i = first / kHugePageBytes; i <= last / kHugePageBytes; ++i) dirty_.set(i);
  }
  for (size_t i = first / kPageBytes; i <= last / kPageBytes; ++i)
    if (nonZero_[i] && !takePageBack(memory() + i * kPageBytes)) return false;
  return true;
}

bool Segment::isResident() {
  {
    const std::lock_guard lock(mutex_);
    if (state_ != State::kSealed) return true;
  }
  std::array<unsigned char, kPages> present{};
  if (mincore(memory(), kBytes, present.data()) != 0) return true;
  const size_t perKernelPage = getpagesize() / kPageBytes;
  for (size_t i = 0; i < kPages; ++i)
    if (nonZero_[i] && (present[i / perKernelPage] & 1) == 0) return false;
  return true;
}

void Segment::makeLazy(bool again) {
  const std::lock_guard lock(mutex_);
  if (isPinned() || state_ == State::kEmpty) return;
  if (state_ == State::kFilling) {
    for (size_t i = 0; i < kPages; ++i)
      nonZero_[i] = firstNonZeroWord(memory() + i * kPageBytes) != nullptr;
    state_ = State::kSealed;
  }
  if (again || dirty_.all()) {
    madvise(memory(), kBytes, MADV_FREE);
  } else {
    for (size_t i = 0; i < kHugePages; ++i)
      if (dirty_[i]) madvise(memory() + i * kHugePageBytes, kHugePageBytes, MADV_FREE);
  }
  dirty_.reset();
}

void Segment::discard() {
  const std::lock_guard lock(mutex_);
  madvise(memory(), kBytes, MADV_DONTNEED);
  // Only a new mapping ends the commitment; mprotect() does not.
  if (commit_ == Commit::kWhileInUse) mapSegments(memory(), kBytes, commit_);
  state_ = State::kEmpty;
}

}  // namespace trainfs::client
