#include "oss/chain/peer_queries.h"

#include <cerrno>
#include <chrono>
#include <cstddef>
#include <vector>

#include "base/task.h"
#include "oss/chain/member.h"
#include "oss/chain/peer_message.h"
#include "oss/store/chain_board.h"

namespace trainfs::oss {

namespace {

// A member may get a new row later than this one.
constexpr std::chrono::milliseconds kRetryRefusalFor{3000}, kRetryConnectionFor{200};
constexpr std::chrono::seconds kSilentFor{3}, kSilentAfterTimeoutFor{20};

}  // namespace

Task<PeerReply> PeerQueries::ask(ChainEpoch& epoch, Call call) {
  using Clock = std::chrono::steady_clock;
  PeerRequest& request = call.request;
  request.ost = call.ost;
  request.chain = epoch.row.id;
  request.epoch = epoch.row.epoch;
  request.verifier = epoch.row.verifier;
  if (epoch.getsChanges() && call.ost == epoch.path[epoch.position])
    co_return co_await answerHere_(epoch, request);
  if (const auto silent = silentUntil_.find(call.ost); silent != silentUntil_.end()) {
    if (Clock::now() < silent->second) co_return PeerReply{.error = EHOSTUNREACH};
    silentUntil_.erase(silent);
  }
  for (Backoff backoff(reactor_);;) {
    PeerReply reply{.error = EHOSTUNREACH};
    const auto address = board_.addressOf(call.ost);
    if (address && !address->ports.empty())
      reply = co_await links_.call(*address, request, epoch.ended);
    if (epoch.ended) co_return PeerReply{.error = ESTALE};
    const int error = reply.error;
    if (error == 0 || error == EIO || error == ESTALE) co_return reply;
    if (error == ETIMEDOUT ||
        backoff.waited() >= (error == EAGAIN ? kRetryRefusalFor : kRetryConnectionFor)) {
      silentUntil_[call.ost] =
          Clock::now() + (error == ETIMEDOUT ? kSilentAfterTimeoutFor : kSilentFor);
      co_return reply;
    }
    co_await backoff.wait();
  }
}

Task<> PeerQueries::askInto(ChainEpoch& epoch, Call call, PeerReply& reply, Permits& finished) {
  reply = co_await ask(epoch, call);
  finished.release();
}

Task<std::vector<PeerReply>> PeerQueries::askAll(ChainEpoch& epoch, std::vector<Call> calls) {
  std::vector<PeerReply> replies(calls.size());
  Permits finished(reactor_, 0);
  for (size_t i = 0; i < calls.size(); ++i) spawn(askInto(epoch, calls[i], replies[i], finished));
  for (size_t i = 0; i < calls.size(); ++i) co_await finished.acquire();
  co_return replies;
}

}  // namespace trainfs::oss
