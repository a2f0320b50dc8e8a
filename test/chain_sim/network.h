// The links between the members of chains. Frames are delayed and reordered, connections are reset,
// and a frame can arrive long after its sender has given up or died.
#pragma once

#include <coroutine>
#include <memory>
#include <vector>

#include "chain_sim/cluster.h"
#include "oss/chain/peer_message.h"

namespace trainfs::chain_sim {

const char* nameOf(oss::PeerOp op);
const char* nameOfError(int error);

class Links final : public oss::PeerLinks {
 public:
  explicit Links(Server& server) : server_(server) {}

  Task<oss::PeerReply> call(const oss::PeerAddress& to, const oss::PeerRequest& request,
                            const std::atomic<bool>& ended) override;
  void cancelEnded() override;

 private:
  Server& server_;
};

class Network {
 public:
  explicit Network(Cluster& cluster) : cluster_(cluster) {}

  // Times out the calls whose receiver is silent. Call it a few times a second.
  void tick();
  // The process has ended, and the kernel resets its connections.
  void closeConnectionsOf(uint32_t ost);

  uint32_t resetsPerMille = 0;  // of calls

 private:
  friend class Links;

  struct Call {
    const Links* links = nullptr;
    uint32_t from = 0, worker = 0;
    std::weak_ptr<Server> sender, receiver;
    oss::PeerRequest request;
    std::vector<uint64_t> words;
    std::vector<std::byte> data;
    const std::atomic<bool>* ended = nullptr;  // valid until it is finished
    std::coroutine_handle<> waiting;
    oss::PeerReply reply;
    bool finished = false;
    Duration heardAt{};  // from the receiver
  };
  using CallPtr = std::shared_ptr<Call>;

  void send(const CallPtr& call);
  // Runs `arrived` when the partition between the two ends of the call is over.
  void carry(const CallPtr& call, Duration delay, Action arrived);
  Task<> answer(Server& server, CallPtr call);
  void finish(const CallPtr& call, oss::PeerReply reply);

  Cluster& cluster_;
  std::vector<CallPtr> calls_;
};

}  // namespace trainfs::chain_sim
