// The heat of a file: exponentially decaying averages of its reads, and their record
// (docs/formats/tiers.md). An hour is as long as the parameter heat-hour-ms says. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::tiering {

// Time constants of the two averages.
inline constexpr double kRecentHours = 1, kSustainedHours = 24;
// Clients and the MDS each collect reads for this part of an hour.
inline constexpr uint64_t kReportsPerHour = 360, kReportDelayMsLeast = 20;
constexpr uint64_t reportDelayMs(uint64_t hourMs) {
  return hourMs / kReportsPerHour < kReportDelayMsLeast ? kReportDelayMsLeast
                                                        : hourMs / kReportsPerHour;
}
inline constexpr size_t kFilesPerReportMax = 4096;  // Session.reportHeat, and HeatOp

struct Reads {
  double sequential = 0, random = 0, bytes = 0;
};

// All rates are per hour, as they were at the last read.
struct Heat {
  int64_t readAtMs = 0;  // Unix time; 0: never
  float recent = 0;      // reads
  float recentBytes = 0;
  float sequential = 0, random = 0;  // reads, sustained
  friend bool operator==(const Heat&, const Heat&) = default;
};

struct HeatClock {
  int64_t nowMs = 0;
  uint64_t hourMs = 1;
  double hoursSince(int64_t thenMs) const;  // never negative
  // A time more than a day ahead must be ignored, or its file would not age.
  bool isFromWrongClock(int64_t thenMs) const { return thenMs > nowMs + 86'400'000; }
};

// Counts that are negative or not numbers add nothing.
Heat withReads(const Heat& heat, const Reads& reads, const HeatClock& clock);

// A file's heat at one moment.
struct Rates {
  double recent = 0, sustained = 0;  // reads per hour
  double recentBytes = 0;            // per hour
  double randomShare = 0;            // 0 to 1
  double idleHours = 0;              // since the last read, or for as long as it was observed
};
// `observedHours` is how long the file's reads have been counted.
Rates ratesOf(const Heat& heat, double observedHours, const HeatClock& clock);

inline constexpr size_t kHeatRecordBytes = 25;
std::string encodeHeat(const Heat& heat);
std::optional<Heat> decodeHeat(std::string_view record);

// HeatOp::updates.
using HeatUpdates = std::vector<std::pair<InodeId, Heat>>;
std::string encodeHeatUpdates(const HeatUpdates& updates);
std::optional<HeatUpdates> decodeHeatUpdates(std::string_view bytes);

}  // namespace trainfs::tiering
