// Passes the new connections of an MDT through an auth::Gate, and closes those that the policy no
// longer admits. Owned by the MDS event loop.
#pragma once

#include <kj/async-io.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "auth/gate.h"
#include "auth/keyring.h"
#include "mds/base/options.h"
#include "mds/base/statistics.h"
#include "mds/replica/net/network.h"
#include "mds/server/admission/peer.h"
#include "mds/server/keys/refused_keys.h"

namespace trainfs::mds {

class Entrance {
 public:
  // Serves a connection, which must end when `barred` resolves.
  using Serve =
      std::function<void(kj::Own<kj::AsyncIoStream> stream, Peer peer, kj::Promise<void> barred)>;
  // `refusalForPlain`: see auth::Gate. The references outlive this object.
  Entrance(const Network& network, const ServerOptions& options, Statistics& statistics,
           RefusedKeys& refusedKeys, std::string refusalForPlain, Serve serve);

  // Calls `serve` at once if this server has no key, and otherwise after the handshake, or never.
  void enter(kj::Own<kj::AsyncIoStream> stream, Peer peer);
  // Call it several times a second. `mayHaveRefusedKeys`: a peer could have had a key before this
  // server had one, and has then fallen back to a connection without it.
  void review(bool mayHaveRefusedKeys);

 private:
  struct Arrival {
    Descriptor socket;
    auth::Secured secured;
    Peer peer;
  };
  struct Admitted {
    auth::Link link;
    std::string host;
    kj::Own<kj::PromiseFulfiller<void>> bar;
    std::optional<kj::TimePoint> renewAt;
  };

  void arrive(Arrival arrival);  // any thread
  kj::Promise<void> takeArrivals();
  void admit(kj::Own<kj::AsyncIoStream> stream, Peer peer, auth::Link link);
  void publishCounts();

  const Network& network_;
  std::shared_ptr<auth::Keyring> keyring_;
  Statistics& statistics_;
  RefusedKeys& refusedKeys_;
  Serve serve_;
  std::map<uint64_t, Admitted> admitted_;
  uint64_t admissions_ = 0;
  auth::Gate::Counts published_;

  // Bounded by the gate's pending connections, because the same loop accepts and takes them.
  std::mutex mutex_;
  std::deque<Arrival> arrivals_;
  kj::Own<kj::CrossThreadPromiseFulfiller<void>> wake_;

  std::optional<kj::Promise<void>> taking_;
  auth::Gate gate_;  // last, so that its thread ends first
};

}  // namespace trainfs::mds
