#include "mds/net/peer_stream.h"

#include <kj/debug.h>

#include "trainfs/base/exception_words.h"

namespace trainfs::mds {

namespace {

constexpr kj::Duration kLookAgain = 10 * kj::MILLISECONDS;
constexpr size_t kReadBytes = 16 * kKiB;  // at once, of each connection

size_t bytesOf(PeerStream::Segments segments) {
  size_t bytes = 0;
  for (auto& segment : segments) bytes += segment.asBytes().size();
  return bytes;
}

// A browser, a port scanner, a program that wants another port.
kj::Exception speaksNoTrainfs(const kj::Exception& exception) {
  return {exception.getType(), __FILE__, __LINE__,
          kj::str("the peer does not speak the trainfs protocol: ", words(exception).c_str())};
}

}  // namespace

PeerStream::PeerStream(kj::AsyncIoStream& stream, kj::Timer& timer, Patience patience)
    : stream_(stream, capnp::IncomingRpcMessage::getShortLivedCallback(),
              kReadBytes / sizeof(capnp::word)),
      timer_(timer),
      patience_(patience),
      listeningSince_(timer.now()),
      writingSince_(timer.now()) {}

kj::Promise<void> PeerStream::watch(capnp::TwoPartyVatNetwork& network) {
  network_ = &network;
  co_await timer_.afterDelay(patience_.first);
  KJ_REQUIRE(messages_ > 0, "timed out waiting for the first message", patience_.first);
  for (;;) {
    co_await timer_.afterDelay(patience_.next / 4);
    auto now = timer_.now();
    KJ_REQUIRE(writingBytes_ == 0 || now - writingSince_ < patience_.next,
               "the peer is not reading its replies",
               network.getCurrentQueueSize() + writingBytes_);
    KJ_REQUIRE(heldBack_ || now - listeningSince_ < patience_.next,
               "the connection was idle for too long", now - listeningSince_);
  }
}

kj::Promise<PeerStream::Message> PeerStream::tryReadMessage(
    kj::ArrayPtr<kj::AutoCloseFd> fdSpace, capnp::ReaderOptions options,
    kj::ArrayPtr<capnp::word> scratchSpace) {
  co_await roomForAnswers();
  size_t bytesMax = messages_ == 0 ? kFirstMessageBytesMax : kMessageBytesMax;
  options.traversalLimitInWords = bytesMax / sizeof(capnp::word);
  try {
    auto message = co_await stream_.tryReadMessage(fdSpace, options, scratchSpace);
    ++messages_;
    listeningSince_ = timer_.now();
    co_return kj::mv(message);
  } catch (const kj::Exception& exception) {
    failure_ = messages_ == 0 ? speaksNoTrainfs(exception) : kj::cp(exception);
    throw;
  }
}

// The network counts what waits for its turn, and tells nobody when it has become less.
kj::Promise<void> PeerStream::roomForAnswers() {
  auto isFull = [this] {
    return network_ != nullptr && network_->getCurrentQueueSize() + writingBytes_ > kQueuedBytesMax;
  };
  if (!isFull()) co_return;
  heldBack_ = true;
  while (isFull()) co_await timer_.afterDelay(kLookAgain);
  heldBack_ = false;
  listeningSince_ = timer_.now();
}

kj::Promise<void> PeerStream::writeMessage(kj::ArrayPtr<const int> fds, Segments segments) {
  return timed(bytesOf(segments), stream_.writeMessage(fds, segments));
}

kj::Promise<void> PeerStream::writeMessages(kj::ArrayPtr<Segments> messages) {
  size_t bytes = 0;
  for (auto& message : messages) bytes += bytesOf(message);
  return timed(bytes, stream_.writeMessages(messages));
}

kj::Promise<void> PeerStream::timed(size_t bytes, kj::Promise<void> write) {
  writingBytes_ = bytes;
  writingSince_ = timer_.now();
  return write.then([this] { writingBytes_ = 0; });
}

}  // namespace trainfs::mds
