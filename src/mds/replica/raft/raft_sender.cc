#include "mds/replica/raft/raft_sender.h"

#include <kj/debug.h>

#include <utility>

#include "mds/replica/net/one_way.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_wire.h"

namespace trainfs::mds {
namespace {

// Without a hint, Cap'n Proto allocates and clears 8 KiB. A message that outgrows it gets more.
size_t estimatedWords(const ReplicaLetter& letter) {
  constexpr size_t kLetterWords = 48, kEntryWords = 4;
  size_t words = kLetterWords;
  for (const auto& entry : letter.entries)
    words += kEntryWords + (entry.bytes == nullptr ? 0 : entry.bytes->size() / sizeof(capnp::word));
  return words;
}

}  // namespace

RaftSender::RaftSender(ReplicaConnection& connection, kj::Timer& timer,
                       const IdentityKeeper& keeper, Condition& changed)
    : connection_(connection),
      timer_(timer),
      keeper_(keeper),
      changed_(changed),
      askAt_(timer.now()),
      tasks_(*this) {
  tasks_.add(connection.network.onDisconnect().then([]() -> kj::Promise<void> {
    return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
  }));
}

void RaftSender::requireConnected() const {
  KJ_IF_MAYBE (failure, failure_) kj::throwFatalException(kj::cp(*failure));
}

void RaftSender::send(const ReplicaLetter& letter) {
  KJ_ASSERT(!isFull());
  ++unacknowledged_;
  if (!connection_.takesOneWay) {
    auto request =
        connection_.replica.deliverRequest(capnp::MessageSize{estimatedWords(letter), 0});
    fill(request.initLetter(), letter);
    return awaitAcknowledgement(request.send().ignoreResult(), 1);
  }
  auto message = connection_.newMessage(estimatedWords(letter));
  fill(initOneWay(message->getBody()).initLetter(), letter);
  message->send();
  // The second half of the window covers the round trip.
  const auto now = timer_.now();
  if (++unasked_ < kUnacknowledgedMax / 2 && now < askAt_) return;
  askAt_ = now + kAcknowledgeEvery;
  auto request = connection_.replica.acknowledgeRequest(capnp::MessageSize{1, 0});
  awaitAcknowledgement(request.send().ignoreResult(), std::exchange(unasked_, 0));
}

void RaftSender::fill(rpc::Letter::Builder out, const ReplicaLetter& letter) {
  encode(letter, out);
  if (std::exchange(identityVersionSent_, keeper_.version()) != keeper_.version())
    keeper_.encode(out.initKnown());
}

void RaftSender::awaitAcknowledgement(kj::Promise<void> reply, uint32_t messages) {
  tasks_.add(timer_.timeoutAfter(kAcknowledgeTimeout, kj::mv(reply)).then([this, messages] {
    if (isFull()) changed_.notify();
    unacknowledged_ -= messages;
  }));
}

void RaftSender::taskFailed(kj::Exception&& exception) {
  if (failure_ == nullptr) failure_ = kj::mv(exception);
  changed_.notify();
}

}  // namespace trainfs::mds
