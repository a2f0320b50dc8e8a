// Keeps the cluster map of every connected client current. Updates go out in paced rounds, at most
// one is in flight per client, and each distinct update is encoded once for all clients. A client
// with a partial map gets updates of its own instead. Owned by the MDS event loop.
#pragma once

#include <capnp/message.h>
#include <kj/async.h>
#include <kj/timer.h>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "mds.capnp.h"
#include "mds/base/condition.h"
#include "mds/cluster/map/map_history.h"
#include "mds/cluster/map/map_interest.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class MapPublisher {
 public:
  // Keeps a map alive that a reply refers to instead of containing a copy. Each connection has one,
  // and keeps it for as long as it can send.
  using Pin = std::shared_ptr<const void>;

  // `tasks` must be dropped before this object.
  MapPublisher(const MapHistory& history, kj::Timer& timer, kj::TaskSet& tasks)
      : history_(history), timer_(timer), tasks_(tasks) {}

  // Puts the map into the reply to `request`, and sends later changes to the request's callback.
  void subscribe(SessionId session, rpc::SessionRequest::Reader request,
                 rpc::SessionOpened::Builder reply, Pin& pin);
  void unsubscribe(SessionId session) { subscribers_.erase(session.value); }

  // For a partial map: the client is about to get this layout, or asks for this chain.
  bool hasPartialMap(SessionId session) const;
  void useLayout(SessionId session, std::string_view layoutRecord);
  void useChain(SessionId session, ChainId chain);
  // Sends what those have added. Call it before the reply, so that the client need not ask.
  void sendUsed(SessionId session);

  // An idle session gets no updates. What it has missed is sent as soon as the pause ends.
  void setPaused(SessionId session, bool isPaused);

  // The map has a new version.
  void publish();
  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  struct Subscriber {
    SessionId session;
    rpc::ClientCallback::Client callback;
    bool takesUpdates = false;
    uint64_t version = 0;  // that the client has; 0: it needs a whole map
    uint64_t checked = 0;  // nothing that the client uses has changed from `version` to this
    // Of the table that the client had when it resumed, until it gets rows. A new leader of another
    // MDT than MDT0 begins without any.
    uint64_t chainDigest = 0;
    bool busy = false;  // an update is in flight
    bool isPaused = false;
    std::optional<MapInterest> interest = std::nullopt;  // none: it has the whole map
  };
  // The versions of the parts that a client has; 0: none.
  struct Base {
    uint64_t addresses = 0, chains = 0, rest = 0;
    friend auto operator<=>(const Base&, const Base&) = default;
  };
  struct Encoded {
    explicit Encoded(kj::ArrayPtr<const kj::byte> changes);
    kj::Array<capnp::word> words;  // padded with zeros, as a segment of a message must be
    capnp::Data::Reader bytes;     // in `words`
    size_t replies = 0;            // that have had it
  };

  kj::Promise<void> sendRound();
  std::optional<MapInterest> firstInterest(rpc::SessionRequest::Reader request) const;
  void update(const std::shared_ptr<Subscriber>& subscriber);
  kj::Promise<void> push(std::shared_ptr<Subscriber> subscriber, std::optional<MapChanges> partial);
  kj::Promise<void> send(Subscriber& subscriber, const std::optional<MapChanges>& partial);
  void fillPartialUpdate(const MapChanges& changes, bool whole, rpc::MapUpdate::Builder out) const;
  void fillUpdate(Base base, rpc::MapUpdate::Builder out, Pin* pin = nullptr);
  rpc::ClusterMap::Reader wholeMap();
  void dropStaleEncodings();

  const MapHistory& history_;
  kj::Timer& timer_;
  kj::TaskSet& tasks_;
  std::map<uint64_t, std::shared_ptr<Subscriber>> subscribers_;  // by session
  bool roundWanted_ = false;
  size_t copiedBytes_ = 0;  // into updates, since a round last paused
  Condition work_;

  uint64_t encodedVersion_ = 0;  // that the encodings below lead to
  std::map<Base, std::shared_ptr<Encoded>> encodedChanges_;
  kj::Own<capnp::MallocMessageBuilder> encodedMap_;  // for clients that take no updates
};

}  // namespace trainfs::mds
