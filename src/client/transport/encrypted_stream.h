// TLS records in user space on a bulk socket. One thread at a time may send while another receives.
//
// Batches of ciphertext pass through buffers of the calling thread, which stay in its CPU cache. A
// stream itself holds one record's worth of input, and unsent output only while its socket is full.
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "auth/tls_session.h"

namespace trainfs::client {

class EncryptedStream {
 public:
  // The socket stays the caller's.
  EncryptedStream(int socket, std::unique_ptr<auth::TlsSession> tls);

  // Like a non-blocking sendmsg(), but bytes count as sent only when all their ciphertext has left.
  // After a failure with EAGAIN, the caller must offer the same range again. Each byte is read at
  // most once, so data that changes meanwhile cannot corrupt the stream.
  ssize_t send(std::span<const iovec> plain);

  // The target of a receive that has to wait.
  std::span<std::byte> inbox() { return inbox_; }
  // The inbox has received that many bytes. Call decrypt() until it returns 0, before this thread
  // decrypts another stream.
  void filled(size_t bytes);
  // Returns the number of bytes put into `target`. With `expectsMore`, it also takes ciphertext
  // that has arrived since, without waiting.
  size_t decrypt(std::span<std::byte> target, bool expectsMore);
  bool hasFailed() const { return failed_; }
  auth::TlsSession& tls() { return *tls_; }

 private:
  // Returns the rest that the socket did not take. errno then has the reason.
  std::span<const std::byte> transmit(std::span<const std::byte> ciphertext) const;
  // A batch of ciphertext that has already arrived, valid until this thread's next call. Empty if
  // there is none or the socket has ended; a waiting receive then reports the end.
  std::span<const std::byte> receiveReady() const;

  const int socket_;
  const std::unique_ptr<auth::TlsSession> tls_;
  std::vector<std::byte> unsent_;
  size_t unsentOffset_ = 0;
  size_t unsentPlainBytes_ = 0;  // of the batch that `unsent_` ends
  std::array<std::byte, auth::TlsSession::kRecordBytesMax> inbox_;
  std::span<const std::byte> undecrypted_;
  int batches_ = 0;  // since filled()
  bool failed_ = false;
};

}  // namespace trainfs::client
