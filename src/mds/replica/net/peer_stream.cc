#include "mds/replica/net/peer_stream.h"

#include <kj/debug.h>
#include <poll.h>

#include <cerrno>
#include <cstring>

#include "trainfs/base/exception_words.h"

namespace trainfs::mds {

namespace {

constexpr kj::Duration kLookAgain = 10 * kj::MILLISECONDS;
constexpr size_t kReadBytes = 4 * kKiB;  // at once, of each connection
// A peer that always has more to send must not keep the loop from polling.
constexpr uint64_t kMessagesPerYield = 256;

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

PeerStream::PeerStream(kj::AsyncIoStream& stream, kj::Timer& timer, RequestScheduler& scheduler,
                       Patience patience)
    // No message is short-lived: each needs its own memory in the queue.
    : stream_(
          stream, [](capnp::MessageReader&) { return false; }, kReadBytes / sizeof(capnp::word)),
      socket_(stream.getFd()),
      timer_(timer),
      scheduler_(scheduler),
      patience_(patience),
      listeningSince_(timer.now()),
      writingSince_(timer.now()),
      queue_(scheduler),
      receiving_(receive().eagerlyEvaluate(nullptr)) {}

// Input that the MDS has not read or not handled yet is its own delay, and so is a late timer.
kj::Promise<void> PeerStream::watch(capnp::TwoPartyVatNetwork& network,
                                    std::function<bool()> mayBeSilent) {
  network_ = &network;
  do co_await timer_.afterDelay(patience_.first);
  while (messages_ == 0 && hasUnreadInput());
  KJ_REQUIRE(messages_ > 0, "timed out waiting for the first message", patience_.first);
  for (;;) {
    auto before = timer_.now();
    const bool isExcused = mayBeSilent && mayBeSilent();
    co_await timer_.afterDelay(isExcused ? patience_.next * 10 : patience_.next / 4);
    auto now = timer_.now();
    if (now - before > patience_.next / 2) listeningSince_ = writingSince_ = now;
    KJ_REQUIRE(writingBytes_ == 0 || now - writingSince_ < patience_.next,
               "the peer is not reading its replies",
               network.getCurrentQueueSize() + writingBytes_);
    if (heldBack_ || queue_.waitsForTurn() || now - listeningSince_ < patience_.next) continue;
    KJ_REQUIRE(!queue_.isFull() && hasUnreadInput(), "the connection was idle for too long",
               now - listeningSince_);
  }
}

// The kernel reports an error only once. If a write gets it, the read sees an ordinary end of the
// input. EPIPE follows an earlier ending. kj has the errno only in the description.
void PeerStream::noteFailure(const kj::Exception& exception) {
  const auto is = [&](int error) {
    return std::strstr(exception.getDescription().cStr(), std::strerror(error)) != nullptr;
  };
  if (is(ECONNRESET))
    ending_ = PeerEnding::kReset;
  else if (!is(EPIPE) && ending_ != PeerEnding::kReset)
    ending_ = PeerEnding::kOther;
}

bool PeerStream::hasUnreadInput() const {
  pollfd input{.fd = socket_.orDefault(-1), .events = POLLIN, .revents = 0};
  return poll(&input, 1, 0) > 0;
}

// Reads ahead of the RPC system, to find the renewals behind requests that wait for their turn.
kj::Promise<void> PeerStream::receive() {
  try {
    for (;;) {
      while (queue_.isFull()) co_await queue_.whenPopped();
      capnp::ReaderOptions options;
      size_t bytesMax = messages_ == 0 ? kFirstMessageBytesMax : kMessageBytesMax;
      options.traversalLimitInWords = bytesMax / sizeof(capnp::word);
      auto message = co_await stream_.tryReadMessage(nullptr, options, nullptr);
      if (message == nullptr) {
        if (!ending_) ending_ = PeerEnding::kClosed;
        break;
      }
      take(kj::mv(KJ_ASSERT_NONNULL(message).reader));
      listeningSince_ = timer_.now();
      if (++messages_ % kMessagesPerYield == 0) co_await scheduler_.yield();
    }
  } catch (const kj::Exception& exception) {
    noteFailure(exception);
    failure_ = messages_ == 0 ? speaksNoTrainfs(exception) : kj::cp(exception);
  }
  queue_.close();
}

void PeerStream::take(kj::Own<capnp::MessageReader> message) {
  const auto oneWay = asOneWay(*message);
  if (!oneWay) return queue_.push(kj::mv(message));
  KJ_REQUIRE(*oneWay_ != nullptr, "only a replica may send Raft messages");
  (*oneWay_)(*oneWay);
}

kj::Promise<PeerStream::Message> PeerStream::tryReadMessage(kj::ArrayPtr<kj::AutoCloseFd>,
                                                            capnp::ReaderOptions,
                                                            kj::ArrayPtr<capnp::word>) {
  // The network counts what waits for its turn, and tells nobody when it has become less.
  if (!hasRoomForAnswers()) {
    heldBack_ = true;
    while (!hasRoomForAnswers()) co_await timer_.afterDelay(kLookAgain);
    heldBack_ = false;
    listeningSince_ = timer_.now();
  }
  for (;;) {
    if (auto message = queue_.pop(); message.get() != nullptr)
      co_return capnp::MessageReaderAndFds{kj::mv(message), nullptr};
    if (queue_.isClosed()) break;
    co_await queue_.whenReady();
    listeningSince_ = timer_.now();
  }
  KJ_IF_MAYBE (failure, failure_) kj::throwFatalException(kj::cp(*failure));
  co_return nullptr;
}

bool PeerStream::hasRoomForAnswers() const {
  return network_ == nullptr || network_->getCurrentQueueSize() + writingBytes_ <= kQueuedBytesMax;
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
  return write.then([this] { writingBytes_ = 0; },
                    [this](kj::Exception&& exception) {
                      noteFailure(exception);
                      kj::throwFatalException(kj::mv(exception));
                    });
}

}  // namespace trainfs::mds
