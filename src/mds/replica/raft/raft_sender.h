// Sends Raft messages over one connection to another replica. They go one way, and an occasional
// call acknowledges all before it. An older program gets each as a call. Belongs to the MDS event
// loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>

#include "mds/base/condition.h"
#include "mds/replica/raft/replica.h"
#include "mds/replica/raft/replica_connection.h"

namespace trainfs::mds {

class RaftSender final : private kj::TaskSet::ErrorHandler {
 public:
  // This limits what a slow replica costs in memory.
  static constexpr uint32_t kUnacknowledgedMax = 64;
  // A message asks for an acknowledgement if the last request is this old.
  static constexpr kj::Duration kAcknowledgeEvery = 1 * kj::SECONDS;
  static constexpr kj::Duration kAcknowledgeTimeout = 5 * kj::SECONDS;

  // All outlive it. It notifies `changed` when it is no longer full, and when it fails.
  RaftSender(ReplicaConnection& connection, kj::Timer& timer, const IdentityKeeper& keeper,
             Condition& changed);

  // Throws kj::Exception if the connection has ended, or the replica has refused a message or has
  // not acknowledged one in time.
  void requireConnected() const;
  bool isFull() const { return unacknowledged_ == kUnacknowledgedMax; }
  void send(const ReplicaLetter& letter);  // not while it is full

 private:
  void fill(rpc::Letter::Builder out, const ReplicaLetter& letter);
  void awaitAcknowledgement(kj::Promise<void> reply, uint32_t messages);
  void taskFailed(kj::Exception&& exception) override;

  ReplicaConnection& connection_;
  kj::Timer& timer_;
  const IdentityKeeper& keeper_;
  Condition& changed_;
  uint64_t identityVersionSent_ = 0;
  uint32_t unacknowledged_ = 0;
  uint32_t unasked_ = 0;  // the last of those, which no request covers yet
  kj::TimePoint askAt_;
  kj::Maybe<kj::Exception> failure_;
  kj::TaskSet tasks_;
};

}  // namespace trainfs::mds
