// The memory of one caller's read or write, until the OSTs are through with it. When the caller is
// killed before that, it is given back at once if no OST was asked yet. Any thread.
#pragma once

#include <atomic>
#include <memory>

#include "client/base/buffer_pool.h"
#include "client/base/places.h"
#include "client/oss/data_client.h"

namespace trainfs::client {

class Transfer : public std::enable_shared_from_this<Transfer> {
 public:
  // A program can change its memory at any time, so no cache may be filled from there.
  enum class Owner : uint8_t { kClient, kProgram };

  Transfer(BufferPool::Buffer buffer, Places::Place place, Owner owner = Owner::kClient)
      : buffer_(std::move(buffer)), place_(std::move(place)), owner_(owner) {}

  bool isShared() const { return owner_ == Owner::kProgram; }
  std::byte* memory() { return buffer_.get(); }
  const BufferPool::Buffer& buffer() const { return buffer_; }  // only after begin()
  // OSTs are to be asked now. False: nobody waits for it any more, and the memory is gone.
  bool begin() {
    auto waiting = State::kWaiting;
    return state_.compare_exchange_strong(waiting, State::kBegun);
  }
  // Nobody waits for it any more. True: it had not begun, and never will.
  bool withdraw() {
    unwanted_.store(true, std::memory_order_release);
    auto waiting = State::kWaiting;
    if (!state_.compare_exchange_strong(waiting, State::kWithdrawn)) return false;
    buffer_.reset();
    place_.reset();
    return true;
  }
  // After a read has completed, so that it can be repeated.
  void rewind() {
    auto begun = State::kBegun;
    state_.compare_exchange_strong(begun, State::kWaiting);
  }
  // For a transfer that has not begun.
  void exchangePlace(Places::Place place) {
    if (!begin()) return;
    place_ = std::move(place);
    rewind();
    if (unwanted_) withdraw();  // an earlier call may have found it begun
  }
  // For the requests to the OSTs; keeps the memory as long as one of them may be under way.
  Unwanted unwanted() { return Unwanted(shared_from_this(), &unwanted_); }

 private:
  enum class State : uint8_t { kWaiting, kBegun, kWithdrawn };

  BufferPool::Buffer buffer_;
  Places::Place place_;
  const Owner owner_;
  std::atomic<State> state_{State::kWaiting};
  std::atomic<bool> unwanted_{false};
};
using TransferPtr = std::shared_ptr<Transfer>;

// A read or write without a Transfer cannot be withdrawn.
inline bool beginTransfer(const TransferPtr& transfer) {
  return transfer == nullptr || transfer->begin();
}
inline Unwanted unwantedOf(const TransferPtr& transfer) {
  return transfer == nullptr ? nullptr : transfer->unwanted();
}

}  // namespace trainfs::client
