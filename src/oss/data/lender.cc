#include "oss/data/lender.h"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "base/small_file.h"
#include "oss/data/data_worker.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {
namespace {

// How many PID namespaces the process is in, as far as /proc shows them. 0: unknown.
size_t pidNamespaceDepth(const std::string& process) {
  std::string status;
  if (!readSmallFile("/proc/" + process + "/status", 16 * kKiB, status).empty()) return 0;
  const size_t begin = status.find("\nNSpid:");
  if (begin == std::string::npos) return 0;
  const auto line = status.substr(begin, status.find('\n', begin + 1) - begin);
  return std::ranges::count(line, '\t');
}

// Root and the owner can open a read-only descriptor again for writing, through /proc/self/fd.
// Outside a container they can write to the OST's directory anyway.
bool wouldGainWriteAccess(int socket) {
  ucred peer{};
  socklen_t bytes = sizeof peer;
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) != 0) return true;
  if (peer.uid != 0 && peer.uid != geteuid()) return false;
  static const size_t ownDepth = pidNamespaceDepth("self");
  return ownDepth == 0 || pidNamespaceDepth(std::to_string(peer.pid)) != ownDepth;
}

}  // namespace

void Lender::tick() {
  auth::Keyring& keyring = *worker_.authenticator().keyring();
  for (auto& [socket, borrower] : borrowers_) {
    borrower.denials.refill();
    if (!keyring.refusal(borrower.link).empty() || keyring.isOutdated(borrower.link))
      shutdown(socket, SHUT_RDWR);
  }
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
  for (auto& [socket, borrower] : borrowers_) shutdown(socket, SHUT_RDWR);
}

Task<> Lender::accept() {
  while (!stopping_) {
    Descriptor socket(co_await worker_.reactor().operate([&](io_uring_sqe* sqe) {
      io_uring_prep_accept(sqe, *listener_, nullptr, nullptr, SOCK_CLOEXEC);
    }));
    if (!socket) break;  // tick() begins anew
    if (!stopping_) enter(std::move(socket));
  }
  listener_ = Descriptor();
}

// Each local user counts as an address for the limits on handshakes.
void Lender::enter(Descriptor socket) {
  ucred peer{};
  socklen_t bytes = sizeof peer;
  if (getsockopt(*socket, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) != 0) return;
  auto admitted = [this](Descriptor passed, auth::Secured secured) {
    bool trusted = secured.link.peer || isTrustedPeer(*passed);
    if (trusted && !stopping_ && borrowers_.size() < kBorrowersMax)
      worker_.start(serve(std::move(passed), std::move(secured.link)));
  };
  worker_.authenticator().enter(auth::Service::kLoan, std::move(socket),
                                "local uid " + std::to_string(peer.uid), admitted);
}

Task<> Lender::serve(Descriptor socket, auth::Link link) {
  borrowers_[*socket].link = std::move(link);
  for (Wanted wanted; co_await receive(*socket, wanted); wanted = {})
    if (stopping_ || !co_await answer(*socket, wanted)) break;
  borrowers_.erase(*socket);
}

Task<bool> Lender::receive(int socket, Wanted& wanted) {
  if (!co_await receive(socket, &wanted.request, sizeof wanted.request)) co_return false;
  if ((wanted.request.chainVersion & kLoanOfChain) != 0 &&
      !co_await receive(socket, &wanted.chain.emplace(), sizeof(ChainLoan)))
    co_return false;
  if (!borrowers_.at(socket).link.peer) co_return true;
  co_return co_await receive(socket, &wanted.grant, sizeof wanted.grant);
}

Task<bool> Lender::receive(int socket, void* data, size_t bytes) {
  for (;;) {
    int got = co_await worker_.reactor().operate(
        [&](io_uring_sqe* sqe) { io_uring_prep_recv(sqe, socket, data, bytes, MSG_WAITALL); });
    if (got != -EINTR && got != -EAGAIN) co_return got == static_cast<int>(bytes);
  }
}

// Sets the reply's status. An error also for a renewal, which lends nothing.
Task<Result<Loan>> Lender::lend(int socket, const Wanted& wanted, LoanReply& reply) {
  const LoanRequest& request = wanted.request;
  const auto& chain = wanted.chain;
  ObjectId object = decodeObjectId(request.object);
  Result<Loan> loan = Errno(EAGAIN);
  reply.status = co_await admit(socket, wanted);
  if (reply.status != BulkStatus::kOk) co_return loan;
  if (fragmentOf(object)) {
    reply.status = BulkStatus::kIoError;
    co_return loan;
  }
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
Task<bool> Lender::answer(int socket, const Wanted& wanted) {
  if (!wanted.renews() && !worker_.owns(decodeObjectId(wanted.request.object))) co_return false;
  LoanReply reply;
  Result<Loan> loan = co_await lend(socket, wanted, reply);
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
Task<BulkStatus> Lender::admit(int socket, const Wanted& wanted) {
  const LoanRequest& request = wanted.request;
  SessionId session{request.session};
  SessionAccess access(borrowers_.at(socket).link.peer, session);
  if (auto reason = denyAsClient(access.key()); !reason.empty()) co_return deny(socket, reason);
  if (session.mdt() >= kMdtsMax) co_return BulkStatus::kStaleSession;
  Ost& ost = worker_.ost(ost_);
  uint32_t registration = ost.leases[session.mdt()].registration();
  auto status = co_await worker_.verify(ost_, session, request.epoch, access);
  if (status == BulkStatus::kDenied) co_return deny(socket, otherKeysSession(session));
  if (status != BulkStatus::kOk) co_return status;
  if (!wanted.renews()) {
    BulkExtent extent{.verifier = wanted.grant};
    std::memcpy(extent.object, request.object, sizeof extent.object);
    const auto era = ost.grantEras[session.mdt()].get();
    if (auto reading = access.decide(BulkOp::kRead, {&extent, 1}, era); !reading.isAllowed())
      co_return deny(socket, reading.denial);
    // The client then reads over the network.
    if (!access.decide(BulkOp::kWrite, {&extent, 1}, era).isAllowed() &&
        wouldGainWriteAccess(socket))
      co_return BulkStatus::kDenied;
  }
  if (!ost.leases[session.mdt()].holdsIn(registration)) co_return BulkStatus::kRetry;
  if ((request.chainVersion & kLoanOfChain) == 0 && request.chainVersion != ost.chainVersion)
    co_return BulkStatus::kStaleChain;
  co_return BulkStatus::kOk;
}

BulkStatus Lender::deny(int socket, const std::string& reason) {
  Borrower& borrower = borrowers_.at(socket);
  worker_.authenticator().noteDenial({"local", borrower.link.peer}, "short-circuit read", reason);
  if (!borrower.denials.take()) shutdown(socket, SHUT_RDWR);
  return BulkStatus::kDenied;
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
