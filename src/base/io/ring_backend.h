// What a Ring needs from the mechanism that carries out its operations. A back end belongs to one
// Ring, and only the thread of that Ring calls it.
#pragma once

#include <fcntl.h>
#include <sys/types.h>
#include <sys/uio.h>

#include <bit>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "trainfs/base/ring.h"

namespace trainfs {

class RingBackend {
 public:
  RingBackend() = default;
  RingBackend(const RingBackend&) = delete;
  RingBackend& operator=(const RingBackend&) = delete;
  virtual ~RingBackend() = default;

  // Returns a free submission entry. Submits the queued entries first if there is none.
  virtual io_uring_sqe* take() = 0;

  // Submits the queued entries and waits for a completion, the timeout (negative: none) or a
  // signal. It may also return early without a completion.
  virtual void enter(std::chrono::milliseconds timeout) = 0;

  // The number of completions that next() can return without another enter().
  virtual unsigned ready() = 0;
  virtual bool next(Ring::Outcome& outcome) = 0;

  virtual std::string missingFlags() const { return ""; }
};

// The offset of a read from a descriptor that has no file position, such as an eventfd.
inline constexpr uint64_t kRingNoOffset = ~uint64_t{0};

// The pointer that a 64-bit field of an entry holds.
template <typename T>
T* pointerIn(uint64_t field) {
  return std::bit_cast<T*>(static_cast<uintptr_t>(field));
}

// The return value of a system call in the form of a CQE's result.
inline int resultOrErrno(ssize_t result) {
  return result < 0 ? -errno : static_cast<int>(result);
}

// Carries out a read if that needs no disk. The result is short if only the beginning of the range
// is cached.
inline std::optional<int> readFromPageCache(const io_uring_sqe& entry) {
  // A direct read waits for the disk even with RWF_NOWAIT.
  if ((fcntl(entry.fd, F_GETFL) & O_DIRECT) != 0) return std::nullopt;
  const iovec buffer{pointerIn<void>(entry.addr), entry.len};
  const ssize_t bytes = preadv2(entry.fd, &buffer, 1, static_cast<off_t>(entry.off), RWF_NOWAIT);
  if (bytes < 0) return std::nullopt;
  return static_cast<int>(bytes);
}

// Carries out an entry on a file with a blocking system call. Returns what io_uring would report.
int runFileOperation(const io_uring_sqe& entry);
// The size of each pool that calls it. Its queue is bounded by the operations in flight.
inline constexpr size_t kDiskThreadsMax = 32;
inline constexpr const char* kDiskThreadName = "trainfs-disk";

// Returns null and sets `whyNot` if this process cannot use io_uring.
std::unique_ptr<RingBackend> makeUringBackend(uint32_t entries, std::string& whyNot);

// Throws std::system_error.
std::unique_ptr<RingBackend> makeEpollBackend(uint32_t entries);

}  // namespace trainfs
