// Decides which files change their tier (docs/operators/tiers.md). trainfs-manager and `tfs tier
// plan` both scan all files twice: the first scan fills a Survey, and the second asks a Planner
// about each file. Neither stores anything per file. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "tiering/heat.h"
#include "tiering/rules.h"

namespace trainfs::tiering {

struct FileFacts {
  InodeId inode;
  uint32_t generation = 0;  // of its layout
  uint64_t sizeBytes = 0;
  uint64_t storedBytes = 0;  // on OSTs, with all copies
  std::optional<Tier> tier;  // none: its data is on several tiers, or on OSTs of no tier
  std::optional<Tier> pin;
  bool exempt = false;  // it is being written, or the user has placed it outside the tiers
  double ageHours = 0;  // since it was written, or since heat is tracked if that is later
  Rates rates;
};

struct TierSpace {
  std::string pool;  // the one with the most free space; empty if the tier has no OSTs
  uint64_t totalBytes = 0, usedBytes = 0;  // of the OSTs that are up and take new data
  bool exists() const { return !pool.empty(); }
};

struct TierState {
  Policy policy;
  PerTier<TierSpace> space;
  bool tracksHeat = false;  // otherwise only pins move files
};

enum class Reason : uint8_t { kPinned, kPromoted, kDemoted, kEvicted };
inline constexpr size_t kReasonCount = 4;
const char* nameOf(Reason reason);

struct Move {
  Tier to = Tier::kWarm;
  Reason reason = Reason::kPinned;
  friend bool operator==(const Move&, const Move&) = default;
};

// Where the file's pin or heat would take it if there were room. Nothing if it stays.
std::optional<Move> wishOf(const FileFacts& file, const TierState& state);

struct Amount {
  uint64_t files = 0, bytes = 0;
  void add(uint64_t fileBytes) {
    ++files;
    bytes += fileBytes;
  }
};

// Bytes by read rate, in steps of half a doubling.
inline constexpr size_t kHeatBuckets = 80;
using HeatHistogram = std::array<uint64_t, kHeatBuckets>;

struct Survey {
  void add(const FileFacts& file, const TierState& state);

  PerTier<Amount> stored, pinned;
  Amount elsewhere;                    // files that are on no single tier
  Amount wishing;                      // files for which wishOf() has a move
  PerTier<uint64_t> leavingBytes{};    // of those, by their present tier
  PerTier<uint64_t> pinnedToBytes{};   // of those that are pinned, by their new tier
  HeatHistogram promotable{};          // of those that wish for the fastest tier
  PerTier<HeatHistogram> evictable{};  // of the files that stay unless room is needed
  uint64_t coolingBytes = 0;           // unpinned, on the fastest tier, and not read
};

class Planner {
 public:
  Planner(TierState state, const Survey& survey);

  // False if decide() would move no file, so that the second scan can be skipped.
  bool hasWork() const { return hasWork_; }
  // Call it once for each file. A move uses up room on its target.
  std::optional<Move> decide(const FileFacts& file);
  // Counts the room that the planned moves will free as free now, to show the end result.
  void assumeRoomIsFreed();

 private:
  // Selects whole buckets up to `bucket`, and `bytes` of that one.
  struct Cut {
    size_t bucket = 0;
    uint64_t bytes = 0;
  };
  void planEviction(Tier tier, const Survey& survey);
  void planPromotion(const Survey& survey);
  std::optional<Move> promote(const FileFacts& file, Tier fastest);
  std::optional<Move> evict(const FileFacts& file);
  uint64_t watermark(Tier tier, uint8_t percent) const;
  bool takeRoom(Tier tier, uint8_t percent, uint64_t bytes);

  const TierState state_;
  PerTier<uint64_t> usedBytes_{};      // with the moves decided so far, but not what they free
  PerTier<uint64_t> leavingBytes_{};   // by wish or by eviction
  PerTier<uint64_t> expectedBytes_{};  // when those have left and the pinned files have arrived
  PerTier<uint64_t> excessBytes_{};    // above the high watermark, and not evicted yet
  PerTier<Cut> evictions_;             // from the coldest bucket upward
  Cut promotions_;                     // from the hottest bucket downward
  bool overflows_ = false;             // the fastest tier will stay too small for the hot files
  bool hasWork_ = false;
};

}  // namespace trainfs::tiering
