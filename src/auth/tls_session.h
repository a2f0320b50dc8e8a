// The TLS 1.3 records of one connection after its handshake. It does no I/O: the caller moves the
// ciphertext. One thread may encrypt while another decrypts.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <memory>
#include <span>
#include <string>

namespace trainfs::auth {

class TlsSession {
 public:
  static constexpr size_t kRecordPlainBytes = 16384;
  static constexpr size_t kRecordBytesMax = kRecordPlainBytes + 512;  // with a key update

  struct State;
  explicit TlsSession(std::unique_ptr<State> state);
  ~TlsSession();

  struct Progress {
    size_t consumed = 0, produced = 0;
    bool failed = false;  // see error(); the connection is over
  };
  // Encrypts as much of `plain` as fits, in whole records, which small pieces share. It makes
  // progress if `out` has kRecordBytesMax bytes. The caller must send all that was produced, in
  // order. The traffic key is updated before its usage limit.
  Progress encrypt(std::span<const iovec> plain, std::span<std::byte> out);
  // Takes any part of the ciphertext, and stops when `plain` is full or `in` is used up. It can
  // hold plaintext back, so call it (with an empty `in`, too) before you wait for the socket.
  Progress decrypt(std::span<const std::byte> in, std::span<std::byte> plain);
  // It holds neither plaintext nor a part of a record.
  bool isDrained() const;
  // Frees the record buffers of an idle connection.
  void shrink();
  std::string error() const;

 private:
  std::unique_ptr<State> state_;
};

}  // namespace trainfs::auth
