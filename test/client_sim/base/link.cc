#include "client_sim/base/link.h"

#include <netinet/in.h>

#include <cstring>

namespace trainfs::client_sim {

class Link::Stream final : public kj::AsyncIoStream {
 public:
  Stream(Link& link, size_t end) : link_(link), end_(end) {}
  ~Stream() { link_.close(end_); }

  kj::Promise<size_t> tryRead(void* buffer, size_t minBytes, size_t maxBytes) override {
    End& own = link_.ends_.at(end_);
    if (own.received.size() >= minBytes || own.hasEnded) {
      const size_t bytes = own.received.copy(static_cast<char*>(buffer), maxBytes);
      own.received.erase(0, bytes);
      return bytes;
    }
    auto arrival = kj::newPromiseAndFulfiller<void>();
    own.reader = kj::mv(arrival.fulfiller);
    return arrival.promise.then([=, this] { return tryRead(buffer, minBytes, maxBytes); });
  }
  kj::Promise<void> write(const void* buffer, size_t size) override {
    const auto piece = kj::arrayPtr(static_cast<const kj::byte*>(buffer), size);
    return write(kj::arrayPtr(&piece, 1));
  }
  kj::Promise<void> write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) override {
    std::string bytes;
    for (const auto& piece : pieces) bytes.append(piece.asChars().begin(), piece.size());
    if (!bytes.empty()) link_.send(link_.ends_.at(1 - end_), std::move(bytes));
    return kj::READY_NOW;
  }
  kj::Promise<void> whenWriteDisconnected() override { return kj::NEVER_DONE; }
  void shutdownWrite() override { link_.close(end_); }
  void abortRead() override {
    End& own = link_.ends_.at(end_);
    own.hasEnded = true;
    if (own.reader.get() != nullptr) own.reader->fulfill();
  }

  void setsockopt(int, int, const void*, kj::uint) override {}
  void getsockopt(int, int, void* value, kj::uint* length) override {
    constexpr int kSendBufferBytes = 64 << 10;
    std::memcpy(value, &kSendBufferBytes, *length = sizeof kSendBufferBytes);
  }
  void getpeername(sockaddr* address, kj::uint* length) override {
    const sockaddr_in peer{AF_INET, htons(1000), {htonl(INADDR_LOOPBACK)}};
    std::memcpy(address, &peer, *length = sizeof peer);
  }

 private:
  Link& link_;
  const size_t end_;
};

Link::Link(Host& first, Host& second, const Duration& cutUntil)
    : ends_{End{&first}, End{&second}}, cutUntil_(cutUntil) {}

kj::Own<kj::AsyncIoStream> Link::stream(size_t end) {
  return kj::heap<Stream>(*this, end);
}

void Link::reset() {
  for (End& end : ends_) {
    for (std::string& bytes : end.inFlight) bytes.clear();
    send(end, {});
  }
}

void Link::send(End& to, std::string bytes) {
  if (to.hasEnded) return;
  to.inFlight.push_back(std::move(bytes));
  after(latency(), *to.host, [this, &to] { deliver(to); });
}

void Link::deliver(End& to) {
  if (cutUntil_ > now())
    return after(cutUntil_ - now() + latency(), *to.host, [this, &to] { deliver(to); });
  to.hasEnded |= to.inFlight.front().empty();
  if (!to.hasEnded) to.received += to.inFlight.front();
  to.inFlight.pop_front();
  if (to.reader.get() != nullptr) to.reader->fulfill();
}

}  // namespace trainfs::client_sim
