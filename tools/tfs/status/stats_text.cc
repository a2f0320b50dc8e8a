#include "tfs/status/stats_text.h"

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <sstream>
#include <utility>

namespace trainfs::tfs {
namespace {

constexpr uint64_t TimerFigures::* kSums[] = {
    &TimerFigures::count, &TimerFigures::errors, &TimerFigures::bytes,  &TimerFigures::nanoseconds,
    &TimerFigures::queue, &TimerFigures::wire,   &TimerFigures::server, &TimerFigures::disk};

constexpr std::pair<const char*, uint64_t TimerFigures::*> kNamed[] = {
    {"bytes", &TimerFigures::bytes},
    {"queue", &TimerFigures::queue},
    {"wire", &TimerFigures::wire},
    {"server", &TimerFigures::server},
    {"disk", &TimerFigures::disk}};

// BUCKET:COUNT or NAME:VALUE.
void takeTimerWord(const std::string& word, TimerFigures& timer) {
  unsigned bucket = 0;
  uint64_t value = 0;
  if (std::sscanf(word.c_str(), "%u:%" SCNu64, &bucket, &value) == 2) timer.buckets[bucket] = value;
  auto colon = word.find(':');
  for (auto& [name, sum] : kNamed)
    if (colon != word.npos && word.compare(0, colon, name) == 0)
      timer.*sum = std::strtoull(word.c_str() + colon + 1, nullptr, 10);
}

}  // namespace

void TimerFigures::add(const TimerFigures& more) {
  for (auto sum : kSums) this->*sum += more.*sum;
  for (auto [bucket, count] : more.buckets) buckets[bucket] += count;
  longest = std::max(longest, more.longest);
}

TimerFigures TimerFigures::since(const TimerFigures& before) const {
  TimerFigures result = *this;
  for (auto sum : kSums) result.*sum -= before.*sum;
  for (auto [bucket, count] : before.buckets)
    if ((result.buckets[bucket] -= count) == 0) result.buckets.erase(bucket);
  return result;
}

uint64_t TimerFigures::quantileMicroseconds(double share) const {
  uint64_t all = 0, seen = 0;
  for (auto [bucket, n] : buckets) all += n;
  for (auto [bucket, n] : buckets) {
    seen += n;
    if (static_cast<double>(seen) >= share * static_cast<double>(all))
      return std::min(uint64_t{1} << std::min(bucket, 62u), longest / 1000 + 1);
  }
  return 0;
}

Stats Stats::since(const Stats& before) const {
  Stats result = *this;
  auto begun = [](const Stats& stats) {
    auto found = stats.counters.find("since");
    return found == stats.counters.end() ? 0 : found->second;
  };
  if (begun(*this) != begun(before)) return result;
  for (auto& [name, value] : result.counters) {
    bool isCount = name != "since" && name != "lock.waits" && name != "memory_cache.bytes" &&
                   name != "memory_cache.limit_bytes" && name != "write_behind.enabled" &&
                   name != "shared_buffers.bytes";
    if (auto found = before.counters.find(name); isCount && found != before.counters.end())
      value -= found->second;
  }
  for (auto& [name, timer] : result.timers)
    if (auto found = before.timers.find(name); found != before.timers.end())
      timer = timer.since(found->second);
  return result;
}

Stats parseStats(const std::string& text) {
  Stats stats;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string kind, name;
    words >> kind >> name;
    if (kind == "counter") {
      uint64_t value = 0;
      if (words >> value) stats.counters[name] = value;
    } else if (kind == "timer") {
      TimerFigures timer;
      if (!(words >> timer.count >> timer.errors >> timer.nanoseconds >> timer.longest)) continue;
      for (std::string word; words >> word;) takeTimerWord(word, timer);
      stats.timers[name].add(timer);
    }
  }
  return stats;
}

}  // namespace trainfs::tfs
