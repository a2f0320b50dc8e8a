// How often an operation happened, how long it took, and where that time went: what `tfs stats` and
// Prometheus show of clients and servers. Counting costs a few relaxed additions and no lock; any
// thread reads each number on its own, not all of one moment.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs {

// Of the time that one operation took, what is known to be spent so.
struct TimeParts {
  std::chrono::nanoseconds queue{0};   // until its turn came, where it is counted
  std::chrono::nanoseconds wire{0};    // on the way to a server, and the answer's way back
  std::chrono::nanoseconds server{0};  // there, but not on its disk
  std::chrono::nanoseconds disk{0};
};

// Bucket n counts what took less than 2^n microseconds and not less than half of that; the last one
// also all that took longer.
struct alignas(64) Timer {
  using Number = std::atomic<uint64_t>;
  static constexpr size_t kBuckets = 26;  // the last from half a minute on

  void add(std::chrono::nanoseconds took, bool failed, const TimeParts& parts = {});

  Number count{0}, errors{0}, bytes{0};
  Number nanoseconds{0}, longest{0};
  Number queue{0}, wire{0}, server{0}, disk{0};  // nanoseconds, too
  std::array<Number, kBuckets> buckets{};
};

// Lines of words, for tfs (docs/formats/stats.md).
void appendCounter(std::string& text, std::string_view name, uint64_t value);
void appendTimer(std::string& text, std::string_view name, const Timer& timer);
// When what is counted began.
void appendSince(std::string& text, std::chrono::system_clock::time_point since);

}  // namespace trainfs
