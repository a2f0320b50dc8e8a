#include "tiering/heat.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "trainfs/base/codec.h"

namespace trainfs::tiering {
namespace {

constexpr uint8_t kHeatVersion = 1;
constexpr double kStoredRateMax = 1e30;
// A file that has missed this many reads at some rate is no longer read at that rate, however hot
// it was before.
constexpr double kMissedReadsMax = 8;

float decayAndAdd(float rate, double count, double hours, double constantHours) {
  const double added = count > 0 ? count / constantHours : 0;
  return static_cast<float>(
      std::min((rate * std::exp(-hours / constantHours)) + added, kStoredRateMax));
}

}  // namespace

double HeatClock::hoursSince(int64_t thenMs) const {
  return std::max(0.0, static_cast<double>(nowMs) - static_cast<double>(thenMs)) / hourMs;
}

Heat withReads(const Heat& heat, const Reads& reads, const HeatClock& clock) {
  const double hours = clock.hoursSince(heat.readAtMs);
  return {.readAtMs = clock.nowMs,
          .recent = decayAndAdd(heat.recent, reads.sequential + reads.random, hours, kRecentHours),
          .recentBytes = decayAndAdd(heat.recentBytes, reads.bytes, hours, kRecentHours),
          .sequential = decayAndAdd(heat.sequential, reads.sequential, hours, kSustainedHours),
          .random = decayAndAdd(heat.random, reads.random, hours, kSustainedHours)};
}

Rates ratesOf(const Heat& heat, double observedHours, const HeatClock& clock) {
  const double total = double{heat.sequential} + heat.random;
  if (total <= 0) return {.idleHours = observedHours};
  const double idle = clock.hoursSince(heat.readAtMs);
  // The average starts at zero. Without this correction it would be too low for the first days.
  const double filled = 1 - std::exp(-std::max(observedHours, kSustainedHours) / kSustainedHours);
  double sustained = total * std::exp(-idle / kSustainedHours) / filled;
  if (sustained * idle > kMissedReadsMax) sustained = kMissedReadsMax / idle;
  const double recentLeft = std::exp(-idle / kRecentHours);
  return {.recent = heat.recent * recentLeft,
          .sustained = sustained,
          .recentBytes = heat.recentBytes * recentLeft,
          .randomShare = heat.random / total,
          .idleHours = idle};
}

std::string encodeHeat(const Heat& heat) {
  Writer writer;
  writer.put(kHeatVersion).put(heat.readAtMs);
  for (const float rate : {heat.recent, heat.recentBytes, heat.sequential, heat.random})
    writer.put(std::bit_cast<uint32_t>(rate));
  return writer.take();
}

std::optional<Heat> decodeHeat(std::string_view record) {
  Reader reader(record);
  if (reader.get<uint8_t>() != kHeatVersion) return std::nullopt;
  Heat heat{.readAtMs = reader.get<int64_t>()};
  for (float* rate : {&heat.recent, &heat.recentBytes, &heat.sequential, &heat.random}) {
    *rate = std::bit_cast<float>(reader.get<uint32_t>());
    if (!std::isfinite(*rate) || *rate < 0) return std::nullopt;
  }
  return reader.finished() ? std::optional(heat) : std::nullopt;
}

std::string encodeHeatUpdates(const HeatUpdates& updates) {
  Writer writer;
  writer.put(static_cast<uint32_t>(updates.size()));
  for (const auto& [inode, heat] : updates) writer.put(inode.value).putString(encodeHeat(heat));
  return writer.take();
}

std::optional<HeatUpdates> decodeHeatUpdates(std::string_view bytes) {
  Reader reader(bytes);
  const size_t count = reader.get<uint32_t>();
  if (count > kFilesPerReportMax) return std::nullopt;
  HeatUpdates updates;
  while (updates.size() < count) {
    const InodeId inode{reader.get<uint64_t>()};
    const auto heat = decodeHeat(reader.getString(kHeatRecordBytes));
    if (!heat) return std::nullopt;
    updates.emplace_back(inode, *heat);
  }
  return reader.finished() ? std::optional(std::move(updates)) : std::nullopt;
}

}  // namespace trainfs::tiering
