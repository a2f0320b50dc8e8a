// How busy this machine is, as the `host` lines of docs/formats/stats.md. `tfs doctor` compares two
// readings. What the kernel does not provide is left out. Thread-safe.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs {

void appendHostValue(std::string& text, std::string_view name, uint64_t value);

// Finds a value that appendHostValue() has written.
inline std::optional<int64_t> findHostValue(std::string_view text, std::string_view name) {
  const std::string prefix = "host " + std::string(name) + " ";
  const size_t at = text.find(prefix);
  if (at == std::string_view::npos) return std::nullopt;
  text.remove_prefix(at + prefix.size());
  int64_t value = 0;
  const auto parsed = std::from_chars(text.data(), text.data() + text.size(), value);
  return parsed.ec == std::errc() ? std::optional(value) : std::nullopt;
}

// CPUs, memory and network interfaces. It can block on the kernel's routing lock.
std::string readHostCounters();

// The same for an event loop, which it delays by at most 50 ms. One thread of the process takes the
// readings, for a minute after the last call. It also measures how long the process was stalled.
std::string recentHostCounters();

// The block device that holds the directory.
std::string readDiskCounters(const std::string& directory);

}  // namespace trainfs
