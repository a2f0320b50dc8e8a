// Takes the place of the Server while a replica has no usable store. It answers only `hello`, so
// that clients find the other replicas and `tfs health` learns what is wrong. Belongs to the MDS
// event loop.
#pragma once

#include <kj/async-io.h>

#include <functional>

#include "mds/replica/raft/replica_connection.h"
#include "mds/server/admission/entrance.h"
#include "protocol/replica_condition.h"

namespace trainfs::mds {

class DamagedServer final : private kj::TaskSet::ErrorHandler {
 public:
  // The references outlive the server.
  struct Parts {
    const Network& network;
    kj::ConnectionReceiver& listener;
    const ReplicaIdentity& identity;
    const Members& members;
    std::function<ReplicaCondition()> condition;
  };
  DamagedServer(Parts parts, const ServerOptions& options, Statistics& statistics);

 private:
  class Greeter;

  kj::Promise<void> acceptForever();
  kj::Promise<void> serve(kj::Own<kj::AsyncIoStream> stream, kj::Promise<void> barred);
  void taskFailed(kj::Exception&& exception) override;

  const Parts parts_;
  size_t connections_ = 0;
  RefusedKeys refusedKeys_;
  Entrance entrance_;
  kj::TaskSet tasks_;
};

}  // namespace trainfs::mds
