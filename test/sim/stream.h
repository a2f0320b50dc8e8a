// Connections inside the simulation. They take time, and the network can hold up what is on them
// without telling either end.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <functional>

#include "lib/cpp/seed.h"

namespace trainfs::sim {

// Of one direction of a connection: when the next bytes get through.
using Way = std::function<kj::Promise<void>()>;

class Stream final : public kj::AsyncIoStream {
 public:
  // `pipe`: one end of kj::newTwoWayPipe(). `out`: the way to the other end.
  Stream(kj::Own<kj::AsyncIoStream> pipe, Way out) : pipe_(kj::mv(pipe)), out_(std::move(out)) {}

  kj::Promise<size_t> tryRead(void* buffer, size_t minBytes, size_t maxBytes) override {
    return pipe_->tryRead(buffer, minBytes, maxBytes);
  }
  kj::Promise<void> write(const void* buffer, size_t size) override {
    return out_().then([=, this] { return pipe_->write(buffer, size); });
  }
  kj::Promise<void> write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) override {
    return out_().then([=, this] { return pipe_->write(pieces); });
  }
  kj::Promise<void> whenWriteDisconnected() override { return pipe_->whenWriteDisconnected(); }
  void shutdownWrite() override { pipe_->shutdownWrite(); }
  void abortRead() override { pipe_->abortRead(); }

  void setsockopt(int, int, const void*, kj::uint) override {}
  void getsockopt(int level, int option, void* value, kj::uint* length) override;
  void getpeername(struct sockaddr* address, kj::uint* length) override;

 private:
  kj::Own<kj::AsyncIoStream> pipe_;
  const Way out_;
};

}  // namespace trainfs::sim
