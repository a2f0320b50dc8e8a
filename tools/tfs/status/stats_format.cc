#include "tfs/status/stats_format.h"

#include <spdlog/fmt/fmt.h>

#include <nlohmann/json.hpp>

namespace trainfs::tfs {
namespace {

constexpr char kRow[] =
    "  {:<20} {:>10} {:>7} {:>15} {:>9} {:>9} {:>9} {:>10} {:>8} {:>8} {:>8} {:>8}\n";

std::string row(const std::string& name, const TimerFigures& timer) {
  auto known = [](uint64_t value, uint64_t shown) {
    return value == 0 ? std::string("-") : std::to_string(shown);
  };
  auto part = [&](uint64_t nanoseconds) {
    return known(nanoseconds, nanoseconds / 1000 / timer.count);
  };
  return fmt::format(kRow, name, timer.count, timer.errors, known(timer.bytes, timer.bytes),
                     timer.nanoseconds / 1000 / timer.count, timer.quantileMicroseconds(0.5),
                     timer.quantileMicroseconds(0.99), timer.longest / 1000, part(timer.queue),
                     part(timer.wire), part(timer.server), part(timer.disk));
}

nlohmann::json timerJson(const TimerFigures& timer) {
  double average = timer.count == 0 ? 0
                                    : static_cast<double>(timer.nanoseconds) / 1e3 /
                                          static_cast<double>(timer.count);
  return {{"count", timer.count},
          {"errors", timer.errors},
          {"bytes", timer.bytes},
          {"total_us", timer.nanoseconds / 1000},
          {"average_us", average},
          {"p50_us", timer.quantileMicroseconds(0.5)},
          {"p99_us", timer.quantileMicroseconds(0.99)},
          {"longest_us", timer.longest / 1000},
          {"queue_us", timer.queue / 1000},
          {"wire_us", timer.wire / 1000},
          {"server_us", timer.server / 1000},
          {"disk_us", timer.disk / 1000}};
}

}  // namespace

std::string statsTable(const std::string& name, const Stats& stats) {
  auto text = name + "\n" +
              fmt::format(kRow, "", "count", "errors", "bytes", "average", "50% below", "99% below",
                          "longest", "queue", "wire", "server", "disk [us]");
  for (auto& [name, timer] : stats.timers)
    if (timer.count != 0) text += row(name, timer);
  for (auto& [name, value] : stats.counters)
    if (name != "since") text += fmt::format("  {:<20} {:>10}\n", name, value);
  return text;
}

nlohmann::json statsJson(const Stats& stats) {
  nlohmann::json all = nlohmann::json::object();
  auto place = [&all](const std::string& name) -> nlohmann::json& {
    size_t dot = name.find('.');
    return dot == name.npos ? all[name] : all[name.substr(0, dot)][name.substr(dot + 1)];
  };
  for (auto& [name, value] : stats.counters) place(name) = value;
  for (auto& [name, timer] : stats.timers) place(name) = timerJson(timer);
  return all;
}

}  // namespace trainfs::tfs
