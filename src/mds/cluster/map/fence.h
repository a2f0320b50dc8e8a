// Makes sure that no OST executes anything for a session any more. Sessions that end at about the
// same time share one call per OSS. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <deque>
#include <span>
#include <vector>

#include "mds/base/condition.h"
#include "mds/cluster/map/cluster_map.h"
#include "trainfs/base/growing_timeout.h"

namespace trainfs::mds {

class Fence {
 public:
  // `tasks` must be dropped before this object.
  Fence(OstTable& osts, kj::Timer& timer, const ServerOptions& options, kj::TaskSet& tasks)
      : osts_(osts), timer_(timer), options_(options), tasks_(tasks) {}

  // Resolves when every OST has acknowledged, or has lost its own lease and so executes nothing. An
  // OST that registers later checks each session again, so the caller must have made checkSession
  // refuse first.
  kj::Promise<void> everywhere(SessionId session, uint32_t epoch);
  // Runs as long as the server does.
  kj::Promise<void> run();

 private:
  struct Request {
    SessionId session;
    uint32_t epoch = 0;
    kj::Own<kj::PromiseFulfiller<void>> done;
  };
  using Batch = std::span<const Request>;
  using Group = std::vector<uint32_t>;  // OSTs that one OSS served when the round began

  std::vector<Group> groups() const;
  kj::Promise<void> runRound(std::vector<Request> batch, std::vector<Group> groups);
  kj::Promise<void> fenceGroup(Group left, Batch batch);
  kj::Promise<bool> tryFence(uint32_t index, Batch batch);
  kj::Promise<void> fenceOneByOne(rpc::OssControl::Client control, Batch batch);

  kj::Promise<void> throwWhenDown(uint32_t index, uint64_t registration);

  OstTable& osts_;
  kj::Timer& timer_;
  GrowingTimeout timeout_{timer_, 4};
  const ServerOptions& options_;
  kj::TaskSet& tasks_;
  std::deque<Request> waiting_;  // at most one per session
  Condition work_;
};

}  // namespace trainfs::mds
