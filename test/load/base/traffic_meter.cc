#include "load/base/traffic_meter.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <array>
#include <utility>

namespace trainfs::load {

namespace {

// glibc's tcp_info ends before tcpi_bytes_received, and <linux/tcp.h> conflicts with its headers.
uint64_t tcpBytesReceived(int socket) {
  constexpr size_t kOffsetBytes = 128;
  std::array<uint64_t, (kOffsetBytes / sizeof(uint64_t)) + 1> info{};
  socklen_t bytes = sizeof info;
  return getsockopt(socket, IPPROTO_TCP, TCP_INFO, info.data(), &bytes) == 0 ? info.back() : 0;
}

}  // namespace

TrafficMeter::Socket::Socket(TrafficMeter& meter, kj::AutoCloseFd socket)
    : meter_(meter), socket_(kj::mv(socket)) {
  meter_.open_.insert(socket_.get());
}

TrafficMeter::Socket::~Socket() {
  meter_.open_.erase(socket_.get());
  meter_.closedBytes_ += tcpBytesReceived(socket_.get());
}

uint64_t TrafficMeter::takeReceivedBytes() {
  uint64_t total = closedBytes_;
  for (const int socket : open_) total += tcpBytesReceived(socket);
  return total - std::exchange(takenBytes_, total);
}

}  // namespace trainfs::load
