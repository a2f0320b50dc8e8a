// A part of the memory cache's address space that is filled once and evicted as a whole.
//
// An idle segment is lazy (MADV_FREE): the kernel may reclaim its pages at any time, and they then
// read as zeros. A write to a lazy page takes it back. So the segment records which pages are not
// all zeros, and secure() rewrites one non-zero word of each page that a reader needs. That either
// takes the page back or finds that it is gone. Thread-safe.
#pragma once

#include <atomic>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>

#include "trainfs/types.h"

namespace trainfs::client {

class Segment {
 public:
  static constexpr size_t kBytes = 8 * kMiB;
  static constexpr size_t kPageBytes = 4 * kKiB;  // the smallest that the kernel reclaims

  // How the memory counts against the machine's commit limit. Under strict overcommit the kernel
  // ignores MAP_NORESERVE, and counts all writable address space whether or not it has pages.
  enum class Commit : uint8_t { kNever, kWhileInUse };

  // Address space for `count` segments, in huge pages if possible. Null: the kernel refuses it.
  static std::shared_ptr<std::byte> map(size_t count, Commit commit);

  Segment(std::shared_ptr<std::byte> memory, Commit commit)
      : memory_(std::move(memory)), commit_(commit) {}

  std::byte* memory() const { return memory_.get(); }

  // Pages that were written or secured under a pin stay until the last pin has gone.
  void pin() { ++pins_; }
  void unpin() { --pins_; }
  bool isPinned() const { return pins_ != 0; }

  // These three need a pin. Filling ends when the segment has no pin for the first time.
  // False: the kernel refuses to commit the memory.
  bool beginFilling();
  // False: the kernel has reclaimed some of these bytes.
  bool secure(std::span<std::byte> bytes);
  // False: the kernel has reclaimed some page. It touches none, so the kernel sees no use.
  bool isResident();

  // Does nothing while the segment is pinned. `again` includes the parts that are lazy already.
  void makeLazy(bool again = false);
  // Returns the memory to the kernel at once. No other thread may fill or read the segment.
  void discard();

 private:
  static constexpr size_t kHugePageBytes = 2 * kMiB;
  static constexpr size_t kPages = kBytes / kPageBytes, kHugePages = kBytes / kHugePageBytes;
  enum class State : uint8_t { kEmpty, kFilling, kSealed };

  void takeAllPagesBack();

  const std::shared_ptr<std::byte> memory_;
  const Commit commit_;
  std::atomic<uint32_t> pins_{0};
  std::mutex mutex_;
  State state_ = State::kEmpty;
  std::bitset<kHugePages> dirty_;  // these may have pages that are not lazy
  std::bitset<kPages> nonZero_;    // constant while the segment is sealed
};

}  // namespace trainfs::client
