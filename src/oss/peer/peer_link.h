// One connection to a data port of another OSS, and the calls on it. It connects once; after a
// failure its owner makes a new one. Belongs to a data worker's reactor.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "oss/chain/peer_message.h"
#include "oss/loop/stream.h"
#include "oss/peer/peer_reader.h"

namespace trainfs::oss {

class PeerLink {
 public:
  struct Target {
    std::string host;
    uint16_t port = 0;
    uint32_t attempt = 0;   // chooses among the addresses of a host name
    bool encrypt = false;   // even if the policy does not require it, provided both ends have keys
    uint32_t patience = 1;  // multiplies the silence after which calls time out
  };
  PeerLink(Reactor& reactor, std::shared_ptr<auth::Keyring> keyring, Target target);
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
  // New calls must use another link. This one closes itself when its calls are over.
  bool isRetiring() const { return retiring_ && !closedAt_; }
  bool hasTimedOut() const { return timedOut_; }
  // Why one end has refused the other's key, or its absence. Empty if that has not happened.
  const std::string& refusal() const { return refusal_; }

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
  Task<bool> establish();
  Task<auth::Handshake::Step> authenticate();
  void review();
  int errorOfUnsent() const;
  Task<bool> greet(PeerReader& reader);
  Task<> send();
  Task<> receive(PeerReader& reader);
  Calls::iterator complete(Calls::iterator call, PeerReply reply);

  Reactor& reactor_;
  const std::shared_ptr<auth::Keyring> keyring_;
  const Target target_;
  std::unique_ptr<Stream> stream_;
  std::string refusal_;
  bool connected_ = false, greeted_ = false, retiring_ = false, timedOut_ = false;
  bool peerIsBusy_ = false;  // it has declined the handshake because of other handshakes
  Calls calls_;
  uint64_t nextId_ = 1, nextToSend_ = 1;
  Event queued_;  // pulses
  Event sendOver_;
  bool heard_ = false;  // since the last tick
  uint32_t silentTicks_ = 0, idleTicks_ = 0;
  std::optional<std::chrono::steady_clock::time_point> closedAt_;
};

}  // namespace trainfs::oss
