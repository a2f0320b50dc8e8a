#include "oss/data/connection.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "oss/data/data_worker.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

Connection::Connection(DataWorker& worker, int socket, std::string peer, uint64_t serial)
    : worker_(worker),
      socket_(socket),
      peer_(std::move(peer)),
      serial_(serial),
      writer_(worker.reactor(), socket),
      verified_(worker.ostCount(), 0),
      requestOver_(worker.reactor()),
      wakeSender_(worker.reactor()),
      senderOver_(worker.reactor()),
      receivingSince_(std::chrono::steady_clock::now()) {}

Connection::~Connection() {
  ::close(socket_);
}

Task<> Connection::run() {
  spawn(send());
  co_await receive();
  while (inFlight_ > 0) co_await requestOver_;
  sendFinished_ = true;
  wakeSender_.pulse();
  co_await senderOver_;
  worker_.remove(*this);
}

void Connection::close(const std::string& reason) {
  if (closing_) return;
  spdlog::log(greeted_ ? spdlog::level::info : spdlog::level::warn, "{}: connection closed: {}",
              peer_, reason);
  closing_ = true;
  shutdown(socket_, SHUT_RDWR);
  requestOver_.pulse();
  wakeSender_.pulse();
  worker_.executionOver();  // it may itself wait for older ones to end
}

void Connection::finish() {
  finishing_ = true;
  shutdown(socket_, SHUT_RD);
}

void Connection::closeIfStalled(Instant now) {
  bool idle = greeted_ && reader_.betweenFrames();
  if (receiving_ && !idle && now - receivingSince_ > (greeted_ ? kStallMax : kGreetingMax))
    close(greeted_ ? "the client stalled in the middle of a frame"
                   : "timed out waiting for the hello");
  if (greeting_ && !greeted_ && !finishing_ && peerIsGone())
    close("the client disconnected before the reply to its hello");
  if (now - writer_.waitingSince().value_or(now) > kStallMax)
    close("the client is not reading its replies");
}

// Nobody receives from it while its hello waits, maybe for a disk.
bool Connection::peerIsGone() const {
  char byte;
  ssize_t got = recv(socket_, &byte, sizeof byte, MSG_PEEK | MSG_DONTWAIT);
  return got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR);
}

Task<> Connection::receive() {
  while (!closing_) {
    switch (reader_.next()) {
      case FrameReader::Step::kMore:
        if (!co_await receiveMore()) co_return;
        break;
      case FrameReader::Step::kHead:
        co_await takeBuffer();
        reader_.setPayload(buffer_.memory().first(reader_.header().payloadBytes));
        break;
      case FrameReader::Step::kFrame:
        co_await handleFrame();
        break;
      case FrameReader::Step::kBroken:
        close("bad frame: " + reader_.error());
        break;
    }
  }
}

Task<> Connection::takeBuffer() {
  auto begun = std::chrono::steady_clock::now();
  size_t bytes = Request::bufferBytes(reader_.header(), reader_.extents());
  while (charged_ > 0 && charged_ + bytes > kBufferShare) co_await requestOver_;
  if (bytes > 0) buffer_ = co_await worker_.buffers().take(bytes);
  charge_ = bytes;
  waitedForBuffer_ = std::chrono::steady_clock::now() - begun;
}

// False: the stream is over.
Task<bool> Connection::receiveMore() {
  if (finishing_) co_return false;
  auto space = reader_.space();
  bool payload = space.data() >= buffer_.memory().data() &&
                 space.data() < buffer_.memory().data() + buffer_.memory().size();
  receiving_ = true;
  receivingSince_ = std::chrono::steady_clock::now();
  int result = co_await worker_.reactor().operate([&](io_uring_sqe* sqe) {
    io_uring_prep_recv(sqe, socket_, space.data(), space.size(), payload ? MSG_WAITALL : 0);
  });
  receiving_ = false;
  if (result == -EINTR || result == -EAGAIN) co_return true;
  if (result > 0) {
    reader_.received(result);
    co_return true;
  }
  if (!closing_ && !finishing_ && (result < 0 || !reader_.betweenFrames()))
    close(result < 0 ? std::strerror(-result) : "end of stream in the middle of a frame");
  co_return false;
}

Task<> Connection::handleFrame() {
  const BulkHeader& header = reader_.header();
  if (header.op == BulkOp::kHello) {
    if (greeted_) co_return close("duplicate hello");
    co_await handleHello(header);
    co_return;
  }
  if (!greeted_) co_return close("request received before the hello");
  auto request = std::make_unique<Request>();
  request->header = header;
  request->extents.assign(reader_.extents().begin(), reader_.extents().end());
  request->sums.assign(reader_.sums().begin(), reader_.sums().end());
  request->buffer = std::move(buffer_);
  request->charge = charge_;
  request->received = std::chrono::steady_clock::now() - waitedForBuffer_;
  while (inFlight_ >= kRequestsMax && !closing_) co_await requestOver_;
  if (!closing_) co_await handleRequest(std::move(request));
}

Task<> Connection::handleHello(BulkHeader header) {
  session_ = SessionId{header.session};
  epoch_ = header.epoch;
  lane_ = header.lane;
  greeting_ = true;
  // A fence that comes after this finds the connection, one that came before is in the table.
  BulkStatus status = co_await verify(header);
  if (status == BulkStatus::kOk) co_await worker_.replaceOlder(*this);
  if (closing_) co_return;
  greeting_ = greeted_ = status == BulkStatus::kOk;
  ++inFlight_;
  answer(refuse(header, status));
}

