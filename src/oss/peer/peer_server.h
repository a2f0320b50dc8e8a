// The connections on which one data worker gets requests from the other members of its chains.
// Belongs to the worker's reactor.
//
// A request holds its buffer until its successors have answered. So each number of further hops has
// its own pool: a request then waits only for requests with fewer hops, and never in a circle.
#pragma once

#include <array>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "oss/chain/replicas.h"
#include "oss/loop/buffer_pool.h"
#include "oss/loop/stream.h"
#include "oss/parity/groups.h"

namespace trainfs::oss {

class PeerServer {
 public:
  PeerServer(Reactor& reactor, uint32_t connectionsMax);
  ~PeerServer();
  PeerServer(const PeerServer&) = delete;
  PeerServer& operator=(const PeerServer&) = delete;

  // For each OST, before the first connection.
  void addOst(uint32_t index, Replicas& replicas, Groups& groups) {
    osts_.push_back({index, &replicas, &groups});
  }
  // Takes over a connection that has sent kPeerHello, and answers that.
  void accept(std::shared_ptr<Stream> stream, const std::string& peer);
  // Once a second.
  void tick(auth::Keyring& keyring);
  // Closes all connections for good. It may be destroyed when it is idle().
  void stop();
  bool idle() const { return connections_.empty(); }

 private:
  class Inbound;
  struct ServedOst {
    uint32_t index;
    Replicas* replicas;
    Groups* groups;
  };

  Task<> run(std::list<std::unique_ptr<Inbound>>::iterator connection);
  BufferPool& poolFor(uint8_t hops);

  Reactor& reactor_;
  const uint32_t connectionsMax_;
  std::vector<ServedOst> osts_;
  std::array<std::unique_ptr<BufferPool>, kChainMembersMax> pools_;  // made on first use
  std::list<std::unique_ptr<Inbound>> connections_;
  bool stopping_ = false, reportedLimit_ = false;
};

}  // namespace trainfs::oss
