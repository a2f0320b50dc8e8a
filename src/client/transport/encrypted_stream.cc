#include "client/transport/encrypted_stream.h"

#include <sys/socket.h>

#include <cerrno>
#include <utility>

namespace trainfs::client {

namespace {

constexpr size_t kCipherBatchBytes = 16 * auth::TlsSession::kRecordBytesMax;
// After so many batches of ciphertext, the thread's other connections get their turn.
constexpr int kCipherBatchesPerTurn = 4;

// For a thread_local, so that only threads that encrypt have the memory.
std::unique_ptr<std::byte[]> makeCipherBatch() {
  return std::make_unique_for_overwrite<std::byte[]>(kCipherBatchBytes);
}

}  // namespace

EncryptedStream::EncryptedStream(int socket, std::unique_ptr<auth::TlsSession> tls)
    : socket_(socket), tls_(std::move(tls)) {}

std::span<const std::byte> EncryptedStream::transmit(std::span<const std::byte> ciphertext) const {
  while (!ciphertext.empty()) {
    const ssize_t sent =
        ::send(socket_, ciphertext.data(), ciphertext.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0) break;
    ciphertext = ciphertext.subspan(sent);
  }
  return ciphertext;
}

ssize_t EncryptedStream::send(std::span<const iovec> plain) {
  if (!unsent_.empty()) {
    const auto rest = transmit(std::span(unsent_).subspan(unsentOffset_));
    unsentOffset_ = unsent_.size() - rest.size();
    if (!rest.empty()) return -1;
    unsent_ = std::vector<std::byte>();  // frees the memory
    return static_cast<ssize_t>(unsentPlainBytes_);
  }
  thread_local const auto batch = makeCipherBatch();
  const auto progress = tls_->encrypt(plain, {batch.get(), kCipherBatchBytes});
  if (progress.failed) {
    errno = EPROTO;
    return -1;
  }
  const auto rest = transmit({batch.get(), progress.produced});
  if (rest.empty()) return static_cast<ssize_t>(progress.consumed);
  const int error = errno;
  unsent_.assign(rest.begin(), rest.end());
  unsentOffset_ = 0;
  unsentPlainBytes_ = progress.consumed;
  errno = error;
  return -1;
}

// Not the buffer of send(): a thread sends requests while it handles replies.
std::span<const std::byte> EncryptedStream::receiveReady() const {
  thread_local const auto batch = makeCipherBatch();
  const ssize_t received = recv(socket_, batch.get(), kCipherBatchBytes, MSG_DONTWAIT);
  return {batch.get(), received > 0 ? static_cast<size_t>(received) : 0};
}

void EncryptedStream::filled(size_t bytes) {
  undecrypted_ = inbox().first(bytes);
  batches_ = 0;
}

size_t EncryptedStream::decrypt(std::span<std::byte> target, bool expectsMore) {
  while (!failed_) {
    const auto progress = tls_->decrypt(undecrypted_, target);
    undecrypted_ = undecrypted_.subspan(progress.consumed);
    failed_ = progress.failed;
    if (progress.produced > 0 || failed_) return progress.produced;
    if (!undecrypted_.empty()) continue;
    if (!expectsMore || batches_++ == kCipherBatchesPerTurn) break;
    undecrypted_ = receiveReady();
    if (undecrypted_.empty()) break;
  }
  return 0;
}

}  // namespace trainfs::client
