#include "client/oss/connection/channel_state.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <random>

namespace trainfs::client {

void Backoff::failed() {
  thread_local std::minstd_rand random{std::random_device{}()};
  std::chrono::microseconds half = std::chrono::microseconds(delay_) / 2;
  nextAttempt_ = std::chrono::steady_clock::now() + half + half * (random() % 1024) / 1024;
  delay_ = std::min(delay_ * 2, kMost);
}

WriteReservation::Step WriteReservation::beforeWrite() {
  if (state_ == State::kRequested) return Step::kWait;
  const bool reserves = writesLeft_ > 0 && state_ == State::kNone;
  state_ = reserves ? State::kRequested : State::kNone;
  return reserves ? Step::kReserve : Step::kSend;
}

// If the reservation was refused, the write is sent anyway and its own reply says what to do.
void WriteReservation::answered(bool waited) {
  state_ = State::kGranted;
  if (waited)
    congested();
  else if (writesLeft_ > 0)
    --writesLeft_;
}

bool ChannelState::close() {
  bool modifies = false;
  for (Request* request = sent.first(); request != nullptr; request = request->next) {
    // The memory of a read is not touched any more, and a second one does no harm.
    request->sent &= request->op != BulkOp::kRead;
    modifies |= request->modifiesObjects();
  }
  queue.prepend(sent);
  // The next session may need other grants.
  grants.cancel();
  if (phase != ChannelPhase::kClosed) {
    for (Request* request = queue.first(); request != nullptr; request = request->next)
      request->grant = GrantStep::kUnchecked;
  }
  orphans = 0;
  progress.orphanSentAt = {};
  phase = ChannelPhase::kClosed;
  reservation.cancel();
  return modifies;
}

std::string ConnectionName::of(const ChannelState& channel) const {
  return shared ? fmt::format("OST{:04x} on the {}", channel.key.ost, text) : text;
}

}  // namespace trainfs::client
