// The client's copy of the chain table, and the choice of a member for each request of a replicated
// chain or a parity group (group_routes.cc). No I/O.
// Any thread; the mutex is the last in the lock order.
// Design: docs/design/data-path.md, "Replicated objects".
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/base/striped_mutex.h"
#include "client/oss/data_request.h"
#include "client/oss/object_hints.h"
#include "client/oss/ost_health.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

inline constexpr uint32_t kNoHead = ~uint32_t{0};

struct ChainHead {
  uint32_t ost = kNoHead;
  uint32_t epoch = 0;
};

// The part of a chain that senders use without a lock. It lives as long as the table.
class ChainRoute {
 public:
  // The epoch never decreases, so another head always comes with a higher one.
  ChainHead head() const { return head_.load(std::memory_order_acquire); }

  // While a chain is paused, its changes wait in the client and only a few probe the head. They
  // would otherwise fill the window of a channel that other chains need. A new epoch ends a pause.
  void pause(uint32_t epoch, TimePoint now);
  bool isPaused() const { return pausedEpoch_.load(std::memory_order_relaxed) == head().epoch; }
  // Returns true if the chain was paused.
  bool resume() { return isPaused() && pausedEpoch_.exchange(0) != 0; }

 private:
  friend class ReplicaTable;
  bool claimProbe(TimePoint now);

  std::atomic<ChainHead> head_{};
  std::atomic<uint32_t> pausedEpoch_{0};
  std::atomic<TimePoint> probeAt_{};
};

class ReplicaTable {
 public:
  explicit ReplicaTable(const DataClientOptions& options);

  // All MDTs pass on the rows of the same table, so the highest epoch from any of them counts.
  void setMap(const ClusterMap& map);

  // Sets request.ost and request.replica. If the request cannot be sent now, returns how long it
  // has to wait. A request for a fragment without a serving member gets ReplicaState::failure.
  std::optional<std::chrono::milliseconds> choose(Request& request, TimePoint now);

  // ---- for a read that has a member ----
  enum class Alternative : uint8_t { kNone, kDoubtful, kHealthy };
  // The best other member that the read could move to.
  Alternative alternative(const Request& request) const;
  // The read leaves its member, and other reads avoid that OST for a while. Returns false if every
  // serving member has now failed it with an I/O error or a checksum mismatch.
  bool leave(Request& request, ReadMove reason, TimePoint now);
  // The member has answered kAskHead.
  void referToHead(Request& request, TimePoint now);
  // For the late reply to a read that has left.
  void noteLatency(uint32_t ost, std::chrono::nanoseconds latency);

  // ---- parity groups ----
  // Sets a bit in `probes` for each suspect fragment that the caller is to probe now.
  GroupState groupState(uint16_t mdt, ChainId group, uint32_t& probes);
  // The request's member is active, and still serves its fragment.
  bool servesFragment(const Request& request) const;

  // No serving member is active in that MDT's map. For a group: fewer than K fragments have one.
  bool isDown(uint16_t mdt, ChainId chain) const;
  // All members were declared lost.
  bool isLost(uint16_t mdt, ChainId chain) const;

  struct Serving {
    uint32_t epoch = 0;  // 0: unknown chain
    uint32_t count = 0;
    std::array<uint32_t, kChainMembersMax> osts{};
  };
  Serving serving(ChainId chain) const;  // a parity group has no copies
  std::vector<CopyPlace> servingCopies(uint16_t mdt, ChainId chain) const;  // of any chain

  // From this client to any OST, also one with single copies.
  enum class Distance : uint8_t { kNode, kRack, kFar };
  Distance distanceTo(uint32_t ost) const;

 private:
  // An OST in the map of one MDT.
  struct OstView {
    bool hasAddress = false, active = false, lost = false;
  };
  struct Ost {
    uint32_t index = 0, ports = 1;
    std::string node, rack;
    Distance distance = Distance::kFar;
    std::vector<OstView> views;  // by MDT
    OstHealth health;
    OstView in(uint16_t mdt) const { return mdt < views.size() ? views[mdt] : OstView{}; }
  };
  struct Holder {
    Ost* ost = nullptr;
    uint8_t fragment = 0;
    bool serves = false, hasData = false;
  };
  struct Chain {
    ChainRoute route;
    std::vector<Ost*> members;  // the serving ones first, beginning with the head
    uint32_t serving = 0;
    std::vector<Holder> holders;  // only of a parity group, whose `serving` is 0
  };
  using Members = uint8_t;  // one bit for each position in Chain::members

  Ost& ostAt(uint32_t index);
  void takeRow(const ChainRow& row);
  void measureDistances();
  static bool isLost(uint16_t mdt, const Chain& chain);
  static Members readable(uint16_t mdt, const Chain& chain);
  std::optional<std::chrono::milliseconds> chooseHead(Request& request, Chain& chain,
                                                      TimePoint now);
  std::optional<std::chrono::milliseconds> chooseReader(Request& request, Chain& chain,
                                                        TimePoint now);
  uint8_t best(const Request& request, const Chain& chain, Members candidates, TimePoint now) const;

  void takeGroupRow(const ChainRow& row);
  static FragmentState stateOf(uint16_t mdt, const Holder& holder);
  static bool isGroupDown(uint16_t mdt, ChainId group, const Chain& chain);
  std::vector<CopyPlace> servingHolders(uint16_t mdt, ChainId group) const;
  static std::optional<std::chrono::milliseconds> chooseHolder(Request& request,
                                                               const Chain& chain);
  static Alternative otherFragments(const Request& request, const Chain& chain);
  static void failFragment(Request& request, ReadMove reason, TimePoint now);

  const std::string node_, rack_;
  const uint64_t salt_;  // clients on different nodes choose differently among equal members
  Statistics* const statistics_;

  mutable StripedMutex mutex_;  // guards the two maps, whose entries are never removed
  std::unordered_map<uint32_t, Ost> osts_;
  std::unordered_map<uint32_t, Chain> chains_;
  size_t ostCount_ = 0;  // of the file system; a partial map has fewer

  ObjectHints headHints_;  // objects that are being written
  // Referrals in quick succession. They are only a hint, so threads may race.
  std::atomic<uint32_t> referrals_{0};
  std::atomic<TimePoint> referredAt_{}, readsNewDataUntil_{};
};

// The delay before a request is sent again after that many refusals: 5 ms, doubling up to 500 ms.
std::chrono::milliseconds retryDelay(uint32_t refusals);

}  // namespace trainfs::client
