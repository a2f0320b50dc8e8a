// Finds the requests of replicated chains that should leave a connection for another member: reads
// whose member is slow or unreachable, and other requests whose chain has a new head. It also finds
// the requests for fragments that fail because their member does not answer. It works in rounds,
// and has no clock and no socket. One thread uses it.
#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "client/oss/connection/channel_state.h"
#include "client/oss/replica_table.h"

namespace trainfs::client {

// Gives a request the epoch in which it is about to be sent. Returns false if it has to be routed
// again instead. Any thread.
bool stampEpoch(Request& request);

class ReplicaWatch {
 public:
  // `receivedAt` returns when the connection last received bytes.
  ReplicaWatch(const ReplicaTable& replicas, std::function<TimePoint(TimePoint now)> receivedAt)
      : replicas_(replicas), fetchReceivedAt_(std::move(receivedAt)) {}

  // Returns false if no round is due. `reading`: the request whose payload is arriving, or null.
  bool startRound(TimePoint now, const Request* reading);
  TimePoint nextRound() const { return nextRound_; }
  void makeDue() { nextRound_ = {}; }

  // Calls `leave` for each request that should move. It may take the request out of the channel.
  // Only reads and requests for fragments have a reason.
  // The caller holds the mutex that guards the channel.
  using Leave = std::function<void(Request&, bool inFlight, std::optional<ReadMove> reason)>;
  void check(ChannelState& channel, const Leave& leave);
  // After a round: no further one is needed until a new request of a replicated chain arrives.
  bool canRest(TimePoint lastReply) const;

 private:
  bool isSlow(const Request& request);
  std::optional<ReadMove> whyFragmentFails(const Request& request, bool awaitsMds);

  const ReplicaTable& replicas_;
  const std::function<TimePoint(TimePoint)> fetchReceivedAt_;
  TimePoint nextRound_, lastSeen_;
  // Of the present round.
  TimePoint now_;
  const Request* reading_ = nullptr;
  std::optional<TimePoint> receivedAt_;  // fetched on first use
};

}  // namespace trainfs::client