// Once per connection and registration of the OST.
Task<BulkStatus> Connection::verify(const BulkHeader& header) {
  if (session_.mdt() >= kMdtsMax) co_return BulkStatus::kStaleSession;
  uint32_t number = worker_.findOst(header.chain).value_or(0);
  uint32_t registration = worker_.ost(number).leases[session_.mdt()].registration();
  if (registration != 0 && verified_[number] == registration) co_return BulkStatus::kOk;
  auto status = co_await worker_.verify(number, session_, epoch_);
  if (status == BulkStatus::kOk) verified_[number] = registration;
  co_return status;
}

Task<> Connection::handleRequest(std::unique_ptr<Request> request) {
  for (auto& extent : request->extents) {
    ObjectId object = decodeObjectId(extent.object);
    if (worker_.owns(object)) continue;
    co_return close("request for object " + objectIdHex(object) + ", which another port serves");
  }
  BulkStatus admitted = BulkStatus::kStaleSession;
  if (request->header.session == session_.value && request->header.epoch == epoch_)
    admitted = co_await verify(request->header);
  if (closing_) co_return;
  spawn(serve(std::move(request), admitted));
}

BulkStatus Connection::admit(Request& request) {
  auto number = worker_.findOst(request.header.chain);
  if (!number) return BulkStatus::kStaleChain;
  Ost& ost = worker_.ost(*number);
  request.admission = {ost.leases[session_.mdt()], verified_[*number]};
  if (!request.admission.holds()) return BulkStatus::kRetry;
  if (request.header.chainVersion != ost.chainVersion) return BulkStatus::kStaleChain;
  return BulkStatus::kOk;
}

Task<> Connection::serve(std::unique_ptr<Request> request, BulkStatus admitted) {
  ++inFlight_;
  ++executing_;
  charged_ += request->charge;
  auto begun = std::chrono::steady_clock::now();
  if (admitted == BulkStatus::kOk) admitted = admit(*request);
  Reply reply;
  if (admitted != BulkStatus::kOk) {
    reply = refuse(request->header, admitted);
  } else {
    uint32_t number = *worker_.findOst(request->header.chain);
    reply = co_await perform(worker_.reactor(), worker_.store(number), worker_.ost(number).name,
                             *request);
  }
  count(*request, reply, begun);
  worker_.reactor().ring().spinner().moved(request->charge);
  reply.charge = request->charge;
  request.reset();
  if (--executing_ == 0) worker_.executionOver();
  answer(std::move(reply));
}

// Level debug tells of requests that were not done, trace of all.
void Connection::log(const BulkHeader& request, const BulkHeader& answer,
                     std::chrono::nanoseconds took) const {
  static constexpr const char* kStatusNames[] = {
      "done", "error", "stale session", "stale chain", "checksum mismatch in transit", "retry"};
  auto level = answer.status != BulkStatus::kOk ? spdlog::level::debug : spdlog::level::trace;
  if (!spdlog::should_log(level)) return;
  auto* name = "request";
  for (auto& [op, known] : kBulkOpNames)
    if (op == request.op) name = known;
  auto status = static_cast<size_t>(answer.status);
  bool error = answer.status == BulkStatus::kIoError;
  spdlog::log(level, "{} of {} extents on OST {} for {}: {} after {} us", name, request.extentCount,
              request.chain, peer_, error ? std::strerror(answer.errorCode) : kStatusNames[status],
              took.count() / 1000);
}

void Connection::count(const Request& request, const Reply& reply, Instant begun) {
  auto& header = request.header;
  BulkHeader answer;
  std::memcpy(&answer, reply.head.data(), sizeof answer);
  auto took = std::chrono::steady_clock::now() - request.received;
  log(header, answer, took);
  uint32_t ost = worker_.findOst(header.chain).value_or(0);
  auto& operation = worker_.statistics().osts[ost][static_cast<size_t>(header.op)];
  operation.timer.add(took, answer.status == BulkStatus::kIoError,
                      {.queue = begun - request.received, .disk = request.stored});
  if (answer.status == BulkStatus::kOk)
    operation.timer.bytes += header.payloadBytes + answer.payloadBytes;
  else if (answer.status != BulkStatus::kIoError)
    operation.refused.add();
}

void Connection::answer(Reply reply) {
  if (closing_) return requestOver(reply.charge);
  replies_.push_back(std::move(reply));
  wakeSender_.pulse();
}

void Connection::requestOver(size_t charge) {
  --inFlight_;
  charged_ -= charge;
  requestOver_.pulse();
}

Task<> Connection::send() {
  while (true) {
    if (closing_ || (!replies_.empty() && !co_await sendSome())) {
      close("send failed");
      for (; !replies_.empty(); replies_.pop_front()) requestOver(replies_.front().charge);
    }
    if (!replies_.empty()) continue;
    if (sendFinished_) break;
    co_await wakeSender_;
  }
  senderOver_.set();
}

// Sends as many replies as fit into one message, or up to one with a range of a file. False: the
// connection is broken.
Task<bool> Connection::sendSome() {
  size_t count = 0;
  do {
    const Reply& reply = replies_[count++];
    writer_.add(reply.head);
    for (auto& part : reply.payload) {
      if (auto* memory = std::get_if<std::span<const std::byte>>(&part))
        writer_.add(*memory);
      else if (!co_await writer_.send(std::get<CachedRange>(part)))
        co_return false;
    }
  } while (count < replies_.size() && writer_.added() > 0 && writer_.added() < kIovecsMax);
  if (!co_await writer_.flush()) co_return false;
  for (; count > 0; --count) {
    requestOver(replies_.front().charge);
    replies_.pop_front();
  }
  co_return true;
}

}  // namespace trainfs::oss
