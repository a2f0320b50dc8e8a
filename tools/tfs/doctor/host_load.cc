#include "tfs/doctor/host_load.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/output/table.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

using Figure = std::optional<double>;

constexpr double kOverlimitsPerSecondMin = 10, kQueueBytesMin = 32 << 10;

Figure valueIn(const HostValues& values, const std::string& name) {
  const auto found = values.find(name);
  return found == values.end() ? Figure() : static_cast<double>(found->second);
}

Figure quotient(Figure part, Figure whole, double factor = 1) {
  return part && whole && *whole > 0 ? factor * *part / *whole : Figure();
}

Figure share(Figure part, Figure whole, double factor = 1) {
  const auto value = quotient(part, whole, factor);
  return value ? std::min(*value, 1.0) : value;
}

}  // namespace

HostValues parseHostValues(const std::string& text) {
  HostValues values;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const size_t space = line.find(' ', 5);
    if (!line.starts_with("host ") || space == std::string::npos) continue;
    if (const auto value = parseUnsigned(std::string_view(line).substr(space + 1)))
      values[line.substr(5, space - 5)] = *value;
  }
  return values;
}

std::string LinkLoad::describe() const {
  auto text = fmt::format("interface {} receives {} and sends {}", name,
                          formatByteRate(receivedPerSecond), formatByteRate(sentPerSecond));
  if (utilisation) text += fmt::format(", {} of its speed", formatPercent(*utilisation));
  if (isShaped) return text + ", and a rate limit (tc) delays its packets";
  return isQueueing ? text + ", and packets queue up on it" : text;
}

const LinkLoad* HostLoad::saturatedLink() const {
  const auto found = std::ranges::find_if(links, &LinkLoad::isSaturated);
  return found == links.end() ? nullptr : &*found;
}

HostLoad loadBetween(const HostValues& before, const HostValues& now) {
  // A counter that has fallen belongs to a process or a device that has started again.
  const auto change = [&](const std::string& name) {
    const Figure first = valueIn(before, name), last = valueIn(now, name);
    return first && last && *last >= *first ? *last - *first : Figure();
  };
  const Figure elapsedUs = change("uptime_us"), diskElapsedUs = change("disk.uptime_us");
  const Figure busyTicks = change("cpu.busy_ticks");
  HostLoad load{
      .cpuBusy = share(busyTicks, busyTicks.value_or(0) + change("cpu.idle_ticks").value_or(0)),
      .memoryAvailable =
          share(valueIn(now, "memory.available_bytes"), valueIn(now, "memory.total_bytes")),
      .memoryStalled = share(change("memory.stalled_us"), elapsedUs),
      .processStalled = share(change("process.stalled_us"), elapsedUs),
      .processCpus = quotient(change("process.cpu_us"), elapsedUs),
      .loopBusy = share(change("loop.cpu_us"), change("loop.uptime_us")),
      .diskBusy = share(change("disk.busy_ms"), diskElapsedUs, 1000),
      .diskLatencyUs = quotient(change("disk.wait_ms"), change("disk.requests"), 1000),
      .diskBytesPerSecond = quotient(change("disk.bytes"), diskElapsedUs, 1e6),
      .links = {}};
  constexpr std::string_view kPrefix = "net.rx_bytes.";
  for (const auto& [key, value] : now) {
    const Figure received =
        key.starts_with(kPrefix) ? quotient(change(key), elapsedUs, 1e6) : Figure();
    if (!received) continue;
    LinkLoad link{key.substr(kPrefix.size()), *received};
    const auto named = [&link](const char* what) {
      return fmt::format("net.{}.{}", what, link.name);
    };
    link.sentPerSecond = quotient(change(named("tx_bytes")), elapsedUs, 1e6).value_or(0);
    link.utilisation = share(std::max(link.receivedPerSecond, link.sentPerSecond),
                             valueIn(now, named("speed_bits")), 8);
    link.isShaped =
        quotient(change(named("overlimits")), elapsedUs, 1e6) >= kOverlimitsPerSecondMin;
    link.isQueueing = valueIn(before, named("backlog_bytes")) >= kQueueBytesMin &&
                      valueIn(now, named("backlog_bytes")) >= kQueueBytesMin;
    load.links.push_back(std::move(link));
  }
  std::ranges::sort(load.links, std::greater{}, [](const LinkLoad& link) {
    return link.receivedPerSecond + link.sentPerSecond;
  });
  return load;
}

nlohmann::json hostLoadJson(const HostLoad& load) {
  const auto orNull = [](Figure value) {
    return value ? nlohmann::json(*value) : nlohmann::json();
  };
  auto links = nlohmann::json::array();
  for (const auto& link : load.links)
    links.push_back({{"name", link.name},
                     {"received_bytes_per_second", link.receivedPerSecond},
                     {"sent_bytes_per_second", link.sentPerSecond},
                     {"utilisation", orNull(link.utilisation)},
                     {"shaped", link.isShaped}});
  return {{"cpu_busy", orNull(load.cpuBusy)},
          {"memory_available", orNull(load.memoryAvailable)},
          {"memory_pressure", orNull(load.memoryStalled)},
          {"process_stalled", orNull(load.processStalled)},
          {"process_cpus", orNull(load.processCpus)},
          {"disk_busy", orNull(load.diskBusy)},
          {"disk_latency_us", orNull(load.diskLatencyUs)},
          {"disk_bytes_per_second", orNull(load.diskBytesPerSecond)},
          {"interfaces", links}};
}

}  // namespace trainfs::tfs
