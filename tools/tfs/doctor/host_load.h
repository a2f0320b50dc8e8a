// How busy a machine was between two readings of its `host` lines (docs/formats/stats.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

namespace trainfs::tfs {

using HostValues = std::map<std::string, uint64_t>;
// It ignores all other lines.
HostValues parseHostValues(const std::string& text);

struct LinkLoad {
  std::string name;
  double receivedPerSecond = 0, sentPerSecond = 0;  // bytes
  std::optional<double> utilisation = {};  // of the busier direction, if the speed is known
  bool isShaped = false;                   // a rate limit of tc(8) keeps delaying packets
  bool isQueueing = false;                 // packets waited at both readings

  bool isSaturated() const { return isShaped || utilisation.value_or(0) >= 0.85; }
  std::string describe() const;
};

// From this share on, processes wait for a CPU.
inline constexpr double kCpuBusy = 0.8;

// Shares are from 0 to 1. What the machine has not reported is empty.
struct HostLoad {
  std::optional<double> cpuBusy, memoryAvailable, memoryStalled;
  std::optional<double> processStalled, processCpus, loopBusy;
  std::optional<double> diskBusy, diskLatencyUs, diskBytesPerSecond;
  std::vector<LinkLoad> links;  // the busiest first

  const LinkLoad* saturatedLink() const;
};

HostLoad loadBetween(const HostValues& before, const HostValues& now);
nlohmann::json hostLoadJson(const HostLoad& load);

}  // namespace trainfs::tfs
