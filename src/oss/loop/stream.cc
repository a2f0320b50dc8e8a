#include "oss/loop/stream.h"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <utility>

namespace trainfs::oss {

// The margin is for the time until the next review, and for the requests in flight.
bool Stream::Usage::isNearLimit() const {
  return bytes >= auth::kKernelTlsBytesMax / 4 * 3 ||
         messages >= auth::kKernelTlsMessagesMax / 4 * 3;
}

std::span<std::byte> Stream::bufferFor(size_t wantedBytes) {
  // In the middle of a record or of a payload, more bytes are sure to come.
  inLarge_ = wantedBytes > 2 * kSmallBytes || !secured_.tls->isDrained();
  usedLarge_ |= inLarge_;
  if (inLarge_) {
    if (!large_) large_ = std::make_unique_for_overwrite<Large>();
    return *large_;
  }
  if (!small_) small_ = std::make_unique_for_overwrite<Small>();
  return *small_;
}

Task<int> Stream::receiveDecrypted(std::span<std::byte> memory) {
  for (;;) {
    const auto progress = secured_.tls->decrypt(ciphertext_, memory);
    if (progress.failed) co_return -EBADMSG;
    ciphertext_ = ciphertext_.subspan(progress.consumed);
    if (progress.produced > 0) co_return static_cast<int>(progress.produced);
    if (!ciphertext_.empty()) continue;
    const auto buffer = bufferFor(memory.size());
    const int result = co_await reactor_.operate([&](io_uring_sqe* sqe) {
      io_uring_prep_recv(sqe, *socket_, buffer.data(), buffer.size(), 0);
    });
    if (result == -EAGAIN) co_await reactor_.poll(*socket_, POLLIN);
    if (result == -EAGAIN || result == -EINTR) continue;
    if (result <= 0) co_return result;
    ciphertext_ = buffer.first(result);
  }
}

void Stream::sendLast(std::span<const std::byte> message) {
  std::array<std::byte, auth::TlsSession::kRecordBytesMax> record;
  if (secured_.tls) {
    const iovec plain{const_cast<std::byte*>(message.data()), message.size()};
    const auto progress = secured_.tls->encrypt({&plain, 1}, record);
    if (progress.failed) return;
    message = std::span(record).first(progress.produced);
  }
  send(*socket_, message.data(), message.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void Stream::freeIdleBuffers() {
  if (!std::exchange(usedLarge_, false) && !inLarge_) large_.reset();
  const uint64_t messages = sent_.messages + received_.messages;
  if (std::exchange(messagesAtReview_, messages) == messages && secured_.tls->isDrained())
    secured_.tls->shrink();
}

Stream::Review Stream::review(auth::Keyring& keyring) {
  if (secured_.tls) freeIdleBuffers();
  const auth::Link& link = secured_.link;
  if (auto reason = keyring.refusal(link); !reason.empty())
    return {link.peer ? Standing::kRefused : Standing::kInsufficient, std::move(reason)};
  if (link.peer && !secured_.encrypted && keyring.policy()->encryptData)
    return {Standing::kInsufficient, "the file system now requires encryption"};
  if (hasKernelTls() && (sent_.isNearLimit() || received_.isNearLimit()))
    return {Standing::kWornOut, "its TLS traffic key is near its usage limit"};
  if (keyring.isOutdated(link)) return {Standing::kOutdated, "this server has a new key"};
  return {};
}

}  // namespace trainfs::oss
