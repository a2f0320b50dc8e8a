// The connections from one data worker to the other members of its chains. There is one for each
// OST, port and number of further hops: a receiver stops reading while it waits for a buffer, and
// with shared connections chains that run in opposite directions would deadlock. Listings take no
// buffer, so those for all OSTs of an OSS share one. A new epoch therefore costs few handshakes.
// With a key, the requests that have not arrived unencrypted have encrypted connections of their
// own. So data that a client has encrypted is never sent on in clear.
// Belongs to the worker's reactor.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "auth/keyring.h"
#include "oss/chain/peer_message.h"
#include "oss/loop/reactor.h"

namespace trainfs::oss {

class PeerLink;

class PeerClient final : public PeerLinks {
 public:
  PeerClient(Reactor& reactor, std::shared_ptr<auth::Keyring> keyring);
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
  // OST, hops, encrypted, port, host
  using Key = std::tuple<uint32_t, uint8_t, bool, uint16_t, std::string>;

  // A server that has timed out and then replied was only slow. It gets more time from then on,
  // because reporting it starts new epochs and resyncs, which slow it down further.
  struct Slowness {
    uint32_t patience = 1;
    bool awaitsReply = true;
    std::chrono::steady_clock::time_point timedOutAt;
  };
  using Server = std::pair<std::string, uint16_t>;  // host and port

  Task<> run(std::shared_ptr<PeerLink> link, uint32_t ost);
  void noteOutcome(const Server& server, const PeerLink& link, int error);

  Reactor& reactor_;
  const std::shared_ptr<auth::Keyring> keyring_;
  bool hasKey_;  // as of the last tick
  std::map<Key, std::shared_ptr<PeerLink>> links_;
  std::vector<std::shared_ptr<PeerLink>> retiring_;  // replaced, but with calls in flight
  std::map<Server, Slowness> slow_;                  // those that have timed out lately
  // An OSS closes a connection that names an OST which it does not serve. That must not fail the
  // listings for its other OSTs, so until then each has its own connection.
  std::map<Server, std::chrono::steady_clock::time_point> unsharedUntil_;
  std::chrono::steady_clock::time_point nextRefusalLog_;
  uint32_t running_ = 0, attempts_ = 0;
  bool stopping_ = false;
};

}  // namespace trainfs::oss
