// How much data must be in flight for one file to keep its link busy: a multiple of the measured
// throughput times the lowest latency. While the window limits the throughput, requests meet no
// queue, so the window grows by that multiple in each round trip. Once the link or the reader
// limits it, a longer queue lowers the estimate as much as it raises it. Pure.
#pragma once

#include <chrono>
#include <cstdint>

namespace trainfs::client {

class ReadWindow {
 public:
  using Clock = std::chrono::steady_clock;
  struct Request {
    Clock::time_point sentAt;
    uint64_t arrivedBytes = 0;  // of all requests, at that time
  };

  // The requests must be of one size, so that their latencies can be compared.
  Request send(Clock::time_point now) const { return {now, arrivedBytes_}; }
  void arrive(const Request& request, uint64_t bytes, Clock::time_point now);
  uint64_t bytes() const { return bytes_; }  // 0 until a request has arrived

 private:
  uint64_t arrivedBytes_ = 0;
  Clock::duration latencyMin_ = Clock::duration::max();
  uint64_t bytes_ = 0;
};

}  // namespace trainfs::client
