#include "oss/data/channel.h"

#include <utility>

#include "oss/data/connection.h"
#include "oss/data/data_worker.h"

namespace trainfs::oss {

Channel::Channel(DataWorker& worker, Connection& connection, const BulkHeader& hello)
    : worker_(worker),
      connection_(connection),
      session_{hello.session},
      epoch_(hello.epoch),
      lane_(hello.lane),
      ostIndex_(hello.ost),
      shared_(hello.version == kBulkVersionShared),
      serial_(worker.nextSerial()),
      access_(connection.key(), session_),
      uncharged_(worker.reactor()),
      waiter_(worker.buffers()) {
  // A fence that comes after this finds the channel; an earlier one is in the session table.
  worker_.connections().enter(*this);
}

Channel::~Channel() {
  worker_.connections().leave(*this);
}

Task<BulkStatus> Channel::open(BulkStatus verified) {
  if (verified == BulkStatus::kOk) co_await worker_.connections().replaceOlder(*this);
  if (closed_) co_return BulkStatus::kStaleSession;
  open_ = verified == BulkStatus::kOk;
  if (!open_) close();
  co_return verified;
}

void Channel::close() {
  if (std::exchange(closed_, true)) return;
  reserved_ = {};
  waiter_.cancel();
  uncharged_.pulse();
  worker_.connections().changed(session_);
}

void Channel::fence() {
  if (shared_)
    close();
  else
    connection_.close("its session was fenced");
}

// A client sends requests only after the reply to its hello, so a channel that can have any is
// older by the order of the hellos. Between version 3 connections their own order is more exact.
bool Channel::replaces(const Channel& other) const {
  if (other.lane_ != lane_) return false;
  if (shared_ || other.shared_) return other.serial_ < serial_;
  return other.connection_.serial() < connection_.serial();
}

// The client has given up the whole connection if it opens the channel on another one.
void Channel::replaceBy(const Channel& newer) {
  if (closed_) return;
  if (&connection_ == &newer.connection_)
    close();
  else
    connection_.close("replaced by a newer connection");
}

bool Channel::executes() const {
  return executing_ > 0 && !(shared_ && worker_.ost(verifiedOst_).disk.failed);
}

bool Channel::isVerified(uint32_t ost) const {
  return verifiedIn_ != 0 && verifiedOst_ == ost &&
         verifiedIn_ == worker_.ost(ost).leases[session_.mdt()].registration();
}

// Once per channel and registration of the OST.
Task<BulkStatus> Channel::verify(uint32_t ost) {
  if (session_.mdt() >= kMdtsMax) co_return BulkStatus::kStaleSession;
  uint32_t registration = worker_.ost(ost).leases[session_.mdt()].registration();
  BulkStatus status = co_await worker_.verify(ost, session_, epoch_, access_);
  // A closed channel may have outlived its connection.
  if (status == BulkStatus::kDenied && !closed_)
    connection_.noteDenial("hello", otherKeysSession(session_));
  if (status != BulkStatus::kOk) co_return status;
  verifiedOst_ = ost;
  verifiedIn_ = registration;
  co_return status;
}

Task<> Channel::verifyInBackground(std::shared_ptr<Channel> self, uint32_t ost) {
  verifying_ = true;
  BulkStatus status = co_await verify(ost);
  if (status == BulkStatus::kStaleSession || status == BulkStatus::kDenied) close();
  verifying_ = false;
}

Task<BulkStatus> Channel::admit(Request& request) {
  const BulkHeader& header = request.header;
  if (!open_ || closed_ || header.session != session_.value || header.epoch != epoch_)
    co_return BulkStatus::kStaleSession;
  auto ost = worker_.findOst(ostOf(header));
  if (!ost || (header.chain != ostOf(header) && !isForReplica(header)))
    co_return BulkStatus::kStaleChain;
  request.ost = *ost;
  if (!isVerified(*ost)) {
    if (shared_) {
      // The connection must not wait for one MDS.
      if (!verifying_) worker_.start(verifyInBackground(shared_from_this(), *ost));
      co_return BulkStatus::kRetry;
    }
    if (BulkStatus status = co_await verify(*ost); status != BulkStatus::kOk) co_return status;
  }
  // An eviction slows the object's other readers down, so it needs the rights of a writer.
  const bool evicts = header.op == BulkOp::kStat && header.lane == kStatEvicts;
  const bool seals = header.op == BulkOp::kSync && isForFragment(header);
  const BulkOp op = evicts || seals ? BulkOp::kWrite : header.op;
  const auto decision =
      access_.decide(op, request.extents, worker_.ost(*ost).grantEras[session_.mdt()].get());
  if (!decision.isAllowed()) {
    if (!decision.isOutdated) connection_.noteDenial(operationName(header.op), decision.denial);
    co_return BulkStatus::kDenied;
  }
  request.lastGrantEra = decision.lastEra;
  if (requests_ >= kRequestsMax || (requests_ > 0 && worker_.requestsOf(*ost) >= kOstRequestsMax))
    co_return BulkStatus::kRetry;
  request.admission = {worker_.ost(*ost).leases[session_.mdt()], verifiedIn_};
  co_return stillAdmitted(request);
}

BulkStatus Channel::stillAdmitted(const Request& request) const {
  return closed_ ? BulkStatus::kStaleSession : worker_.mayStart(request);
}

Task<> Channel::awaitShare(size_t bytes) {
  while (!closed_ && charged_ > 0 && charged_ + bytes > kBufferShare) co_await uncharged_;
}

uint32_t Channel::shareOf(const Request& write) const {
  return isForReplica(write.header) ? worker_.buffers().replicatedShare() : write.ost;
}

// The payload is next in the stream, so the whole connection waits here. On a shared one that must
// be brief: the client then resends the write after a reservation, which waits in queue_.
Task<BufferPool::Buffer> Channel::bufferFor(const Request& write, BufferPool::Waiter& waiter) {
  size_t bytes = write.header.payloadBytes;
  if (!shared_) {
    co_await awaitShare(bytes);
    if (closed_) co_return BufferPool::Buffer();
    co_return co_await waiter.take(bytes, write.ost);
  }
  if (auto reserved = std::move(reserved_); reserved.memory().size() >= bytes) co_return reserved;
  auto buffer = worker_.buffers().tryTake(bytes, shareOf(write));
  if (!buffer && !congested_)
    buffer = co_await waiter.take(bytes, shareOf(write), BufferPool::Patience::kBrief);
  congested_ |= !buffer;
  co_return buffer;
}

void Channel::submit(std::unique_ptr<Request> request) {
  ++requests_;
  ++worker_.requestsOf(request->ost);
  BulkOp op = request->header.op;
  if (op != BulkOp::kRead && op != BulkOp::kReserve)
    return spawn(serve(shared_from_this(), std::move(request)));
  queue_.push_back(std::move(request));
  if (!dispatching_) spawn(dispatch(shared_from_this()));
}

// A channel has one place in its OST's line at a time, so channels take turns.
Task<> Channel::dispatch(std::shared_ptr<Channel> self) {
  dispatching_ = true;
  while (!queue_.empty()) {
    auto request = std::move(queue_.front());
    queue_.pop_front();
    if (request->header.op == BulkOp::kReserve) {
      co_await reserve(std::move(request));
      continue;
    }
    size_t bytes = Request::bufferBytes(request->header, request->extents);
    co_await awaitShare(bytes);
    if (!closed_) request->buffer = co_await waiter_.take(bytes, request->ost);
    spawn(serve(self, std::move(request)));
  }
  dispatching_ = false;
}

Task<> Channel::reserve(std::unique_ptr<Request> request) {
  size_t bytes = request->header.lane;
  reserved_ = {};
  auto buffer = worker_.buffers().tryTake(bytes, shareOf(*request));
  bool waits = !buffer;
  if (waits && !closed_) buffer = co_await waiter_.take(bytes, shareOf(*request));
  if (!closed_) reserved_ = std::move(buffer);
  reservedAt_ = Instant::clock::now();
  congested_ = false;
  request->header.lane = waits ? 1 : 0;
  answer(*request, refuse(request->header, closed_ ? BulkStatus::kStaleSession : BulkStatus::kOk),
         reservedAt_);
}

void Channel::tick(Instant now) {
  if (access_.isProvisional() && !worker_.authenticator().keysAreOptional()) verifiedIn_ = 0;
  if (reserved_ && now - reservedAt_ > kReservationMax) reserved_ = {};
}

Task<> Channel::serve(std::shared_ptr<Channel> self, std::unique_ptr<Request> request) {
  auto begun = Instant::clock::now();
  size_t bytes = Request::bufferBytes(request->header, request->extents);
  // Writes on a shared connection do not wait for the share, so they must not use it up.
  size_t charge = shared_ && request->header.op == BulkOp::kWrite ? 0 : bytes;
  charged_ += charge;
  Reply reply;
  if (BulkStatus status = stillAdmitted(*request); status != BulkStatus::kOk) {
    reply = refuse(request->header, status);
  } else {
    ++executing_;
    const auto execution = worker_.beginExecuting(*request);
    reply = co_await worker_.execute(*request);
    worker_.endExecuting(execution);
    if (!reply.payload.empty()) reply.buffer = std::move(request->buffer);
    if (--executing_ == 0 && closed_) worker_.connections().changed(session_);
  }
  worker_.reactor().ring().spinner().moved(bytes);
  reply.charge = charge;
  reply.channel = std::move(self);
  answer(*request, std::move(reply), begun);  // may destroy this channel
}

void Channel::answer(const Request& request, Reply reply, Instant begun) {
  --requests_;
  --worker_.requestsOf(request.ost);
  connection_.answer(request, std::move(reply), begun);
}

void Channel::uncharge(size_t bytes) {
  charged_ -= bytes;
  uncharged_.pulse();
}

}  // namespace trainfs::oss
