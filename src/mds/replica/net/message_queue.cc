#include "mds/replica/net/message_queue.h"

#include <capnp/rpc.capnp.h>
#include <capnp/schema.h>

#include <algorithm>
#include <utility>

#include "mds.capnp.h"

namespace trainfs::mds {
namespace {

using MethodId = std::pair<uint64_t, uint16_t>;

template <typename Interface>
MethodId methodId(kj::StringPtr name) {
  return {capnp::typeId<Interface>(),
          capnp::Schema::from<Interface>().getMethodByName(name).getOrdinal()};
}

}  // namespace

MessageQueue::~MessageQueue() noexcept(false) {
  drop(waiting_);
  drop(ready_);
}

MessageQueue::Kind MessageQueue::kindOfCall(uint64_t interface, uint16_t method) {
  static const MethodId kRenewSession = methodId<rpc::Session>("renew");
  static const MethodId kRenewOst = methodId<rpc::OstLease>("renew");
  static const MethodId kDeliver = methodId<rpc::Replica>("deliver");
  static const MethodId kAcknowledge = methodId<rpc::Replica>("acknowledge");
  static const MethodId kHello = methodId<rpc::Mds>("hello");
  static const MethodId kReplica = methodId<rpc::Mds>("replica");
  const MethodId id{interface, method};
  if (id == kRenewSession || id == kRenewOst || id == kDeliver || id == kAcknowledge)
    return Kind::kExpress;
  if (id == kHello || id == kReplica) return Kind::kPrompt;
  return interface == capnp::typeId<rpc::Session>() ? Kind::kRequest : Kind::kControl;
}

MessageQueue::Entry MessageQueue::classify(kj::Own<capnp::MessageReader> message) {
  auto root = message->getRoot<capnp::rpc::Message>();
  Entry entry;
  entry.bytes = message->sizeInWords() * sizeof(capnp::word);
  if (root.isCall()) {
    auto call = root.getCall();
    entry.kind = kindOfCall(call.getInterfaceId(), call.getMethodId());
    entry.question = call.getQuestionId();
    entry.independent = call.getTarget().isImportedCap() && call.getSendResultsTo().isCaller() &&
                        !call.getParams().getCapTable().size();
  } else if (root.isReturn()) {
    // A reply to a recall lists open files, so it must stay behind an earlier open or release.
    auto reply = root.getReturn();
    entry.kind = Kind::kPrompt;
    entry.independent = reply.isResults() ? !reply.getResults().getCapTable().size()
                                          : reply.isException() || reply.isCanceled();
  } else if (root.isFinish()) {
    entry.kind = Kind::kFinish;
    entry.question = root.getFinish().getQuestionId();
    entry.independent = true;
  }
  entry.message = kj::mv(message);
  return entry;
}

bool MessageQueue::isFull() const {
  if (waiting_.size() + ready_.size() >= kMessagesMax || bytes_ >= kBytesMax) return true;
  return bytes_ >= kBytesAssured && scheduler_.queuedBytes() >= kBytesSharedMax;
}

bool MessageQueue::startsAtOnce(const Entry& entry) {
  if (entry.kind == Kind::kRequest || entry.kind == Kind::kControl)
    return waiting_.empty() && scheduler_.tryStart();
  if (waiting_.empty()) return true;
  if (entry.kind != Kind::kExpress && entry.kind != Kind::kFinish) return false;
  // Express messages keep their order among themselves, which Raft relies on.
  return entry.independent && std::ranges::all_of(waiting_, [&](const Entry& earlier) {
           return earlier.independent && earlier.kind != Kind::kExpress &&
                  earlier.question != entry.question;
         });
}

void MessageQueue::push(kj::Own<capnp::MessageReader> message) {
  Entry entry = classify(kj::mv(message));
  bytes_ += entry.bytes;
  scheduler_.addMessage(entry.bytes);
  if (startsAtOnce(entry)) {
    ready_.push_back(std::move(entry));
    readied_.notify();
    return;
  }
  bool isUrgent = entry.kind == Kind::kExpress || entry.kind == Kind::kPrompt;
  waiting_.push_back(std::move(entry));
  if (isUrgent) urgent_ = waiting_.size();
  enqueue();
}

void MessageQueue::enqueue() {
  using Priority = RequestScheduler::Priority;
  bool high = urgent_ > 0 || waiting_.front().kind == Kind::kControl;
  scheduler_.enqueue(*this, high ? Priority::kHigh : Priority::kNormal);
}

size_t MessageQueue::takeTurn() {
  size_t count = std::max(std::min(kTurnRequests, waiting_.size()), std::exchange(urgent_, 0));
  for (size_t i = 0; i < count; ++i) {
    ready_.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  readied_.notify();
  if (!waiting_.empty()) enqueue();
  return count;
}

kj::Own<capnp::MessageReader> MessageQueue::pop() {
  if (ready_.empty()) return {};
  Entry entry = std::move(ready_.front());
  ready_.pop_front();
  bytes_ -= entry.bytes;
  scheduler_.removeMessage(entry.bytes);
  popped_.notify();
  return kj::mv(entry.message);
}

void MessageQueue::close() {
  leave();
  drop(waiting_);
  urgent_ = 0;
  closed_ = true;
  readied_.notify();
}

void MessageQueue::drop(std::deque<Entry>& entries) {
  for (const Entry& entry : entries) {
    bytes_ -= entry.bytes;
    scheduler_.removeMessage(entry.bytes);
  }
  entries.clear();
}

}  // namespace trainfs::mds
