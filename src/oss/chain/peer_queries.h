// Requests to other OSTs that change nothing, and whose sender goes on without a reply. They never
// end an epoch or report an OST, so the sender and the receiver may be former members. Belongs to
// one data worker.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "base/task.h"
#include "oss/chain/peer_message.h"
#include "oss/loop/reactor.h"
#include "oss/store/chain_board.h"

namespace trainfs::oss {

class PeerQueries {
 public:
  using Answer = std::function<Task<PeerReply>(const ChainEpoch&, const PeerRequest&)>;

  // The references outlive it. Without `answerHere`, no call may name this OST.
  PeerQueries(Reactor& reactor, ChainBoard& board, PeerLinks& links, Answer answerHere = {})
      : reactor_(reactor), board_(board), links_(links), answerHere_(std::move(answerHere)) {}

  struct Call {
    uint32_t ost = 0;
    PeerRequest request;
  };
  // In parallel, and with a few retries. An error other than EIO means that the OST is silent.
  Task<std::vector<PeerReply>> askAll(ChainEpoch& epoch, std::vector<Call> calls);

 private:
  Task<PeerReply> ask(ChainEpoch& epoch, Call call);
  Task<> askInto(ChainEpoch& epoch, Call call, PeerReply& reply, Permits& finished);

  Reactor& reactor_;
  ChainBoard& board_;
  PeerLinks& links_;
  const Answer answerHere_;
  // By OST. Without this, each object would wait for the same timeout.
  std::map<uint32_t, std::chrono::steady_clock::time_point> silentUntil_;
};

}  // namespace trainfs::oss
