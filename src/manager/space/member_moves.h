// Runs the member moves that the balancer has planned, as many at once as their OSTs allow. The
// OSSs copy the data. Belongs to the policy's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "manager/space/balancer.h"
#include "manager/space/running_job.h"

namespace trainfs::manager {

class MemberMoves {
 public:
  enum class Outcome : uint8_t {
    kMoved,
    kNotStarted,
    kStalled,  // a member is down; MDT0 finishes the move or replaces that member
  };
  // `problem` is empty unless something has failed.
  using Ended = std::function<void(const MovePlan&, Outcome, const std::string& problem)>;

  // It refreshes `state`.
  MemberMoves(RunningJob& job, ClusterState& state, Ended ended);

  // At most one for each chain.
  void add(const ChainRow& row, MovePlan plan);
  // Returns when all have ended.
  void run();

 private:
  struct Move {
    ChainId chain;
    uint32_t sender = 0;  // the head, or the leaving member of a parity group
    MovePlan plan;
    std::optional<Clock::time_point> stalledSince;
  };

  void startMore();
  bool isStillUseful(const MovePlan& plan) const;
  // Returns why MDT0 has refused the move, or an empty string.
  std::string start(const Move& move);
  std::set<uint32_t> stillMoving();
  void refreshState();
  bool hasStalled(Move& move) const;

  RunningJob& job_;
  ClusterState& state_;
  const Ended ended_;
  std::list<Move> waiting_, running_;
  std::map<uint32_t, uint32_t> sending_, receiving_;  // running moves by OST
  Clock::time_point refreshed_ = Clock::now();
};

// Null if the map has no such chain.
const ChainRow* findChainRow(const ClusterMap& map, uint32_t chain);

}  // namespace trainfs::manager
