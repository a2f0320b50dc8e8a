// The limits that file moves have on each OST: how many run, how fast they copy, and how many wait.
// Pure, and not thread-safe. See docs/design/manager.md.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <unordered_map>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::manager {

// So many moves read from one OST at the same time, and so many write to it.
inline constexpr uint32_t kMovesPerOst = 4;

// The limit for all OSTs together. The moves take at most an eighth of the memory, because the
// manager may share its node with a server.
uint32_t moversThatFit(uint64_t memoryBytes, uint64_t bytesPerMove);

struct OstShare {
  uint32_t ost = 0;
  double share = 0;  // of the file's bytes
};
using OstShares = std::vector<OstShare>;
using ChainMembers = std::map<uint32_t, std::vector<uint32_t>>;  // OSTs by replicated chain

// A chain that is not in `chains` counts as an OST of its own. A layout without chains has no OSTs.
OstShares readSharesOf(const Layout& layout, uint64_t sizeBytes, const ChainMembers& chains);
OstShares writeSharesOf(const Layout& layout, uint64_t sizeBytes, const ChainMembers& chains);

struct MoveLoad {
  OstShares sources;
  OstShares targets;  // empty until the MDS has placed the target
};

// Counts the moves on each OST. A move counts by its share, but at least as an eighth.
class OstCounts {
 public:
  void add(const OstShares& shares);
  void remove(const OstShares& shares);
  bool isBelow(uint32_t ost, uint32_t moves) const;
  bool areBelow(const OstShares& shares, uint32_t moves) const;

 private:
  std::unordered_map<uint32_t, uint32_t> eighths_;
};

// Limits the rate on each OST.
class OstPace {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  // Returns when the bytes may be copied. Time before `earliest` is not made up for.
  Instant reserve(const OstShares& shares, uint64_t bytes, uint64_t bytesPerSecond,
                  Instant earliest);

 private:
  std::unordered_map<uint32_t, Instant> reservedUntil_;
};

enum class Offer : uint8_t {
  kSubmit,
  kWait,  // until a move has completed
  kSkip,  // leave the file to the next scan: waiting for its OSTs would leave others idle
};

// The pending moves of one policy, which finds its files in an order that it cannot choose.
class MoveBacklog {
 public:
  static constexpr uint32_t kPerOstMax = 4 * kMovesPerOst;
  // So many of the last files tell which OSTs the next ones may be on.
  static constexpr size_t kRecentFiles = 1024;

  Offer offer(const OstShares& sources);
  bool takesMore(uint32_t target) const { return targets_.isBelow(target, kPerOstMax); }
  void add(const MoveLoad& load);
  void remove(const MoveLoad& load);

 private:
  void remember(OstShares sources);

  OstCounts sources_, targets_;
  std::deque<OstShares> recent_;  // empty for a file that was skipped
};

}  // namespace trainfs::manager
