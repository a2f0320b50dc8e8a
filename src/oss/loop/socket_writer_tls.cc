// SocketWriter with TLS in user space. All connections of a thread encrypt into one buffer, which
// stays in the CPU's cache, and send from it at once. A connection has memory of its own only for
// what its socket does not take.
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>

#include "oss/loop/socket_writer.h"

namespace trainfs::oss {

namespace {

constexpr size_t kBatchRecords = 16;

// Their contents are not valid across a suspension.
// Page-aligned, because AMD CPUs copy very slowly from the page cache to where malloc(3) puts it.
struct alignas(4096) EncryptionBuffers {
  std::array<std::byte, kBatchRecords * auth::TlsSession::kRecordPlainBytes> plaintext;
  // One more record, for the heads before the data.
  std::array<std::byte, (kBatchRecords + 1) * auth::TlsSession::kRecordBytesMax> ciphertext;
};

EncryptionBuffers& encryptionBuffers() {
  thread_local const auto buffers = std::make_unique_for_overwrite<EncryptionBuffers>();
  return *buffers;
}

}  // namespace

// Encrypts and sends one batch from the start of `left`. It reads `left` before it first suspends.
Task<bool> SocketWriter::sendBatch(std::span<iovec>& left) {
  const std::span<std::byte> buffer = encryptionBuffers().ciphertext;
  const auto progress = stream_.tls()->encrypt(left, buffer);
  if (progress.failed) co_return false;
  advance(left, progress.consumed);
  if (progress.produced == 0) co_return left.empty();
  const ssize_t sent =
      ::send(socket_, buffer.data(), progress.produced, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN && errno != EINTR) co_return false;
  if (sent > 0) stream_.noteSent(sent);
  const auto unsent = buffer.first(progress.produced).subspan(std::max<ssize_t>(sent, 0));
  if (unsent.empty()) co_return true;
  std::vector<std::byte> rest(unsent.begin(), unsent.end());
  iovec piece{rest.data(), rest.size()};
  co_return co_await sendAsIs({&piece, 1}, 0);
}

Task<bool> SocketWriter::sendEncrypted(std::span<iovec> left) {
  while (!left.empty())
    if (!co_await sendBatch(left)) co_return false;
  co_return true;
}

// As with sendfile(2), reading blocks only if the pages have just been evicted.
Task<bool> SocketWriter::sendEncrypted(const CachedRange& cached) {
  uint64_t at = cached.range.offsetBytes;
  while (const uint64_t wanted = cached.range.endBytes() - at) {
    const std::span<std::byte> buffer = encryptionBuffers().plaintext;
    const ssize_t got =
        pread(*cached.file, buffer.data(), std::min(wanted, buffer.size()), static_cast<off_t>(at));
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) co_return co_await sendZeros(wanted);
    add(buffer.first(got));
    std::span left(pieces_);
    const bool sent = co_await sendBatch(left);
    // What the batch did not take of the file is read again, because the buffer is shared.
    at += got - (left.empty() ? 0 : left.back().iov_len);
    pieces_.erase(pieces_.begin(), pieces_.end() - std::ssize(left));
    if (!pieces_.empty()) pieces_.pop_back();
    if (!sent || (!pieces_.empty() && !co_await flush())) {
      pieces_.clear();
      co_return false;
    }
  }
  co_return true;
}

}  // namespace trainfs::oss
