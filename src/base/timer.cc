#include "trainfs/base/timer.h"

#include <algorithm>
#include <bit>

namespace trainfs {

namespace {

constexpr auto kRelaxed = std::memory_order_relaxed;

void addPart(Timer::Number& sum, std::chrono::nanoseconds part) {
  if (part.count() > 0) sum.fetch_add(static_cast<uint64_t>(part.count()), kRelaxed);
}

}  // namespace

void Timer::add(std::chrono::nanoseconds took, bool failed, const TimeParts& parts) {
  auto elapsed = static_cast<uint64_t>(std::max<int64_t>(took.count(), 0));
  count.fetch_add(1, kRelaxed);
  if (failed) errors.fetch_add(1, kRelaxed);
  nanoseconds.fetch_add(elapsed, kRelaxed);
  size_t bucket = std::bit_width(elapsed / 1000);
  buckets[std::min(bucket, kBuckets - 1)].fetch_add(1, kRelaxed);
  auto before = longest.load(kRelaxed);
  while (before < elapsed && !longest.compare_exchange_weak(before, elapsed, kRelaxed)) {
  }
  addPart(queue, parts.queue);
  addPart(wire, parts.wire);
  addPart(server, parts.server);
  addPart(disk, parts.disk);
}

void appendCounter(std::string& text, std::string_view name, uint64_t value) {
  text.append("counter ").append(name).append(" ").append(std::to_string(value)).append("\n");
}

void appendTimer(std::string& text, std::string_view name, const Timer& timer) {
  auto number = [&](const char* before, uint64_t value) {
    text.append(before).append(std::to_string(value));
  };
  text.append("timer ").append(name);
  for (auto* value : {&timer.count, &timer.errors, &timer.nanoseconds, &timer.longest})
    number(" ", value->load(kRelaxed));
  for (size_t i = 0; i < Timer::kBuckets; ++i) {
    auto count = timer.buckets[i].load(kRelaxed);
    if (count != 0) text += " " + std::to_string(i) + ":" + std::to_string(count);
  }
  auto known = [&](const char* before, const Timer::Number& value) {
    if (auto sum = value.load(kRelaxed); sum != 0) number(before, sum);
  };
  known(" bytes:", timer.bytes);
  known(" queue:", timer.queue);
  known(" wire:", timer.wire);
  known(" server:", timer.server);
  known(" disk:", timer.disk);
  text += "\n";
}

void appendSince(std::string& text, std::chrono::system_clock::time_point since) {
  auto seconds = std::chrono::duration_cast<std::chrono::seconds>(since.time_since_epoch());
  appendCounter(text, "since", static_cast<uint64_t>(seconds.count()));
}

}  // namespace trainfs
