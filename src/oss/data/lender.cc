#include "oss/data/lender.h"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>

#include "oss/data/data_worker.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

void Lender::tick() {
  const std::string& uuid = worker_.ost(ost_).target.uuid;
  if (listener_ || stopping_ || uuid.empty()) return;
  Descriptor listener(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  LoanAddress address(uuid, worker_.number());
  if (!listener || bind(*listener, address.get(), address.bytes) != 0 ||
      listen(*listener, kBorrowersMax) != 0)
    return;
  listener_ = std::move(listener);
  worker_.start(accept());
}

void Lender::stop() {
  stopping_ = true;
  if (listener_) shutdown(*listener_, SHUT_RDWR);
  for (int socket : borrowers_) shutdown(socket, SHUT_RDWR);
}

Task<> Lender::accept() {
  while (!stopping_) {
    Descriptor socket(co_await worker_.reactor().operate([&](io_uring_sqe* sqe) {
      io_uring_prep_accept(sqe, *listener_, nullptr, nullptr, SOCK_CLOEXEC);
    }));
    if (!socket) break;  // tick() begins anew
    if (!stopping_ && borrowers_.size() < kBorrowersMax && isTrustedPeer(*socket))
      worker_.start(serve(std::move(socket)));
  }
  listener_ = Descriptor();
}

Task<> Lender::serve(Descriptor socket) {
  borrowers_.insert(*socket);
  LoanRequest request;
  while (co_await receive(*socket, &request, sizeof request)) {
    std::optional<ChainLoan> chain;
    if ((request.chainVersion & kLoanOfChain) != 0 &&
        !co_await receive(*socket, &chain.emplace(), sizeof *chain))
      break;
    if (stopping_ || !co_await answer(*socket, request, chain)) break;
  }
  borrowers_.erase(*socket);
}

Task<bool> Lender::receive(int socket, void* data, size_t bytes) {
  for (;;) {
    int got = co_await worker_.reactor().operate(
        [&](io_uring_sqe* sqe) { io_uring_prep_recv(sqe, socket, data, bytes, MSG_WAITALL); });
    if (got != -EINTR && got != -EAGAIN) co_return got == static_cast<int>(bytes);
  }
}

// Sets the reply's status. An error also for a renewal, which lends nothing.
Task<Result<Loan>> Lender::lend(const LoanRequest& request, std::optional<ChainLoan> chain,
                                LoanReply& reply) {
  ObjectId object = decodeObjectId(request.object);
  Result<Loan> loan = Errno(EAGAIN);
  reply.status = co_await admit(request);
  if (reply.status != BulkStatus::kOk) co_return loan;
  if (!chain) {
    loan = co_await worker_.store(ost_).lend(object);
    if (!loan) reply.status = BulkStatus::kIoError;
    co_return loan;
  }
  Replicas& replicas = worker_.replicas(ost_);
  const ChainRef ref{{chain->chain}, request.chainVersion & ~kLoanOfChain};
  if (chain->renewOnly == 0) loan = co_await replicas.lend(ref, object);
  auto valid = loan || chain->renewOnly != 0 ? replicas.extendLoans(ref) : loan.error();
  if (!valid) {
    reply.status = statusOfError(valid.error().code(), true);
    co_return valid.error();
  }
  reply.validMilliseconds = valid->count();
  co_return loan;
}

// False: the connection is of no use any more.
Task<bool> Lender::answer(int socket, const LoanRequest& request, std::optional<ChainLoan> chain) {
  bool renews = chain && chain->renewOnly != 0;
  if (!renews && !worker_.owns(decodeObjectId(request.object))) co_return false;
  LoanReply reply;
  Result<Loan> loan = co_await lend(request, chain, reply);
  if (!loan) co_return co_await send(socket, &reply, sizeof reply);
  reply.sizeBytes = loan->sizeBytes;
  iovec place{&reply, sizeof reply};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr message{};
  message.msg_iov = &place;
  message.msg_iovlen = 1;
  message.msg_control = control;
  message.msg_controllen = sizeof control;
  cmsghdr* rights = CMSG_FIRSTHDR(&message);
  rights->cmsg_level = SOL_SOCKET;
  rights->cmsg_type = SCM_RIGHTS;
  rights->cmsg_len = CMSG_LEN(sizeof(int));
  int file = *loan->file;
  std::memcpy(CMSG_DATA(rights), &file, sizeof file);
  int sent = co_await worker_.reactor().operate(
      [&](io_uring_sqe* sqe) { io_uring_prep_sendmsg(sqe, socket, &message, MSG_NOSIGNAL); });
  if (sent != sizeof reply) co_return false;
  co_return co_await send(socket, loan->sums.data(), loan->sums.size() * sizeof(uint64_t));
}

// As for a request over the network. The answer is good for as long as it takes to send it: what
// was lent is not taken back, but what the client knows of its file is.
Task<BulkStatus> Lender::admit(const LoanRequest& request) {
  SessionId session{request.session};
  if (session.mdt() >= kMdtsMax) co_return BulkStatus::kStaleSession;
  Ost& ost = worker_.ost(ost_);
  uint32_t registration = ost.leases[session.mdt()].registration();
  auto status = co_await worker_.verify(ost_, session, request.epoch);
  if (status != BulkStatus::kOk) co_return status;
  if (!ost.leases[session.mdt()].holdsIn(registration)) co_return BulkStatus::kRetry;
  if ((request.chainVersion & kLoanOfChain) == 0 && request.chainVersion != ost.chainVersion)
    co_return BulkStatus::kStaleChain;
  co_return BulkStatus::kOk;
}

Task<bool> Lender::send(int socket, const void* data, size_t bytes) {
  auto* from = static_cast<const std::byte*>(data);
  while (bytes > 0) {
    int sent = co_await worker_.reactor().operate([&](io_uring_sqe* sqe) {
      io_uring_prep_send(sqe, socket, from, bytes, MSG_NOSIGNAL | MSG_WAITALL);
    });
    if (sent == -EINTR || sent == -EAGAIN) continue;
    if (sent <= 0) co_return false;
    from += sent;
    bytes -= sent;
  }
  co_return true;
}

}  // namespace trainfs::oss
