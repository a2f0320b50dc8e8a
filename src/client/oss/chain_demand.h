// For a client with partial cluster maps: which chains each MDT has sent, and the requests for
// those that are missing. Most arrive ahead of the layouts that name them, and need no request.
// Thread-safe. Design: docs/design/overload.md.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <unordered_set>
#include <utility>
#include <vector>

#include "trainfs/base/mutex.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

class ChainDemand {
 public:
  // Asks that MDT to send the chains, and calls `done` when it has replied or the call has failed.
  using Ask =
      std::function<void(uint16_t mdt, std::vector<uint32_t> chains, std::function<void()> done)>;
  static constexpr size_t kChainsPerCallMax = 4096;

  explicit ChainDemand(Ask ask) : ask_(std::move(ask)) {}

  // After the rest of the client has taken the map.
  void noteMap(const ClusterMap& map) EXCLUDES(mutex_);
  // Whether files of that MDT may use the chain. That takes MDT0's entry too, because only its data
  // tag tells when cached data is lost. False: the chain has been asked for; call again later.
  bool require(uint16_t mdt, ChainId chain) EXCLUDES(mutex_);
  // The same, but it waits for the chain.
  bool await(uint16_t mdt, ChainId chain, std::chrono::milliseconds timeout) EXCLUDES(mutex_);

 private:
  struct PartialMap {
    std::unordered_set<uint32_t> known;
    std::set<uint32_t> wanted;
    bool isAsking = false;
  };

  bool lacks(uint16_t mdt, uint32_t chain) const REQUIRES(mutex_);
  bool want(uint16_t mdt, uint32_t chain) REQUIRES(mutex_);
  void askFor(uint16_t mdt) EXCLUDES(mutex_);
  void noteReply(uint16_t mdt) EXCLUDES(mutex_);

  const Ask ask_;
  std::atomic<bool> anyPartial_{false};
  Mutex mutex_;
  std::condition_variable changed_;
  std::map<uint16_t, PartialMap> maps_ GUARDED_BY(mutex_);  // by MDT; none for a whole map
};

}  // namespace trainfs::client
