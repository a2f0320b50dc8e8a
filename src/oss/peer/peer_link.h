// One connection to a data port of another OSS, and the calls on it. It connects once; after a
// failure its owner makes a new one. Belongs to a data worker's reactor.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "oss/chain/peer_message.h"
#include "oss/loop/reactor.h"
#include "oss/peer/peer_reader.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::oss {

class PeerLink {
 public:
  // `attempt` chooses among the addresses of a host name.
  PeerLink(Reactor& reactor, std::string host, uint16_t port, uint32_t attempt);
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  // Returns when the connection is over. The link outlives this and all calls.
  Task<> run();
  // See PeerLinks. The callers bound the number of calls.
  Task<PeerReply> call(const PeerRequest& request, const std::atomic<bool>& ended);
  void cancelEnded();
  void tick();
  // Calls that have been sent end with `error`.
  void close(int error);
  // It is closed, and long enough that connecting again is no busy loop.
  bool mayBeReplaced() const;

 private:
  struct Call {
    enum class State : uint8_t { kQueued, kSending, kSent };
    const PeerRequest* request;
    const std::atomic<bool>* ended;
    Event done;
    State state = State::kQueued;
    uint32_t ticks = 0, ticksCancelled = 0;
    std::optional<PeerReply> reply;
  };
  using Calls = std::map<uint64_t, Call*>;

  Task<bool> connect();
  Task<bool> greet(PeerReader& reader);
  Task<> send();
  Task<> receive(PeerReader& reader);
  Calls::iterator complete(Calls::iterator call, PeerReply reply);

  Reactor& reactor_;
  const std::string host_;
  const uint16_t port_;
  const uint32_t attempt_;
  Descriptor socket_;
  Calls calls_;
  uint64_t nextId_ = 1, nextToSend_ = 1;
  Event queued_;  // pulses
  Event sendOver_;
  bool heard_ = false;  // since the last tick
  uint32_t silentTicks_ = 0, idleTicks_ = 0;
  std::optional<std::chrono::steady_clock::time_point> closedAt_;
};

}  // namespace trainfs::oss
