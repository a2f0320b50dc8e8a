// The connections from one data worker to the other members of its chains. There is one for each
// OST, port and number of further hops: a receiver stops reading while it waits for a buffer, and
// with shared connections chains that run in opposite directions would deadlock.
// Belongs to the worker's reactor.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <tuple>

#include "oss/chain/peer_message.h"
#include "oss/loop/reactor.h"

namespace trainfs::oss {

class PeerLink;

class PeerClient final : public PeerLinks {
 public:
  explicit PeerClient(Reactor& reactor) : reactor_(reactor) {}
  PeerClient(const PeerClient&) = delete;
  PeerClient& operator=(const PeerClient&) = delete;

  Task<PeerReply> call(const PeerAddress& to, const PeerRequest& request,
                       const std::atomic<bool>& ended) override;
  void cancelEnded() override;

  // Once a second: closes the connections that are silent or idle.
  void tick();
  // Closes all connections for good. It may be destroyed when it is idle().
  void stop();
  bool idle() const { return running_ == 0; }

 private:
  using Key = std::tuple<uint32_t, uint8_t, uint16_t, std::string>;  // OST, hops, port, host

  Task<> run(std::shared_ptr<PeerLink> link);

  Reactor& reactor_;
  std::map<Key, std::shared_ptr<PeerLink>> links_;
  uint32_t running_ = 0, attempts_ = 0;
  bool stopping_ = false;
};

}  // namespace trainfs::oss
