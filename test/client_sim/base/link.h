// A TCP connection: bytes arrive in order, after a delay, and when their receiver runs.
#pragma once

#include <kj/async-io.h>

#include <deque>
#include <string>

#include "client_sim/base/scheduler.h"

namespace trainfs::client_sim {

// Lives until the end of the schedule.
class Link {
 public:
  // Nothing arrives before `cutUntil`, which may change.
  Link(Host& first, Host& second, const Duration& cutUntil);

  kj::Own<kj::AsyncIoStream> stream(size_t end);
  // Drops what is in flight. Both ends then read the end of the stream.
  void reset();
  // The other end reads the end of the stream after what is in flight.
  void close(size_t end) { send(ends_.at(1 - end), {}); }

 private:
  class Stream;
  struct End {
    Host* host;
    std::deque<std::string> inFlight = {};  // an empty one ends the stream
    std::string received = {};
    bool hasEnded = false;
    kj::Own<kj::PromiseFulfiller<void>> reader = {};
  };

  void send(End& to, std::string bytes);
  void deliver(End& to);

  std::array<End, 2> ends_;
  const Duration& cutUntil_;
};

}  // namespace trainfs::client_sim
