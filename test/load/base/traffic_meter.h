// Counts the bytes that a set of TCP connections has received, as the kernel does: with the
// overhead of TLS, and without that of TCP. Owned by the generator's one thread.
#pragma once

#include <kj/io.h>

#include <cstdint>
#include <unordered_set>

namespace trainfs::load {

class TrafficMeter {
 public:
  // Owns a socket, and counts for it until it closes.
  class Socket {
   public:
    Socket(TrafficMeter& meter, kj::AutoCloseFd socket);
    ~Socket();
    KJ_DISALLOW_COPY_AND_MOVE(Socket);

   private:
    TrafficMeter& meter_;
    kj::AutoCloseFd socket_;
  };

  // Since the last call.
  uint64_t takeReceivedBytes();

 private:
  std::unordered_set<int> open_;
  uint64_t closedBytes_ = 0, takenBytes_ = 0;
};

}  // namespace trainfs::load
