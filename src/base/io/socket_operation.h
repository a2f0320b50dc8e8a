// For the epoll back end of a Ring: carries out an io_uring entry on a socket, or on another
// descriptor that can be polled, with system calls that never block. It works whether or not the
// descriptor has O_NONBLOCK. One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "trainfs/base/ring.h"

namespace trainfs {

class SocketOperation {
 public:
  // Whether `entry` is an operation of this kind.
  static bool handles(const io_uring_sqe& entry);

  explicit SocketOperation(const io_uring_sqe& entry) : entry_(entry) {}

  // Makes as much progress as is possible now. Returns the result that io_uring would report, or
  // nothing if the caller must wait for events() and call again. A needless call is harmless.
  std::optional<int> attempt();

  // The events that attempt() waits for. poll(2) and epoll(7) use the same bits.
  uint32_t events() const;

  // The result if the operation ends now with `error`: a partial transfer reports its bytes.
  int resultAfter(int error) const;

  uint64_t userData() const { return entry_.user_data; }

 private:
  std::optional<int> attemptAccept() const;
  std::optional<int> attemptConnect();
  std::optional<int> attemptRead() const;
  std::optional<int> attemptTransfer();
  ssize_t transferRest(size_t& totalBytes) const;
  bool sends() const;

  io_uring_sqe entry_;
  size_t doneBytes_ = 0;
  bool connecting_ = false;
};

}  // namespace trainfs
