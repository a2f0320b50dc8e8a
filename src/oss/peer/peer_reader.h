// Receives peer frames from a non-blocking socket. Belongs to a reactor; one call at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "oss/loop/reactor.h"
#include "oss/peer/peer_frame.h"

namespace trainfs::oss {

class PeerReader {
 public:
  // The socket stays the caller's.
  PeerReader(Reactor& reactor, int socket) : reactor_(reactor), socket_(socket) {}

  // False: the stream is over, and error() says why unless the peer has just closed it.
  Task<bool> receive(std::span<std::byte> memory);
  // Receives and checks a header and its words. The caller receives the data.
  Task<bool> receiveHead(PeerHeader& header, std::vector<uint64_t>& words, bool isReply);

  const std::string& error() const { return error_; }
  uint64_t receivedBytes() const { return receivedBytes_; }

 private:
  Reactor& reactor_;
  const int socket_;
  uint64_t receivedBytes_ = 0;
  std::string error_;
};

}  // namespace trainfs::oss
