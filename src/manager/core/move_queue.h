// One policy's access to the shared movers. It belongs to the policy's thread, and runs the
// completion callbacks there, from within submit(), wait() and finish(). So they need no locks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "client/move/mover.h"
#include "manager/core/ost_limits.h"
#include "manager/core/stop_signal.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::manager {

class Movers;
struct MoveOwner;

class MoveQueue {
 public:
  // Must not call the queue. EINTR: the move was cancelled.
  using Done = std::function<void(const client::MoveResult&)>;

  // `policy` labels the metrics. `onWait` runs a few times a second while a call blocks.
  MoveQueue(Movers& movers, std::string policy, const StopSignal& stop,
            std::function<void()> onWait);
  ~MoveQueue();
  MoveQueue(const MoveQueue&) = delete;
  MoveQueue& operator=(const MoveQueue&) = delete;

  // The limits of each OST apply to replicated files as far as this has told their members.
  void learnChains(const ClusterMap& map);
  // Whether to submit a file with this layout now.
  Offer offer(const Layout& source, uint64_t sizeBytes);
  // False while enough moves to this OST are pending.
  bool takesMore(uint32_t target) const;
  // Blocks while the queue is full. Returns false, without calling `done`, if the manager stops.
  bool submit(client::MoveRequest request, const Layout& source, uint64_t sizeBytes, Done done);
  // Waits until a move completes, for at most `timeout`.
  void wait(Milliseconds timeout);
  // Waits until all moves have completed. Returns false if the manager stops.
  bool finish();
  // Cancels the moves that have not started.
  void dropQueued();
  // Cancels all pending moves, and drops their callbacks without calling them.
  void cancel();

  size_t pending() const;
  // What the pending moves have copied so far.
  uint64_t bytesInFlight() const;

 private:
  struct Pending {
    MoveLoad load;
    Done done;
  };

  bool isFull() const;

  Movers& movers_;
  const std::string policy_;
  const StopSignal& stop_;
  const std::function<void()> onWait_;
  std::shared_ptr<MoveOwner> owner_;
  std::shared_ptr<const ChainMembers> chains_ = std::make_shared<ChainMembers>();
  std::map<uint64_t, Pending> pending_;  // by ticket
  MoveBacklog backlog_;
  uint64_t tickets_ = 0;
};

}  // namespace trainfs::manager
