#include "client/prefetch/read_window.h"

#include <algorithm>

namespace trainfs::client {

void ReadWindow::arrive(const Request& request, uint64_t bytes, Clock::time_point now) {
  constexpr double kGain = 4;
  constexpr uint64_t kDecayShare = 16;  // one slow reply must not close the window
  arrivedBytes_ += bytes;
  const auto latency = std::max(now - request.sentAt, Clock::duration(1));
  latencyMin_ = std::min(latencyMin_, latency);
  const uint64_t meanwhileBytes = arrivedBytes_ - std::min(request.arrivedBytes, arrivedBytes_);
  const double unqueued = std::chrono::duration<double>(latencyMin_) / latency;
  const auto estimate =
      static_cast<uint64_t>(kGain * unqueued * static_cast<double>(meanwhileBytes));
  bytes_ = std::max(estimate, bytes_ - (bytes_ / kDecayShare));
}

}  // namespace trainfs::client
