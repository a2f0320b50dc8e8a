#include "oss/peer/peer_reader.h"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>

namespace trainfs::oss {

Task<bool> PeerReader::receive(std::span<std::byte> memory) {
  Reactor& reactor = stream_.reactor();
  while (!memory.empty()) {
    int result = 0;
    if (stream_.tls() != nullptr)
      result = co_await stream_.receiveDecrypted(memory);
    else
      result = co_await reactor.operate([&](io_uring_sqe* sqe) {
        io_uring_prep_recv(sqe, stream_.socket(), memory.data(), memory.size(), MSG_WAITALL);
      });
    if (result == -EAGAIN) co_await reactor.poll(stream_.socket(), POLLIN);
    if (result == -EINTR || result == -EAGAIN) continue;
    if (result < 0) error_ = std::strerror(-result);
    if (result <= 0) co_return false;
    memory = memory.subspan(result);
    receivedBytes_ += result;
  }
  co_return true;
}

Task<bool> PeerReader::receiveHead(PeerHeader& header, std::vector<uint64_t>& words, bool isReply) {
  if (!co_await receive(std::as_writable_bytes(std::span(&header, 1)))) co_return false;
  error_ = checkPeerHeader(header, isReply);
  if (!error_.empty()) co_return false;
  stream_.noteReceived(sizeof header + header.wordCount * sizeof(uint64_t) + header.dataBytes);
  words.resize(header.wordCount);
  if (!co_await receive(std::as_writable_bytes(std::span(words)))) co_return false;
  error_ = checkPeerFrame(header, words);
  co_return error_.empty();
}

}  // namespace trainfs::oss
